// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan/internal/transport"
)

// Calls that come to a plain process count in its mailbox with what is in them, and who is refused hears of it.
func TestRequestsAreBoundedInBytes(t *testing.T) {
	linked(t, func(t *testing.T, n *Node, p *narrow, l *remoteNode) {
		from, taken := PID{Node: "far@h", ID: 9, Creation: 1}, 0
		release := make(chan struct{})
		pid, err := Go(n, func(self *Self) error {
			<-release
			for {
				r, err := ReceiveOf[Request](self, self)
				if err != nil {
					return err
				}
				if r.Value == nil {
					t.Error("an empty request")
				}
				taken++
			}
		}, Mailbox(Limits{Bytes: 1 << 20}))
		if err != nil {
			t.Fatal(err)
		}
		p.sent = nil
		const all = 40
		for i := range all {
			body := transport.Body{Kind: transport.BodyCall, Value: make([]byte, 100<<10), Tag: callOf(i), From: from}
			n.deliverBody(l, &transport.Signal{Op: transport.OpSend, From: from, To: pid, Body: body}, nil, nil)
		}
		refused := 0
		for _, s := range p.sent {
			if s.Body.Kind == transport.BodyReply {
				if !errors.Is(s.Body.Err, ErrMailboxFull) || !errors.Is(s.Body.Err, ErrNotDelivered) {
					t.Error(s.Body.Err)
				}
				refused++
			}
		}
		close(release)
		synctest.Wait()
		if taken != 10 || refused != all-taken {
			t.Errorf("%d taken, %d refused", taken, refused)
		}
	})
}

// A name may go to a server of another type while a message to it is being decoded. That server does not get it.
func TestNameThatChangesHandsWhileAMessageIsDecoded(t *testing.T) {
	linked(t, func(t *testing.T, n *Node, p *narrow, l *remoteNode) {
		from := PID{Node: "far@h", ID: 9, Creation: 1}
		server, err := SpawnState(n, &heir{}, Name("desk"))
		if err != nil {
			t.Fatal(err)
		}
		plain, err := Go(n, func(self *Self) error {
			m, err := self.Receive(self)
			if err == nil {
				t.Errorf("received %v", m)
			}
			return err
		}, Name("hall"))
		if err != nil {
			t.Fatal(err)
		}
		call, cast := callRecord[*boundServer, int, boundQuery](), castRecord[*boundServer, boundNote]()
		for i, name := range []Atom{"desk", "hall"} {
			p.sent = nil
			for _, b := range []transport.Body{
				{Kind: transport.BodyCast, Type: &cast.asType, Value: &boundNote{}},
				{Kind: transport.BodyCall, Type: &call.asType, Value: &boundQuery{}, Tag: callOf(i), From: from},
			} {
				n.deliverBody(l, &transport.Signal{Op: transport.OpSendName, From: from, To: PID{Node: n.name}, Name: name, Body: b}, nil, nil)
			}
			synctest.Wait()
			if len(p.sent) != 1 || !errors.Is(p.sent[0].Body.Err, ErrNotUnderstood) {
				t.Errorf("%s: %+v", name, p.sent)
			}
		}
		for _, pid := range []PID{server.PID(), plain} {
			if n.procs.get(pid) == nil {
				t.Errorf("%v has ended", pid)
			}
		}
	})
}

// A server may start under a name while a message to it is being decoded, as one that comes from another node does. The
// message has no type then, and counts as one that came before the server.
func TestNameThatAppearsWhileAMessageIsDecoded(t *testing.T) {
	linked(t, func(t *testing.T, n *Node, p *narrow, l *remoteNode) {
		from := PID{Node: "far@h", ID: 9, Creation: 1}
		if _, err := SpawnState(n, &heir{}, Name("desk")); err != nil {
			t.Fatal(err)
		}
		got := 0
		if _, err := Go(n, func(self *Self) error {
			for ; ; got++ {
				if _, err := self.Receive(self); err != nil {
					return err
				}
			}
		}, Name("hall")); err != nil {
			t.Fatal(err)
		}
		l.banyan.Store(true)
		for i, name := range []Atom{"desk", "hall"} {
			for _, b := range []transport.Body{
				{Kind: transport.BodyCast, Nobody: true, Value: Atom("note")},
				{Kind: transport.BodyCall, Nobody: true, Value: Atom("query"), Tag: callOf(i), From: from},
			} {
				n.deliverBody(l, &transport.Signal{Op: transport.OpSendName, From: from, To: PID{Node: n.name}, Name: name, Body: b}, nil, nil)
			}
		}
		synctest.Wait()
		var answers []error
		for _, s := range p.sent {
			if s.Body.Kind == transport.BodyReply {
				answers = append(answers, s.Body.Err)
			}
		}
		if len(answers) != 1 || !errors.Is(answers[0], ErrNoProcess) || !errors.Is(answers[0], ErrNotDelivered) {
			t.Errorf("the callers hear %v", answers)
		}
		if n.unhandled.Load() != 0 {
			t.Error("the server got the cast")
		}
		if got != 2 {
			t.Errorf("the plain process got %d messages of 2", got)
		}
	})
}

type boundNote struct{}

func (boundNote) Cast(*boundServer, *Self) error { return nil }

// A monitor by a name that no other node can have, and that cannot be sent, fires.
func TestMonitorOfAnImpossibleName(t *testing.T) {
	linked(t, func(t *testing.T, n *Node, p *narrow, l *remoteNode) {
		long := Atom(make([]byte, 300))
		p.asked = func(s *transport.Signal) {
			if s.Name == long {
				t.Error("a name is sent that is no atom")
			}
		}
		var got Down
		_, err := Go(n, func(self *Self) (err error) {
			self.MonitorName(long, "far@h")
			got, err = ReceiveOf[Down](self, self)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if got.Reason != ErrNoProcess || got.Name != long {
			t.Errorf("%+v", got)
		}
	})
}
