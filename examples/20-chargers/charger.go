// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"net/http"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/statem"
)

// Phase is the state of a charger. While it is starting or stopping, the device has yet to confirm a command.
type Phase string

// The phases.
const (
	Idle     Phase = "idle"
	Starting Phase = "starting"
	Charging Phase = "charging"
	Stopping Phase = "stopping"
)

const startTimeout = 5 * time.Minute

var errInUse = service.Error("charger_in_use", http.StatusConflict, "the charger is in use")

// Charger is what is known of a charger, connected or not.
type Charger struct {
	statem.Machine[Phase]
	Latest Command
}

var chargers = place.Entities("charger", func(context.Context, *banyan.Self) (*Charger, error) {
	return &Charger{Machine: statem.In(Idle)}, nil
}, place.Shards(32))

// Start begins to charge.
type Start struct{}

func (Start) Call(c *Charger, _ *banyan.Self) (bool, error) {
	if c.State() != Idle {
		return false, errInUse
	}
	c.Next(Starting)
	statem.StateTimeout(c, startTimeout, GiveUp{})
	return true, nil
}

// GiveUp revokes a start that the device has not confirmed.
type GiveUp struct{}

func (GiveUp) Cast(c *Charger, _ *banyan.Self) error {
	c.Next(Stopping)
	return nil
}

// Stop ends the charging, or revokes its start.
type Stop struct{}

func (Stop) Call(c *Charger, _ *banyan.Self) (bool, error) {
	if c.State() != Idle {
		c.Next(Stopping)
	}
	return true, nil
}

// Enter issues the command of a phase.
func (c *Charger) Enter(self *banyan.Self, _ Phase) error {
	switch c.State() {
	case Starting:
		c.Latest = Command{place.Key(self), "start", c.Latest.Number + 1}
	case Stopping:
		c.Latest = Command{place.Key(self), "stop", c.Latest.Number + 1}
	default:
		return nil
	}
	return c.send(self)
}

// send replaces any command that is still waiting for the device.
func (c *Charger) send(self *banyan.Self) error {
	return deliver.Add(self, c.Latest, place.Named("command"))
}

// Report has the number of the last command that a device has applied.
type Report struct {
	Charger string
	Applied int
}

func (m Report) Call(c *Charger, self *banyan.Self) (bool, error) {
	switch {
	case m.Applied < c.Latest.Number: // it may have been lost with a connection
		return true, c.send(self)
	case c.State() == Starting:
		c.Next(Charging)
	case c.State() == Stopping:
		c.Next(Idle)
	}
	return true, nil
}
