// SPDX-License-Identifier: Apache-2.0

// Node is the service of package placeupgrade. This file has the accounts and the routes, and each other file adds a
// group of features in its init function.
//
// The program must compile with this tree and with the previous release, which is built with the tag "previous". Where
// their APIs differ, declare the same name in build_current.go and in build_previous.go.
//
// Every effect adds an ID to a ledger, which the test reads at /read/KEY. An event that is not stored is printed as
// "event TEXT", and a broken guarantee that only the node can see as "violation TEXT".
package main

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/supervisor"
)

var (
	accounts = place.Entities("account", newLedger, place.Saved(), place.Shards(24), place.Idle(time.Second))
	treasury = place.Singleton("treasury", newLedger, place.Saved())
	branches = place.Tree("branches", supervisor.OneForOne,
		place.Child(supervisor.Worker("branch", newLedger), place.Count(2), place.Saved()))
)

// What the other files add.
var (
	parts    []any                                           // for service.Main
	handlers = map[string]handler{}                          // by pattern
	ledgers  = map[string]func(string) banyan.Via[*Ledger]{} // by the part of a key before "-"
	readers  = map[string]reader{}                           // likewise; they replace the call Read
)

type (
	handler func(context.Context, *http.Request) (any, error)
	reader  func(ctx context.Context, key string) (ids []string, err error)
)

func main() {
	banyan.RegisterType[Entry]("#{}")
	banyan.RegisterType[Summary]("#{}")
	banyan.RegisterCall[Write]("write")
	banyan.RegisterCall[Schedule]("schedule")
	banyan.RegisterCall[Has]("has")
	banyan.RegisterCall[Read]("read")
	banyan.RegisterCast[Append]("append")
	place.RegisterReminder[Fire]("fire")
	service.Main("ledger", append(parts, accounts, treasury, branches, service.HTTP(routes))...)
}

// Ledger is the state of nearly all processes. It does not deduplicate, so a second delivery shows.
type Ledger struct {
	Entries []Entry
	Counts  map[string]int // by the first letter of an ID
	Summary Summary
	Added
}

type Entry struct {
	ID string
	At time.Time
}

type Summary struct {
	Total int
	Last  *Entry
}

func newLedger(context.Context, *banyan.Self) (*Ledger, error) {
	return &Ledger{Counts: map[string]int{}, Added: defaults}, nil
}

func (l *Ledger) add(id string) {
	if l.Added != defaults {
		fmt.Println("violation", id, "finds the new fields", l.Added)
	}
	e := Entry{id, time.Now()}
	l.Entries = append(l.Entries, e)
	if l.Counts == nil { // an empty map may be restored as nil
		l.Counts = map[string]int{}
	}
	l.Counts[id[:1]]++
	l.Summary = Summary{l.Summary.Total + 1, &e}
}

type Write struct{ ID string }

func (m Write) Call(l *Ledger, _ *banyan.Self) (bool, error) {
	l.add(m.ID)
	return true, nil
}

type Append struct{ ID string }

func (m Append) Cast(l *Ledger, _ *banyan.Self) error {
	l.add(m.ID)
	return nil
}

type Schedule struct {
	ID    string
	After time.Duration
}

func (m Schedule) Call(_ *Ledger, self *banyan.Self) (bool, error) {
	return true, place.Remind(self, m.ID, time.Now().Add(m.After), Fire{m.ID})
}

// Fire prints its ID, so that the test sees it without waking the entity.
type Fire struct{ ID string }

func (m Fire) Cast(l *Ledger, _ *banyan.Self) error {
	l.add(m.ID)
	fmt.Println("event fired", m.ID)
	return nil
}

type Has struct{ ID string }

func (m Has) Call(l *Ledger, _ *banyan.Self) (bool, error) {
	return slices.ContainsFunc(l.Entries, func(e Entry) bool { return e.ID == m.ID }), nil
}

// Read returns the IDs, or an error if the fields of the state disagree.
type Read struct{}

func (Read) Call(l *Ledger, _ *banyan.Self) ([]string, error) {
	ids, counted := []string{}, 0
	for _, e := range l.Entries {
		if e.At.IsZero() {
			return nil, fmt.Errorf("entry %s has lost its time", e.ID)
		}
		ids = append(ids, e.ID)
	}
	for _, n := range l.Counts {
		counted += n
	}
	s, n := l.Summary, len(ids)
	if counted != n || s.Total != n || n > 0 && (s.Last == nil || s.Last.ID != ids[n-1]) {
		return nil, fmt.Errorf("%d entries, but the counts are %v and the summary is %+v", n, l.Counts, s)
	}
	return ids, nil
}

func prefixOf(r *http.Request) string {
	prefix, _, _ := strings.Cut(r.PathValue("key"), "-")
	return prefix
}

func ledgerOf(r *http.Request) banyan.Via[*Ledger] {
	key := r.PathValue("key")
	if of := ledgers[prefixOf(r)]; of != nil {
		return of(key)
	}
	switch key {
	case "treasury":
		return treasury
	case "branch0":
		return place.To[*Ledger](branches, "branch", 0)
	case "branch1":
		return place.To[*Ledger](branches, "branch", 1)
	default:
		return accounts.Of(key)
	}
}

func routes(*service.Service) http.Handler {
	mux := http.NewServeMux()
	handle := func(pattern string, f handler) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			// Shorter than the time that a stopping service waits for its requests.
			ctx, cancel := context.WithTimeout(r.Context(), 4*time.Second)
			defer cancel()
			value, err := f(ctx, r)
			service.Answer(w, value, err)
		})
	}
	for pattern, f := range handlers {
		handle(pattern, f)
	}
	handle("POST /write/{key}/{id}", func(ctx context.Context, r *http.Request) (any, error) {
		return banyan.Call(ctx, ledgerOf(r), Write{r.PathValue("id")})
	})
	// A cast is not acknowledged. The answer is true if a later call has seen its effect, which makes it durable.
	handle("POST /cast/{key}/{id}", func(ctx context.Context, r *http.Request) (any, error) {
		if err := banyan.Cast(ctx, ledgerOf(r), Append{r.PathValue("id")}); err != nil {
			return nil, err
		}
		seen, err := banyan.Call(ctx, ledgerOf(r), Has{r.PathValue("id")})
		return err == nil && seen, nil
	})
	handle("POST /remind/{key}/{id}", func(ctx context.Context, r *http.Request) (any, error) {
		after, err := time.ParseDuration(r.FormValue("after"))
		if err != nil {
			return nil, err
		}
		return banyan.Call(ctx, ledgerOf(r), Schedule{r.PathValue("id"), after})
	})
	handle("POST /read/{key}", func(ctx context.Context, r *http.Request) (any, error) {
		if read := readers[prefixOf(r)]; read != nil {
			return read(ctx, r.PathValue("key"))
		}
		return banyan.Call(ctx, ledgerOf(r), Read{})
	})
	return mux
}
