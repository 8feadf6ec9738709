// SPDX-License-Identifier: Apache-2.0

package service

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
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

// Earlier releases took the CR as part of the name. Removing it would start an empty database.
func TestDataDirectoryWithCRIsKept(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data\r")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Skip(err)
	}
	for _, args := range [][]string{nil, {"-data", dir}, {"-data=" + dir}} {
		if c, err := readSettings(map[string]string{"BANYAN_DATA": dir}, args...); err != nil || c.data != dir {
			t.Errorf("%q: got %q, %v", args, c.data, err)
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
