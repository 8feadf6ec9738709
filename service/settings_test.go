// SPDX-License-Identifier: Apache-2.0

package service

import (
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/internal/setting"
)

func readSettings(env map[string]string, args ...string) (*config, error) {
	c := newConfig("shop", nil, io.Discard)
	return c, c.read(args, func(name string) (string, bool) { v, ok := env[name]; return v, ok })
}

func TestSettingsAsTyped(t *testing.T) {
	for _, list := range []string{"a@h b@h", "a@h; b@h;", `"a@h,b@h"`, `'a@h', 'b@h'`, "a@h,b@h\r", "a@h\nb@h\n"} {
		c, err := readSettings(map[string]string{"BANYAN_NODE": "a@h\r", "BANYAN_NODES": list, "BANYAN_ERLANG_NODES": list,
			"BANYAN_DRAIN": "3s\r", "BANYAN_DATA": "\"my data\"\r"}, "-copies", "3\r", "\r")
		got := fmt.Sprintln(c.node, c.members(), c.erlangPeers(), c.drain, c.data, c.copies)
		if err != nil || got != "a@h [a@h b@h] [a@h b@h] 3s my data 3\n" {
			t.Errorf("%q: got %q, %v", list, got, err)
		}
		t.Setenv("BANYAN_NODES", list)
		t.Setenv("BANYAN_PORT", "4370\r")
		var o DialOptions
		if err := o.readEnvironment(); err != nil || fmt.Sprint(o.Nodes, o.Port) != "[a@h b@h] 4370" {
			t.Errorf("%q: Dial got %+v, %v", list, o, err)
		}
	}
	for _, list := range []string{"a@h|b@h", "[a@h, b@h]", "a@h and b@h"} {
		_, err := readSettings(map[string]string{"BANYAN_NODES": list}, "-node", "a@h")
		if !strings.Contains(fmt.Sprint(err), "BANYAN_NODES: invalid node name") {
			t.Errorf("%q: %v", list, err)
		}
	}
}

func TestEverySettingIgnoresBlanks(t *testing.T) {
	newConfig("shop", nil, io.Discard).flags.VisitAll(func(f *flag.Flag) {
		if !isSetting(f) {
			return
		}
		expect := func(env map[string]string, args ...string) {
			if f.Name != "backup-dir" {
				args = append(args, "-backup-dir=backups") // other settings need it
			}
			c, err := readSettings(env, args...)
			if got := c.flags.Lookup(f.Name).Value.String(); got != f.DefValue || err != nil {
				t.Errorf("%q %q: got %q, %v; want %q", env, args, got, err, f.DefValue)
			}
		}
		for _, format := range []string{"%s ", " %s", "\t%s \t\r", "%s\u00a0", "%s \r\n"} {
			value := fmt.Sprintf(format, f.DefValue)
			expect(map[string]string{variable(f.Name): value})
			expect(map[string]string{variable(f.Name): fmt.Sprintf(format, `"`+f.DefValue+`"`)})
			expect(nil, "-"+f.Name+"="+value)
			if _, isBool := f.Value.(interface{ IsBoolFlag() bool }); !isBool {
				expect(nil, "-"+f.Name, value)
			}
		}
	})
}

// Earlier releases took a CR or a blank as part of the name. Removing it would start an empty database.
func TestDataDirectoryWithBlanksIsKept(t *testing.T) {
	for _, name := range []string{"data\r", "data ", "data \r"} {
		dir := filepath.Join(t.TempDir(), name)
		for _, d := range []string{dir, strings.TrimSpace(dir)} {
			if err := os.Mkdir(d, 0o700); err != nil {
				t.Skip(err)
			}
		}
		expect := func(variable string, args ...string) {
			if c, err := readSettings(map[string]string{"BANYAN_DATA": variable}, args...); err != nil || c.data != dir {
				t.Errorf("%q %q: got %q, %v", variable, args, c.data, err)
			}
		}
		values := []string{dir}
		if !strings.HasSuffix(dir, "\r") {
			values = append(values, dir+"\r")
			expect(`"` + dir + `"`)
		}
		for _, value := range values {
			expect(value)
			expect("", "-data", value)
			expect("", "-data="+value)
		}
	}
}

func TestBlanksOfPasswordAreKept(t *testing.T) {
	for value, want := range map[string]string{
		" postgres://u:p@h/db \r":                     "postgres://u:p@h/db",
		"postgres://h/db?password=p&sslmode=require ": "postgres://h/db?password=p&sslmode=require",
		" postgres://h/db?password=p \r":              "postgres://h/db?password=p ",
		`host=h password = p\ `:                       `host=h password = p\ `,
	} {
		if got := setting.Clean(value); got != want {
			t.Errorf("variable %q: got %q", value, got)
		}
		if got := setting.Args([]string{"-postgres=" + value, value}); got[0] != "-postgres="+want || got[1] != want {
			t.Errorf("flag %q: got %q", value, got)
		}
	}
}

func TestUsersWithAnyLineEnding(t *testing.T) {
	for _, end := range []string{"\n", "\r\n", "\r"} {
		users, err := parseUsers("# users" + end + "ann operator 0123456789abcdef" + end)
		if err != nil || users[0].Secret != "0123456789abcdef" {
			t.Errorf("%q: %v", end, err)
		}
	}
}
