// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/contrib/postgres/internal/pgtest"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/internal/test/conformance"
	"github.com/banyan-go/banyan/internal/test/erltest"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

// Diary has the notes that have taken effect.
type Diary struct{ Notes []string }

type addNote struct{ Note string }

func (m addNote) Cast(d *Diary, _ *banyan.Self) error {
	d.Notes = append(d.Notes, m.Note)
	return nil
}

type readNotes struct{}

func (readNotes) Call(d *Diary, _ *banyan.Self) (string, error) {
	return strings.Join(d.Notes, " "), nil
}

// runScript is the argument of a job, or a post. Each of its runs is one attempt of the script.
type runScript struct{ Key, Script string }

func (m runScript) Cast(_ *Diary, self *banyan.Self) error {
	return service.Use[*diaries](self).attempt(self, m, place.Attempt(self))
}

// waitFor is the argument of a job that posts and enqueues in each run, and waits until a time.
type waitFor struct {
	Key   string
	Until time.Time
	Pause time.Duration
}

func init() {
	banyan.RegisterCast[addNote]("%diary_add")
	banyan.RegisterCast[runScript]("%diary_script")
	banyan.RegisterCall[readNotes]("%diary_read")
}

// diaries is a service whose work follows scripts. A script has attempts, which "|" separates. An attempt has
// transactions, which "," separates. The words of a transaction are:
//
//	a         post the note "a"
//	job:a     enqueue a job that posts it
//	a=k       either, with place.Once("k")
//	rollback  roll back
type diaries struct {
	t       *testing.T
	server  *pgtest.Server
	node    *service.Embedded
	url     string
	kind    *place.Kind[*Diary]
	note    *place.Job[[2]string]
	script  *place.Job[runScript]
	waiter  *place.Job[waitFor]
	results sync.Map // the key of a script to the chan error for its last attempt
}

var errRolledBack = errors.New("rolled back")

func startDiaries(t *testing.T, opts ...place.Option) *diaries {
	d := &diaries{t: t, server: pgtest.New(t)}
	d.kind = place.Entities("diary", func(context.Context, *banyan.Self) (*Diary, error) { return &Diary{}, nil },
		append(opts, place.Transactional(), place.Shards(1))...)
	d.note = place.Jobs(t.Name()+"_note", func(ctx context.Context, arg [2]string) error {
		return place.Post(ctx, d.kind.Of(arg[0]+"/jobs"), addNote{arg[1]})
	})
	d.script = place.Jobs(t.Name()+"_script", func(ctx context.Context, m runScript) error {
		return d.attempt(ctx, m, place.Attempt(ctx))
	})
	d.waiter = place.Jobs(t.Name()+"_waiter", func(ctx context.Context, w waitFor) error {
		err := d.transact(ctx, w.Key, "a job:x")
		if err == nil && time.Now().Before(w.Until) {
			return place.NotNow(errors.New("not paid yet"), w.Pause)
		}
		d.result(w.Key) <- err
		return nil
	}, place.MaxAttempts(1))
	routes := service.HTTP(func(*service.Service) http.Handler {
		return service.Handle(func(r *http.Request) (bool, error) {
			err := d.transact(r.Context(), r.FormValue("key"), r.FormValue("tx"))
			if err == nil && r.FormValue("fail") != "" {
				err = place.Temporary(errors.New("the mail server is down"))
			}
			return true, err
		})
	})
	provide := service.Provide(func(context.Context, *service.Service) (*diaries, error) { return d, nil })
	address := fmt.Sprint("127.0.0.1:", erltest.FreePort(t))
	args := append(conformance.NodeArgs(t), "-postgres", d.server.URL, "-postgres-lease", "30s", "-log-level", "error",
		"-http", address)
	node, err := service.Open(t.Context(), "diary", args, d.kind, d.note, d.script, d.waiter, routes, provide, Backend())
	check(t, err)
	t.Cleanup(func() { node.Close() })
	conformance.Eventually(t, func() error { return node.Ready(t.Context()) })
	d.node = node
	d.url = "http://" + address
	return d
}

func (d *diaries) ctx() context.Context { return d.node.Context(d.t.Context()) }

func (d *diaries) result(key string) chan error {
	c, _ := d.results.LoadOrStore(key, make(chan error, 8))
	return c.(chan error)
}

func (d *diaries) wantResult(t *testing.T, key string, want error) {
	t.Helper()
	select {
	case err := <-d.result(key):
		if !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", key, err, want)
		}
	case <-time.After(2 * time.Minute):
		t.Fatalf("%s has not finished", key)
	}
}

// attempt runs one attempt of a script. Each but the last then fails.
func (d *diaries) attempt(ctx context.Context, m runScript, n int) error {
	attempts := strings.Split(m.Script, "|")
	var errs []error
	for tx := range strings.SplitSeq(attempts[min(n, len(attempts))-1], ",") {
		errs = append(errs, d.transact(ctx, m.Key, tx))
	}
	err := errors.Join(errs...)
	if err == nil && n < len(attempts) {
		return errors.New("the mail server is down")
	}
	d.result(m.Key) <- err
	return nil
}

func (d *diaries) transact(ctx context.Context, key, words string) error {
	conn, err := pgx.Connect(ctx, d.server.URL)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	err = pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
		for word := range strings.FieldsSeq(words) {
			if err := d.send(ctx, tx, key, word); err != nil {
				return err
			}
		}
		return nil
	})
	if errors.Is(err, errRolledBack) {
		return nil
	}
	return err
}

func (d *diaries) send(ctx context.Context, tx pgx.Tx, key, word string) error {
	if word == "rollback" {
		return errRolledBack
	}
	var opts []place.PostOption
	word, once, keyed := strings.Cut(word, "=")
	if keyed {
		opts = append(opts, place.Once(key+once))
	}
	if note, ok := strings.CutPrefix(word, "job:"); ok {
		return EnqueueTx(ctx, tx, d.note, [2]string{key, note}, opts...)
	}
	return PostTx(ctx, tx, d.kind.Of(key), addNote{word}, opts...)
}

// wantNotes checks the notes that were posted directly, and by jobs, when no work is left that could add more.
func (d *diaries) wantNotes(t *testing.T, key, posted, ofJobs string) {
	t.Helper()
	check(t, d.transact(d.ctx(), key, "end job:end"))
	for key, want := range map[string]string{key: posted, key + "/jobs": ofJobs} {
		var got []string
		conformance.Eventually(t, func() error {
			notes, err := banyan.Call(d.ctx(), d.kind.Of(key), readNotes{})
			got = strings.Fields(notes)
			if err != nil || !slices.Contains(got, "end") || len(got) <= len(strings.Fields(want)) {
				return fmt.Errorf("%s: got %q, %v, want %q", key, notes, err, want)
			}
			return nil
		})
		got = slices.DeleteFunc(got, func(note string) bool { return note == "end" })
		if strings.HasSuffix(key, "/jobs") { // they run in any order
			slices.Sort(got)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %q, want %q", key, got, want)
		}
	}
}

func (d *diaries) deadLetters(t *testing.T, key string) (letters []place.DeadLetter) {
	for letter, err := range place.At(d.node.Node.Name()).DeadLetters(d.ctx()) {
		check(t, err)
		if letter.To == "diary:"+key {
			letters = append(letters, letter)
		}
	}
	return letters
}

func TestWorkSendsOnceInOwnTransaction(t *testing.T) {
	t.Parallel()
	d := startDiaries(t)
	cases := []struct {
		name, script, posted, ofJobs string
		refusal                      error
		deadLetters                  int
	}{
		{name: "fails twice", script: "a job:x | a job:x | a job:x", posted: "a", ofJobs: "x"},
		{name: "retries its tx", script: "a b job:x rollback, a b job:x | a b job:x", posted: "a b", ofJobs: "x"},
		{name: "retries its tx later", script: "a b job:x | a b job:x rollback, a b job:x", posted: "a b", ofJobs: "x"},
		{name: "rolled back", script: "a job:x rollback | a job:x | a job:x", posted: "a", ofJobs: "x"},
		{name: "other after a rollback", script: "a rollback | b", posted: "b"},
		{name: "equal posts", script: "a a job:x, job:x | a, a job:x job:x", posted: "a a", ofJobs: "x x"},
		{name: "gets further", script: "a | a, a b", posted: "a a b"},
		{name: "other order", script: "a b | b a", posted: "a b"},
		{name: "other job", script: "job:x | job:y", ofJobs: "x y"},
		{name: "other post", script: "a | job:x b, b", posted: "a", refusal: place.ErrKeyReused},
		{name: "other post unnoticed", script: "a b | a rollback, a c | a rollback, a c", posted: "a b", deadLetters: 1},
		{name: "named", script: "a=1 job:x=1 | b=2 a=1 job:x=1 job:x=2", posted: "a b", ofJobs: "x x"},
	}
	start := map[string]func(runScript) error{
		"job":  func(m runScript) error { return d.script.Enqueue(d.ctx(), m) },
		"turn": func(m runScript) error { return place.Post(d.ctx(), d.kind.Of("runs "+m.Key), m) },
	}
	for work := range start {
		for _, c := range cases {
			check(t, start[work](runScript{work + " " + c.name, c.script}))
		}
	}
	for work := range start {
		for _, c := range cases {
			key := work + " " + c.name
			t.Run(key, func(t *testing.T) {
				d.wantResult(t, key, c.refusal)
				d.wantNotes(t, key, c.posted, c.ofJobs)
				letters := d.deadLetters(t, key)
				if len(letters) != c.deadLetters || len(letters) > 0 && !strings.Contains(letters[0].Error, "in its place") {
					t.Errorf("dead letters: got %+v, want %d", letters, c.deadLetters)
				}
			})
		}
	}
}

func TestOnceInOwnTransaction(t *testing.T) {
	t.Parallel()
	d := startDiaries(t)
	for _, tx := range []string{"a=1 job:x=1 rollback", "a=1 job:x=1", "a=1 job:x=1 job:x=1", "job:y=2"} {
		check(t, d.transact(d.ctx(), "k", tx))
	}
	d.wantNotes(t, "k", "a", "x y")
}

func TestRequestSendsOnceInOwnTransaction(t *testing.T) {
	t.Parallel()
	d := startDiaries(t)
	send := func(key, query string, status int, text string) {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), "POST", d.url+"/?"+query, nil)
		check(t, err)
		r.Header.Set("Idempotency-Key", key)
		response, err := http.DefaultClient.Do(r)
		check(t, err)
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		check(t, err)
		if response.StatusCode != status || !strings.Contains(string(body), text) {
			t.Errorf("%s: got %d %s, want %d %s", query, response.StatusCode, body, status, text)
		}
	}
	for range 3 {
		send("1", "key=k&tx=a+job:x", http.StatusOK, "")
		// The other statements of the transaction may not be safe to repeat.
		send("2", "key=k&tx=b+job:y&fail=1", http.StatusGatewayTimeout, `"maybe":true`)
	}
	send("3", "key=k&tx=a+job:x", http.StatusOK, "")
	d.wantNotes(t, "k", "a b a", "x x y")
	send("1", "key=k&tx=c", http.StatusUnprocessableEntity, "")
	send("1", "key=k&tx=job:z", http.StatusUnprocessableEntity, "")
}

func TestWaitAfterOwnTransactionUsesNoAttempt(t *testing.T) {
	t.Parallel()
	d := startDiaries(t)
	check(t, d.waiter.Enqueue(d.ctx(), waitFor{"k", time.Now().Add(2 * time.Second), time.Millisecond}))
	d.wantResult(t, "k", nil)
	d.wantNotes(t, "k", "a", "x")
}

func TestLateRepeatInOwnTransaction(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	d := startDiaries(t, place.KeepReceipts(time.Second))
	nodelocal.Set(d.node.Node, placehook.Limits{Retention: time.Second}) // a trail then remembers for 41 seconds
	until := time.Now().Add(43 * time.Second)
	check(t, d.waiter.Enqueue(d.ctx(), waitFor{"renewed", until, 15 * time.Second}))
	check(t, d.waiter.Enqueue(d.ctx(), waitFor{"late", until, 45 * time.Second}))
	d.wantResult(t, "renewed", nil)
	d.wantResult(t, "late", banyan.ErrReplyLost)
	d.wantNotes(t, "renewed", "a", "x")
	d.wantNotes(t, "late", "a", "x")
}
