// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"bytes"
	"io"
	"math/rand/v2"
	"testing"

	"github.com/banyan-go/banyan"
)

// Fragments of several senders, with small messages between them, arrive whole wherever reads end.
func TestFragmentsAreReadInPlace(t *testing.T) {
	source := rand.NewChaCha8([32]byte{2})
	r, out := rand.New(source), heldLink()
	out.q.limit = 1 << 30
	var wire bytes.Buffer
	writeOnce := func() {
		var b batch
		b.fill(&out.q)
		wire.Write(b.small)
		for _, p := range b.pieces {
			wire.Write(p.head)
			wire.Write(p.data)
		}
	}
	const messages = 60
	sent := map[banyan.PID][][]byte{}
	for range messages {
		from, data := banyan.PID{Node: "b@h", ID: 2 + r.Uint32N(3)}, make([]byte, 1+r.IntN(1<<(10+10*r.IntN(2))))
		_, _ = source.Read(data)
		sent[from] = append(sent[from], data)
		push(t, out, text(from, banyan.PID{Node: "a@h", ID: 2}, data))
		writeOnce()
	}
	for !out.q.empty() {
		writeOnce()
	}

	in, port := heldLink(), newFakePortOf("a@h", messages)
	in.t.name, in.t.port = port.name, port
	rd := newReader(in)
	rd.mayLast = nil // this goroutine reads all, however slow the machine is
	all, placed := wire.Len(), 0
	rd.src = func(b []byte) (int, error) {
		n, err := wire.Read(b[:max(1, min(len(b)-r.IntN(2*pieceHead), 1<<r.IntN(20)))])
		if rd.piece.data != nil {
			placed += n
		}
		return n, err
	}
	for err := error(nil); err != io.EOF; {
		err = rd.more()
		if err != nil && err != io.EOF {
			t.Fatal(err)
		}
	}
	for range messages {
		s := port.next(t, "signal").signal
		if !bytes.Equal(s.Body.Value.([]byte), sent[s.From][0]) {
			t.Fatalf("a message of %v is not the next that it has sent", s.From)
		}
		sent[s.From] = sent[s.From][1:]
	}
	if placed < all/4 {
		t.Errorf("%d of %d bytes were read in place", placed, all)
	}
}

// A reader that takes over from a slow message with nothing to handle waits for the peer: that is silence, not work.
func TestSilenceAfterASlowMessage(t *testing.T) {
	l := heldLink()
	l.lastRead.Store(l.now() &^ waitsForMore)
	next, silence := newReader(l).successor(&slowMessage{}), int64(0)
	next.src = func([]byte) (int, error) {
		silence = l.silence(l.now() + 1e9)
		return 0, io.EOF
	}
	if err := next.loop(); err != errClosed || silence == 0 {
		t.Errorf("%v, after a silence of %d ns", err, silence)
	}
}

// heldLink is a link that never writes.
func heldLink() *link {
	tr := New(Config{})
	tr.cfg = tr.cfg.withDefaults()
	return tr.newLink(holdConn{}, peerOf(rawSide("b@h", "")))
}
