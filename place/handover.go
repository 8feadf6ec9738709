// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/logqueue"
)

func init() { banyan.RegisterCall[passOn]("") } // it may get fields

// passTime is how long a holder waits for the node that it gives its place to. Then any node may have it.
const passTime = time.Second

// passOn gives a place to the node that is to have it next, in one transaction. If that node does not take it, the
// name is freed and the nodes compete for it.
type passOn struct {
	Name    string
	Voucher uint64      // see db.Names.Take
	Casts   banyan.Atom // the node that keeps casts for the process; "": there are none
	Lost    string      // why changes were lost on the way out; "": none were
}

// offer is a place that somebody gives to this node, until the slot's process has taken it.
type offer struct {
	passOn
	answer func(error)
}

// Call has the slot's process take the place, and answers when it has it.
func (m passOn) Call(r *remoteServer, self *banyan.Self) (bool, error) {
	s := r.p.slotNamed(m.Name)
	if s == nil {
		return false, fmt.Errorf("place: %q on %s: %w", m.Name, r.p.node.Name(), ErrNotStarted)
	}
	later := banyan.Defer[bool](self)
	s.refuse(s.offered.Swap(&offer{m, func(err error) {
		if err != nil {
			_ = later.Fail(err) // nobody may wait any more
			return
		}
		_ = later.Reply(true)
	}}))
	s.wake()
	return false, nil
}

var errTakesNothing = errors.New("the node is not accepting processes")

// refuse answers an offer that is not taken, if there is one.
func (s *slot) refuse(o *offer) {
	if o != nil {
		o.answer(errTakesNothing)
	}
}

// accept takes the place that was offered to this node, if one was.
func (s *slot) accept(self *banyan.Self) (token db.Token, ok bool) {
	o := s.offered.Swap(nil)
	if o == nil {
		return token, false
	}
	if !s.wanted() || time.Now().Before(s.barred) {
		s.refuse(o)
		return token, false
	}
	token, err := s.p.names.Take(self, s.d.key(), self.PID(), o.Voucher)
	o.answer(err)
	if err != nil {
		return token, false
	}
	s.free, s.told, s.came = time.Time{}, false, &o.passOn
	return token, true
}

// heir is the node that is to have the place after this one; "" if there is none.
func (s *slot) heir() banyan.Atom {
	me := s.p.node.Name()
	if next, claimed := s.p.names.WhereIs(s.d.claim()); claimed {
		if next.PID.Node == me {
			return ""
		}
		return next.PID.Node
	}
	others := slices.DeleteFunc(s.p.candidates(s.d), func(n banyan.Atom) bool { return n == me })
	for _, n := range others {
		if rank(s.d.name, s.d.prefer, others, n) == 0 {
			return n
		}
	}
	return ""
}

// letGo gives the place to the next node, or back if there is none.
func (s *slot) letGo(self *banyan.Self, t *tenure) {
	log, to := logqueue.Of(s.p.node), s.heir()
	if to == "" || s.barred.After(time.Now()) { // whoever is next may have the same trouble: they are to compete
		if err := s.p.names.Unregister(self, s.d.key()); err != nil && !errors.Is(err, db.ErrNoName) {
			log.Warn("place: releasing a name failed", "name", s.d.name, "error", err)
		}
		return
	}
	m := passOn{Name: s.d.name, Lost: t.takeLoss()}
	if s.p.left.has(s.d.name) {
		m.Casts = s.p.node.Name()
	}
	err := s.p.names.Pass(s.d.key(), func(voucher uint64) error {
		m.Voucher = voucher
		ctx, cancel := context.WithTimeout(context.WithoutCancel(self), passTime) // the slot may have been told to end
		defer cancel()
		_, err := banyan.Call(ctx, At(to).at, m)
		return err
	})
	if err != nil && !errors.Is(err, db.ErrNoName) {
		log.Info("place: handover to the next node failed, any node may take over", "name", s.d.name, "next", to, "error", err)
	}
}

// arrival returns the nodes that keep casts for the tenure that begins, and what the last one lost.
func (s *slot) arrival() (sources []banyan.Atom, lost error) {
	if s.p.left.has(s.d.name) {
		sources = append(sources, s.p.node.Name())
	}
	m := s.came
	s.came = nil
	if m == nil {
		return sources, nil
	}
	if m.Casts != "" {
		sources = append(sources, m.Casts)
	}
	return sources, lossOf(m.Lost)
}
