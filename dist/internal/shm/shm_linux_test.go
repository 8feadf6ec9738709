// SPDX-License-Identifier: Apache-2.0

package shm

import (
	"bytes"
	"math"
	"math/rand/v2"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"
)

// newRequest makes a request. At the end of the test no descriptor and no mapping may be left.
func newRequest(t *testing.T) *Request {
	t.Helper()
	if !Supported() {
		t.Skip("no rings on this processor")
	}
	before := resources(t)
	q, err := NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		q.Close()
		if after := resources(t); after != before {
			t.Errorf("%d descriptors and mappings, %d before", after, before)
		}
	})
	return q
}

func resources(t *testing.T) int {
	maps, err := os.ReadFile("/proc/self/maps") // first: Go's poller opens its own with the first file
	if err != nil {
		t.Fatal(err)
	}
	fds, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Fatal(err)
	}
	return len(fds) + bytes.Count(maps, []byte("banyan-ring"))
}

func newRing(t *testing.T, q *Request) (*Writer, *Reader) {
	t.Helper()
	r, err := Grant(q.Address())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	w, err := q.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.Close)
	return w, r
}

func fill(t *testing.T, w *Writer) {
	t.Helper()
	for i := range Slots {
		if !w.Put([]byte{byte(i)}) {
			t.Fatalf("slot %d is not free", i)
		}
	}
}

// A writer that waits in all ways never misses its wake-up and overwrites nothing, also where the counts wrap around.
func TestBytesArriveInOrder(t *testing.T) {
	w, r := newRing(t, newRequest(t))
	const start, count = math.MaxUint32 - 1000, 20_000
	w.filled, r.taken = start, start
	w.memory.header().taken.Store(start)
	source := make([]byte, count+SlotSize)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(source)
	told := make(chan []byte, 2*Slots)
	go func() {
		defer close(told)
		chance := rand.New(rand.NewPCG(1, 1))
		for i := range count {
			most := chance.IntN(Slots)
			w.Wait(most, chance.IntN(most+1), time.Time{})
			b := source[i:][:chance.IntN(SlotSize+1)>>chance.IntN(12)]
			if !w.Put(b[:len(b)/3], nil, b[len(b)/3:]) {
				t.Errorf("no slot for piece %d", i)
				return
			}
			told <- b
		}
	}()
	for want := range told {
		if got, err := r.Peek(len(want)); !bytes.Equal(got, want) {
			t.Errorf("slot %d is not what was put: %v", r.taken, err)
		}
		r.Release()
	}
}

func TestFullRing(t *testing.T) {
	w, r := newRing(t, newRequest(t))
	if w.Put(make([]byte, SlotSize), []byte{1}) {
		t.Error("more than a slot was taken")
	}
	if _, err := r.Peek(SlotSize + 1); err == nil {
		t.Error("more than a slot was given")
	}
	fill(t, w)
	w.Wait(Slots-1, 0, time.Now().Add(time.Millisecond))
	if w.Put([]byte{1}) {
		t.Fatal("a slot was overwritten")
	}
	r.Release()
	w.Wait(Slots-1, 0, time.Time{})
	if !w.Put([]byte{1}) {
		t.Error("the released slot is not free")
	}
}

func TestCloseEndsWaitAndKeepsTheBytes(t *testing.T) {
	w, r := newRing(t, newRequest(t))
	fill(t, w)
	go w.Close()
	w.Wait(0, 0, time.Time{})
	for i := range Slots {
		if b, err := r.Peek(1); err != nil || b[0] != byte(i) {
			t.Fatalf("slot %d: %v, %v", i, b, err)
		}
		r.Release()
	}
	if w.Put([]byte{1}) {
		t.Error("a closed writer has written")
	}
}

// Any program of the machine can send to the socket. It neither becomes the reader, nor leaves descriptors here.
func TestDatagramsWithoutTheSecretAreDropped(t *testing.T) {
	q := newRequest(t)
	for _, secret := range []string{"guess", q.secret[1:], q.secret + "x"} {
		stranger, err := Grant(q.name + " " + secret)
		if err != nil {
			t.Fatal(err)
		}
		stranger.Close()
	}
	w, r := newRing(t, q)
	w.Put([]byte("ours"))
	if b, _ := r.Peek(4); string(b) != "ours" {
		t.Errorf("the reader has %q", b)
	}
	if _, err := q.Accept(); err == nil {
		t.Error("a second ring")
	}
}

// Memory that could shrink would end the writer with SIGBUS.
func TestWhatIsNoRingIsRefused(t *testing.T) {
	q := newRequest(t)
	file := func(size int64, seals uintptr) int {
		fd, err := memfdCreate(mfdCloexec | mfdAllowSealing)
		if err != nil || syscall.Ftruncate(fd, size) != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { closeFD(fd) })
		if _, err := fcntl(fd, fAddSeals, seals); err != nil {
			t.Fatal(err)
		}
		return fd
	}
	good := file(ringSize, sealShrink)
	for name, fds := range map[string][]int{
		"not sealed":     {file(ringSize, 0), good},
		"too small":      {file(ringSize/2, sealShrink), good},
		"a socket":       {q.socket, good},
		"one descriptor": {good},
	} {
		if err := send(q.name, q.secret, fds...); err != nil {
			t.Fatal(err)
		}
		if w, err := q.Accept(); err == nil {
			w.Close()
			t.Errorf("%s: accepted", name)
		}
	}
}

func TestGrantToNobody(t *testing.T) {
	q := newRequest(t)
	for _, address := range []string{"", q.name, "another-socket secret", q.name + "x secret",
		q.name + strings.Repeat("x", 200) + " secret", q.name + " " + strings.Repeat("x", 200)} {
		if r, err := Grant(address); err == nil {
			r.Close()
			t.Errorf("%q has got a ring", address)
		}
	}
}
