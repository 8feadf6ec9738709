// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/exposed"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/httpserve"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/internal/outcome"
)

// failureClass tells a caller what it may do about an error.
type failureClass = etf.Atom

const (
	classRefused     failureClass = "refused"     // the error of a handler or a workflow
	classInvalid     failureClass = "invalid"     // the request is wrong, and had no effect
	classUnavailable failureClass = "unavailable" // no effect; it can be sent again
	classUnknown     failureClass = "unknown"     // it may have taken effect
	classInternal    failureClass = "internal"    // the service has a defect
)

// gatewayFailure is the one shape of all errors.
type gatewayFailure struct {
	Class      failureClass
	Code       string `etf:",atom,nil"` // of banyan.RegisterError or Error
	Message    string
	RetryAfter time.Duration `etf:",ms,nil"`
	// Reason is the error for a request that is a tuple.
	Reason any
}

func init() { banyan.RegisterType[gatewayFailure]("#{}") }

func okTerm(value any) any { return etf.Tuple{etf.Atom("ok"), value} }

func failureTuple(class failureClass, text string) any {
	return etf.Tuple{etf.Atom("banyan"), class, text}
}

func (r *gatewayRequest) fail(class failureClass, text string) any {
	return r.failure(gatewayFailure{Class: class, Message: text})
}

func (r *gatewayRequest) failure(f gatewayFailure) any {
	if f.Class != classRefused {
		f.Reason = failureTuple(f.Class, f.Message)
	}
	if r.isTuple {
		return etf.Tuple{etf.Atom("error"), f.Reason}
	}
	t, err := etf.TermOf(f)
	if err != nil { // a code that is too long for an atom, or a reason that cannot be encoded
		return r.failure(gatewayFailure{Class: f.Class, Message: f.Message, Reason: friend.Of[dist.Transport]().ReasonTerm(errors.New(f.Message))})
	}
	return etf.Tuple{etf.Atom("error"), t}
}

func (r *gatewayRequest) result(value any, err error) any {
	if err != nil {
		return r.failure(r.classify(err))
	}
	if r.verb != verbCall && r.verb != verbRPC && r.operation.Out == nil {
		return etf.Atom("ok")
	}
	t, err := etf.TermOf(value)
	if err != nil { // a reply that cannot be encoded must still be answered in this protocol
		return r.failure(r.classify(errors.Join(banyan.ErrReplyLost, err)))
	}
	return okTerm(t)
}

// classify judges an error as Answer does.
func (r *gatewayRequest) classify(err error) gatewayFailure {
	if run, ok := err.(exposed.RunFailure); ok { // it is final, whatever has caused it
		o := outcome.Of(run.Err)
		if o.Status >= http.StatusInternalServerError { // its text would suggest a retry
			o.Text = outcome.Undeclared
		}
		outcome.Log(o, run.Err)
		return gatewayFailure{Class: classRefused, Code: outcome.RegisteredName(run.Err), Message: o.Text,
			Reason: friend.Of[dist.Transport]().ReasonTerm(run.Err)}
	}
	if errors.Is(err, errors.ErrUnsupported) && errors.Is(err, banyan.ErrNotDelivered) { // once, but no receipts
		return gatewayFailure{Class: classInvalid, Message: err.Error()}
	}
	if r.waits() && (errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) || errors.Is(err, httpserve.ErrDraining)) {
		return gatewayFailure{Class: classUnavailable, Message: "the wait has ended without a result"}
	}
	o := outcome.Of(err)
	if o.IsUndeclared() && !r.runsHandler() { // Banyan itself has refused an argument
		return gatewayFailure{Class: classInvalid, Code: o.Code, Message: err.Error()}
	}
	outcome.Log(o, err)
	f := gatewayFailure{Class: r.classOf(err, o), Code: o.Code, Message: o.Text, RetryAfter: o.Pause}
	if f.Class == classRefused {
		f.Reason = friend.Of[dist.Transport]().ReasonTerm(err)
	} else if !outcome.Has[*failure.Declared](err) && !outcome.Has[*turn.Temporary](err) && f.Class != classInvalid {
		f.Code = "" // that of a timeout or a lost connection depends on where it was noticed
	}
	return f
}

func (r *gatewayRequest) classOf(err error, o outcome.Outcome) failureClass {
	refused := outcome.IsRefusal(err)
	// A client resends what had no effect, so an error that a handler may have passed on does not count as such.
	noEffect := errors.Is(err, banyan.ErrNotDelivered) || outcome.Has[*turn.Temporary](err)
	if !r.runsHandler() { // no handler of the program has run
		noEffect = !o.Maybe
	}
	switch {
	case o.Status == http.StatusInternalServerError:
		return classInternal
	case o.Status == http.StatusServiceUnavailable && r.onlyReads():
		return classUnavailable
	case o.IsUndeclared():
		return classRefused
	case o.Maybe, o.Status == http.StatusServiceUnavailable && !noEffect:
		return classUnknown
	case o.Status == http.StatusServiceUnavailable:
		return classUnavailable
	case !r.runsHandler() && (o.Status == http.StatusNotFound || o.Status == http.StatusConflict): // of a run
		return classRefused
	case !r.runsHandler(), refused && !outcome.Has[*failure.Declared](err) && (noEffect || errors.Is(err, place.ErrKeyReused)):
		return classInvalid
	}
	return classRefused
}
