// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
)

func TestConnectionSettingsAsTyped(t *testing.T) {
	t.Setenv("BANYAN_NODE", "'a@h'; b@h c@h,\r")
	t.Setenv("BANYAN_PORT", " 4370 \r")
	t.Setenv("BANYAN_COOKIE_FILE", "\"cookie\" \r")
	var k connection
	k.flags(&cobra.Command{}, time.Second)
	nodes, err := k.asked()
	if fmt.Sprint(nodes) != "[a@h b@h c@h]" || err != nil || k.port != 4370 || k.cookieFile != "cookie" {
		t.Errorf("nodes %q, port %d, cookie file %q: %v", nodes, k.port, k.cookieFile, err)
	}
}

func TestBlanksAroundFlagValuesAreRefused(t *testing.T) {
	for _, args := range [][]string{
		{"ps", "--cookie-file", "cookie "},
		{"workflow", "ls", "--status= failed"},
		{"entity", "restore", "cart", "--from", "backup", "--keys", "keys\t"},
	} {
		c := root()
		c.SetArgs(args)
		if err := c.Execute(); !strings.Contains(fmt.Sprint(err), "remove the white space") || exitCode(err) != exitUsage {
			t.Errorf("%q: %v", args, err)
		}
	}
}

func TestCarriageReturnIsRefused(t *testing.T) {
	for line, refused := range map[string]bool{
		"ps --json":           false,
		"ps --json\r":         true,
		"ps \r":               true,
		"delete a\r b":        true,
		"restore cart -- a\r": false,
	} {
		if err := refuseCR(strings.Split(line, " ")); (err != nil) != refused {
			t.Errorf("%q: %v", line, err)
		}
	}
}
