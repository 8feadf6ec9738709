// SPDX-License-Identifier: Apache-2.0

package sysmon_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/sysmon"
)

func TestKeepLog(t *testing.T) {
	var out bytes.Buffer
	l := slog.New(sysmon.KeepLog(slog.NewTextHandler(&out, nil)))
	l.With("shop", "north").WithGroup("till").Warn("no paper", "tray", 2)
	l.Debug("not wanted")
	got := friend.Of[sysmon.Monitor]().Records(slog.LevelWarn, 1)
	if len(got) != 1 || got[0].Text != "no paper shop=north till.tray=2" || !strings.Contains(out.String(), "till.tray=2") {
		t.Errorf("%+v, and the next handler has %s", got, out.String())
	}
	for i := range 1500 {
		l.Info(fmt.Sprint("number ", i))
	}
	got = friend.Of[sysmon.Monitor]().Records(slog.LevelDebug, 5000)
	if len(got) != 1000 || got[999].Text != "number 1499" || got[0].Text != "number 500" {
		t.Errorf("%d records, from %q", len(got), got[0].Text)
	}
}
