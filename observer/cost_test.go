// SPDX-License-Identifier: Apache-2.0

//go:build unix

package observer_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/observer"
	"github.com/banyan-go/banyan/supervisor"
	"github.com/banyan-go/banyan/sysmon"
)

var (
	costTime    = flag.Duration("cost", 0, "measure what viewers cost a busy node, each number of them for so long")
	costTurn    = flag.Duration("turn", 10*time.Second, "with -cost: how long one setting is measured at a time")
	mostViewers = flag.Int("viewers", 5, "with -cost: leave out the settings with more viewers")
	named       = flag.Bool("named", false, "give each process of the busy node a name and a supervisor")
	crowded     = flag.Duration("crowded", 0, "serve a node with 100,000 processes for so long, to be looked at")
)

// The busy node.
const (
	manyProcesses = 100_000
	manyMessages  = 200_000 // a second
	busyPace      = 10 * time.Millisecond
)

type counter struct{ n int }

func newCounter(context.Context, *banyan.Self) (*counter, error) { return &counter{}, nil }

type one struct{}

// Cast counts.
func (one) Cast(c *counter, _ *banyan.Self) error { c.n++; return nil }

// busyNode has many processes, which get many messages until ctx ends.
func busyNode(ctx context.Context, t *testing.T) *banyan.Node {
	n, err := banyan.Start("busy@127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	refs := make([]banyan.Ref[*counter], manyProcesses)
	const children = 1000 // of each supervisor
	name := func(i int) banyan.Atom { return banyan.Atom(fmt.Sprint("counter_", i)) }
	for first := 0; *named && first < len(refs); first += children {
		var items []supervisor.Item
		for i := first; i < first+children; i++ {
			items = append(items, supervisor.Worker(string(name(i)), newCounter, supervisor.With(banyan.Name(name(i)))))
		}
		if _, err := supervisor.New(fmt.Sprint("counters_", first), supervisor.OneForOne, items...).Start(n); err != nil {
			t.Fatal(err)
		}
	}
	for i := range refs {
		if pid, ok := n.Whereis(name(i)); ok {
			refs[i], err = banyan.RefOf[*counter](n, pid)
		} else {
			refs[i], err = banyan.SpawnState(n, &counter{})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	go func() { // ends with ctx
		at, out := 0, n.Context(ctx)
		for tick := time.NewTicker(busyPace); ctx.Err() == nil; <-tick.C {
			for range manyMessages / int(time.Second/busyPace) {
				_ = banyan.Cast(out, refs[at], one{}) // it lives
				at = (at + 7919) % len(refs)
			}
		}
	}()
	return n
}

const (
	costPeriod = 2 * time.Second         // of the monitor's looks at so many processes, and of the script's requests
	costStart  = 1100 * time.Millisecond // from the monitor's start until its first look is over
)

// What viewers cost a node with 100,000 processes and 200,000 messages a second: the processor time of its program with
// a monitor and 0, 1 and 5 viewers, in turns with neither. Two programs that do the same differ by more than a viewer
// costs, so it is one. Each viewer has another page open, and its HTTP client counts too.
// It takes up to six times -cost.
//
//	go test ./observer -run Cost -v -cost 5m -turn 2s -timeout 40m
func TestCost(t *testing.T) {
	if *costTime == 0 {
		t.Skip("-cost says for how long")
	}
	if *costTurn <= 0 || *costTurn%costPeriod != 0 {
		t.Fatalf("-turn must be a multiple of %v, so that each turn has its part of the work", costPeriod)
	}
	n := busyNode(t.Context(), t)
	const unwatched = -1
	watched := slices.DeleteFunc([]int{0, 1, 5}, func(viewers int) bool { return viewers > *mostViewers })
	settings, used := append([]int{unwatched}, watched...), map[int][]float64{}
	var starts []float64
	runtime.GC()
	received, start := friend.Of[banyan.Node]().Totals(n).In, time.Now()
	for range max(*costTime / *costTurn, 2) {
		for _, viewers := range settings {
			if viewers == unwatched {
				used[viewers] = append(used[viewers], share(t, func() { <-time.After(*costTurn) }))
				continue
			}
			start, turn := watch(t, n, viewers)
			starts, used[viewers] = append(starts, start), append(used[viewers], turn)
		}
		slices.Reverse(settings) // so that a drift cancels out
	}
	t.Logf("%.0f messages a second", float64(friend.Of[banyan.Node]().Totals(n).In-received)/time.Since(start).Seconds()) // fewer on a busy machine
	t.Logf("not watched: %s", meanOf(used[unwatched]))
	t.Logf("in the first %v of monitor and observer: %s", costStart, meanOf(starts))
	for _, viewers := range watched {
		for i, alone := range used[unwatched] {
			used[viewers][i] -= alone
		}
		t.Logf("%d viewers: %s more", viewers, meanOf(used[viewers]))
	}
}

// meanOf prints the mean and its standard error.
func meanOf(list []float64) string {
	n, mean, squares := float64(len(list)), 0.0, 0.0
	for _, v := range list {
		mean += v / n
	}
	for _, v := range list {
		squares += (v - mean) * (v - mean)
	}
	return fmt.Sprintf("%.2f ± %.2f %% of a core", mean, math.Sqrt(squares/(n-1)/n))
}

// share is how many percent of a core the program uses while f runs.
func share(t *testing.T, f func()) float64 {
	before, began := processorTime(t), time.Now()
	f()
	return 100 * (processorTime(t) - before).Seconds() / time.Since(began).Seconds()
}

// watch gives a node a monitor, an observer and viewers for one turn. Their start has a share of its own, since a
// service starts them once.
func watch(t *testing.T, n *banyan.Node, viewers int) (start, turn float64) {
	var s *observer.Server
	start = share(t, func() {
		firstLook := time.After(costStart)
		sysmon.Start(n)
		var err error
		s, err = observer.Start(n, "127.0.0.1:0", observer.Options{})
		if err != nil {
			t.Fatal(err)
		}
		<-firstLook
	})
	defer sysmon.Of(n).Stop()
	defer s.Close()
	return start, share(t, func() { view(t, s, viewers) })
}

// view has pages open for one turn.
func view(t *testing.T, s *observer.Server, viewers int) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, page := range []string{"?", "processes?", "load?", "tree?", "processes?sort=in&"}[:viewers] {
		wg.Go(func() {
			for range *costTurn / costPeriod {
				next := time.After(costPeriod)
				request, _ := http.NewRequest("GET", s.URL()+page+"live=1", nil) // the URL is valid
				request.Header.Set("Authorization", "Bearer "+strings.TrimPrefix(s.Link(), s.URL()+"#secret="))
				r, err := http.DefaultClient.Do(request)
				if err != nil {
					t.Error(err)
					return
				}
				_, err = io.Copy(io.Discard, r.Body)
				err = errors.Join(err, r.Body.Close())
				if err != nil || r.StatusCode != http.StatusOK {
					t.Error(page, r.Status, err)
				}
				<-next
			}
		})
	}
	<-time.After(*costTurn)
}

func processorTime(t *testing.T) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		t.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// A node with 100,000 processes that can be looked at: it prints its address.
//
//	go test ./observer -run Crowded -crowded 5m
func TestCrowded(t *testing.T) {
	if *crowded == 0 {
		t.Skip("-crowded says for how long")
	}
	n := busyNode(t.Context(), t)
	sysmon.Start(n)
	s, err := observer.Start(n, "127.0.0.1:4242", observer.Options{Local: observer.Operator, Title: "a crowd"})
	if err != nil {
		t.Fatal(err)
	}
	fmt.Println("open", s.Link())
	<-time.After(*crowded)
}
