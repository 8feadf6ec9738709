// SPDX-License-Identifier: Apache-2.0

package db

import (
	"fmt"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db/internal/txn"
)

type (
	benchOrder struct {
		ID       int64
		Customer string
		Placed   time.Time
		Paid     bool
		Lines    []benchLine
		Labels   map[string]string
	}
	benchLine struct {
		SKU          string
		Count, Cents int
	}
)

func init() {
	banyan.RegisterType[benchOrder]()
	banyan.RegisterType[benchLine]("#{}")
}

// BenchmarkValue encodes and decodes an order, as a term (version 3) and in the form of package codec (version 4).
func BenchmarkValue(b *testing.B) {
	order := benchOrder{ID: 1234567, Customer: "customer-4711", Placed: time.Unix(1.8e9, 5).UTC(), Paid: true,
		Labels: map[string]string{"channel": "web", "region": "eu", "coupon": "spring"}}
	for i := range 5 {
		order.Lines = append(order.Lines, benchLine{fmt.Sprint("sku-", i), i + 1, 1999})
	}
	d, err := Open("")
	if err != nil {
		b.Fatal(err)
	}
	defer d.Close()
	tb, err := NewTable[int, benchOrder](b.Context(), d, "orders")
	if err != nil {
		b.Fatal(err)
	}
	for _, version := range []int{txn.VersionSplits, txn.VersionTables} {
		databaseOf(d).knownVersion.Store(int32(version))
		tx, key, value := &Tx{db: d}, tb.at(1), []byte(nil)
		b.Run(fmt.Sprint("encode/version=", version), func(b *testing.B) {
			for b.ReportAllocs(); b.Loop() && err == nil; {
				value, err = tb.core.encodeValue(tx, tb.core.newest.Load(), key, order)
			}
			b.ReportMetric(float64(len(value)), "bytes")
		})
		b.Run(fmt.Sprint("decode/version=", version), func(b *testing.B) {
			for b.ReportAllocs(); b.Loop() && err == nil; {
				_, err = tb.core.decodeValue(value)
			}
		})
	}
	if err != nil {
		b.Fatal(err)
	}
}
