// SPDX-License-Identifier: Apache-2.0

package ets

import (
	"net/netip"
	"path/filepath"
	"strconv"
	"testing"
	"time"
)

type visit struct {
	User  string
	Pages []string
	Count int
	At    time.Time
	From  netip.Addr
}

type point struct{ Left, Top, Width, Height, Layer, Color int }

// BenchmarkFile saves and loads 100,000 rows.
func BenchmarkFile(b *testing.B) {
	benchmarkFile(b, "numbers", func(i int) int { return i })
	benchmarkFile(b, "flat", func(i int) point { return point{i, i, 640, 480, 1, 7} })
	benchmarkFile(b, "nested", func(i int) bill { return bill{Cents: &i, Lines: []string{"tea", strconv.Itoa(i)}} })
	benchmarkFile(b, "interface", func(i int) bill { return bill{Either: circle{i}} })
	benchmarkFile(b, "marshaler", func(i int) visit {
		return visit{strconv.Itoa(i), []string{"/", "/cart"}, i, time.Unix(int64(i), 0).UTC(), netip.IPv6Loopback()}
	})
}

func benchmarkFile[V anything](b *testing.B, name string, value func(int) V) {
	s, path := newSet[int, V](b), filepath.Join(b.TempDir(), "table")
	for i := range 100_000 {
		_ = s.Insert(i, value(i))
	}
	if err := s.Save(path); err != nil {
		b.Fatal(err)
	}
	b.Run(name+"/save", func(b *testing.B) {
		for b.Loop() {
			if err := s.Save(path); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run(name+"/load", func(b *testing.B) {
		for b.Loop() {
			fresh := must[*Set[int, V]](b)(NewSet[int, V](s.info.node, ""))
			must[int](b)(fresh.Load(path))
			_ = fresh.Drop()
		}
	})
}
