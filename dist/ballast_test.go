// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"math"
	"runtime/debug"
	"testing"
	"time"
)

// The ballast is there from the first link to the last.
func TestBallast(t *testing.T) {
	var b ballast
	b.hold()
	b.hold()
	b.release()
	if b.links != 1 || len(b.bytes) != ballastSize {
		t.Fatalf("one link: %d, %d bytes", b.links, len(b.bytes))
	}
	b.release()
	if b.links != 0 || b.bytes != nil {
		t.Fatalf("no link: %d, %d bytes", b.links, len(b.bytes))
	}
	b.hold()
	if len(b.bytes) != ballastSize {
		t.Fatal("it did not come back")
	}
	for limit, want := range map[int64]bool{math.MaxInt64: true, 1 << 30: true, 64 << 20: false} {
		if roomy(limit) != want {
			t.Errorf("a memory limit of %d: %v", limit, !want)
		}
	}
}

// The second half comes only where there is room, and goes with the last link.
func TestBallastDoubles(t *testing.T) {
	var b ballast
	b.hold()
	limit := debug.SetMemoryLimit(tightLimit)
	b.double()
	debug.SetMemoryLimit(limit)
	if b.more != nil {
		t.Error("it has doubled under a tight limit")
	}
	if b.double(); cap(b.more) != ballastSize {
		t.Errorf("%d bytes more", cap(b.more))
	}
	b.release()
	if b.double(); b.more != nil {
		t.Error("it has outlived the last link")
	}
}

func TestStreamMeter(t *testing.T) {
	for _, c := range []struct {
		messages, size int
		apart          time.Duration
		stream         bool
	}{
		{20, 1 << 20, time.Millisecond, true},
		{10, 1 << 20, time.Millisecond, false},
		{1000, 1 << 20, 10 * time.Millisecond, false},
		{10, 100 << 20, time.Second, false},
	} {
		var m streamMeter
		stream := false
		for i := range c.messages {
			stream = m.add(int64(i+1)*int64(c.apart), c.size) || stream
		}
		if stream != c.stream {
			t.Errorf("%+v: got %v", c, stream)
		}
	}
}
