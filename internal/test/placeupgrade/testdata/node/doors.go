// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/registry"
	"github.com/banyan-go/banyan/statem"
)

var (
	doors = place.Entities("door", newDoor, place.Transactional(), place.Shards(12), place.Idle(time.Second))
	bells = registry.New[*Bell]("bell", place.Shards(4))

	// ring waits for as long as its bell is offline.
	ring = place.Jobs("ring", func(ctx context.Context, m Open) error {
		if _, err := banyan.Call(ctx, bells.Of(m.Bell), Ring{}); err != nil {
			return err
		}
		return place.Reply(ctx, Rung{m.ID})
	})
)

func init() {
	banyan.RegisterCall[Open]("%open")
	banyan.RegisterCall[Ring]("%ring")
	banyan.RegisterCast[Lock]("%lock")
	banyan.RegisterCast[Rung]("%rung")
	place.RegisterReminder[Shut]("%shut")
	parts = append(parts, doors, bells, ring)

	readers["door"] = peekDoor
	handlers["POST /open/{key}/{id}"] = open
	handlers["POST /connect/{bell}"] = connect
}

// Door is a saved state machine that is opened once, shuts after a timeout, and is then locked.
type Door struct {
	statem.Machine[DoorState]
	IDs []string // the first is that of Open
}

type DoorState string

const (
	doorNew    DoorState = "new"
	doorOpen   DoorState = "open"
	doorShut   DoorState = "shut"
	doorLocked DoorState = "locked"
)

func newDoor(context.Context, *banyan.Self) (*Door, error) {
	return &Door{Machine: statem.In(doorNew)}, nil
}

func (d *Door) Enter(*banyan.Self, DoorState) error {
	if d.State() != doorNew {
		d.IDs = append(d.IDs, d.IDs[0]+"."+string(d.State()))
	}
	return nil
}

// Open returns the length of the ledger.
type Open struct {
	ID, Bell string
	After    time.Duration
}

func (m Open) Call(d *Door, self *banyan.Self) (int, error) {
	d.IDs = append(d.IDs, m.ID)
	d.Next(doorOpen)
	statem.StateTimeout(d, m.After, Shut{})
	return len(d.IDs), ring.Add(self, m)
}

type Shut struct{}

func (Shut) Cast(d *Door, _ *banyan.Self) error {
	d.Next(doorShut)
	return nil
}

// Lock is postponed until the door has shut. By then the other build may hold it.
type Lock struct{}

func (Lock) Cast(d *Door, _ *banyan.Self) error {
	if d.State() == doorOpen {
		return d.Postpone()
	}
	d.Next(doorLocked)
	return nil
}

type Rung struct{ ID string }

func (m Rung) Cast(d *Door, self *banyan.Self) error {
	d.IDs = append(d.IDs, m.ID+".rung")
	return place.Post(self, doors.Of(place.Key(self)), Lock{})
}

func open(ctx context.Context, r *http.Request) (any, error) {
	after, err := time.ParseDuration(r.FormValue("after"))
	if err != nil {
		return nil, err
	}
	m := Open{ID: r.PathValue("id"), Bell: r.FormValue("bell"), After: after}
	return banyan.Call(ctx, doors.Of(r.PathValue("key")), m, place.Once(m.ID))
}

func peekDoor(ctx context.Context, key string) ([]string, error) {
	d, found, err := doors.Peek(ctx, key)
	if err != nil || !found {
		return nil, err
	}
	return d.IDs, nil
}

// Bell is the process of a connection.
type Bell struct{}

type Ring struct{}

func (Ring) Call(*Bell, *banyan.Self) (bool, error) { return true, nil }

// connect keeps a bell connected to this node until it connects again, or the node stops.
func connect(ctx context.Context, r *http.Request) (any, error) {
	key := r.PathValue("bell")
	result := make(chan error, 2)
	go func() {
		result <- bells.Serve(context.WithoutCancel(ctx), key, nil, &Bell{}, func(ctx context.Context, _ banyan.Ref[*Bell]) error {
			result <- nil
			<-ctx.Done()
			return nil
		})
	}()
	if err := <-result; err != nil {
		return nil, errors.Join(err, banyan.ErrNotDelivered)
	}
	return true, nil
}
