// SPDX-License-Identifier: Apache-2.0

package logs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/retry"
	"github.com/banyan-go/banyan/internal/wallclock"
	"github.com/banyan-go/banyan/place/internal/store"
)

// The tests run books and feeders on the real store, with a database in memory and in virtual time.

const (
	events = "events" // the log of most tests
	shards = 64
)

var errInjected = errors.New("injected fault")

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func expect[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

func expectList[T comparable](t *testing.T, what string, got []T, want ...T) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

// pass advances virtual time, and waits until all goroutines are blocked.
func pass(d time.Duration) {
	time.Sleep(d) //lint:sleep virtual time
	synctest.Wait()
}

// settle lets batches and deletions end, with one retry.
func settle() { pass(2 * time.Second) }

func entry(key, data string) store.LogEntry {
	return store.LogEntry{Log: events, Key: key, At: time.Now().UnixMicro(), Data: []byte(data)}
}

// entries returns n entries of a key, whose data differ.
func entries(key string, n int) (list []store.LogEntry) {
	for i := range n {
		list = append(list, entry(key, fmt.Sprint(key, i)))
	}
	return list
}

func aged(e store.LogEntry, age time.Duration) store.LogEntry {
	e.At -= age.Microseconds()
	return e
}

func inLog(log string, e store.LogEntry) store.LogEntry {
	e.Log = log
	return e
}

func dataOf(list []store.LogEntry) (data []string) {
	for _, e := range list {
		data = append(data, string(e.Data))
	}
	return data
}

// env is a node with a database. Each Kind on it stands for another build or another node.
type env struct {
	t     *testing.T
	node  *banyan.Node
	log   *recorder
	space *store.Space
	token uint64
	work  sync.WaitGroup
}

func withEnv(t *testing.T, test func(*testing.T, *env)) {
	synctest.Test(t, func(t *testing.T) {
		e := &env{t: t, log: &recorder{}}
		e.node = banyantest.Node(t, banyantest.With(banyan.WithLogger(slog.New(e.log))))
		opened, err := db.Open("")
		must(t, err)
		t.Cleanup(func() { must(t, opened.Close()) })
		d := store.Open(t.Context(), opened, &wallclock.Clock{})
		t.Cleanup(d.Close)
		kind := store.Kind{Name: "orders", Shards: shards, Saved: true, Check: func(int, bool) error { return nil }}
		e.space, _, err = d.Entities(t.Context(), kind)
		must(t, err)
		t.Cleanup(e.work.Wait)
		test(t, e)
	})
}

// kind declares the log events with a retention.
func (e *env) kind(keep time.Duration) *Kind {
	return &Kind{
		Name:      "orders",
		Keep:      map[string]time.Duration{events: keep},
		Node:      e.node,
		Clock:     &wallclock.Clock{},
		Step:      func(string, string) {},
		Scheduler: &fakeScheduler{resumed: func(context.Context) bool { return true }},
	}
}

var (
	errPermanent = errors.New("permanent")
	errLater     = errors.New("later")
)

// laterPause is what errLater asks for.
const laterPause = time.Minute

type fakeScheduler struct {
	resumed func(context.Context) bool
}

func (s *fakeScheduler) Resumed(ctx context.Context, _ store.Consumer) bool { return s.resumed(ctx) }
func (*fakeScheduler) Listed(store.Item)                                    {}

func (*fakeScheduler) Setback(err error) retry.Setback {
	s := retry.Setback{Text: err.Error(), Permanent: errors.Is(err, errPermanent)}
	if errors.Is(err, errLater) {
		s.After, s.Asked = laterPause, true
	}
	return s
}

func (*fakeScheduler) Decided(string, retry.Setback, retry.Decision) {}

func (*fakeScheduler) Letter(h store.Hold) store.Item {
	return store.Item{ID: h.Consumer + string(h.Entry), From: h.Key, Error: h.Error}
}

// recorder is a slog.Handler that keeps the messages.
type recorder struct {
	mu       sync.Mutex
	messages []string
}

func (r *recorder) Enabled(context.Context, slog.Level) bool { return true }
func (r *recorder) WithAttrs([]slog.Attr) slog.Handler       { return r }
func (r *recorder) WithGroup(string) slog.Handler            { return r }

func (r *recorder) Handle(_ context.Context, record slog.Record) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.messages = append(r.messages, record.Message)
	return nil
}

func (r *recorder) count(message string) (n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range r.messages {
		if m == message {
			n++
		}
	}
	return n
}

type fakeTenure struct {
	ctx, running context.Context
	stop, pause  context.CancelFunc
	expired      atomic.Bool
	work         atomic.Int64
}

func (f *fakeTenure) Context() context.Context { return f.ctx }
func (f *fakeTenure) Running() context.Context { return f.running }
func (f *fakeTenure) Valid() bool              { return f.ctx.Err() == nil && !f.expired.Load() }
func (f *fakeTenure) Work(delta int)           { f.work.Add(int64(delta)) }

// faultyRows injects faults between a shard and the database.
type faultyRows struct {
	store.Rows
	asked       atomic.Int64 // rows, by all scans
	failScans   atomic.Bool
	failCommits atomic.Bool // they write nothing
}

// injectFaults wraps the rows of a shard. Package store has no seam for that, so it sets the field by reflection.
func injectFaults(t *testing.T, shard *store.Shard) *faultyRows {
	t.Helper()
	rows, err := shard.Rows()
	must(t, err)
	field := reflect.ValueOf(shard).Elem().FieldByName("rows")
	if !field.IsValid() || field.Type() != reflect.TypeFor[store.Rows]() {
		t.Fatal("store.Shard has no field rows of type store.Rows: update injectFaults")
	}
	faulty := &faultyRows{Rows: rows}
	*(*store.Rows)(field.Addr().UnsafePointer()) = faulty
	return faulty
}

func (r *faultyRows) Scan(ctx context.Context, from store.Key, limit int) ([]store.Row, error) {
	r.asked.Add(int64(limit))
	if r.failScans.Load() {
		return nil, errInjected
	}
	return r.Rows.Scan(ctx, from, limit)
}

func (r *faultyRows) Commit(writes []store.Row, done func(error)) {
	if r.failCommits.Load() {
		done(errInjected)
		return
	}
	r.Rows.Commit(writes, done)
}

func (r *faultyRows) CommitLater(writes []store.Row, done func(error)) {
	if r.failCommits.Load() {
		done(errInjected)
		return
	}
	r.Rows.CommitLater(writes, done)
}

// holder is one tenure of a shard.
type holder struct {
	*Book
	t        *testing.T
	lease    *fakeTenure
	faults   *faultyRows
	ready    chan struct{}
	returned atomic.Bool // Run has
}

// acquire returns a holder whose Run waits for ready.
func (e *env) acquire(k *Kind, number int) *holder {
	e.token++
	lease := &fakeTenure{}
	lease.ctx, lease.stop = context.WithCancel(e.t.Context())
	lease.running, lease.pause = context.WithCancel(lease.ctx)
	shard := e.space.Shard(number, e.token)
	h := &holder{t: e.t, lease: lease, faults: injectFaults(e.t, shard), ready: make(chan struct{})}
	h.Book = NewBook(k, lease, shard, e.token)
	e.work.Go(func() {
		select {
		case <-h.ready:
			h.Run()
		case <-lease.Context().Done():
		}
		h.returned.Store(true)
	})
	return h
}

// start returns a holder that has loaded a shard.
func (e *env) start(k *Kind, number int) *holder {
	h := e.acquire(k, number)
	close(h.ready)
	synctest.Wait()
	return h
}

// commit stores staged entries, and reports that to the book.
func (h *holder) commit(staged []store.LogEntry) {
	h.t.Helper()
	must(h.t, h.shard.PutEntries(h.t.Context(), staged))
	h.Committed(staged)
}

// add appends entries in one commit, and returns them with their numbers.
func (h *holder) add(list ...store.LogEntry) []store.LogEntry {
	h.t.Helper()
	staged := h.Stage(list, list[0].Key, false)
	h.commit(staged)
	return staged
}

func (h *holder) deleteKey(key string) {
	h.t.Helper()
	h.commit(h.Stage(nil, key, true))
}

// stored returns the data of the entries that a log has in the shard.
func (h *holder) stored(log string) []string {
	h.t.Helper()
	return slices.DeleteFunc(h.feed(log), func(data string) bool { return data == "" })
}

// feed is stored, with "" for each mark.
func (h *holder) feed(log string) []string {
	h.t.Helper()
	feed, err := h.shard.Feed(h.t.Context(), log, "", 1<<20)
	must(h.t, err)
	list, err := h.shard.WithData(h.t.Context(), feed, 1<<30)
	must(h.t, err)
	return dataOf(list)
}

// cutKeys returns the keys of the cuts that have not been swept.
func (h *holder) cutKeys() (keys []string) {
	h.t.Helper()
	cuts, err := h.shard.Cuts(h.t.Context(), store.LogEntry{})
	must(h.t, err)
	for _, cut := range cuts {
		keys = append(keys, cut.Key)
	}
	return keys
}

// storedPositions returns what an earlier release would continue from.
func (h *holder) storedPositions() map[store.Consumer]store.Seq {
	h.t.Helper()
	bookmarks, err := h.shard.Consumers(h.t.Context())
	must(h.t, err)
	floors := map[store.Consumer]store.Seq{}
	for id, b := range bookmarks {
		floors[id] = b.Floor
	}
	return floors
}

// letters returns the key and the error of each dead letter.
func (h *holder) letters() (list []string) {
	h.t.Helper()
	items, err := h.shard.Items(h.t.Context(), store.Item{}.Dead().Row, 100)
	must(h.t, err)
	for _, i := range items {
		list = append(list, i.From+": "+i.Error)
	}
	return list
}

// consumer records the batches for which its function has succeeded.
type consumer struct {
	*Feeder
	stop     context.CancelFunc
	returned atomic.Bool // Run has

	mu      sync.Mutex
	handle  func(context.Context) error
	poison  map[string]error // by the data of an entry
	calls   int
	batches [][]store.LogEntry
}

// consume declares and starts a consumer of the log events.
func (e *env) consume(k *Kind, name string) *consumer {
	c := &consumer{handle: succeed, poison: map[string]error{}}
	c.Feeder = k.AddFeeder(store.Consumer{Log: events, Name: name}, c.receive)
	var ctx context.Context
	ctx, c.stop = context.WithCancel(e.t.Context())
	e.work.Go(func() {
		c.Run(ctx)
		c.returned.Store(true)
	})
	synctest.Wait() // it is idle, so its first batch begins batchLinger after the first notification
	return c
}

func succeed(context.Context) error { return nil }
func fail(context.Context) error    { return errInjected }

func (c *consumer) receive(ctx context.Context, batch []store.LogEntry) error {
	c.mu.Lock()
	c.calls++
	handle := c.handle
	for _, e := range batch {
		if err := c.poison[string(e.Data)]; err != nil {
			handle = func(context.Context) error { return err }
		}
	}
	c.mu.Unlock()
	if err := handle(ctx); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.batches = append(c.batches, batch)
	return nil
}

func (c *consumer) onBatch(handle func(context.Context) error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.handle = handle
}

// failOn makes the batches fail that have an entry with the given data, or with a nil error no longer.
func (c *consumer) failOn(data string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.poison[data] = err
}

// stall makes batches ignore their context, and succeed when resume is called.
func (c *consumer) stall(t *testing.T) (resume func()) {
	stalled, resume := context.WithCancel(t.Context())
	c.onBatch(func(context.Context) error {
		<-stalled.Done()
		return nil
	})
	return resume
}

func (c *consumer) callCount() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.calls
}

func (c *consumer) received() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return dataOf(slices.Concat(c.batches...))
}

func (c *consumer) batchSizes() (sizes []int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, batch := range c.batches {
		sizes = append(sizes, len(batch))
	}
	return sizes
}

func (c *consumer) lag() time.Duration { return c.Stats().Lag }

func (c *consumer) lastFailure() string { return c.Stats().Failure }
