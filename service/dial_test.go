// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/freeport"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
)

type guestbook struct{ Names []string }

type sign struct{ Name string }

func (m sign) Call(g *guestbook, _ *banyan.Self) (int, error) {
	g.Names = append(g.Names, m.Name)
	return len(g.Names), nil
}

func init() { banyan.RegisterCall[sign]("%guestbook_sign") }

func TestDial(t *testing.T) {
	needs.Time(t)
	books := place.Entities("guestbook", func(context.Context, *banyan.Self) (*guestbook, error) { return &guestbook{}, nil },
		place.Transactional(), place.Shards(2))
	dir := t.TempDir()
	cookie, wrong := filepath.Join(dir, "cookie"), filepath.Join(dir, "wrong")
	for _, file := range []string{cookie, wrong} {
		if err := os.WriteFile(file, []byte(strings.Repeat(filepath.Base(file), 5)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	epmd, lock, err := freeport.Reserve()
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	ctx, stop := context.WithCancelCause(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop(nil)
	started := make(chan struct{})
	running.Go(func() {
		stop(Run(ctx, "books", []string{"-data", dir, "-cookie-file", cookie, "-epmd", fmt.Sprint(epmd)}, books, Signals(),
			Start(func(context.Context, *Service) error { close(started); return nil })))
	})
	select {
	case <-started:
	case <-ctx.Done():
		t.Fatal(context.Cause(ctx))
	}

	t.Setenv("BANYAN_NODES", "gone@127.0.0.1,books@127.0.0.1")
	t.Setenv("BANYAN_EPMD_PORT", fmt.Sprint(epmd))
	c, err := Dial(ctx, DialOptions{CookieFile: cookie})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for range 2 {
		n, err := banyan.Call(c.Context(ctx), books.Of("lobby"), sign{"ann"}, place.Once("1"), banyan.Timeout(time.Minute))
		if n != 1 || err != nil {
			t.Errorf("got %d, %v", n, err)
		}
	}
	if g, found, err := books.Peek(c.Context(ctx), "lobby"); !found || g.Names[0] != "ann" {
		t.Errorf("got %v, %v", g, err)
	}

	for want, o := range map[string]DialOptions{
		"cookie":         {Nodes: []string{"books@127.0.0.1"}, CookieFile: wrong},
		"want name@host": {Nodes: []string{"books"}},
	} {
		if _, err := Dial(ctx, o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
