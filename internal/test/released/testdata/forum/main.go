// SPDX-License-Identifier: Apache-2.0

// Writes or checks what a service stores: logs with edits, keys that a consumer holds, stored errors, and
// runs that select, have continued, or are parked in doubt.
//
//	forum write DIR      also writes DIR.backups, a full backup with increments
//	forum check DIR [BACKUPS]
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
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/workflow"
)

const (
	keys    = 30
	century = 100 * 365 * 24 * time.Hour
)

type Thread struct{ Cursors []string }

type Reply struct{ Text string }

func key(i int) string { return fmt.Sprintf("thréad/%02d", i) }

// Open adds three replies.
type Open struct{ I int }

func (m Open) Call(s *Thread, self *banyan.Self) (int, error) {
	for _, text := range []string{"first", "second", "third"} {
		cursor, err := replies.Add(self, Reply{text})
		if err != nil {
			return 0, err
		}
		s.Cursors = append(s.Cursors, cursor)
	}
	return m.I, nil
}

// Edit replaces the first reply, deletes the second, and adds one that the consumer refuses while writing.
type Edit struct{}

func (Edit) Call(s *Thread, self *banyan.Self) (bool, error) {
	return true, errors.Join(replies.Replace(self, s.Cursors[0], Reply{"edited"}), replies.Delete(self, s.Cursors[1]),
		replies.Append(self, Reply{"poison"}), replies.Append(self, Reply{"behind"}))
}

// Third reads an entry by the cursor that the writer has stored.
type Third struct{}

func (Third) Call(s *Thread, self *banyan.Self) (Reply, error) {
	return replies.Get(self, s.Cursors[2])
}

// Refuse fails while writing. In a check it would succeed, if it ran again.
type Refuse struct{}

func (Refuse) Call(*Thread, *banyan.Self) (bool, error) {
	if checking {
		return true, nil
	}
	return false, fmt.Errorf("thread: %w", errLocked)
}

var (
	checking   bool
	stepsAgain atomic.Int32 // in a check: stored steps that ran again
	consumed   sync.Map
	undone     sync.Map
	errLocked  = service.Error("locked", http.StatusConflict, "the thread is locked")
)

const (
	accepted workflow.Signal[int]    = "accepted"
	declined workflow.Signal[string] = "declined"
	vote     workflow.Signal[int]    = "vote"
)

var (
	replies = place.Log[Reply]("replies")
	threads = place.Entities("thread", func(context.Context, *banyan.Self) (*Thread, error) { return &Thread{}, nil },
		place.Transactional(), place.Shards(8), place.KeepReceipts(century), replies)
	feed = replies.Consume("feed", func(_ context.Context, batch []place.Logged[Reply]) error {
		for _, e := range batch {
			if e.Entry.Text == "poison" && !checking {
				return place.Permanent(errors.New("not yet"))
			}
			consumed.Store(e.Key+e.Entry.Text, true)
		}
		return nil
	})
	// Runs with i%3 == 0 are parked in doubt. The others wait in a Select.
	bounty = workflow.Define("bounty", func(r *workflow.Run, i int) (int, error) {
		sum, err := workflow.Step(r, "reserve", func(_ context.Context, i int) (int, error) {
			if checking {
				stepsAgain.Add(1)
			}
			if i%3 == 0 {
				return 0, place.Temporary(errors.New("pending"))
			}
			return 100 + i, nil
		}, i, workflow.MaxAttempts(1), workflow.Undo(func(_ context.Context, i int, _ string, sum *int) error {
			if sum != nil {
				undone.Store(i, true)
			}
			return nil
		}))
		if err != nil {
			return 0, err
		}
		var extra int
		var reason string
		chosen, err := workflow.Select(r, "decision", century, accepted.Into(&extra), declined.Into(&reason))
		if chosen == 1 {
			return 0, errors.New(reason)
		}
		return sum + extra, err
	}, workflow.Keep(century))
	tally = workflow.Define("tally", func(r *workflow.Run, total int) (int, error) {
		n, err := workflow.Await(r, vote, century)
		if err != nil || n == 0 {
			return total, err
		}
		return 0, workflow.Continue(r, total+n)
	}, workflow.Keep(century))
)

func init() {
	banyan.RegisterCall[Open]("%open")
	banyan.RegisterCall[Edit]("%edit")
	banyan.RegisterCall[Third]("%third")
	banyan.RegisterCall[Refuse]("%refuse")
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

func write(on context.Context, s *service.Service) {
	get(0, tally.Start(on, "votes", 0))
	for i := range keys {
		get(0, bounty.Start(on, key(i), i))
		get(0, vote.Send(on, tally.Of("votes"), 2))
		eventually(has("consumed", &consumed, key(i)+"third"))
	}
	time.Sleep(12 * time.Second) // so that the rest is in increments
	for i := range keys {
		get(banyan.Call(on, threads.Of(key(i)), Edit{}, banyan.Timeout(time.Minute)))
		eventually(func() error {
			info, err := bounty.Of(key(i)).Get(on)
			return errors.Join(err, same("run "+key(i), info.Status, map[bool]workflow.Status{true: workflow.Parked, false: workflow.Waiting}[i%3 == 0]))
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
		page, _, err := replies.Page(on, key(i), "", 10, place.Newest)
		var texts []string
		for _, e := range get(page, err) {
			texts = append(texts, e.Entry.Text)
		}
		get(0, same("replies", texts, []string{"behind", "poison", "third", "edited"}))
		get(0, same("by cursor", get(banyan.Call(on, threads.Of(key(i)), Third{}, banyan.Timeout(time.Minute))), Reply{"third"}))
		eventually(has("consumed", &consumed, key(i)+"behind"))

		run := bounty.Of(key(i))
		if i%3 == 0 {
			info := get(run.Get(on))
			get(0, same("parked in doubt", info.Status == workflow.Parked && info.Steps[0].InDoubt, true))
			get(0, run.Settle(on, "reserve", true, []byte(strconv.Itoa(100+i))))
		}
		if i%3 == 2 {
			get(0, declined.Send(on, run, "no"))
			eventually(has("undone", &undone, i))
			continue
		}
		get(0, accepted.Send(on, run, 7))
		get(0, same("result", get(bounty.Wait(on, key(i))), 107+i))
	}
	get(0, vote.Send(on, tally.Of("votes"), 0))
	get(0, same("votes", get(tally.Wait(on, "votes")), 2*keys))
	get(0, same("repeated steps", stepsAgain.Load(), int32(0)))
}

var backends []any // see postgres.go

func main() {
	dir := os.Args[2]
	checking = os.Args[1] != "write"
	slog.SetLogLoggerLevel(slog.LevelError)
	tmp := get(os.MkdirTemp("", "forum"))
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
			get(0, service.Run(ctx, "forum", args, append([]any{threads, feed, bounty, tally,
				service.Start(func(_ context.Context, s *service.Service) error { up <- s; return nil })}, backends...)...))
		})
	}
	s, _, _ := <-up, <-up, <-up
	on := s.Node.Context(ctx)

	// In a check, these are repeats: they must get the stored replies and errors, and do nothing.
	for i := range keys {
		get(0, same("reply", get(banyan.Call(on, threads.Of(key(i)), Open{i}, place.Once("open"), banyan.Timeout(time.Minute))), i))
		_, err := banyan.Call(on, threads.Of(key(i)), Refuse{}, place.Once("refuse"), banyan.Timeout(time.Minute))
		get(0, same("stored error", errors.Is(err, errLocked), true))
	}
	if checking {
		check(on, s)
	} else {
		write(on, s)
	}
	stop()
	nodes.Wait()
	fmt.Println("ok: edited logs, held keys, stored errors, and selecting, continued and parked runs")
}
