// SPDX-License-Identifier: Apache-2.0

package cpuprofile

import (
	"bytes"
	"context"
	"runtime/pprof"
	"strings"
	"testing"
	"time"
)

// work keeps a processor busy.
func work(d time.Duration) (n int) {
	for began := time.Now(); time.Since(began) < d; {
		for range 1 << 12 {
			n++
		}
	}
	return n
}

// A real profile tells who was busy, by the labels of the goroutines.
func TestRead(t *testing.T) {
	var b bytes.Buffer
	if err := pprof.StartCPUProfile(&b); err != nil {
		t.Skip(err) // the test itself is profiled
	}
	pprof.Do(context.Background(), pprof.Labels(kindLabel, "*shop.Cart", processLabel, "cart_7"), func(context.Context) { work(150 * time.Millisecond) })
	pprof.StopCPUProfile()
	s, err := Read(&b)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range s.Rows {
		if r.Process == "cart_7" && r.Kind == "*shop.Cart" && r.Busy > 0 && r.Busy <= s.Busy && strings.Contains(r.Functions[0].Name+r.Functions[len(r.Functions)-1].Name, ".") {
			return
		}
	}
	t.Errorf("cart_7 is missing: %+v", s)
}

func FuzzRead(f *testing.F) {
	f.Add([]byte{})
	f.Add([]byte{0x12, 6, 0x0a, 1, 1, 0x12, 1, 5, 0x32, 1, 'a'})
	f.Fuzz(func(t *testing.T, b []byte) {
		c := contents{functions: map[uint64]uint64{}, names: map[uint64]uint64{}}
		if c.read(b) == nil && len(c.sum().Rows) > maxRows {
			t.Error("too many rows")
		}
	})
}
