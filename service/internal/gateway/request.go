// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/exposed"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/internal/typereg"
	"github.com/banyan-go/banyan/service/internal/outcome"
)

const (
	gatewayTimeout = 5 * time.Second
	// maxGatewayTimeout bounds how long a call can hold its slot after its caller has gone.
	maxGatewayTimeout = 10 * time.Minute
	maxGatewayDelay   = 100 * 365 * 24 * time.Hour
	gatewayPage       = 100
)

// The verbs that need no Expose.
const (
	verbCall       exposed.Verb = "call"
	verbCast       exposed.Verb = "cast"
	verbRepeatable exposed.Verb = "repeatable" // asks whether a call only reads
	verbRPC        exposed.Verb = "rpc"
	verbHello      exposed.Verb = "hello"
	verbClients    exposed.Verb = "clients"
)

// gatewayRequest is a map, or the tuple {call | cast, Name, Key, Message} with an optional map of options.
type gatewayRequest struct {
	exposed.Request // Value is a term until run decodes it
	verb            exposed.Verb
	part            string
	caller          banyan.PID
	timeout         time.Duration
	isTuple         bool // its errors are tuples too

	target    placehook.Target  // of call, cast and repeatable
	operation exposed.Operation // of the other verbs
}

// verbOf returns the verb of a request that is a map, or "".
func verbOf(request any) exposed.Verb {
	m, _ := request.(etf.Map)
	op, _ := m.Get(etf.Atom("op"))
	verb, _ := op.(etf.Atom)
	return exposed.Verb(verb)
}

func (r *gatewayRequest) isMessage() bool {
	return r.verb == verbCall || r.verb == verbCast || r.verb == verbRepeatable
}

// runsHandler reports whether the errors of a request may be those of the program.
func (r *gatewayRequest) runsHandler() bool { return r.isMessage() || r.verb == verbRPC }

func (r *gatewayRequest) waits() bool {
	return r.verb == exposed.Await || r.verb == exposed.Watch || r.verb == exposed.Follow
}

func (r *gatewayRequest) onlyReads() bool {
	return r.waits() || r.verb == exposed.Peek || r.verb == exposed.Page || r.verb == exposed.PageLog
}

// parse returns a request also with an error, which has to be answered in the request's form.
func (g *Gateway) parse(request any) (*gatewayRequest, error) {
	r := &gatewayRequest{verb: verbOf(request), timeout: gatewayTimeout}
	r.Limit = gatewayPage
	r.Value = etf.Atom("nil")
	fields, isMap := request.(etf.Map)
	if !isMap {
		var err error
		fields, err = r.parseTuple(request)
		if err != nil {
			return r, err
		}
	}
	hasKey := false
	for _, f := range fields {
		name, _ := f.Key.(etf.Atom)
		if name != "value" && isAbsent(f.Value) {
			continue
		}
		if err := r.set(name, f.Value); err != nil {
			return r, fmt.Errorf("invalid %.100s => %.100s: %w", etf.Format(f.Key), briefTerm(f.Value), err)
		}
		hasKey = hasKey || name == "key"
	}
	if r.verb == verbRPC {
		return r, nil
	}
	if r.isMessage() {
		return r, g.findTarget(r, hasKey)
	}
	return r, g.findOperation(r)
}

func (r *gatewayRequest) parseTuple(request any) (etf.Map, error) {
	r.isTuple = true
	t, _ := request.(etf.Tuple)
	if len(t) < 4 || len(t) > 5 || !etf.Equal(t[0], etf.Atom(verbCall)) && !etf.Equal(t[0], etf.Atom(verbCast)) {
		return nil, errors.New("want a map with the key op, or {call | cast, Name, Key, Message}, optionally with a map of options")
	}
	r.verb = exposed.Verb(t[0].(etf.Atom))
	fields := etf.Map{{Key: etf.Atom("name"), Value: t[1]}, {Key: etf.Atom("key"), Value: t[2]}, {Key: etf.Atom("value"), Value: t[3]}}
	if len(t) == 4 {
		return fields, nil
	}
	options, ok := t[4].(etf.Map)
	if !ok {
		return nil, errors.New("the options must be a map")
	}
	return append(slices.Clone(options), fields...), nil
}

// briefTerm prints a term, unless that may be long.
func briefTerm(t any) string {
	switch t.(type) {
	case etf.Atom, int, float64:
		return etf.Format(t)
	}
	return "..."
}

func isAbsent(t any) bool {
	a, _ := t.(etf.Atom)
	return a == "nil" || a == "undefined"
}

// set reads one field of a request.
func (r *gatewayRequest) set(name etf.Atom, value any) (err error) {
	switch name {
	case "op":
	case "name":
		r.Name, err = keyText(value)
	case "part":
		r.part, err = keyText(value)
	case "key":
		r.Key, err = keyText(value)
	case "cursor":
		r.Cursor, err = keyText(value)
	case "value":
		r.Value = value
	case "once":
		return r.setOnce(value)
	case "timeout":
		r.timeout, err = milliseconds(value, time.Millisecond, maxGatewayTimeout)
	case "delay":
		r.Delay, err = milliseconds(value, 0, maxGatewayDelay)
	case "limit":
		return etf.FromTerm(value, &r.Limit, nil)
	case "urgent":
		return etf.FromTerm(value, &r.Urgent, nil)
	case "newest":
		return etf.FromTerm(value, &r.Newest, nil)
	default:
		return errors.New("this node does not know it")
	}
	return err
}

func (r *gatewayRequest) setOnce(value any) (err error) {
	if r.verb != verbCall && r.verb != exposed.Enqueue && r.verb != exposed.CancelJob && r.verb != exposed.Signal {
		return errors.New("it is for calls, jobs and signals only")
	}
	r.Once, err = keyText(value)
	if err == nil && (r.Once == "" || len(r.Once) > outcome.MaxKey) {
		return fmt.Errorf("use 1 to %d bytes", outcome.MaxKey)
	}
	return err
}

// keyText reads a binary, or an integer as its decimal digits.
func keyText(t any) (string, error) {
	switch t := t.(type) {
	case []byte:
		return string(t), nil
	case string: // from a Go process of this node
		return t, nil
	case int:
		return strconv.Itoa(t), nil
	case *big.Int:
		if t.BitLen() <= 512 { // formatting takes more than linear time
			return t.String(), nil
		}
	}
	return "", errors.New("it must be a binary or an integer")
}

func milliseconds(t any, least, most time.Duration) (time.Duration, error) {
	ms, ok := t.(int)
	if !ok || int64(ms) < least.Milliseconds() || int64(ms) > most.Milliseconds() {
		return 0, fmt.Errorf("use %d to %d milliseconds", least.Milliseconds(), most.Milliseconds())
	}
	return time.Duration(ms) * time.Millisecond, nil
}

func (g *Gateway) findTarget(r *gatewayRequest, hasKey bool) error {
	var known bool
	r.target, known = g.targets[r.Name]
	switch {
	case !known:
		return fmt.Errorf("the service has no kind or singleton %.100q, only %q", r.Name, slices.Sorted(maps.Keys(g.targets)))
	case r.target.Keyed && !hasKey:
		return fmt.Errorf("the key of an entity of %s must be a binary or an integer", r.Name)
	case !r.target.Keyed && hasKey:
		return fmt.Errorf("%s is a singleton: give nil as its key", r.Name)
	}
	return nil
}

func (g *Gateway) findOperation(r *gatewayRequest) (err error) {
	id := exposed.ID{Verb: r.verb, Name: r.Name, Part: r.part}
	if r.verb == exposed.Signal {
		if _, err := g.operation(exposed.ID{Verb: exposed.Start, Name: r.Name}); err != nil {
			return err
		}
		id.Name = ""
	}
	r.operation, err = g.operation(id)
	return err
}

func (g *Gateway) operation(id exposed.ID) (exposed.Operation, error) {
	if o, ok := g.operations[id]; ok {
		return o, nil
	}
	offered := []string{}
	for other := range g.operations {
		if other.Verb == id.Verb {
			offered = append(offered, other.Object())
		}
	}
	slices.Sort(offered)
	return exposed.Operation{}, fmt.Errorf("the service does not expose %.100q to %.30s, only %q: pass its declaration to service.Expose",
		id.Object(), id.Verb, offered)
}

// run returns the answer to a request.
func (g *Gateway) run(ctx context.Context, r *gatewayRequest) any {
	if r.verb == verbRPC {
		return g.callFunction(ctx, r)
	}
	if r.isMessage() {
		return r.send(ctx)
	}
	request := r.Request
	var err error
	request.Value, err = r.decodeValue(banyan.NodeOf(ctx))
	if err != nil {
		return r.fail(classInvalid, err.Error())
	}
	return r.result(r.operation.Run(ctx, request))
}

func (r *gatewayRequest) send(ctx context.Context) any {
	m, err := nodeHooks.Typed(banyan.NodeOf(ctx), r.target.State, r.verb != verbCast, r.Value)
	if err != nil {
		return r.fail(classInvalid, err.Error())
	}
	if r.verb == verbRepeatable {
		return okTerm(m.ReadOnly())
	}
	return r.result(m.Send(ctx, r.target.Dest(r.Key), r.Once))
}

// decodeValue returns exposed.Request.Value.
func (r *gatewayRequest) decodeValue(node *banyan.Node) (any, error) {
	if r.verb == exposed.Page {
		return prefixOf(r.Value)
	}
	if r.operation.In == nil {
		return nil, nil
	}
	value := reflect.New(r.operation.In).Interface()
	if isAbsent(r.Value) && r.operation.In.Size() == 0 { // such as a Signal[struct{}]
		return value, nil
	}
	return value, typereg.Terms.Load().Strictly(r.Value, value, node)
}

// prefixOf converts a list of terms to values of the columns of an index.
func prefixOf(t any) (values []any, _ error) {
	list, isList := t.(etf.List)
	if !isList && !isAbsent(t) {
		return nil, errors.New("the prefix must be a list")
	}
	for i, value := range list {
		switch v := value.(type) {
		case []byte:
			value = string(v)
		case etf.Atom:
			value = string(v)
			if v == "true" || v == "false" {
				value = v == "true"
			}
		case etf.Map:
			var at time.Time
			if err := etf.FromTerm(v, &at, nil); err != nil {
				return nil, fmt.Errorf("value %d of the prefix: %w", i+1, err)
			}
			value = at
		}
		values = append(values, value)
	}
	return values, nil
}
