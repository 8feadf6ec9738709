// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/bench/internal/figures"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/place"
)

// seat is a node in a process of its own.
type seat struct {
	name banyan.Atom
	*harness.Process
}

// fleet is three of them, and the driver's own node.
type fleet struct {
	*harness.Group
	driver *banyan.Node
	epmd   int
	count  int
	seats  []*seat
}

func (f *fleet) launch(name banyan.Atom) (*seat, error) {
	cmd := harness.Self("--singletons", fmt.Sprint(f.count), "--seat", fmt.Sprintf("%s %d %s", name, f.epmd, f.Dir))
	cmd.Name, cmd.Log = string(name), os.Stderr
	p, err := f.Start(cmd)
	if err == nil {
		_, err = p.Expect("up", harness.Timeout)
	}
	return &seat{name, p}, err
}

// gather moves all singletons to one node.
func (f *fleet) gather(to banyan.Atom) error {
	var wg sync.WaitGroup
	errs := make([]error, f.count)
	for i := range f.count {
		wg.Go(func() {
			for range 20 { // a node that has just come back may have no lease yet
				ctx, cancel := context.WithTimeout(f.driver.Context(context.Background()), 20*time.Second)
				errs[i] = place.At(to).Move(ctx, fmt.Sprint("s", i), to)
				cancel()
				if errs[i] == nil {
					return
				}
				time.Sleep(500 * time.Millisecond)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

func (f *fleet) tell(at, lost banyan.Atom) error {
	_, err := banyan.Call(f.driver.Context(context.Background()), banyan.At[*observer]("observer", at), watch{lost})
	return err
}

// await waits until the callers of a node have had an answer of every singleton from another one than the lost.
func (f *fleet) await(at banyan.Atom) (seen, error) {
	for end := time.Now().Add(30 * time.Second); ; time.Sleep(50 * time.Millisecond) {
		s, err := banyan.Call(f.driver.Context(context.Background()), banyan.At[*observer]("observer", at), report{})
		if err != nil {
			return s, err
		}
		missing := 0
		for _, t := range s.Back {
			if t == 0 {
				missing++
			}
		}
		if missing == 0 {
			return s, nil
		}
		if time.Now().After(end) {
			return s, fmt.Errorf("%s: %d singletons do not come back; %s", at, missing, s.Said)
		}
	}
}

func failover(how string, rounds, count int) error {
	g, err := harness.NewGroup("banyan-placement")
	if err != nil {
		return err
	}
	defer g.Close()
	f := &fleet{Group: g, epmd: g.Port(), count: count}
	f.driver, err = start("driver@127.0.0.1", f.epmd)
	if err != nil {
		return err
	}
	defer f.driver.Stop(context.Background())
	f.seats = make([]*seat, len(names))
	errs := make([]error, len(names))
	var wg sync.WaitGroup
	for i, name := range names {
		wg.Go(func() { f.seats[i], errs[i] = f.launch(name) })
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	time.Sleep(10 * time.Second) // until every group of the database has three voters
	var away, longest []time.Duration
	failed, overlaps, said := 0, 0, ""
	for r := range rounds {
		lost := f.seats[r%len(f.seats)]
		if err := f.gather(lost.name); err != nil {
			return err
		}
		time.Sleep(500 * time.Millisecond)
		for _, s := range f.seats {
			if err := f.tell(s.name, lost.name); err != nil {
				return err
			}
		}
		began := time.Now().UnixMicro()
		signal := map[string]syscall.Signal{"kill": syscall.SIGKILL, "pause": syscall.SIGSTOP, "drain": syscall.SIGTERM}[how]
		lost.Signal(signal)
		var worst time.Duration
		for _, s := range f.seats {
			if s == lost {
				continue
			}
			got, err := f.await(s.name)
			if err != nil {
				return err
			}
			for i, t := range got.Back {
				away = append(away, time.Duration(t-began)*time.Microsecond)
				longest = append(longest, time.Duration(got.Longest[i])*time.Microsecond)
				worst = max(worst, away[len(away)-1])
			}
			failed, overlaps = failed+got.Failed, overlaps+got.Overlaps
			if got.Said != "" {
				said = got.Said
			}
		}
		fmt.Printf("round %d: %s, the last one answers after %v\n", r+1, lost.name, worst.Round(time.Millisecond))
		if how == "drain" {
			if err := lost.Wait(harness.Timeout); err != nil {
				return err
			}
		} else {
			lost.Kill()
		}
		f.seats[r%len(f.seats)], err = f.launch(lost.name)
		if err != nil {
			return err
		}
	}
	figures.Durations(how+": until each singleton answers elsewhere", away)
	figures.Durations(how+": the longest call to each meanwhile", longest)
	fmt.Printf("%d overlaps, %d failed calls %s\n", overlaps, failed, said)
	if overlaps > 0 || failed > 0 && how == "drain" {
		return errors.New("that must not be")
	}
	return nil
}
