// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/internal/term"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place"
)

// The gateway lets Erlang call entities and singletons by key. docs/erlang.md describes its protocol.
const (
	maxGatewayCalls = 10_000 // at a time, on one node
	gatewayTimeout  = 5 * time.Second
	// maxGatewayTimeout bounds how long a call can hold its slot after its caller has gone.
	maxGatewayTimeout = 10 * time.Minute
)

// failureClass tells a caller what it may do about an error that is not the handler's.
type failureClass = etf.Atom

const (
	classInvalid     failureClass = "invalid"     // the request is wrong, and had no effect
	classUnavailable failureClass = "unavailable" // no effect; it can be sent again
	classUnknown     failureClass = "unknown"     // it may have taken effect
	classInternal    failureClass = "internal"    // the service has a defect
)

type gateway struct {
	s       *Service
	targets map[string]placehook.Target // by the name of a kind or singleton
	running atomic.Int32
}

// gatewayRequest is {call | cast, Name, Key, Message} or the same with a map of options.
type gatewayRequest struct {
	isCall  bool
	target  placehook.Target
	key     string
	message any //lint:any a term
	once    string
	timeout time.Duration
}

func (s *Service) startGateway(placed []place.Placed) error {
	targets := map[string]placehook.Target{}
	for _, p := range placed {
		if t, ok := placeHooks.TargetOf(p); ok {
			targets[t.Name] = t
		}
	}
	return keepRunning(s.Node, term.Gateway, func() (banyan.PID, error) {
		ref, err := banyan.SpawnState(s.Node, &gateway{s: s, targets: targets}, banyan.Name(term.Gateway))
		return ref.PID(), err
	})
}

const overloadedText = "the node is overloaded: not delivered"

// TermCall implements banyan.TermCaller. Each request waits in a goroutine of its own.
func (g *gateway) TermCall(self *banyan.Self, request any) (any, error) { //lint:any terms
	r, err := g.parse(request)
	switch {
	case err != nil:
		return gatewayFailure(classInvalid, err.Error()), nil
	case !g.s.ready.Load():
		return gatewayFailure(classUnavailable, errStarting.Error()), nil
	case g.running.Load() >= maxGatewayCalls:
		return gatewayFailure(classUnavailable, overloadedText), nil
	}
	g.running.Add(1)
	reply := banyan.Defer[any](self) //lint:any a term
	self.Go(func(ctx context.Context) error {
		defer g.running.Add(-1)
		ctx, cancel := context.WithTimeout(ctx, r.timeout) // the wait in the queue counts
		defer cancel()
		t := g.s.admission.enter(ctx, time.Now())
		if t == 0 {
			_ = reply.Reply(gatewayFailure(classUnavailable, overloadedText)) // the caller may have gone
			return nil
		}
		defer g.s.admission.leave(t)
		if p := guard.Call(func() { _ = reply.Reply(r.run(ctx)) }); p != nil { // the caller may have gone
			_ = reply.Reply(gatewayResult(nil, (*banyan.PanicError)(p)))
		}
		return nil
	})
	return nil, nil
}

// Inspect implements banyan.Inspector.
func (g *gateway) Inspect() any { return map[string]int32{"running": g.running.Load()} } //lint:any of Inspector

func (g *gateway) parse(request any) (r gatewayRequest, err error) { //lint:any a term
	t, _ := request.(etf.Tuple)
	if len(t) < 4 || len(t) > 5 || !etf.Equal(t[0], etf.Atom("call")) && !etf.Equal(t[0], etf.Atom("cast")) {
		return r, errors.New("want {call, Name, Key, Message} or {cast, Name, Key, Message}, optionally with a map of options")
	}
	r.isCall, r.message, r.timeout = t[0] == etf.Atom("call"), t[3], gatewayTimeout
	name, isBinary := t[1].([]byte)
	if !isBinary {
		return r, errors.New("the name of a kind or singleton must be a binary")
	}
	var known bool
	if r.target, known = g.targets[string(name)]; !known {
		return r, fmt.Errorf("the service has no kind or singleton %.100q, only %q", name, slices.Sorted(maps.Keys(g.targets)))
	}
	key, isBinary := t[2].([]byte)
	switch r.key = string(key); {
	case r.target.Keyed && !isBinary:
		return r, fmt.Errorf("the key of an entity of %s must be a binary", name)
	case !r.target.Keyed && !isAbsent(t[2]):
		return r, fmt.Errorf("%s is a singleton: give nil as its key", name)
	case len(t) == 5:
		err = r.parseOptions(t[4])
	}
	return r, err
}

func isAbsent(t any) bool { //lint:any a term
	a, _ := t.(etf.Atom)
	return a == "nil" || a == "undefined"
}

func (r *gatewayRequest) parseOptions(t any) error { //lint:any a term
	options, ok := t.(etf.Map)
	if !ok {
		return errors.New("the options must be a map")
	}
	for _, o := range options {
		name, _ := o.Key.(etf.Atom)
		text, _ := o.Value.([]byte)
		ms, _ := o.Value.(int)
		switch {
		case name == "once" && isAbsent(o.Value):
		case name == "once" && r.isCall && len(text) > 0 && len(text) <= maxKey:
			r.once = string(text)
		case name == "timeout" && ms > 0 && int64(ms) <= maxGatewayTimeout.Milliseconds():
			r.timeout = time.Duration(ms) * time.Millisecond
		default:
			return fmt.Errorf("invalid option %.100s: once has 1 to %d bytes, for calls only, and timeout is 1 to %d milliseconds",
				etf.Format(o.Key), maxKey, maxGatewayTimeout.Milliseconds())
		}
	}
	return nil
}

func (r gatewayRequest) run(ctx context.Context) any { //lint:any a term
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	send, err := friend.Of[banyan.Node]().Typed(banyan.NodeOf(ctx), r.target.State, r.isCall, r.message)
	if err != nil {
		return gatewayFailure(classInvalid, err.Error())
	}
	reply, err := send(ctx, r.target.Dest(r.key), r.once)
	switch {
	case errors.Is(err, errors.ErrUnsupported) && errors.Is(err, banyan.ErrNotDelivered): // once, but no receipts
		return gatewayFailure(classInvalid, err.Error())
	case err == nil && !r.isCall:
		return etf.Atom("ok")
	case err == nil: // a reply that cannot be encoded must still be answered in this protocol
		if reply, err = etf.TermOf(reply); err != nil {
			err = errors.Join(banyan.ErrReplyLost, err)
		}
	}
	return gatewayResult(reply, err)
}

// gatewayResult classifies an error as Answer does.
func gatewayResult(reply any, err error) any { //lint:any terms
	if err == nil {
		return etf.Tuple{etf.Atom("ok"), reply}
	}
	o := outcomeOf(err)
	failures.log(o, err)
	_, refused := refusal(err, placeHooks.Classify(err))
	// A client resends what had no effect, so an error that a handler may have passed on does not count as such.
	noEffect := errors.Is(err, banyan.ErrNotDelivered) || has[*turn.Temporary](err)
	switch {
	case o.status == http.StatusInternalServerError:
		return gatewayFailure(classInternal, o.text)
	case o.maybe, o.status == http.StatusServiceUnavailable && !noEffect:
		return gatewayFailure(classUnknown, o.text)
	case o.status == http.StatusServiceUnavailable:
		return gatewayFailure(classUnavailable, o.text)
	case refused && !has[*failure.Declared](err) && (noEffect || errors.Is(err, place.ErrKeyReused)):
		return gatewayFailure(classInvalid, o.text)
	}
	return etf.Tuple{etf.Atom("error"), dist.ReasonTerm(err)}
}

func gatewayFailure(class failureClass, text string) any { //lint:any a term
	return etf.Tuple{etf.Atom("error"), etf.Tuple{etf.Atom("banyan"), class, text}}
}
