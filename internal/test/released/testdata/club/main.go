// SPDX-License-Identifier: Apache-2.0

// Writes or checks what a service stores: logs with a consumer's position, unique values, workflows in every
// state that can last, and named and limited jobs that are due only after the writer has stopped.
//
//	club write DIR      also writes DIR.backups, a full backup with increments
//	club check DIR [BACKUPS]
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
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/workflow"
)

const (
	keys    = 60
	later   = 10 * time.Minute
	century = 100 * 365 * 24 * time.Hour
)

type Member struct {
	Mail string
	Paid int
}

type Note struct {
	N    int
	Text string
}

func key(i int) string  { return fmt.Sprintf("mémber/%02d", i) }
func mail(i int) string { return fmt.Sprintf("m%d@example.com", i) }

// Join takes a mail address, writes I%5+1 notes, and adds two jobs, of which it cancels one.
type Join struct {
	I    int
	Mail string
}

func (m Join) Call(s *Member, self *banyan.Self) (int, error) {
	s.Mail = m.Mail
	var errs []error
	for n := range m.I%5 + 1 {
		errs = append(errs, notes.Append(self, Note{n, key(m.I)}))
	}
	return m.I, errors.Join(append(errs,
		dues.Add(self, m.I, place.After(later), place.Named("due")),
		dues.Add(self, -1, place.After(later), place.Named("extra")))...)
}

type Waive struct{}

func (Waive) Call(_ *Member, self *banyan.Self) (bool, error) {
	return true, errors.Join(place.Cancel(self, "extra"), notes.Append(self, Note{N: 99}))
}

type Pay struct{ N int }

func (m Pay) Call(s *Member, _ *banyan.Self) (int, error) { s.Paid += m.N; return s.Paid, nil }

var (
	checking          bool
	stepsAgain, stray atomic.Int32 // in a check: stored steps that ran again, and canceled jobs that ran
	billed, consumed  sync.Map
	undone            sync.Map
)

var backends []any // see postgres.go

const approval workflow.Signal[int] = "approval"

var (
	notes   = place.Log[Note]("notes")
	byMail  = place.Unique("mail", func(m *Member) (string, bool) { return m.Mail, m.Mail != "" })
	members = place.Entities("member", func(context.Context, *banyan.Self) (*Member, error) { return &Member{}, nil },
		place.Transactional(), place.Shards(8), place.KeepReceipts(century), notes, byMail)
	dues = place.Jobs("due", func(_ context.Context, i int) error {
		if i < 0 {
			stray.Add(1)
		}
		billed.Store(i, true)
		return nil
	}, place.Limit(4))
	// While writing, the consumer takes everything except the notes of Waive, which stay for the check.
	feed = notes.Consume("feed", func(_ context.Context, batch []place.Logged[Note]) error {
		for _, e := range batch {
			if e.Entry.N == 99 && !checking {
				return errors.New("not yet")
			}
			consumed.Store(fmt.Sprint(e.Key, e.Entry.N), true)
		}
		return nil
	})
	nap = workflow.Define("nap", func(r *workflow.Run, i int) (int, error) {
		return i * 2, workflow.Sleep(r, "nap", later)
	}, workflow.Keep(century))
	// Run 0 finishes while writing. The others wait for a signal, and then for a child.
	renewal = workflow.Define("renewal", func(r *workflow.Run, i int) (int, error) {
		fee, err := workflow.Step(r, "quote", func(_ context.Context, i int) (int, error) {
			if checking {
				stepsAgain.Add(1)
			}
			return 100 + i, nil
		}, i, workflow.Undo(func(_ context.Context, i int, _ string, fee *int) error {
			if fee != nil {
				undone.Store(i, *fee)
			}
			return nil
		}))
		if err != nil {
			return 0, err
		}
		if _, err := workflow.Call(r, "pay", members.Of(key(i)), Pay{fee}); err != nil || i == 0 {
			return fee, err
		}
		if i%3 == 1 {
			doubled, err := workflow.Child(r, "child", nap, i)
			return fee + doubled, err
		}
		extra, err := workflow.Await(r, approval, century)
		return fee + extra, err
	}, workflow.Keep(century))
)

func init() {
	banyan.RegisterCall[Join]("%join")
	banyan.RegisterCall[Waive]("%waive")
	banyan.RegisterCall[Pay]("%pay")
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

func write(on context.Context) {
	for i := range keys {
		get(0, renewal.Start(on, key(i), i))
		eventually(has("consumed", &consumed, fmt.Sprint(key(i), i%5)))
	}
	get(renewal.Wait(on, key(0)))
	time.Sleep(12 * time.Second) // so that the rest is in increments
	for i := range keys {
		get(banyan.Call(on, members.Of(key(i)), Waive{}, banyan.Timeout(time.Minute)))
		eventually(func() error {
			info, err := renewal.Of(key(i)).Get(on)
			return errors.Join(err, same("run "+key(i)+" rests", i == 0 || info.Status == workflow.Waiting && len(info.Steps) == 3, true))
		})
	}
	time.Sleep(15 * time.Second) // for the last increment
	billed.Range(func(any, any) bool { return get(false, errors.New("the writer was too slow")) })
}

func check(on context.Context) {
	for i := range keys {
		owner, _, err := byMail.Find(on, mail(i))
		get(0, errors.Join(err, same("owner", owner, key(i))))
		page, _, err := notes.Page(on, key(i), "", 10, place.Newest)
		get(0, errors.Join(err, same("notes", len(page), i%5+2)))
		get(0, same("notes", []Note{page[0].Entry, page[1].Entry}, []Note{{N: 99}, {i % 5, key(i)}}))
		eventually(has("job", &billed, i))
		eventually(has("consumed", &consumed, fmt.Sprint(key(i), 99)))

		want := 100 + i
		switch {
		case i == 0:
		case i%3 == 1:
			want += 2 * i
		case i%3 == 2:
			want += 7
			get(0, approval.Send(on, renewal.Of(key(i)), 7))
		default:
			get(0, renewal.Of(key(i)).Cancel(on))
			eventually(has("undone", &undone, i))
			continue
		}
		get(0, same("result", get(renewal.Wait(on, key(i))), want))
		m, _, err := members.Peek(on, key(i))
		get(0, errors.Join(err, same("paid", m.Paid, 100+i)))
	}
	_, err := banyan.Call(on, members.Of("new"), Join{Mail: mail(1)}, banyan.Timeout(time.Minute))
	get(0, same("a taken value", errors.Is(err, place.ErrTaken), true))
	get(0, same("repeated steps, canceled jobs", []int32{stepsAgain.Load(), stray.Load()}, []int32{0, 0}))
}

func main() {
	dir := os.Args[2]
	checking = os.Args[1] != "write"
	slog.SetLogLoggerLevel(slog.LevelError)
	tmp := get(os.MkdirTemp("", "club"))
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
			get(0, service.Run(ctx, "club", args, append([]any{members, dues, feed, nap, renewal,
				service.Start(func(_ context.Context, s *service.Service) error { up <- s; return nil })}, backends...)...))
		})
	}
	s, _, _ := <-up, <-up, <-up
	on := s.Node.Context(ctx)

	// In a check, these are repeats: they must get the stored replies, and do nothing.
	for i := range keys {
		get(0, same("reply", get(banyan.Call(on, members.Of(key(i)), Join{i, mail(i)}, place.Once("join"), banyan.Timeout(time.Minute))), i))
	}
	if checking {
		check(on)
	} else {
		write(on)
	}
	stop()
	nodes.Wait()
	fmt.Println("ok: logs, a consumer, unique values, named jobs and workflows")
}
