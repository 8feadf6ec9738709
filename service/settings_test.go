// SPDX-License-Identifier: Apache-2.0

package service

import (
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist"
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
	for _, list := range []string{"a@h|b@h", "[a@h, b@h]", "a@h and b@h", "a@h,\xff\xfeb@h"} {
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

// A data directory can have a name that no setting reaches. Starting beside it would create an empty database.
func TestLookalikeDirectoryStopsTheStart(t *testing.T) {
	for _, format := range []string{"%s\r", "%s ", "%s \r", "%s\t\n", "%s\u00a0", " %s", `"%s"`, "'%s'\r", ` " %s " `} {
		for _, path := range []string{"data", "data/", "var/data", filepath.Join(t.TempDir(), "data")} {
			t.Chdir(t.TempDir())
			stored := fmt.Sprintf(format, path)
			if err := os.MkdirAll(filepath.Join(stored, "shop@127.0.0.1", "log"), 0o700); err != nil {
				t.Skip(err)
			}
			for _, name := range []string{"BANYAN_DATA", "BANYAN_BACKUP_DIR", "BANYAN_RESTORE"} {
				for _, value := range []string{stored, stored + "\r", path} {
					c, err := readSettings(map[string]string{name: value})
					if err == nil {
						err = c.checkLookalikes()
					}
					if !strings.Contains(fmt.Sprint(err), fmt.Sprintf("%q exists", stored)) {
						t.Errorf("%s=%q beside %q: %v", name, value, stored, err)
					}
				}
			}
		}
	}
}

func TestLookalikeIsCheckedBeforeAnythingIsCreated(t *testing.T) {
	data := filepath.Join(t.TempDir(), "data")
	if err := os.Mkdir(data+"\r", 0o700); err != nil {
		t.Skip(err)
	}
	c, err := readSettings(nil, "-data", data+"\r")
	if err != nil {
		t.Fatal(err)
	}
	if err := new(parts).run(t.Context(), "shop", c); !strings.Contains(fmt.Sprint(err), "rename it") {
		t.Errorf("got %v", err)
	}
	if _, err := os.Stat(data); err == nil {
		t.Error("an empty directory was created")
	}
	// After the remedy, the same value opens the directory.
	if err := os.Rename(data+"\r", data); err != nil {
		t.Fatal(err)
	}
	if err := c.checkLookalikes(); err != nil || c.data != data {
		t.Errorf("got %q, %v", c.data, err)
	}
}

func TestMisreadFileOfVariablesIsRefused(t *testing.T) {
	for cause, env := range map[string]map[string]string{
		"BANYAN_DATA begins with a byte order mark": {"\ufeffBANYAN_DATA": "/var/lib/shop"},
		"BANYAN_DATA contains the next line":        {"BANYAN_DATA": "/var/lib/shop\rBANYAN_DRAIN=3s\r"},
	} {
		if _, err := readSettings(env); !strings.Contains(fmt.Sprint(err), cause) {
			t.Errorf("%q: %v", env, err)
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

func TestEverySettingIsAKnownVariable(t *testing.T) {
	c := newConfig("shop", nil, io.Discard)
	c.addTCP()
	c.addDriver(nil)
	c.flags.VisitAll(func(f *flag.Flag) {
		if err := setting.CheckVariables([]string{variable(f.Name) + "=1"}); (err == nil) != isSetting(f) {
			t.Errorf("-%s: got %v: list the settings in internal/setting/variables.go", f.Name, err)
		}
	})
}

func TestIgnoredSettingStopsTheStart(t *testing.T) {
	for entry, want := range map[string]string{
		"BANYAN_DATA_DIR=/data":            "did you mean BANYAN_DATA?",
		"BANYAN_POSTGRES=postgres:///shop": "pass postgres.Backend()",
		"BANYAN_POSTGRES_LEASE=5s":         "pass postgres.Backend()",
		"BANYAN_TCP=127.0.0.1:0":           "pass service.TCP",
		"BANYAN_HTTP=127.0.0.1:0":          "pass service.HTTP",
	} {
		t.Run(entry, func(t *testing.T) {
			name, value, _ := strings.Cut(entry, "=")
			t.Setenv(name, value)
			err := Run(t.Context(), "shop", []string{"-print-config"})
			if status(err, io.Discard) != 2 || !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		})
	}
}

func TestConnectionsLeaveFilesForTheDatabase(t *testing.T) {
	c, err := readSettings(nil, "-max-connections", "4000")
	if err != nil {
		t.Fatal(err)
	}
	for files, refused := range map[int]bool{0: false, 4096: true, 8192: false} {
		if err := c.checkOpenFiles(files); (err != nil) != refused {
			t.Errorf("%d files: got %v", files, err)
		}
	}
}

func TestTLSIsNotIgnoredForOwnTransport(t *testing.T) {
	plain := dist.New(dist.Config{Cookie: "a-secret-of-this-test", NoListen: true})
	err := Run(t.Context(), "shop", alone(t, "-tls", "tls.conf"), With(banyan.WithTransport(plain)))
	if !strings.Contains(fmt.Sprint(err), "set dist.Config.TLS") {
		t.Errorf("got %v", err)
	}
}

// A template leaves a variable empty if it has no value for it.
func TestEmptyVariablesAreAccepted(t *testing.T) {
	newConfig("shop", nil, io.Discard).flags.VisitAll(func(f *flag.Flag) {
		c, err := readSettings(map[string]string{variable(f.Name): ""})
		if got := c.flags.Lookup(f.Name).Value.String(); err != nil || got != "" && got != f.DefValue {
			t.Errorf("%s: got %q, %v", variable(f.Name), got, err)
		}
	})
	c, err := readSettings(map[string]string{"BANYAN_EPMD_PORT": "", erlangEPMDPort: "4400"})
	if err != nil || c.epmd != 4400 {
		t.Errorf("the port mapper has port %d, want 4400: %v", c.epmd, err)
	}
}

func TestEmptyAddressDoesNotListenEverywhere(t *testing.T) {
	c, err := readSettings(map[string]string{"BANYAN_HTTP": ""})
	if err != nil || c.http != "127.0.0.1:8080" {
		t.Errorf("with an empty variable, the address is %q: %v", c.http, err)
	}
	c, err = readSettings(nil, "-http", "")
	if err != nil {
		t.Fatal(err)
	}
	withRoutes := &parts{http: func(*Service) http.Handler { return http.NotFoundHandler() }}
	err = withRoutes.checkUnused(c, func(string) string { return "" })
	if !strings.Contains(fmt.Sprint(err), "-http is empty") {
		t.Errorf("with an empty flag: %v", err)
	}
}
