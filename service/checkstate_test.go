// SPDX-License-Identifier: Apache-2.0

package service

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/backupset"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/place"
)

// These tests replace TMPDIR, so they do not run in parallel.

const sampleBackup = "../place/testdata/format-4.backup"

// fakeCheck returns a service with a check, and fails the test if a temporary database is left behind.
func fakeCheck(t *testing.T, f checkFunc) *parts {
	tmp := t.TempDir()
	t.Setenv("TMPDIR", tmp)
	t.Setenv("TMP", tmp) // for Windows
	t.Cleanup(func() {
		if left, err := os.ReadDir(tmp); err != nil || len(left) > 0 {
			t.Errorf("the temporary directory has %v, %v", left, err)
		}
	})
	p := standalone()
	p.check = f
	return &p
}

func (p *parts) launch(ctx context.Context, name string, args []string, list ...any) error {
	return launch(ctx, name, args, list, *p)
}

func reporting(findings ...placehook.Finding) checkFunc {
	return func(_ context.Context, _ *db.DB, _ []place.Placed, report func(placehook.Finding)) (int, error) {
		for _, f := range findings {
			report(f)
		}
		return 7, nil
	}
}

func writeTemp(t *testing.T, data []byte) string {
	file := filepath.Join(t.TempDir(), "shop.backup")
	if err := os.WriteFile(file, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func readSample(t *testing.T) []byte {
	data, err := os.ReadFile(sampleBackup)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func TestCheckStateOutput(t *testing.T) {
	bad := errors.New("bad")
	for name, c := range map[string]struct {
		findings []placehook.Finding
		want     string
		code     int
	}{
		"clean": {nil, "checked 7 states: 0 problems, 0 warnings\n", 0},
		"warning": {[]placehook.Finding{{Name: "cart", Key: "a", Warning: true, Err: bad}},
			"warning: cart/a: bad\nchecked 7 states: 0 problems, 1 warning\n", 0},
		"problems": {[]placehook.Finding{
			{Name: "cart", Whole: true, Err: bad},
			{Name: "cart", Key: "zoë@example.com", Err: errors.Join(bad, errors.New("x\x1by"))},
			{Name: "my cart", Key: "a: b\n", Err: bad},
			{Name: "cart", Key: "\xff", Err: bad},
			{Name: "cart", Err: bad},
		}, `cart: bad
cart/zoë@example.com: bad; x\x1by
"my cart"/"a: b\n": bad
cart/"\xff": bad
cart/"": bad
checked 7 states: 5 problems, 0 warnings
`, 1},
	} {
		t.Run(name, func(t *testing.T) {
			p := fakeCheck(t, reporting(c.findings...))
			var out strings.Builder
			err := p.checkState(t.Context(), backupset.Source{Location: sampleBackup}, &out)
			if out.String() != c.want || status(err, io.Discard) != c.code {
				t.Errorf("got %v and\n%s\nwant exit code %d and\n%s", err, &out, c.code, c.want)
			}
		})
	}
}

// The check gets the restored tables and the declarations. Nothing of the service starts, and no setting is used.
func TestCheckStateStartsNothing(t *testing.T) {
	current := readSample(t)
	older := bytes.Replace(current, []byte("banyan db backup 2"), []byte("banyan db backup 1"), 1) // the same frames
	started := func() error {
		t.Error("a part of the service was started")
		return nil
	}
	carts := place.Entities("cart", func(context.Context, *banyan.Self) (*cart, error) { return nil, started() }, place.Unsaved())
	checks := 0
	p := fakeCheck(t, func(ctx context.Context, d *db.DB, placed []place.Placed, _ func(placehook.Finding)) (int, error) {
		checks++
		tables, err := d.Tables(ctx)
		if len(tables) == 0 || len(placed) != 1 || placed[0] != place.Placed(carts) {
			t.Errorf("the check got tables %v and declarations %v", tables, placed)
		}
		return 0, err
	})
	t.Setenv("BANYAN_NODES", "a@10.0.0.1,b@10.0.0.2") // invalid without -node
	data := filepath.Join(t.TempDir(), "data")
	for _, backup := range [][]byte{current, older} {
		args := []string{"-check-state", writeTemp(t, backup), "-data", data, "-cookie-file", filepath.Join(data, "cookie")}
		err := p.launch(t.Context(), "shop", args, carts,
			Before(func(context.Context, *Service) (Running, error) { return nil, started() }),
			Start(func(context.Context, *Service) error { return started() }))
		if err != nil {
			t.Error(err)
		}
	}
	if _, err := os.Stat(data); !errors.Is(err, os.ErrNotExist) || checks != 2 {
		t.Errorf("%d checks, want 2; -data: %v", checks, err)
	}
}

func TestCheckStateBadFiles(t *testing.T) {
	p := fakeCheck(t, func(context.Context, *db.DB, []place.Placed, func(placehook.Finding)) (int, error) {
		t.Error("the check ran")
		return 0, nil
	})
	sample := readSample(t)
	damaged := bytes.Clone(sample)
	damaged[len(damaged)-1]++
	missing, dir := filepath.Join(t.TempDir(), "missing"), t.TempDir()
	for file, want := range map[string]string{
		missing:                              "open " + missing,
		dir:                                  "no scheduled backups",
		writeTemp(t, nil):                    "the file is empty",
		writeTemp(t, sample[:17]):            "the file has only 17 bytes",
		writeTemp(t, sample[:len(sample)/2]): "it is truncated",
		writeTemp(t, damaged):                "it is damaged",
		writeTemp(t, make([]byte, 100)):      "does not begin with",
	} {
		err := p.launch(t.Context(), "shop", []string{"-check-state", file})
		if status(err, io.Discard) != 1 || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), file) {
			t.Errorf("got %v, want exit code 1, the file's name and %q", err, want)
		}
	}
}

func TestCheckStateUsage(t *testing.T) {
	for _, args := range [][]string{{"-check-state", ""}, {"-check-state", sampleBackup, "-print-config"}} {
		if err := newConfig("shop", nil, io.Discard).read(args, os.LookupEnv); err == nil {
			t.Errorf("%q was accepted", args)
		}
	}
	t.Setenv("BANYAN_CHECK_STATE", sampleBackup)
	var out strings.Builder
	c := newConfig("shop", nil, &out)
	err := c.read(nil, os.LookupEnv)
	c.show(&out)
	if err != nil || c.checkState != "" || strings.Contains(out.String(), "check-state") {
		t.Errorf("-check-state is treated as a setting: %q, %v\n%s", c.checkState, err, &out)
	}
}

// A check that does not complete fails, prints no summary and removes its database.
func TestCheckStateIncomplete(t *testing.T) {
	t.Run("error", func(t *testing.T) {
		broken := errors.New("broken")
		p := fakeCheck(t, func(context.Context, *db.DB, []place.Placed, func(placehook.Finding)) (int, error) {
			return 1, broken
		})
		var out strings.Builder
		if err := p.checkState(t.Context(), backupset.Source{Location: sampleBackup}, &out); !errors.Is(err, broken) || out.Len() > 0 {
			t.Errorf("got %v and %q", err, &out)
		}
	})
	t.Run("signal", func(t *testing.T) {
		if runtime.GOOS == "windows" {
			t.Skip("a process cannot interrupt itself")
		}
		p := fakeCheck(t, func(ctx context.Context, _ *db.DB, _ []place.Placed, _ func(placehook.Finding)) (int, error) {
			self, err := os.FindProcess(os.Getpid())
			if err == nil {
				err = self.Signal(syscall.SIGINT)
			}
			if err == nil {
				<-ctx.Done()
			}
			return 0, err
		})
		err := p.launch(t.Context(), "shop", []string{"-check-state", sampleBackup})
		if status(err, io.Discard) != 1 || !strings.Contains(err.Error(), "interrupted") {
			t.Errorf("got %v", err)
		}
	})
	t.Run("closed output", func(t *testing.T) {
		p := fakeCheck(t, reporting(placehook.Finding{Name: "cart", Warning: true, Err: errors.New("bad")}))
		r, w := io.Pipe()
		_ = r.Close()
		if err := p.checkState(t.Context(), backupset.Source{Location: sampleBackup}, w); !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("got %v", err)
		}
	})
}
