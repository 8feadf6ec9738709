// SPDX-License-Identifier: Apache-2.0

package servicetest_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/statem"
)

// notebook records the lines that it gets.
type notebook struct {
	Lines []string
	Sent  int
}

func newNotebook(context.Context, *banyan.Self) (*notebook, error) { return &notebook{}, nil }

var (
	writers      = place.Entities("writer", newNotebook, place.Shards(2))
	notebooks    = place.Entities("notebook", newNotebook, place.Shards(2), place.MaxAttempts(3))
	mainNotebook = place.Singleton("main_notebook", newNotebook)
)

// notebookAt returns the destination for an address such as "notebook/bob".
func notebookAt(address string) banyan.Dest[*notebook] {
	switch kind, key, _ := strings.Cut(address, "/"); kind {
	case "writer":
		return writers.Of(key)
	case "notebook":
		return notebooks.Of(key)
	}
	return mainNotebook
}

type (
	// dictate casts lines, and then makes a call with Then if that is set.
	dictate struct {
		To    string
		Lines []string
		Then  string
		Reads bool // it is read-only
		Fails bool // at its end
	}
	// line is a cast. Some texts make its handler do more.
	line         struct{ Text string }
	signLine     struct{ Text string }
	readNotebook struct{}
	unknownLine  struct{}
)

var (
	errBlot   = errors.New("blot")
	blotRuns  atomic.Int64
	dictation atomic.Int64 // runs
)

func (m dictate) ReadOnly() bool { return m.Reads }

func (m dictate) Call(d *notebook, self *banyan.Self) (bool, error) {
	dictation.Add(1)
	if !m.Reads {
		d.Sent += len(m.Lines)
	}
	for _, text := range m.Lines {
		if text == "unknown" {
			_ = banyan.Cast(self, notebookAt(m.To), unknownLine{}) // the turn fails anyway
		} else if err := banyan.Cast(self, notebookAt(m.To), line{text}); err != nil {
			return false, err
		}
	}
	if m.Then != "" {
		if _, err := banyan.Call(self, notebookAt(m.To), signLine{m.Then}); err != nil {
			return false, place.Temporary(err)
		}
	}
	if m.Fails {
		return false, place.Temporary(errBlot)
	}
	return true, nil
}

func (m line) Cast(d *notebook, self *banyan.Self) error {
	d.Lines = append(d.Lines, m.Text)
	switch verb, address, _ := strings.Cut(m.Text, " "); verb {
	case "blot":
		blotRuns.Add(1)
		return errBlot
	case "panic":
		blotRuns.Add(1)
		panic(errBlot)
	case "slow":
		<-time.After(3 * time.Second)
	case "cast":
		return banyan.Cast(self, notebookAt(address), line{"back"})
	case "call":
		_, err := banyan.Call(self, notebookAt(address), signLine{"called"})
		return err
	case "delete":
		return errors.Join(banyan.Cast(self, notebookAt(address), line{"late"}), place.Delete(self))
	}
	return nil
}

func (m signLine) Call(d *notebook, _ *banyan.Self) (bool, error) {
	d.Lines = append(d.Lines, m.Text)
	return true, nil
}

func (readNotebook) ReadOnly() bool                                     { return true }
func (readNotebook) Call(d *notebook, _ *banyan.Self) (notebook, error) { return *d, nil }
func (unknownLine) Cast(*notebook, *banyan.Self) error                  { return nil }

func init() {
	banyan.RegisterCall[dictate]("%dictate")
	banyan.RegisterCast[line]("%notebook_line")
	banyan.RegisterCall[signLine]("%sign_line")
	banyan.RegisterCall[readNotebook]("%read_notebook")
	banyan.RegisterCast[gateSignal]("%gate_signal")
	banyan.RegisterCall[signalGate]("%signal_gate")
	banyan.RegisterCall[readGate]("%read_gate")
}

// withNotebooks runs f with the writer "ann" on node 0, and the notebook "bob" on node 1.
func withNotebooks(t *testing.T, f func(*testing.T, *servicetest.Cluster), parts ...any) {
	needs.Time(t)
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		c.Move(writers, "ann", 0)
		c.Move(notebooks, "bob", 1)
		f(t, c)
	}, append(parts, writers, notebooks, mainNotebook)...)
}

func mustDictate(t *testing.T, c *servicetest.Cluster, m dictate) {
	t.Helper()
	if _, err := banyan.Call(c.On(2), writers.Of("ann"), m); err != nil {
		t.Fatal(err)
	}
}

func checkLines(c *servicetest.Cluster, address string, want ...string) error {
	d, err := banyan.Call(c.On(2), notebookAt(address), readNotebook{})
	if err == nil && !slices.Equal(d.Lines, want) {
		err = fmt.Errorf("%s has %q, want %q", address, d.Lines, want)
	}
	return err
}

func wantLines(t *testing.T, c *servicetest.Cluster, address string, want ...string) {
	t.Helper()
	if err := checkLines(c, address, want...); err != nil {
		t.Error(err)
	}
}

func numbered(from, to int) (lines []string) {
	for i := from; i < to; i++ {
		lines = append(lines, fmt.Sprint(i))
	}
	return lines
}

func TestStoredCastsSurviveEveryCrash(t *testing.T) {
	for name, turns := range map[string][]dictate{
		"call in a later turn":  {{To: "notebook/bob", Lines: []string{"1", "2"}}, {To: "notebook/bob", Then: "3"}},
		"call in the same turn": {{To: "notebook/bob", Lines: []string{"1", "2"}, Then: "3"}},
	} {
		t.Run(name, func(t *testing.T) {
			needs.Time(t)
			servicetest.EveryCrash(t, func(c *servicetest.Cluster) {
				for i, m := range turns {
					for range 10 {
						if _, err := banyan.Call(c.On(0), writers.Of("ann"), m, place.Once(fmt.Sprint(i))); err == nil {
							break
						}
						c.Pass(time.Second)
					}
				}
			}, func(c *servicetest.Cluster) error {
				if ann, err := banyan.Call(c.On(0), writers.Of("ann"), readNotebook{}); err != nil || ann.Sent != 2 {
					return fmt.Errorf("the writer has sent %d lines (%v), want 2", ann.Sent, err)
				}
				return checkLines(c, "notebook/bob", "1", "2", "3")
			}, writers, notebooks, servicetest.FewShards())
		})
	}
}

// The client is on the receiver's node. From a third node, its call would race the casts on another connection.
func TestStoredCastsPrecedeReply(t *testing.T) {
	withNotebooks(t, func(t *testing.T, c *servicetest.Cluster) {
		singleton, err := mainNotebook.Resolve(c.On(0))
		if err != nil {
			t.Fatal(err)
		}
		for to, node := range map[string]int{"notebook/bob": 1, "writer/ann": 0, "main": c.Number(singleton.PID().Node)} {
			for i := range 5 {
				m := dictate{To: to, Lines: numbered(3*i, 3*i+3), Reads: i%2 == 0}
				if _, err := banyan.Call(c.On(node), writers.Of("ann"), m); err != nil {
					t.Fatal(err)
				}
				got, err := banyan.Call(c.On(node), notebookAt(to), readNotebook{})
				if want := numbered(0, 3*i+3); err != nil || !slices.Equal(got.Lines, want) {
					t.Fatalf("%s has %q (%v), want %q", to, got.Lines, err, want)
				}
			}
		}
		c.Pass(15 * time.Second)
		var delivered, waiting int
		for node := range 3 {
			stats := friend.Of[place.Placer]().Outbox(c.Service(node).Placer)
			delivered += int(stats.Delivered)
			waiting += stats.Posts
		}
		if delivered != 45 || waiting != 0 {
			t.Errorf("%d casts were delivered and %d wait, want 45 and 0", delivered, waiting)
		}
		wantLines(t, c, "notebook/bob", numbered(0, 15)...)
	})
}

func TestStoredCastDelaysNoReply(t *testing.T) {
	withNotebooks(t, func(t *testing.T, c *servicetest.Cluster) {
		began := time.Now()
		mustDictate(t, c, dictate{To: "notebook/bob", Lines: []string{"call writer/ann", "cast writer/ann", "slow"}})
		if took := time.Since(began); took > 500*time.Millisecond {
			t.Errorf("the reply took %v", took)
		}
		c.Pass(time.Second)
		wantLines(t, c, "writer/ann", "called", "back")
		mustDictate(t, c, dictate{To: "notebook/bob", Then: "end"})
		wantLines(t, c, "notebook/bob", "call writer/ann", "cast writer/ann", "slow", "end")
	})
}

// The writer calls the notebook, whose handler of the cast calls the writer. One call times out, and is made again.
func TestStoredCastInCallCycle(t *testing.T) {
	withNotebooks(t, func(t *testing.T, c *servicetest.Cluster) {
		began := time.Now()
		m := dictate{To: "notebook/bob", Lines: []string{"call writer/ann"}, Then: "end"}
		_, err := banyan.Call(c.On(2), writers.Of("ann"), m, banyan.Timeout(time.Minute))
		if took := time.Since(began); took > 15*time.Second {
			t.Errorf("the call returned %v after %v", err, took)
		}
		c.Pass(15 * time.Second)
		wantLines(t, c, "writer/ann", "called")
	})
}

func TestEarlyCastIsNotRepeated(t *testing.T) {
	withNotebooks(t, func(t *testing.T, c *servicetest.Cluster) {
		dictation.Store(0)
		m := dictate{To: "notebook/bob", Lines: []string{"1"}, Then: "2", Fails: true}
		for range 3 {
			if _, err := banyan.Call(c.On(2), writers.Of("ann"), m, place.Once("k")); !errors.Is(err, errBlot) {
				t.Errorf("got %v, want %v", err, errBlot)
			}
		}
		c.Pass(15 * time.Second)
		if runs := dictation.Load(); runs != 3 {
			t.Errorf("the turn ran %d times, want 3", runs)
		}
		wantLines(t, c, "notebook/bob", "1", "2")
	})
}

func TestStoredCastRollsBack(t *testing.T) {
	withNotebooks(t, func(t *testing.T, c *servicetest.Cluster) {
		_, err := banyan.Call(c.On(2), writers.Of("ann"), dictate{To: "notebook/bob", Lines: []string{"1"}, Fails: true})
		if !errors.Is(err, errBlot) {
			t.Errorf("got %v, want %v", err, errBlot)
		}
		_, err = banyan.Call(c.On(2), writers.Of("ann"), dictate{To: "notebook/bob", Lines: []string{"2", "unknown"}})
		wantText(t, fmt.Sprint(err), "banyan.RegisterCast[servicetest_test.unknownLine]")
		_, err = banyan.Call(c.On(0), writers.Of("ann"), dictate{To: "notebook/bob", Lines: numbered(0, 9000)})
		if !errors.Is(err, place.ErrStateTooLarge) {
			t.Errorf("got %v, want ErrStateTooLarge", err)
		}
		c.Pass(15 * time.Second)
		wantLines(t, c, "notebook/bob")
	})
}

func TestFailingCastBecomesDeadLetter(t *testing.T) {
	for _, poison := range []string{"blot", "panic"} {
		t.Run(poison, func(t *testing.T) {
			withNotebooks(t, func(t *testing.T, c *servicetest.Cluster) {
				blotRuns.Store(0)
				mustDictate(t, c, dictate{To: "notebook/bob", Lines: []string{"1", poison, "2"}, Then: "call"})
				c.Pass(20 * time.Second)
				wantLines(t, c, "notebook/bob", "1", "call", "2")
				if runs, dead := blotRuns.Load(), friend.Of[place.Placer]().Outbox(c.Service(0).Placer).DeadLetters; runs != 3 || dead != 1 {
					t.Errorf("%d runs and %d dead letters, want 3 and 1", runs, dead)
				}
			})
		})
	}
}

func TestStoredCastsKeepOrderBeyondMailbox(t *testing.T) {
	withNotebooks(t, func(t *testing.T, c *servicetest.Cluster) {
		lines := append([]string{"slow"}, numbered(0, 80)...)
		mustDictate(t, c, dictate{To: "notebook/bob", Lines: lines})
		mustDictate(t, c, dictate{To: "notebook/bob", Lines: []string{"last"}})
		for range 10 {
			if _, err := banyan.Call(c.On(2), writers.Of("ann"), dictate{To: "notebook/bob", Then: "end"}, place.Once("k")); err == nil {
				break
			}
		}
		wantLines(t, c, "notebook/bob", append(lines, "last", "end")...)
	}, service.With(banyan.WithMailbox(banyan.Limits{Messages: 50})))
}

func TestStoredCastsKeepOrderInMoves(t *testing.T) {
	withNotebooks(t, func(t *testing.T, c *servicetest.Cluster) {
		var want []string
		stop, stopped := make(chan struct{}), make(chan struct{})
		go func() {
			defer close(stopped)
			for i := 0; ; i += 3 {
				m := dictate{To: "notebook/bob", Lines: numbered(i, i+2), Then: fmt.Sprint(i + 2)}
				if i%2 == 0 {
					m.Lines, m.Then = numbered(i, i+3), ""
				}
				if _, err := banyan.Call(c.On(2), writers.Of("ann"), m); err != nil {
					t.Error(err)
					return
				}
				want = numbered(0, i+3)
				select {
				case <-stop:
					return
				case <-time.After(20 * time.Millisecond):
				}
			}
		}()
		for node := range 3 {
			c.Move(notebooks, "bob", (node+2)%3)
			c.Move(writers, "ann", (node+1)%3)
		}
		close(stop)
		<-stopped
		c.Pass(10 * time.Second)
		wantLines(t, c, "notebook/bob", want...)
	})
}

func TestOwnCastDoesNotUndoDeletion(t *testing.T) {
	withNotebooks(t, func(t *testing.T, c *servicetest.Cluster) {
		mustDictate(t, c, dictate{To: "notebook/bob", Lines: []string{"1", "delete notebook/bob"}, Reads: true})
		c.Pass(15 * time.Second)
		for kind, key := range map[*place.Kind[*notebook]]string{notebooks: "bob", writers: "ann"} {
			if d, stored, err := kind.Peek(c.On(0), key); stored || err != nil {
				t.Errorf("%s is stored as %+v (%v)", key, d, err)
			}
		}
	})
}

func TestStoredCastCostsFewCommits(t *testing.T) {
	withNotebooks(t, func(t *testing.T, c *servicetest.Cluster) {
		const turns = 20
		cost := func(m dictate, pause time.Duration) (entries int) {
			for _, sign := range []int{-1, 1} {
				c.Pass(10 * time.Second)
				for node := range 3 {
					entries += sign * int(friend.Of[db.DB]().Counts(c.Service(node).DB).Entries)
				}
				for i := 0; i < turns && sign < 0; i++ {
					mustDictate(t, c, m)
					c.Pass(pause)
				}
			}
			return entries
		}
		m := dictate{To: "notebook/bob", Lines: []string{"1"}}
		mustDictate(t, c, m)
		busy, rare := cost(m, 5*time.Millisecond), cost(m, 2*time.Second)
		t.Logf("%d turns took %d commits in a row, and %d with pauses", turns, busy, rare)
		if busy > 2*turns+turns/5 || rare > 3*turns+turns/5 {
			t.Errorf("want about 2 for each turn in a row, and 3 with pauses")
		}
	})
}

// gate postpones signals until it is open.
type gate struct {
	statem.Machine[string]
	Passed []string
}

var gates = place.Entities("gate", func(context.Context, *banyan.Self) (*gate, error) {
	return &gate{Machine: statem.In("closed")}, nil
}, place.Shards(2))

type (
	gateSignal struct{ Text string }
	signalGate struct{ Texts []string }
	readGate   struct{}
)

func (m gateSignal) Cast(g *gate, _ *banyan.Self) error {
	if m.Text == "open" {
		g.Next("open")
	} else if g.State() != "open" {
		return g.Postpone()
	}
	g.Passed = append(g.Passed, m.Text)
	return nil
}

func (m signalGate) Call(d *notebook, self *banyan.Self) (_ bool, err error) {
	d.Sent++
	for _, text := range m.Texts {
		err = errors.Join(err, banyan.Cast(self, gates.Of("g"), gateSignal{text}))
	}
	return true, err
}

func (readGate) Call(g *gate, _ *banyan.Self) ([]string, error) { return g.Passed, nil }

func TestCastReleasesPostponedCast(t *testing.T) {
	for name, between := range map[string]func(*servicetest.Cluster){
		"at once":        func(*servicetest.Cluster) {},
		"later":          func(c *servicetest.Cluster) { c.Pass(15 * time.Second) },
		"move":           func(c *servicetest.Cluster) { c.Move(gates, "g", 2) },
		"sender crash":   func(c *servicetest.Cluster) { c.Kill(0) },
		"receiver crash": func(c *servicetest.Cluster) { c.Kill(1) },
	} {
		t.Run(name, func(t *testing.T) {
			withNotebooks(t, func(t *testing.T, c *servicetest.Cluster) {
				c.Move(gates, "g", 1)
				for _, texts := range [][]string{{"1", "2"}, {"open", "3"}} {
					if _, err := banyan.Call(c.On(2), writers.Of("ann"), signalGate{texts}, banyan.Timeout(time.Minute)); err != nil {
						t.Fatal(err)
					}
					if texts[0] == "1" {
						between(c)
					}
				}
				c.Pass(15 * time.Second)
				got, err := banyan.Call(c.On(2), gates.Of("g"), readGate{})
				if want := []string{"open", "1", "2", "3"}; !slices.Equal(got, want) {
					t.Errorf("got %q (%v), want %q", got, err, want)
				}
			}, gates)
		})
	}
}
