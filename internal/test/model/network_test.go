// SPDX-License-Identifier: Apache-2.0

package model

import (
	"context"
	"math/rand/v2"
	"runtime"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/route"
	"github.com/banyan-go/banyan/supervisor"
)

func init() {
	banyan.RegisterCall[fetch]("model fetch")
	banyan.RegisterCall[parcel]("model parcel")
	banyan.RegisterSpawn("model child", newChild)
	steps = append(steps,
		step{name: "network fault", weight: 2, nodes: 2, harms: true, run: stepFault},
		step{name: "link across nodes", weight: 4, nodes: 2, run: stepFarLink},
		step{name: "full link", weight: 1, nodes: 2, harms: true, rare: true, run: stepFullLink},
		step{name: "large replies", weight: 1, nodes: 2, harms: true, rare: true, run: stepLargeReplies},
		step{name: "odd parcel", weight: 4, nodes: 2, run: stepParcel},
		step{name: "router", weight: 3, nodes: 2, run: stepRouter},
		step{name: "pool", weight: 1, nodes: 2, harms: true, run: stepPool},
	)
}

func newChild(context.Context, *banyan.Self) (*child, error) { return &child{}, nil }

// settled is longer than two processes need to end one after the other, over a link that is still slow.
const settled = 10 * time.Second

// pair gives two nodes.
func (w *world) pair(r *rand.Rand) (a, b *banyan.Node) {
	i := r.IntN(len(w.nodes))
	return w.nodes[i], w.nodes[(i+1+r.IntN(len(w.nodes)-1))%len(w.nodes)]
}

func stepFault(w *world, r *rand.Rand) {
	a, b := w.pair(r)
	p, q := string(a.Name()), string(b.Name())
	switch r.IntN(6) {
	case 0, 1:
		w.sim.Reset(p, q)
	case 2:
		w.sim.Partition(p, q)
	case 3:
		w.sim.Drop(p, q)
	case 4:
		w.sim.Delay(p, q, 0, time.Duration(r.IntN(1000))*time.Millisecond)
	case 5:
		a.Disconnect(b.Name())
	}
	if r.IntN(2) == 0 {
		rest(time.Duration(r.IntN(100)) * time.Second)
	}
	w.sim.Heal(p, q)
}

// stepFarLink links two processes, or undoes it, at the same time as a fault perhaps; when all rest, a link that is
// made anew must work whatever happened before.
func stepFarLink(w *world, r *rand.Rand) {
	a, b := w.pair(r)
	p, q := w.spawn(r, a), w.spawn(r, b)
	_ = p.in(func(self *banyan.Self) error { _ = self.Link(q.pid); return nil })
	rest(time.Duration(r.IntN(20)) * time.Millisecond)
	if !w.local && r.IntN(2) == 0 {
		w.sim.Partition(string(a.Name()), string(b.Name()))
	}
	_ = p.in(func(self *banyan.Self) error { self.Unlink(q.pid); return nil })
	one, other := p, q // not p and q again: what runs in them still reads those
	if r.IntN(2) == 0 {
		one, other = q, p
	}
	w.examine(func() {
		if !one.alive() || !other.alive() || one.ending() || other.ending() {
			return
		}
		if other.in(func(self *banyan.Self) error { return self.Link(one.pid) }) != nil {
			return // its mailbox is full of what it has left
		}
		rest(settled)
		if one.in(func(*banyan.Self) error { return banyan.ErrKilled }) != nil {
			return
		}
		rest(settled)
		w.mu.Lock()
		heard := other.exits[one.pid] > 0
		w.mu.Unlock()
		if other.alive() && !heard {
			w.broke("a linked process gets an exit signal, whatever was linked and unlinked before: it got none")
		}
	})
}

// stepFullLink fills the link to a node that does not read. Calls over it must end in time.
func stepFullLink(w *world, r *rand.Rand) {
	a, b := w.pair(r)
	to := w.steadyOn(b)
	ref, err := banyan.RefOf[*server](a, to.PID())
	if err != nil {
		return
	}
	w.sim.Partition(string(a.Name()), string(b.Name()))
	defer w.sim.Heal(string(a.Name()), string(b.Name()))
	for range 3 {
		for range 2000 {
			if banyan.Send(banyan.NoWait(outside(a)), to.PID(), load{make([]byte, 4000)}) != nil {
				break
			}
		}
		rest(time.Millisecond)
	}
	began := time.Now()
	_, err = banyan.Call(outside(a), ref, nap{}, banyan.Timeout(time.Second))
	w.mu.Lock()
	late := w.late(began.Add(time.Second))
	w.mu.Unlock()
	if late {
		w.broke("a call ends at its deadline, over a full link too: one of 1s took %v: %v", time.Since(began), text(err))
	}
}

// fetch asks for much.
type fetch struct{ Size int }

func (m fetch) Call(*server, *banyan.Self) ([]byte, error) { return make([]byte, m.Size), nil }

func stepLargeReplies(w *world, r *rand.Rand) {
	a, b := w.pair(r)
	p, q := string(a.Name()), string(b.Name())
	ref, err := banyan.RefOf[*server](a, w.steadyOn(b).PID())
	if err != nil {
		return
	}
	w.sim.Bandwidth(p, q, 0, time.Millisecond, 1<<20)
	defer w.sim.Delay(p, q, 0, time.Millisecond)
	for range 1000 {
		go func() { _, _ = banyan.Call(outside(a), ref, fetch{400 << 10}, banyan.Timeout(time.Second)) }()
		rest(50 * time.Millisecond)
	}
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	if m.HeapAlloc > 250<<20 { // of 400; what other steps hold is counted too
		w.broke("replies that a slow link does not take are bounded: %d MiB are in use", m.HeapAlloc>>20)
	}
}

// parcel carries something whose methods may panic, or that cannot be written or read.
type parcel struct {
	ID   int
	What any
}

func (m parcel) Call(*server, *banyan.Self) (int, error) { return m.ID, nil }

type oddTerm struct{ Mood string }

func (o oddTerm) MarshalTerm() (any, error) {
	if o.Mood == "MarshalTerm" {
		panic(o.Mood)
	}
	return etf.Tuple{etf.Atom("odd term"), o.Mood}, nil
}

func (o *oddTerm) UnmarshalTerm(t, _ any) error {
	if s := etf.Format(t); strings.Contains(s, "UnmarshalTerm") {
		panic(s)
	}
	return nil
}

type oddText struct{ Mood string }

func (o oddText) MarshalText() ([]byte, error) {
	if o.Mood == "MarshalText" {
		panic(o.Mood)
	}
	return []byte(o.Mood), nil
}

func (o *oddText) UnmarshalText(b []byte) error {
	o.Mood = string(b)
	if o.Mood == "UnmarshalText" {
		panic(o.Mood)
	}
	return nil
}

type oddParcel struct {
	ID   int
	Term oddTerm
	Text oddText `etf:",text"`
}

func (m oddParcel) Call(*server, *banyan.Self) (int, error) { return m.ID, nil }

func init() {
	banyan.RegisterType[oddTerm]("model odd term")
	banyan.RegisterCall[oddParcel]("model odd parcel")
}

// stepParcel sends what costs its message at most: a call beside it goes on.
func stepParcel(w *world, r *rand.Rand) {
	a, b := w.pair(r)
	ref, err := banyan.RefOf[*server](a, w.steadyOn(b).PID())
	if err != nil {
		return
	}
	beside := make(chan error, 1)
	go func() {
		_, err := banyan.Call(outside(a), ref, save{2 * time.Second}, banyan.Timeout(time.Minute))
		beside <- err
	}()
	rest(500 * time.Millisecond)
	what := "nothing"
	func() {
		defer func() { w.t.Log(recover()) }() // of a method, in who sends
		i := r.IntN(7)
		if i < 4 {
			what = []string{"MarshalTerm", "UnmarshalTerm", "MarshalText", "UnmarshalText"}[i]
			_, err := banyan.Call(outside(a), ref, oddParcel{1, oddTerm{what}, oddText{what}}, banyan.Timeout(time.Second))
			w.t.Logf("%s: %v", what, text(err))
			return
		}
		var v any
		switch i {
		case 4:
			what, v = "33000 tuples in each other", etf.List{}
			for range 33000 {
				v = etf.Tuple{v}
			}
		case 5:
			what, v = "keys that coincide", map[any]int{1: 1, int8(1): 2}
		case 6:
			what, v = "a zero reference", banyan.Reference{}
		}
		_, err := banyan.Call(outside(a), ref, parcel{1, v}, banyan.Timeout(time.Second))
		w.t.Logf("%s: %v", what, text(err))
	}()
	if err := <-beside; err != nil && w.local {
		w.broke("what cannot be written or read costs its message, not its link: %s ended a call beside it with %v", what, text(err))
	}
}

// stepRouter calls through a router, to servers that ask others: the ledger knows whether a job was done twice.
func stepRouter(w *world, r *rand.Rand) {
	a, b := w.pair(r)
	var refs []banyan.Ref[*server]
	for _, n := range []*banyan.Node{a, b, b} {
		s := w.newSubject(n)
		ref, err := banyan.SpawnState(n, &server{s})
		if err != nil {
			w.unable("a process can be started", err)
			return
		}
		s.pid, s.ref = ref.PID(), ref
		w.add(s)
		ref, err = banyan.RefOf[*server](a, s.pid)
		if err == nil {
			refs = append(refs, ref)
		}
	}
	via := route.New(a, banyan.Refs(refs...))
	for range 1 + r.IntN(5) {
		m := w.newWork(r, []kind{answers, refuses, delegates, delegates}[r.IntN(4)])
		_, _ = banyan.Call(outside(a), via, m, banyan.Timeout(time.Second))
	}
}

func stepPool(w *world, r *rand.Rand) {
	a, b := w.pair(r)
	w.mu.Lock()
	w.pools++
	name := "pool" + string(rune('a'+w.pools))
	w.mu.Unlock()
	sup, err := supervisor.New("", supervisor.OneForOne,
		route.Pool(name, newChild, 1+r.IntN(8), route.Where(func(n route.NodeInfo) bool { return n.Name == b.Name() }))).Start(a)
	if err != nil {
		return // the other node is away
	}
	w.own(a, sup.PID())
	pool, _ := a.Whereis(banyan.Atom(name))
	rest(time.Second)
	w.sim.Reset(string(a.Name()), string(b.Name()))
	rest(time.Duration(r.IntN(15000)) * time.Millisecond)
	w.examine(func() {
		if now, _ := a.Whereis(banyan.Atom(name)); now != pool {
			w.broke("the loss of a node is no crash: a pool has ended with the link to its workers")
		}
		if _, ok := a.Info(sup.PID()); !ok {
			w.broke("the loss of a node is no crash: a pool's supervisor has ended with the link to its workers")
		}
	})
}
