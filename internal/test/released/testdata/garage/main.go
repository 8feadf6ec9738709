// SPDX-License-Identifier: Apache-2.0

// Writes or checks what a service stores: saved state machines with timeouts, ids of log entries, dead
// letters that have made keyed calls, keys of a registry with jobs that wait for them, and runs with an UndoByID.
//
//	garage write DIR      also writes DIR.backups, a full backup with increments
//	garage check DIR [BACKUPS]
//
// A check consumes the pending work, so check a copy. Built together with postgres.go in the module contrib/postgres,
// the program uses the database in BANYAN_POSTGRES and not DIR.
package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/registry"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/statem"
	"github.com/banyan-go/banyan/workflow"
)

const (
	keys    = 20
	century = 100 * 365 * 24 * time.Hour
)

var (
	checking bool
	shown    sync.Map
	paid     sync.Map
	refunded sync.Map // the id of the step, by run
)

func key(i int) string { return fmt.Sprintf("gäte/%02d", i) }

type Gate struct {
	statem.Machine[string]
	EntryID string
}

// Raise opens the gate, and adds the work that stays pending.
type Raise struct{}

func (Raise) Call(g *Gate, self *banyan.Self) (bool, error) {
	g.Next("open")
	statem.StateTimeout(g, 5*time.Second, Lower{})
	k := place.Key(self)
	return true, errors.Join(passes.Append(self, k), show.Add(self, k, place.Named("show")), pay.Add(self, k))
}

// Lower sets its timeout again while writing, and closes the gate in a check.
type Lower struct{}

func (Lower) Cast(g *Gate, _ *banyan.Self) error {
	if checking {
		g.Next("lowered")
	} else {
		statem.StateTimeout(g, 5*time.Second, Lower{})
	}
	return nil
}

// Note stores the id of the gate's log entry unless it has one, and returns the state and the id.
type Note struct{ EntryID string }

func (m Note) Call(g *Gate, _ *banyan.Self) ([]string, error) {
	if g.EntryID == "" {
		g.EntryID = m.EntryID
	}
	return []string{g.State(), g.EntryID}, nil
}

type Till struct{ Cents int }

type Add struct{ Cents int }

func (m Add) Call(t *Till, _ *banyan.Self) (int, error) { t.Cents += m.Cents; return t.Cents, nil }

type Screen struct{}

type Show struct{ Text string }

func (m Show) Call(*Screen, *banyan.Self) (bool, error) { shown.Store(m.Text, true); return true, nil }

const leave workflow.Signal[bool] = "leave"

var (
	passes = place.Log[string]("passes")
	gates  = place.Entities("gate", func(context.Context, *banyan.Self) (*Gate, error) { return &Gate{Machine: statem.In("closed")}, nil },
		place.Transactional(), place.Shards(8), passes)
	tills = place.Entities("till", func(context.Context, *banyan.Self) (*Till, error) { return &Till{}, nil },
		place.Transactional(), place.Shards(4), place.KeepReceipts(century))
	screens = registry.New[*Screen]("screen", place.Shards(4))
	show    = place.Jobs("show", func(ctx context.Context, k string) error {
		_, err := banyan.Call(ctx, screens.Of(k), Show{k})
		return err
	})
	// While writing, pay becomes a dead letter after its call. Its retry must not add the money again.
	pay = place.Jobs("pay", func(ctx context.Context, k string) error {
		cents, err := banyan.Call(ctx, tills.Of(k), Add{250}, place.Once(place.JobID(ctx)), banyan.Timeout(time.Minute))
		if err != nil {
			return err
		}
		if !checking {
			return place.Permanent(errors.New("not yet"))
		}
		paid.Store(k, cents)
		return nil
	})
	// The result of the step is its id, which the undo must get from a later release too.
	stay = workflow.Define("stay", func(r *workflow.Run, k string) (string, error) {
		id, err := workflow.Step(r, "hold", func(ctx context.Context, _ string) (string, error) { return workflow.StepID(ctx), nil }, k,
			workflow.UndoByID(func(_ context.Context, k, id string) error { refunded.Store(k, id); return nil }))
		if err != nil {
			return "", err
		}
		if _, err := workflow.Await(r, leave, century); err != nil {
			return "", err
		}
		return "", errors.New(id)
	}, workflow.Keep(century))
)

func init() {
	banyan.RegisterCall[Raise]("%raise")
	banyan.RegisterCall[Note]("%note")
	banyan.RegisterCall[Add]("%add")
	banyan.RegisterCall[Show]("%show")
	place.RegisterReminder[Lower]("%lower")
}

func get[T any](v T, err error) T {
	if err != nil {
		fmt.Println("FAULT:", err)
		os.Exit(1)
	}
	return v
}

func same(what string, got, want any) error {
	if !reflect.DeepEqual(got, want) {
		return fmt.Errorf("%s: got %v, want %v", what, got, want)
	}
	return nil
}

func eventually(f func() error) {
	for end := time.Now().Add(2 * time.Minute); f() != nil && time.Now().Before(end); {
		time.Sleep(500 * time.Millisecond)
	}
	get(0, f())
}

func has(what string, m *sync.Map, k any) func() error {
	return func() error { _, ok := m.Load(k); return same(fmt.Sprint(what, " ", k), ok, true) }
}

func letters(on context.Context, s *service.Service) (ids []string) {
	for l, err := range place.At(s.Node.Name()).DeadLetters(on) {
		ids = append(ids, get(l, err).ID)
	}
	return ids
}

func entryID(on context.Context, k string) string {
	page, _, err := passes.Page(on, k, "", 10, place.Newest)
	get(0, same("entries", len(get(page, err)), 1))
	return page[0].ID
}

// connect holds the key of a screen until ctx is done.
func connect(ctx context.Context, k string) {
	_ = screens.Serve(ctx, k, nil, &Screen{}, func(ctx context.Context, _ banyan.Ref[*Screen]) error { <-ctx.Done(); return nil })
}

func write(on context.Context, s *service.Service) {
	for i := range keys {
		get(0, stay.Start(on, key(i), key(i)))
		brief, cancel := context.WithTimeout(on, 300*time.Millisecond)
		connect(brief, key(i))
		cancel()
	}
	time.Sleep(12 * time.Second) // so that the rest is in increments
	for i := range keys {
		get(banyan.Call(on, gates.Of(key(i)), Raise{}, banyan.Timeout(time.Minute)))
		get(banyan.Call(on, gates.Of(key(i)), Note{entryID(on, key(i))}, banyan.Timeout(time.Minute)))
		eventually(func() error {
			info, err := stay.Of(key(i)).Get(on)
			return errors.Join(err, same("run "+key(i), info.Status, workflow.Waiting))
		})
	}
	eventually(func() error { return same("dead letters", len(letters(on, s)), keys) })
	time.Sleep(15 * time.Second) // for the last increment
}

func check(on context.Context, s *service.Service) {
	eventually(func() error { return same("dead letters", len(letters(on, s)), keys) })
	for _, id := range letters(on, s) {
		get(0, place.At(s.Node.Name()).RetryDeadLetter(on, id))
	}
	for i := range keys {
		go connect(on, key(i))
	}
	for i := range keys {
		k := key(i)
		eventually(func() error {
			got, err := banyan.Call(on, gates.Of(k), Note{}, banyan.Timeout(time.Minute))
			return errors.Join(err, same("gate "+k, got, []string{"lowered", entryID(on, k)}))
		})
		eventually(has("paid", &paid, k))
		get(0, same("till "+k, get(banyan.Call(on, tills.Of(k), Add{}, banyan.Timeout(time.Minute))), 250))
		eventually(has("shown", &shown, k))

		get(0, leave.Send(on, stay.Of(k), true))
		_, failure := stay.Wait(on, k)
		id, _ := refunded.Load(k)
		get(0, same("id of the undo of "+k, failure != nil && id != nil && strings.HasSuffix(failure.Error(), id.(string)), true))
	}
}

var backends []any // see postgres.go

func main() {
	dir := os.Args[2]
	checking = os.Args[1] != "write"
	slog.SetLogLoggerLevel(slog.LevelError)
	tmp := get(os.MkdirTemp("", "garage"))
	defer os.RemoveAll(tmp)
	get(0, os.WriteFile(filepath.Join(tmp, "cookie"), []byte("K7Q2M4X9WZPLRT5BVN3HCD8F"), 0o600))
	l := get(net.Listen("tcp", "127.0.0.1:0"))
	epmd := strconv.Itoa(l.Addr().(*net.TCPAddr).Port)
	l.Close()

	ctx, stop := context.WithTimeout(context.Background(), 9*time.Minute)
	up := make(chan *service.Service, 3)
	var nodes sync.WaitGroup
	for _, name := range []string{"a", "b", "c"} {
		args := []string{"-node", name + "@127.0.0.1", "-nodes", "a@127.0.0.1,b@127.0.0.1,c@127.0.0.1", "-data", dir,
			"-meet", filepath.Join(tmp, "meet"), "-cookie-file", filepath.Join(tmp, "cookie"), "-epmd", epmd, "-drain", "0"}
		if len(os.Args) > 3 {
			args = append(args, "-restore", os.Args[3], "-restore-paused=false")
		} else if !checking && os.Getenv("BANYAN_POSTGRES") == "" {
			args = append(args, "-backup-dir", dir+".backups", "-backup-increments", "5s")
		}
		nodes.Go(func() {
			get(0, service.Run(ctx, "garage", args, append([]any{gates, tills, screens, show, pay, stay,
				service.Start(func(_ context.Context, s *service.Service) error { up <- s; return nil })}, backends...)...))
		})
	}
	s, _, _ := <-up, <-up, <-up
	on := s.Node.Context(ctx)

	if checking {
		check(on, s)
	} else {
		write(on, s)
	}
	stop()
	nodes.Wait()
	fmt.Println("ok: saved machines, ids of entries, trails of calls, jobs for connections and undos by id")
}
