// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/audit"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/ops"
)

// act does what was confirmed.
func (o *Observer) act(w http.ResponseWriter, r *http.Request, v visitor) {
	r.Body = http.MaxBytesReader(w, r.Body, 4<<10)
	d, err := deedOf(r.FormValue)
	if err == nil && d.Do == move && d.Node == "" {
		err = trouble{What: "No node selected", Why: "Choose a destination node."}
	}
	if err == nil && d.Bulk() && d.Until == 0 {
		err = trouble{What: "Not confirmed", Why: "Choose the action on the page of the dead letters."}
	}
	if t, ok := err.(trouble); ok {
		o.problem(w, v, http.StatusBadRequest, t)
		return
	}
	o.refreshFeatures()
	timeout := patience
	if d.Bulk() {
		timeout = bulkTime + patience
	}
	// A browser drops the request of the first click when it sends that of the second.
	ctx, cancel := context.WithTimeout(o.node.Context(context.WithoutCancel(r.Context())), timeout)
	defer cancel()
	back := confirmation{deed: d}.Back()
	if d.PID.Node != "" {
		back += "&as=" + url.QueryEscape(r.FormValue("as"))
	}
	if err := o.checkNodes(ctx, r.FormValue); err != nil {
		o.problem(w, v, http.StatusConflict, actionFailed(err, back))
		return
	}
	carryOut := func() error { return o.carryOut(ctx, d, v) }
	if r.Form.Has("once") {
		err = o.submissions.once(v.name+" "+r.Form.Encode(), carryOut)
	} else {
		err = carryOut()
	}
	if err != nil {
		o.failed(w, v, err, back)
		return
	}
	if d.Do == ops.Exit || d.Do == ops.Kill { // a moment, so that the page can say who came after it
		backoff.Sleep(ctx, 200*time.Millisecond)
	}
	o.pages.forget()
	seeOther(w, back)
}

func (o *Observer) carryOut(ctx context.Context, d deed, v visitor) error {
	switch {
	case d.Letter != "":
		return o.resolveLetter(ctx, d, v)
	case d.Bulk():
		return o.resolveLetters(ctx, d, v)
	case d.Run != "":
		return o.actOnRun(ctx, d, v)
	case d.Job != "":
		return o.setPaused(ctx, d, v)
	case d.Do == move:
		text := fmt.Sprintf("move of %s to %s by %s", d.Placed, d.Node, v.name)
		return o.logged(ctx, d.Placed, text, func() error { return o.place().Move(ctx, d.Placed, d.Node) })
	case d.Node != "":
		return o.view.ActOnNode(ctx, d.Node, d.Do, v.name)
	}
	return o.view.Act(ctx, d.PID, d.Do, v.name)
}

// maxActing bounds the actions of the program's own that run at once: they may hang.
const maxActing = 16

// logged runs an action that may be the program's own, and waits for it until ctx ends. The node that is looked
// through logs it, however it went.
func (o *Observer) logged(ctx context.Context, on, text string, do func() error) (err error) {
	if o.acting.Add(1) > maxActing {
		o.acting.Add(-1)
		return errors.New("earlier actions have not returned")
	}
	var result error
	select {
	case p := <-guard.Go(func() { defer o.acting.Add(-1); result = do() }):
		err = result
		if p != nil {
			err = (*banyan.PanicError)(p)
		}
	case <-ctx.Done():
		err = ctx.Err()
	}
	switch {
	case undecided(err):
		text += " timed out: " + guard.ErrorText(err)
	case err != nil:
		text += " failed: " + guard.ErrorText(err)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), ops.NodeTimeout)
	defer cancel()
	if o.view.Note(ctx, "", on, text) != nil { // it is silent, or too old for notes
		o.node.Logger().Info("event recorded", "text", text, "event", "action", "on", on)
	}
	return err
}

// undecided reports whether an action that came to an error may have been done, or may yet be.
func undecided(err error) bool {
	return !errors.Is(err, banyan.ErrNotDelivered) && (errors.Is(err, banyan.ErrTimeout) ||
		errors.Is(err, banyan.ErrNoConnection) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled))
}

func actionFailed(err error, back string) trouble {
	return trouble{What: "Action failed", Why: reason(err), Link: back, Text: "Go back"}
}

// failed answers an action that came to an error. back is the page that its button was on.
func (o *Observer) failed(w http.ResponseWriter, v visitor, err error, back string) {
	t, code := actionFailed(err, back), http.StatusConflict
	if undecided(err) {
		t.What, t.Why = "Outcome unknown", "The request timed out, but may still take effect. Check before you retry."
		code = http.StatusGatewayTimeout
	}
	o.problem(w, v, code, t)
}

// sheetAct does what a form of a program's own page asks for.
func (o *Observer) sheetAct(w http.ResponseWriter, r *http.Request, s Sheet, v visitor) {
	r.Body = http.MaxBytesReader(w, r.Body, 64<<10)
	r.PostFormValue("") // reads the form: Act may outlast the request
	form := r.PostForm
	ctx, cancel := context.WithTimeout(o.node.Context(context.WithoutCancel(r.Context())), patience)
	defer cancel()
	var said string
	trail := friend.Of[banyan.Node]().Trail(ctx)
	actor := trail.ClaimOf(ctx).Local(string(o.node.Name()))
	pending := trail.Begin(actor, audit.Action{Name: "observer form", Object: s.Path})
	err := o.logged(ctx, s.Path, fmt.Sprintf("action on the page %q by %s", s.Title, v.name), func() (err error) {
		said, err = s.Act(ctx, form.Get)
		return err
	})
	pending.End(nil, err).Wait()
	o.pages.forget()
	switch {
	case err != nil:
		o.failed(w, v, err, s.Path)
	case r.Header.Get("Accept") == "text/plain":
		_, _ = fmt.Fprintln(w, said) // who asked may have gone
	default:
		seeOther(w, s.Path)
	}
}
