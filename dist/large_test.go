// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"bytes"
	"math/rand/v2"
	"reflect"
	"sync"
	"testing"

	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/transport"
)

// Large binaries arrive as they were sent, whatever buffers are used again meanwhile at either end, and what a receiver
// has been given never changes.
func TestLargeMessagesKeepTheirBytes(t *testing.T) {
	pa, pb, ab, _ := tcpPair(t, nil, nil)
	source := rand.NewChaCha8([32]byte{1})
	r := rand.New(source)
	var sent, got [][]byte
	for i := range 30 {
		size := 1 << (10 + r.IntN(13)) // up to 4 MiB
		if i%10 == 9 {
			size = 9 << 20
		}
		b := make([]byte, size+r.IntN(100))
		source.Read(b)
		sent = append(sent, bytes.Clone(b))
		push(t, ab, text(pa.pid(uint32(1+i%3)), pb.pid(1), etf.Tuple{i, b}))
		clear(b) // it is the sender's again
		v := pb.next(t, "signal").signal.Body.Value.(etf.Tuple)
		if v[0] != i {
			t.Fatal(v[0])
		}
		got = append(got, v[1].([]byte))
	}
	for i := range sent {
		if !bytes.Equal(sent[i], got[i]) {
			t.Errorf("message %d, of %d bytes, is not what was sent", i, len(sent[i]))
		}
	}
}

// A message that will not be taken is known by its size before it is encoded.
func TestRoughSize(t *testing.T) {
	type inner struct{ Text string }
	type message struct {
		I    int
		Data []byte
		In   *inner
		Any  any
	}
	m := message{Data: make([]byte, 100), In: &inner{"hello"}, Any: []int64{1, 2}}
	if n := roughSize(reflect.ValueOf(&m), 4); n != 100+5+16 {
		t.Errorf("%d", n)
	}
	if n := roughSize(reflect.ValueOf(nil), 3); n != 0 {
		t.Errorf("nil: %d", n)
	}
}

// One huge buffer is used again, and let go of when only small messages have used it for a while.
func TestHugeBufferIsUsedAgain(t *testing.T) {
	p := newEncoderPool()
	huge := make([]byte, keepEncoded+1)
	p.recycle(huge[:10])
	p.recycle(make([]byte, 2*keepEncoded)[:0]) // the larger one stays
	e := p.get()
	if cap(e.buf) < 2*keepEncoded || len(e.buf) != 0 {
		t.Fatalf("a buffer of %d", cap(e.buf))
	}
	if other := p.get(); cap(other.buf) > keepEncoded {
		t.Fatal("two have it")
	}
	e.enc.Reset(e.buf, nil)
	p.put(e)
	p.tire()
	if e = p.get(); cap(e.buf) < 2*keepEncoded {
		t.Fatal("it was let go of too soon")
	}
	e.enc.Reset(e.buf, nil)
	p.put(e)
	p.tire()
	if e := p.get(); cap(e.buf) > keepEncoded {
		t.Fatal("it was not let go of")
	}
}

// Several senders on both nodes alternate messages of up to 5 MiB with small ones.
func TestLargeMessagesKeepTheirOrder(t *testing.T) {
	a, b, ab, ba := tcpPair(t, nil, nil)
	sides := []struct {
		*fakePort
		peer *fakePort
		link transport.Peer
	}{{a, b, ab}, {b, a, ba}}
	const senders, each = 3, 24
	source := newUpload(1, 6<<20)
	message := func(sender uint32, i int) upload {
		chance := rand.New(rand.NewPCG(uint64(sender), uint64(i)))
		body := source.Body[i:][:chance.IntN(5<<20)>>chance.IntN(8)]
		return upload{source.Before, body, source.Behind}
	}
	var wg sync.WaitGroup
	for _, n := range sides {
		for sender := range uint32(senders) {
			wg.Go(func() {
				for i := range each {
					u := message(2+sender, i)
					u.Body = bytes.Clone(u.Body)
					s := u.signal(n.pid(2+sender), n.peer.pid(1))
					push(t, n.link, s)
					clear(u.Body)
					push(t, n.link, text(s.From, s.To, i))
				}
			})
		}
	}
	wg.Wait()
	for _, n := range sides {
		next := map[uint32]int{}
		for range 2 * senders * each {
			s := n.next(t, "signal").signal
			i := next[s.From.ID]
			if i%2 == 0 && !message(s.From.ID, i/2).is(s.Body.Value) || i%2 == 1 && s.Body.Value != i/2 {
				t.Fatalf("message %d of %v is not what was sent", i, s.From)
			}
			next[s.From.ID]++
		}
	}
}
