// SPDX-License-Identifier: Apache-2.0

package observer_test

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/observer"
	"github.com/banyan-go/banyan/supervisor"
)

type printer struct{}

func (*printer) Info(*banyan.Self, any) error { return errors.New("out of paper") } //lint:any a message

// supervisePrinter starts a child without a registered name, which crashes at each message.
func (s site) supervisePrinter(node int, opts ...supervisor.ChildOption) {
	start := func(context.Context, *banyan.Self) (*printer, error) { return &printer{}, nil }
	child := supervisor.Worker("printer", start, opts...)
	_, err := supervisor.New("office", supervisor.OneForOne, child).Start(s.Service(node).Node)
	harness.Check(s.t, err)
}

// crashPrinter returns the address of its page.
func (s site) crashPrinter(node int) string {
	for p := range s.Service(node).Node.Processes {
		if p.Label == "printer" {
			harness.Check(s.t, banyan.Send(s.On(node), p.PID, "print"))
			s.Pass(2 * time.Second)
			return "/process?as=printer&pid=" + url.QueryEscape(p.PID.String())
		}
	}
	s.t.Fatal("no printer runs")
	return ""
}

func TestLinkFollowsTheNameOnItsNode(t *testing.T) {
	withSite(t, func(s site) {
		s.supervisePrinter(0)
		s.supervisePrinter(1)
		old := s.crashPrinter(0)
		s.crashPrinter(1) // the newest process of that name is now on the other node
		body := s.get(observer.Operator, old, 200, "has taken its place", "out of paper")
		for _, link := range links(body, `class="button danger"`) {
			if !strings.Contains(link, "n0%40sim") {
				t.Errorf("the page of a process on n0 has the button %s", link)
			}
		}
	})
}

func TestChildInBackoffIsOneClickAway(t *testing.T) {
	withSite(t, func(s site) {
		s.supervisePrinter(0, supervisor.Backoff(time.Minute, time.Hour))
		old := s.crashPrinter(0)
		child := links(s.get(observer.Viewer, "/tree", 200, "restarting"), `data-key="printer"><a`)
		if len(child) != 1 {
			t.Fatalf("the tree has the links %q", child)
		}
		for _, address := range []string{old, child[0]} {
			if body := s.get(observer.Operator, address, 200, "not running", "out of paper"); strings.Contains(body, "/act?") {
				t.Errorf("%s offers actions", address)
			}
		}
		s.Pass(2 * time.Minute)
		s.get(observer.Operator, child[0], 200, "Queued messages", "out of paper")
		s.get(observer.Viewer, "/process?node=n0@sim&as=scanner", 404, "no single process named scanner")
	})
}

func TestEntitiesAreNotCalledUnsupervised(t *testing.T) {
	withSite(t, func(s site) {
		call(s, wallets.Of("ann"), setNote{"a"})
		if body := s.get(observer.Viewer, "/tree", 200); strings.Contains(body, "not supervised") {
			t.Errorf("the tree has:\n%s", body)
		}
	})
}

func TestPagesOfOneNodeSaySo(t *testing.T) {
	withSite(t, func(s site) {
		s.get(observer.Viewer, "/events?node=n1@sim", 200, "No alarms on n1@sim", "See all nodes")
		s.get(observer.Viewer, "/tables?node=n1@sim", 200, "n1@sim has no ets table")
	})
}

func TestLinkDoesNotFollowANamesake(t *testing.T) {
	withSite(t, func(s site) {
		s.supervisePrinter(0, supervisor.Backoff(time.Minute, time.Hour))
		s.supervisePrinter(0, supervisor.Backoff(time.Minute, time.Hour))
		s.Pass(time.Second)
		s.get(observer.Operator, s.crashPrinter(0), 200, "not running", "out of paper")
	})
}

func TestLinkFollowsAPlainProcess(t *testing.T) {
	withSite(t, func(s site) {
		child := supervisor.Process("printer", func(self *banyan.Self) error {
			_, err := self.Receive(self)
			return cmp.Or(err, errors.New("out of paper"))
		})
		_, err := supervisor.New("office", supervisor.OneForOne, child).Start(s.Service(0).Node)
		harness.Check(t, err)
		s.get(observer.Viewer, s.crashPrinter(0), 200, "has taken its place")
	})
}
