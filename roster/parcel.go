// SPDX-License-Identifier: Apache-2.0

package roster

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/leftover"
)

// A node that releases a key says in the same update that it has a parcel for it. Whichever node starts the key next
// fetches the parcel first, so it does not matter if the owner changes meanwhile. If that start fails, the parcel is
// that node's to pass on.

func init() {
	banyan.RegisterCall[fetchParcel]("%banyan_roster_fetch")
	banyan.RegisterType[parcelPart]("%banyan_roster_parcel")
}

const (
	partSize = 1 << 20

	fetchTimeout = 30 * time.Second // for one part
	fetchTries   = 3
	fetchPause   = 200 * time.Millisecond
	keepFetched  = 10 * time.Second // in case the last reply is lost
)

// contents is what a process has left for its successor.
type contents struct {
	state packedState
	casts []leftover.Cast
}

func (c contents) isEmpty() bool { return c.state.isZero() && len(c.casts) == 0 }

// add merges the contents of another parcel. There are several only after a partition.
func (c *contents) add(other contents) {
	if !other.state.isZero() {
		c.state = other.state
	}
	c.casts = append(c.casts, other.casts...)
}

// parcel is contents that wait for a fetch.
type parcel struct {
	contents

	// Valid once the last part has been fetched. No other fetch gets anything then.
	fetch     uint64
	fetchedAt time.Time
}

// inherit queues casts ahead of all other messages. Only a constructor may call it.
func (t *attempt) inherit(self *banyan.Self) {
	leftovers, failure := leftover.Unpack(self, t.inherited.casts)
	if failure != nil {
		t.agent.log.Error("casts lost: this build cannot decode them",
			"key", t.key, "messages", len(t.inherited.casts)-len(leftovers), "error", failure)
	}
	hooks.Inherit(self, leftovers)
}

// fetchParcel asks for the next part of a parcel: first its state, then its casts. It may be repeated.
// Fields may be added.
type fetchParcel struct {
	Key         string
	Fetch       uint64 // the same for all parts
	Offset      int    // in the casts
	StateOffset int    // in bytes
}

// parcelPart is the reply to a fetchParcel. Fields may be added.
type parcelPart struct {
	State packedState // with a part of its Data
	Casts []leftover.Cast
	More  bool
}

// Call returns the next part, which is empty if there is no parcel for this fetch.
func (m fetchParcel) Call(a *agent, _ *banyan.Self) (parcelPart, error) {
	c := a.children[m.Key]
	if c == nil || c.parcel == nil {
		return parcelPart{}, nil
	}
	p := c.parcel
	if p.isFetched() && p.fetch != m.Fetch {
		return parcelPart{}, nil
	}
	if m.Offset < 0 || m.Offset > len(p.casts) || m.StateOffset < 0 || m.StateOffset > len(p.state.Data) {
		return parcelPart{}, nil
	}
	a.shutdown.progressAt = time.Now()
	state := p.state
	state.Data = state.Data[m.StateOffset:]
	if len(state.Data) > partSize {
		state.Data, state.Timers = state.Data[:partSize], nil
		return parcelPart{State: state, More: true}, nil
	}
	stateWasSent := m.StateOffset > 0 && len(state.Data) == 0
	if m.Offset > 0 || stateWasSent { // the timers went with the end of the state
		state.Timers = nil
	}
	end := m.Offset
	for size := len(state.Data); end < len(p.casts) && size < partSize; end++ {
		size += p.casts[end].Size()
	}
	if end == len(p.casts) {
		p.fetch, p.fetchedAt = m.Fetch, time.Now()
		a.markDirty(m.Key)
	}
	return parcelPart{state, p.casts[m.Offset:end], end < len(p.casts)}, nil
}

func (p *parcel) isFetched() bool { return !p.fetchedAt.IsZero() }

// parcelHolders returns the agents that have a parcel for a key.
func (a *agent) parcelHolders(key string) (holders []banyan.PID) {
	for _, p := range a.peers {
		if p.answers() && p.runs[key].Parcel {
			holders = append(holders, p.agent)
		}
	}
	return holders
}

// fetchFrom returns the contents of another node's parcel: all, or none.
func fetchFrom(ctx context.Context, holder banyan.PID, key string) (contents, error) {
	from, err := banyan.RefOf[*agent](banyan.NodeOf(ctx), holder)
	if err != nil {
		return contents{}, err
	}
	var got contents
	for fetch, failures := rand.Uint64(), 0; ; {
		next := fetchParcel{key, fetch, len(got.casts), len(got.state.Data)}
		part, err := banyan.Call(ctx, from, next, banyan.Timeout(fetchTimeout))
		if err != nil {
			failures++
			if failures == fetchTries || errors.Is(err, banyan.ErrNoProcess) || !backoff.Sleep(ctx, fetchPause) {
				return contents{}, err
			}
			continue
		}
		part.State.Data = append(got.state.Data, part.State.Data...)
		part.State.Timers = append(got.state.Timers, part.State.Timers...)
		got.state, got.casts = part.State, append(got.casts, part.Casts...)
		if !part.More {
			return got, nil
		}
	}
}

func (a *agent) keepParcel(c *child, left contents) {
	if !left.isEmpty() {
		c.parcel = &parcel{contents: left}
		a.parcels++
	}
}

// takeParcel removes the parcel of a child, and returns its contents unless another node has them.
func (a *agent) takeParcel(c *child) contents {
	p := c.parcel
	if p == nil {
		return contents{}
	}
	c.parcel = nil
	a.parcels--
	if p.isFetched() {
		return contents{}
	}
	return p.contents
}

func (a *agent) dropParcel(c *child, reason string) {
	left := a.takeParcel(c)
	if len(left.casts) > 0 {
		a.log.Error("casts lost: no successor has taken them", "key", c.key, "messages", len(left.casts), "reason", reason)
	}
	if !left.state.isZero() && a.keys.Get(c.key).Data != nil {
		a.log.Error("state lost: no successor has taken it", "key", c.key, "reason", reason)
	}
}

// expireParcel drops a parcel that no node will ask for. It reports whether it has.
func (a *agent) expireParcel(c *child, args []byte, s survey, now time.Time) bool {
	switch p := c.parcel; {
	case p == nil:
		return false
	case args == nil:
		a.dropParcel(c, "the key was removed")
	case !s.running.IsZero():
		a.dropParcel(c, "the key has started without them")
	case !p.isFetched():
		return false
	case now.Sub(p.fetchedAt) < keepFetched:
		a.wakeAt(c, p.fetchedAt.Add(keepFetched))
		return false
	default:
		a.takeParcel(c)
	}
	return true
}
