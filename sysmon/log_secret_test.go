// SPDX-License-Identifier: Apache-2.0

package sysmon_test

import (
	"io"
	"log/slog"
	"testing"

	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/sysmon"
)

type password string

func (password) LogValue() slog.Value { return slog.StringValue("hidden") }

type account struct{ password password }

func (a account) LogValue() slog.Value { return slog.GroupValue(slog.Any("password", a.password)) }

// What a value hides from the log is hidden in what is remembered, also within groups.
func TestKeepLogHidesSecrets(t *testing.T) {
	l := slog.New(sysmon.KeepLog(slog.NewTextHandler(io.Discard, nil)))
	l.With("admin", account{"sesame"}).Warn("log-in", slog.Group("user", "name", "ann", "password", password("sesame")),
		slog.Group("", "key", password("sesame")))
	want := "log-in admin.password=hidden user.name=ann user.password=hidden key=hidden"
	if got := friend.Of[sysmon.Monitor]().Records(slog.LevelWarn, 1)[0].Text; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
