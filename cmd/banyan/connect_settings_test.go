// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"testing"
	"time"

	"github.com/spf13/cobra"
)

func TestConnectionSettingsAsTyped(t *testing.T) {
	t.Setenv("BANYAN_NODE", "'a@h'; b@h c@h,\r")
	t.Setenv("BANYAN_PORT", "4370\r")
	t.Setenv("BANYAN_COOKIE_FILE", "\"cookie\"\r")
	var k connection
	k.flags(&cobra.Command{}, time.Second)
	nodes, err := k.asked()
	if fmt.Sprint(nodes) != "[a@h b@h c@h]" || err != nil || k.port != 4370 || k.cookieFile != "cookie" {
		t.Errorf("nodes %q, port %d, cookie file %q: %v", nodes, k.port, k.cookieFile, err)
	}
}
