// SPDX-License-Identifier: Apache-2.0

// Writes or checks what a service stores: waiting jobs that have posted, jobs with a deadline, delayed work
// of a transaction, steps that wait under a shared limit, and states with protobuf messages.
//
//	depot write DIR      also writes DIR.backups, a full backup with increments
//	depot check DIR [BACKUPS]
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
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/workflow"
	"google.golang.org/protobuf/types/known/structpb"
)

const (
	keys    = 20
	century = 100 * 365 * 24 * time.Hour
)

var (
	checking bool
	attempts sync.Map // the jobs and steps that have run
	errLater = errors.New("later")
)

func key(i int) string { return fmt.Sprintf("dëpot/%02d", i) }

type Till struct{ Cents int }

type Credit struct{ Cents int }

func (m Credit) Cast(t *Till, _ *banyan.Self) error { t.Cents += m.Cents; return nil }

type Parcel struct{ Label *structpb.Value }

type Label struct{ Text string }

func (m Label) Call(p *Parcel, _ *banyan.Self) (string, error) {
	if m.Text != "" {
		p.Label = structpb.NewStringValue(m.Text)
	}
	return p.Label.GetStringValue(), nil
}

// wait keeps work pending while writing, and lets it finish in a check.
func wait(what string) error {
	attempts.Store(what, true)
	if checking {
		return nil
	}
	return place.NotNow(errLater, 3*time.Second)
}

var (
	tills = place.Entities("till", func(context.Context, *banyan.Self) (*Till, error) { return &Till{}, nil },
		place.Transactional(), place.Shards(4), place.KeepReceipts(century))
	parcels = place.Entities("parcel", func(context.Context, *banyan.Self) (*Parcel, error) { return &Parcel{}, nil },
		place.Transactional(), place.Shards(4))
	carrier = place.Shared("carrier", place.Limit(2))
	// refill has posted its credit before it began to wait. A later release must not post it again.
	refill = place.Jobs("refill", func(ctx context.Context, k string) error {
		if err := place.Post(ctx, tills.Of(k), Credit{250}); err != nil {
			return err
		}
		return wait("refill " + k)
	})
	late = place.Jobs("late", func(_ context.Context, k string) error { return wait("late " + k) }, place.Deadline(century), carrier)
	ship = workflow.Define("ship", func(r *workflow.Run, k string) (string, error) {
		return workflow.Step(r, "send", func(_ context.Context, k string) (string, error) { return "sent " + k, wait("ship " + k) }, k,
			workflow.AsJob(carrier), workflow.Deadline(century))
	}, workflow.Keep(century))
)

func init() {
	banyan.RegisterCast[Credit]("%credit")
	banyan.RegisterCall[Label]("%label")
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

func attempted(k string) {
	for _, work := range []string{"refill", "late", "ship"} {
		eventually(has("attempt of", &attempts, work+" "+k))
	}
}

func till(on context.Context, k string, want int) func() error {
	return func() error {
		t, found, err := tills.Peek(on, k)
		if err != nil || !found {
			return fmt.Errorf("till %s: found %v, error %v", k, found, err)
		}
		return same("till "+k, t.Cents, want)
	}
}

func write(on context.Context, s *service.Service) {
	stock := get(db.NewTable[string, int](on, s.DB, "stock"))
	for i := range keys {
		get(banyan.Call(on, parcels.Of(key(i)), Label{"für " + key(i)}, banyan.Timeout(time.Minute)))
	}
	time.Sleep(12 * time.Second) // so that the rest is in increments
	for i := range keys {
		k := key(i)
		get(0, s.DB.Update(on, func(tx *db.Tx) error {
			return errors.Join(stock.Put(tx, k, i), place.Post(tx.Context(), tills.Of(k), Credit{7}), late.Enqueue(tx.Context(), k))
		}))
		get(0, refill.Enqueue(on, k))
		get(0, ship.Start(on, k, k))
	}
	for i := range keys {
		attempted(key(i))
		eventually(till(on, key(i), 257))
	}
	time.Sleep(15 * time.Second) // for the last increment
}

func check(on context.Context, s *service.Service) {
	stock := get(db.NewTable[string, int](on, s.DB, "stock"))
	for i := range keys {
		k := key(i)
		attempted(k)
		get(0, same("run "+k, get(ship.Wait(on, k)), "sent "+k))
		get(0, same("label "+k, get(banyan.Call(on, parcels.Of(k), Label{}, banyan.Timeout(time.Minute))), "für "+k))
		get(0, s.DB.View(on, func(tx *db.Tx) error {
			n, err := stock.Get(tx, k)
			return errors.Join(err, same("stock "+k, n, i))
		}))
	}
	time.Sleep(5 * time.Second) // a repeated post would arrive now
	for i := range keys {
		get(0, till(on, key(i), 257)())
	}
}

var backends []any // see postgres.go

func main() {
	dir := os.Args[2]
	checking = os.Args[1] != "write"
	slog.SetLogLoggerLevel(slog.LevelError)
	tmp := get(os.MkdirTemp("", "depot"))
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
			get(0, service.Run(ctx, "depot", args, append([]any{tills, parcels, refill, late, ship,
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
	fmt.Println("ok: waiting jobs, deadlines, posts of transactions, shared limits and protobuf states")
}
