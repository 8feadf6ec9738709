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

// schemaQuery has the codec.Schema of the sender's state, and asks for the receiver's. The reply is empty if there is
// nothing to check. That includes a receiver that could take over the sender's states: it may have been deployed over
// the sender's build, and a rollback must start.
type schemaQuery struct{ Schema []byte }

func (m schemaQuery) Call(a *agent, _ *banyan.Self) ([]byte, error) {
	typ, _ := a.decl.wholeState() // the start has checked it
	if typ == nil || a.decl.checkSchema(typ, m.Schema) == nil {
		return nil, nil
	}
	return typ.Schema().Marshal(), nil
}

// checkSchema returns why this build could not take over the states of one with another schema, or nil.
func (d *declaration) checkSchema(typ *codec.Type, other []byte) error {
	schema, err := codec.ParseSchema(other)
	if err != nil || d.stateType.Implements(reflect.TypeFor[restorer]()) { // it is unknown, or Restore converts them
		return nil
	}
	running := []codec.Schema{schema}
	return typ.Check(codec.History{All: running, Recent: running}, nil)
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
	if typ == nil || err != nil {
		return err
	}
	var agents []banyan.Ref[*agent]
	for _, node := range parent.Node().Nodes() {
		if ref, err := banyan.At[*agent](d.processName(), node).Resolve(parent); err == nil {
			agents = append(agents, ref)
		}
	}
	query := schemaQuery{typ.Schema().Marshal()}
	for reply := range banyan.CallAll(parent, banyan.Refs(agents...), query, banyan.Timeout(schemaTimeout)) {
		if reply.Err != nil || len(reply.Value) == 0 { // it does not run the roster, or there is nothing to check
			continue
		}
		if err := d.checkSchema(typ, reply.Value); err != nil {
			return fmt.Errorf("its state %v does not fit that of the running nodes: %w (a roster has no place.Drop: "+
				"remove a field in one release and add its replacement in the next, or rename the roster to discard the states)",
				d.stateType, err)
		}
	}
	return nil
}
