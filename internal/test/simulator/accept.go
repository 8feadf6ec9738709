// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

// This file has the command "banyan workflow accept-timeouts", and its oracle.

const acceptCommand = "accept-timeouts"

// lostSignal is in the problem of a run whose wait is overdue after a restore.
const lostSignal = "may have lost its signal"

// acceptanceDelay is how long a run that was parked during the command may stay so.
const acceptanceDelay = 30*second + recovery

func (o operator) acceptTimeouts(*Action) error {
	if !o.plan.declares(runsKind) {
		return nil
	}
	began := now()
	_, err := ops.Workflows{Nodes: []banyan.Atom{o.place.Node}}.AcceptTimeouts(o.ctx)
	o.mu.Lock()
	defer o.mu.Unlock()
	restored := slices.ContainsFunc(o.restores, func(r *restore) bool {
		return r.cluster && r.lost.what != lossyFailoverFault && r.lost.to < began
	})
	switch {
	case errors.Is(err, ops.ErrNotRestored) && restored:
		o.fail(wrongRefusal, []string{acceptCommand}, "at %v: %v", began, err)
	case errors.Is(err, ops.ErrNotRestored):
		return nil
	case err == nil && !o.restoredCluster():
		return fmt.Errorf("%s has succeeded in a cluster that was not restored", acceptCommand)
	case err == nil:
		o.acceptances = append(o.acceptances, period{from: began, to: now()})
	}
	return err
}

// acceptedAt returns when the timeouts were accepted for the last restore before a time, or never. mu must be held.
func (h *history) acceptedAt(at Duration) Duration {
	for _, p := range h.acceptances {
		superseded := slices.ContainsFunc(h.restores, func(r *restore) bool {
			return r.cluster && r.lost.to >= p.from && r.lost.from <= at
		})
		if !superseded {
			return p.to
		}
	}
	return never
}

// checkAccepted checks that a run is not parked for a restore that the operator has accepted. mu must be held.
func (w *world) checkAccepted(r *run) {
	accepted := w.acceptedAt(now())
	if strings.Contains(r.info.Problem, lostSignal) && accepted < now()-acceptanceDelay && w.idle(accepted+recovery, now()) {
		w.fail(wrongRefusal, []string{acceptCommand}, "%v is parked at %v, despite the acceptance at %v: %s",
			r.ref, now(), accepted, r.info.Problem)
	}
}
