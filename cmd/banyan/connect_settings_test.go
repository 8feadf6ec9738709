// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"fmt"
	"slices"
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

func TestFlagsIgnoreBlanks(t *testing.T) {
	samples := map[string]string{"bool": "true", "duration": "1m30s"}
	var check func(c *cobra.Command)
	check = func(c *cobra.Command) {
		for _, f := range visited(c.LocalFlags().VisitAll) {
			want := cmp.Or(samples[f.Value.Type()], "7")
			typed := " " + want + " \r"
			if slices.Contains(verbatimFlags, f.Name) {
				want = typed
			}
			if f.Value.Type() == "time" {
				continue // backupset.ParseTime trims
			}
			if err := f.Value.Set(typed); err != nil || f.Value.String() != want {
				t.Errorf("%s --%s: got %q, %v; want %q", c.CommandPath(), f.Name, f.Value, err, want)
			}
		}
		for _, sub := range c.Commands() {
			check(sub)
		}
	}
	check(root())
	if got := trimValue(" "); got != " " {
		t.Errorf("a blank value became %q", got)
	}
}

func TestWithoutLineEnd(t *testing.T) {
	for _, c := range []struct{ args, want []string }{
		{nil, nil},
		{[]string{"ps", "--json\r"}, []string{"ps", "--json"}},
		{[]string{"ps", "\r"}, []string{"ps"}},
		{[]string{"delete", "cart/a\r"}, []string{"delete", "cart/a\r"}},
		{[]string{"restore", "--", "-a\r"}, []string{"restore", "--", "-a\r"}},
	} {
		if got := withoutLineEnd(c.args); !slices.Equal(got, c.want) {
			t.Errorf("%q: got %q", c.args, got)
		}
	}
}
