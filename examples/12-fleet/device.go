// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

// devices has a process for each device that somebody asks for. One that nobody asks for sleeps.
var devices = place.Entities("device", newDevice, place.Idle(2*time.Minute))

// Device is what is known of one device. Its exported fields are saved whenever a message has changed them.
type Device struct {
	Value int

	self *banyan.Self `place:"-"`
}

func newDevice(_ context.Context, self *banyan.Self) (*Device, error) {
	return &Device{self: self}, nil
}

// Reading is what a device answers. Of two the one with the higher token is the later one.
type Reading struct {
	Value int         `json:"value"`
	Node  banyan.Atom `json:"node"`
	Token uint64      `json:"token"`
}

func (d *Device) reading() (Reading, error) {
	t := place.Token(d.self)
	if !t.Valid() { // the node stood still, and another one may have the device by now
		return Reading{}, fmt.Errorf("%s: %w", place.Key(d.self), place.ErrStale)
	}
	return Reading{d.Value, d.self.Node().Name(), t.Value()}, nil
}

// Report is what a device has counted since the last one.
type Report struct{ N int }

// Call adds it. The answer goes out when it is saved.
func (m Report) Call(d *Device, _ *banyan.Self) (Reading, error) {
	d.Value += m.N
	return d.reading()
}

// Read asks for the value.
type Read struct{}

// Idempotent: it may be asked twice.
func (Read) Idempotent() bool { return true }

// ReadOnly promises that Call does not change the state.
func (Read) ReadOnly() bool { return true }

// Call looks.
func (Read) Call(d *Device, _ *banyan.Self) (Reading, error) { return d.reading() }

// Remind has a device report one more in a while.
type Remind struct {
	ID    string
	After time.Duration
}

// Call stores the reminder: it comes though all nodes are restarted in between.
func (m Remind) Call(d *Device, self *banyan.Self) (Reading, error) {
	if err := place.Remind(self, m.ID, time.Now().Add(m.After), Report{1}); err != nil {
		return Reading{}, err
	}
	return d.reading()
}

// Cast is a Report that nobody waits for: that of a reminder.
func (m Report) Cast(d *Device, _ *banyan.Self) error {
	d.Value += m.N
	return nil
}

func init() {
	banyan.RegisterCall[Report]("fleet_report")
	place.RegisterReminder[Report]("fleet_report") // stored reminders have this name, so it stays
	banyan.RegisterCall[Read]("%fleet_read")
	banyan.RegisterCall[Remind]("%fleet_remind")
	banyan.RegisterCall[ReadTicks]("%fleet_ticks")
}

// leader counts seconds for the whole fleet. The cluster has one.
var leader = place.Singleton("leader", newLeader)

// Leader is its state.
type Leader struct{ Ticks int }

type tick struct{}

func newLeader(_ context.Context, self *banyan.Self) (*Leader, error) {
	self.Every(time.Second, tick{})
	return &Leader{}, nil
}

// Info counts.
func (l *Leader) Info(_ *banyan.Self, m any) error {
	if _, ok := m.(tick); ok {
		l.Ticks++
	}
	return nil
}

// ReadTicks asks the leader.
type ReadTicks struct{}

// Ticks is its answer.
type Ticks struct {
	Node  banyan.Atom `json:"node"`
	Token uint64      `json:"token"`
	Ticks int         `json:"ticks"`
}

// Idempotent: it may be asked twice.
func (ReadTicks) Idempotent() bool { return true }

// ReadOnly promises that Call does not change the state.
func (ReadTicks) ReadOnly() bool { return true }

// Call looks.
func (ReadTicks) Call(l *Leader, self *banyan.Self) (Ticks, error) {
	t := place.Token(self)
	if !t.Valid() {
		return Ticks{}, place.ErrStale
	}
	return Ticks{self.Node().Name(), t.Value(), l.Ticks}, nil
}
