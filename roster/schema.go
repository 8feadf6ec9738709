// SPDX-License-Identifier: Apache-2.0

package roster

import (
	"fmt"
	"reflect"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/codec"
)

// A state that the next build cannot decode is lost, and that of a renamed field seems to be. So a node compares its
// type with those of the running nodes before it takes any key, while a deploy can still be stopped.

func init() { banyan.RegisterCall[schemaQuery]("%banyan_roster_schema") }

// schemaTimeout is how long a start waits for a node that does not answer.
const schemaTimeout = time.Second

// schemaQuery asks for the codec.Schema of the state that moves. The reply is empty if that is not known.
type schemaQuery struct{}

func (schemaQuery) Call(a *agent, _ *banyan.Self) ([]byte, error) {
	typ, _ := a.decl.wholeState() // the start has checked it
	if typ == nil {
		return nil, nil
	}
	return typ.Schema().Marshal(), nil
}

// wholeState returns the type of the state of OnDemand or Singleton. It is nil if the fields are not known in advance.
func (d *declaration) wholeState() (*codec.Type, error) {
	if d.stateType == nil || d.stateType.Kind() == reflect.Interface {
		return nil, nil
	}
	return checkState(d.stateType)
}

// checkStateOfPeers returns an error if this build could not take over the states of a connected node.
func (d *declaration) checkStateOfPeers(parent *banyan.Self) error {
	typ, err := d.wholeState()
	if typ == nil || err != nil || d.stateType.Implements(reflect.TypeFor[restorer]()) { // Restore converts them
		return err
	}
	var agents []banyan.Ref[*agent]
	for _, node := range parent.Node().Nodes() {
		if ref, err := banyan.At[*agent](d.processName(), node).Resolve(parent); err == nil {
			agents = append(agents, ref)
		}
	}
	for reply := range banyan.CallAll(parent, banyan.Refs(agents...), schemaQuery{}, banyan.Timeout(schemaTimeout)) {
		if reply.Err != nil || len(reply.Value) == 0 { // it does not run the roster, or no state moves there
			continue
		}
		schema, err := codec.ParseSchema(reply.Value)
		if err != nil { // of a later release
			continue
		}
		running := []codec.Schema{schema}
		if err := typ.Check(codec.History{All: running, Recent: running}, nil); err != nil {
			return fmt.Errorf("its state %v does not fit that of the running nodes: %w (a roster has no place.Drop: "+
				"remove a field in one release and add its replacement in the next, or rename the roster to start anew)",
				d.stateType, err)
		}
	}
	return nil
}
