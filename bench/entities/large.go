// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strconv"
	"text/tabwriter"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

// stock has its lines in one of its two fields.
type stock struct {
	Writes int
	Rows   place.Map[string, stockLine]
	Plain  map[string]stockLine
}

type stockLine struct {
	Name  string
	Count int
	At    time.Time
}

func sku(i int) string { return "sku-" + strconv.Itoa(i) }

// restock adds one to the lines From to To-1.
type restock struct {
	From, To int
	Plain    bool
}

func (m restock) Call(s *stock, _ *banyan.Self) (int, error) {
	s.Writes++
	for i := m.From; i < m.To; i++ {
		line, _ := s.line(i)
		line = (stockLine{"item " + strconv.Itoa(i), line.Count + 1, time.Now().UTC()})
		if m.Plain {
			s.Plain[sku(i)] = line
		} else {
			s.Rows.Set(sku(i), line)
		}
	}
	return s.Writes, nil
}

func (s *stock) line(i int) (stockLine, bool) {
	if line, ok := s.Plain[sku(i)]; ok {
		return line, true
	}
	return s.Rows.Get(sku(i))
}

// lookUp has no ReadOnly method, so its turn checks the state for changes.
type lookUp struct{ Line int }

func (m lookUp) Call(s *stock, _ *banyan.Self) (int, error) {
	line, ok := s.line(m.Line)
	if !ok {
		return 0, fmt.Errorf("line %d is lost", m.Line)
	}
	return line.Count, nil
}

type retire struct{}

func (retire) Call(_ *stock, self *banyan.Self) (int, error) {
	self.Stop(banyan.ErrShutdown)
	return 0, nil
}

type largeCase struct {
	lines                     int
	plain                     bool
	read, write, wake, memory []float64
}

func (c *largeCase) key() string { return fmt.Sprint(c.lines, c.plain) }

// large measures one caller of entities of several sizes, on the node that runs them, so that no network hop hides the
// difference.
func large(rounds int) error {
	banyan.RegisterCall[restock]("%restock")
	banyan.RegisterCall[lookUp]("%look_up")
	banyan.RegisterCall[retire]("%retire")
	stocks := place.Entities("stock", func(context.Context, *banyan.Self) (*stock, error) {
		return &stock{Plain: map[string]stockLine{}}, nil
	}, place.Transactional(), place.Shards(1))
	s, err := open(3, stocks)
	defer s.close()
	if err != nil {
		return err
	}
	node, err := stocks.Where(s.ctx(0), "")
	if err != nil {
		return err
	}
	ctx := banyan.Within(s.ctx(slices.Index(s.names, node)), time.Minute)
	note := func(_ int, failure error) {
		if err == nil {
			err = failure
		}
	}
	cases := []*largeCase{{lines: 100}, {lines: 100_000}, {lines: 100, plain: true}, {lines: 10_000, plain: true}}
	for _, c := range cases {
		for from := 0; from < c.lines; from += 5000 {
			note(banyan.Call(ctx, stocks.Of(c.key()), restock{from, min(from+5000, c.lines), c.plain}))
		}
	}
	for round := 0; round < rounds && err == nil; round++ {
		for _, c := range cases {
			entity := stocks.Of(c.key())
			read := func() { note(banyan.Call(ctx, entity, lookUp{rand.IntN(c.lines)})) }
			c.read = append(c.read, microsEach(300*time.Millisecond, read))
			c.write = append(c.write, microsEach(time.Second, func() {
				i := rand.IntN(c.lines)
				note(banyan.Call(ctx, entity, restock{i, i + 1, c.plain}))
			}))
			note(banyan.Call(ctx, entity, retire{}))
			time.Sleep(200 * time.Millisecond)
			asleep := liveHeap()
			c.wake = append(c.wake, microsEach(0, read)/1000)
			c.memory = append(c.memory, (liveHeap()-asleep)/(1<<20))
		}
	}
	if err != nil {
		return err
	}
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "field\telements\tread, µs\twrite, µs\twake-up, ms\theap, MiB")
	middle := func(list []float64) float64 { return slices.Sorted(slices.Values(list))[len(list)/2] }
	for _, c := range cases {
		field := map[bool]string{false: "place.Map", true: "plain map"}[c.plain]
		fmt.Fprintf(w, "%s\t%d\t%.2f\t%.0f\t%.1f\t%.1f\n", field, c.lines, middle(c.read), middle(c.write), middle(c.wake), middle(c.memory))
	}
	return w.Flush()
}

// microsEach calls f for the given time, and at least once. It returns the mean duration.
func microsEach(d time.Duration, f func()) float64 {
	began, n := time.Now(), 0
	for ; n == 0 || time.Since(began) < d; n++ {
		f()
	}
	return float64(time.Since(began).Nanoseconds()) / 1000 / float64(n)
}

func liveHeap() float64 {
	runtime.GC()
	runtime.GC() // the first one only moves pooled buffers
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}
