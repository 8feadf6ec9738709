// SPDX-License-Identifier: Apache-2.0

//go:build unix

package service_test

import (
	"crypto/rand"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/test/threenodes"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/sysmon"
)

func init() {
	if os.Getenv("REPAIR_NODE") != "" {
		service.Main("repair", service.HTTP(repairRoutes))
	}
}

func repairRoutes(s *service.Service) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/fill", func(w http.ResponseWriter, r *http.Request) {
		rows, err := db.NewTable[int, string](r.Context(), s.DB, "rows", db.Partitioned())
		if err == nil {
			err = s.DB.Update(r.Context(), func(tx *db.Tx) (err error) {
				for i := range 5000 {
					err = errors.Join(err, rows.Put(tx, i, rand.Text()+rand.Text()))
				}
				return err
			})
		}
		service.Answer(w, filepath.Join(os.Getenv("BANYAN_DATA"), string(s.Node.Name())), err)
	})
	mux.HandleFunc("/compact", func(w http.ResponseWriter, r *http.Request) {
		service.Answer(w, true, s.DB.Compact(r.Context()))
	})
	mux.HandleFunc("/read", func(w http.ResponseWriter, r *http.Request) {
		service.Answer(w, true, s.DB.Backup(r.Context(), io.Discard))
	})
	mux.HandleFunc("/alarm", func(w http.ResponseWriter, _ *http.Request) {
		damaged := func(a sysmon.Alarm) bool { return a.Kind == "replica damaged" }
		service.Answer(w, slices.ContainsFunc(sysmon.Of(s.Node).Alarms(), damaged), nil)
	})
	return mux
}

// A node that reads a flipped bit returns to service without a supervisor.
func TestDamagedNodeRepairsItself(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	n := threenodes.Start(t, os.Args[0], "REPAIR_NODE=1")
	until := func(what string, done func() bool) {
		t.Helper()
		for end := time.Now().Add(2 * time.Minute); !done(); <-time.After(100 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatal("timed out waiting for " + what)
			}
		}
	}
	answers := func(path string, want bool) bool {
		var got bool
		return n.Do(2, "GET", path, &got) == http.StatusOK && got == want
	}
	var dir string
	until("rows", func() bool { return n.Do(2, "GET", "/fill", &dir) == http.StatusOK && answers("/compact", true) })
	n.Kill(2)
	tables, _ := filepath.Glob(dir + "/state/*.sst")
	for _, name := range tables {
		if b, _ := os.ReadFile(name); len(b) > 20_000 {
			b[len(b)/3] ^= 4
			if err := os.WriteFile(name, b, 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	n.Run(2)
	until("the alarm", func() bool { return answers("/read", true) && answers("/alarm", true) })
	n.Ready()
	until("the compaction", func() bool { return answers("/compact", true) })
	until("the end of the alarm", func() bool { return answers("/alarm", false) })
}
