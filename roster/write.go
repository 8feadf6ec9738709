// SPDX-License-Identifier: Apache-2.0

package roster

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/roster/internal/replica"
)

// Limits of a roster. Every node has all keys, and sends them to a peer in one message.
const (
	maxKeys     = 100_000
	maxSize     = 64 << 20 // of all keys and arguments
	maxKeySize  = 1 << 10
	maxArgsSize = 64 << 10
)

// edit changes a key from Old to New. Nil stands for a key that is not in the roster.
type edit struct {
	Key      string
	Old, New []byte
}

// applyEdits is the call by which a roster is changed. It replies with the keys that another writer has changed.
type applyEdits struct {
	Edits []edit
	// Exclusive makes it a conflict also if the other writer has stored the same arguments.
	Exclusive bool

	// See reserve.go. An older build ignores these, and takes a reservation for a write without edits.
	Digest   digest
	Reserves bool
}

// write is an applyEdits that waits for the peers.
type write struct {
	round     round // in which its changes are sent
	changes   []replica.Change
	conflicts []string
	exclusive bool
	deadline  time.Time
	reply     banyan.Later[[]string]
}

// Call applies the edits, and defers the reply.
func (m applyEdits) Call(a *agent, self *banyan.Self) ([]string, error) {
	if a.status.CutOff {
		return nil, a.obstacle()
	}
	if !a.status.Joined { // it has been restarted since the caller has looked
		return nil, errStopped
	}
	if m.Reserves {
		a.reserve(m.Digest, self)
		return nil, nil
	}
	defer a.endReservation(m.Digest)
	if len(m.Edits) == 0 { // another node has sent them
		return nil, nil
	}
	w := &write{round: a.round, exclusive: m.Exclusive}
	var edits []edit
	for _, e := range m.Edits {
		if e.New == nil && a.replaced(e.Key, self.Caller()) {
			return nil, fmt.Errorf("this process has been replaced: %w", ErrNotFound)
		}
		current := a.keys.Get(e.Key).Data
		if bytes.Equal(current, e.Old) {
			edits = append(edits, e)
		} else if m.Exclusive || !bytes.Equal(current, e.New) {
			w.conflicts = append(w.conflicts, e.Key)
		}
	}
	if err := checkGrowth(a.keys, edits); err != nil {
		return nil, err
	}
	for _, e := range edits {
		w.changes = append(w.changes, a.put(e.Key, e.New))
	}
	a.announce = true
	a.flushSoon()
	w.deadline, _ = self.Deadline()
	w.reply = banyan.Defer[[]string](self)
	a.writes = append(a.writes, w)
	return nil, nil
}

// put sets the arguments of a key, or removes it if they are nil. The next flush tells the peers.
func (a *agent) put(key string, args []byte) replica.Change {
	change := a.keys.Put(key, args)
	a.changes = append(a.changes, change)
	a.announce = true
	a.keyChanged(key)
	return change
}

// replaced reports whether pid is a process of a key that now belongs to another process, or will.
func (a *agent) replaced(key string, pid banyan.PID) bool {
	c := a.children[key]
	if c == nil || c.phase < starting || pid.IsZero() || c.attempt.pid() != pid {
		return false
	}
	return c.superseded || c.abandoned || !bytes.Equal(c.args, a.keys.Get(key).Data)
}

// checkGrowth refuses edits that take a roster over its limits. One that is over them may shrink.
func checkGrowth(keys *replica.Map, edits []edit) error {
	count, size := keys.Len(), keys.Size()
	for _, e := range edits {
		if e.Old != nil {
			count--
			size -= len(e.Key) + len(e.Old)
		}
		if e.New != nil {
			count++
			size += len(e.Key) + len(e.New)
		}
	}
	if count > max(maxKeys, keys.Len()) || size > max(maxSize, keys.Size()) {
		return fmt.Errorf("it would have %d keys with %d bytes, and the limits are %d and %d MiB: "+
			"use several rosters, or entities", count, size, maxKeys, maxSize>>20)
	}
	return nil
}

// answerWrites replies to the writes that all nodes have applied. An ack follows the peer's own changes, so every
// concurrent write has arrived by then.
func (a *agent) answerWrites() {
	confirmed := a.confirmed()
	for a.settled && len(a.writes) > 0 && a.writes[0].round <= confirmed {
		w := a.writes[0]
		a.writes[0] = nil
		a.writes = a.writes[1:]
		for _, c := range w.changes {
			if !a.keys.Outranked(c) {
				continue
			}
			// Losing to a writer with the same arguments is no conflict, unless the key had to be new.
			if w.exclusive || !bytes.Equal(a.keys.Get(c.Key).Data, c.Data) {
				w.conflicts = append(w.conflicts, c.Key)
			}
		}
		_ = w.reply.Reply(w.conflicts) // the caller may have given up
	}
}

func (a *agent) expireWrites(now time.Time) {
	a.writes = slices.DeleteFunc(a.writes, func(w *write) bool {
		expired := now.After(w.deadline)
		if expired {
			_ = w.reply.Fail(banyan.ErrTimeout) // the caller has given up
		}
		return expired
	})
}
