// SPDX-License-Identifier: Apache-2.0

package roster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/restart"
	"github.com/banyan-go/banyan/supervisor"
)

const (
	maxNameSize  = 200
	startTimeout = 30 * time.Second
)

var defaultBackoff = restart.Backoff{First: 100 * time.Millisecond, Longest: 10 * time.Second}

// declaration is a Roster without its type parameters.
type declaration struct {
	name     string
	argsType reflect.Type

	// child returns the spec for one start.
	child func(key string, args []byte, t *attempt) supervisor.Spec

	// Of OnDemand and Singleton.
	stateType reflect.Type  // the whole state moves
	onDemand  bool          // a message adds its key
	idle      time.Duration // after which a key is removed, or 0
	single    bool          // name is its only key

	// From the options.
	backoff        restart.Backoff
	restartsAtOnce bool // after the first failure
	shutdown       time.Duration
	bothSides      bool // see RunTwiceInPartition
	invalid        error
}

func (d *declaration) processName() banyan.Atom { return banyan.Atom("banyan_roster_" + d.name) }

// readOptions reads the options from the spec of any child.
func (d *declaration) readOptions(spec supervisor.Spec) {
	backoff, given := friend.Of[supervisor.Spec]().BackoffOf(spec)
	if !given {
		backoff = defaultBackoff
	}
	d.backoff, d.restartsAtOnce = backoff, !given
	d.shutdown = shutdownOf(spec)
	switch {
	case d.name == "" || len(d.name) > maxNameSize:
		d.invalid = fmt.Errorf("invalid name: use 1 to %d bytes", maxNameSize)
	case spec.Restart != supervisor.Permanent || spec.Significant || spec.NodeLoss != supervisor.LossRestarts:
		d.invalid = errors.New("its processes are permanent: use only the options Backoff, Shutdown and With, " +
			"and let a process that has finished call Remove")
	default:
		d.invalid = backoff.Validate()
	}
}

func (d *declaration) spec() supervisor.Spec {
	start := func(parent *banyan.Self, base ...banyan.SpawnOption) (banyan.PID, error) {
		_, err := codec.ValueType(d.argsType)
		if err != nil {
			err = fmt.Errorf("its arguments cannot be sent to other nodes: %w", err)
		}
		if err == nil && d.invalid == nil {
			err = d.checkStateOfPeers(parent)
		}
		if err := errors.Join(d.invalid, err); err != nil {
			return banyan.PID{}, fmt.Errorf("roster %s: %w", d.name, err)
		}
		opts := []banyan.SpawnOption{
			banyan.Name(d.processName()),
			banyan.TrapExits(),
			banyan.Mailbox(banyan.Limits{Bytes: 16 * maxSize}),
		}
		construct := func(_ context.Context, self *banyan.Self) (*agent, error) { return startAgent(self, d) }
		ref, err := banyan.Spawn(parent, construct, append(opts, base...)...)
		return ref.PID(), err
	}
	return supervisor.Spec{ID: d.name, Kind: supervisor.KindSupervisor, Start: start}
}

func checkKey(key string) error {
	if key == "" || len(key) > maxKeySize {
		return fmt.Errorf("%w: a key must have 1 to %d bytes", banyan.ErrBadArgument, maxKeySize)
	}
	return nil
}

// encode checks a key and its arguments, and encodes these.
func (d *declaration) encode(key string, args reflect.Value) ([]byte, error) {
	if err := checkKey(key); err != nil {
		return nil, err
	}
	t, err := codec.ValueType(d.argsType)
	if err != nil {
		return nil, err
	}
	data, err := t.Marshal(args)
	if err == nil && len(data) > maxArgsSize {
		err = fmt.Errorf("%w: its arguments have %d bytes, and the limit is %d: let the constructor load the rest",
			banyan.ErrBadArgument, len(data), maxArgsSize)
	}
	return data, err
}

func (d *declaration) decode(data []byte, into reflect.Value) error {
	t, err := codec.ValueType(d.argsType)
	if err == nil {
		err = t.Unmarshal(data, into, nil)
	}
	if err != nil {
		return fmt.Errorf("decode the arguments: %w", err)
	}
	return nil
}

// same reports whether two encodings are equal for this build, which ignores the fields that it does not know.
func (d *declaration) same(a, b []byte) bool {
	if bytes.Equal(a, b) {
		return true
	}
	content := func(data []byte) ([]byte, error) {
		v := reflect.New(d.argsType).Elem()
		if err := d.decode(data, v); err != nil {
			return nil, err
		}
		return codec.Content(v, true)
	}
	ofA, errA := content(a)
	ofB, errB := content(b)
	return errA == nil && errB == nil && bytes.Equal(ofA, ofB)
}
