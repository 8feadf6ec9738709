// SPDX-License-Identifier: Apache-2.0

// Package messages is the input of TestWrongMessagesDoNotCompile.
package messages

import (
	"context"

	"github.com/banyan-go/banyan"
)

type (
	Stock struct{}
	Till  struct{}
	Take  struct{ N int }
	Fill  struct{ N int }
	Stray struct{}
)

func (m Take) Call(*Stock, *banyan.Self) (int, error) { return m.N, nil }
func (m Fill) Cast(*Stock, *banyan.Self) error        { return nil }

var (
	ctx   context.Context
	stock banyan.Ref[*Stock]
	till  banyan.Ref[*Till]
)

func correct() {
	left, err := banyan.Call(ctx, stock, Take{1})
	_, _ = left+1, err
	banyan.Cast(ctx, stock, Fill{1})
	banyan.Call(ctx, banyan.At[*Stock]("stock", ""), Take{1})
	for r := range banyan.CallAll(ctx, banyan.Refs(stock, stock), Take{1}) {
		_ = r.Value + 1
	}
}

// The errors name the message and the server that it is for.
func wrongTarget() {
	banyan.Call(ctx, till, Take{1}) // want `type Take\) does not satisfy banyan.Query.*Call\(\*Stock, `
	banyan.Cast(ctx, till, Fill{1}) // want `Fill.*Cast\(\*Stock, `

	named := banyan.At[*Till]("till", "")
	banyan.Call(ctx, named, Take{1}) // want `type Take\) does not satisfy banyan.Query.*Call\(\*Stock, `

	banyan.Call(ctx, banyan.Dest[*Till](till), Take{1})   // want `Take.*Call\(\*Stock, `
	banyan.CallAll(ctx, banyan.Refs(till, till), Take{1}) // want `Take.*Call\(\*Stock, `
	banyan.Cast(ctx, stock.PID(), Fill{1})                // want `PID.*Dest`
	banyan.Refs(stock, till)                              // want `type banyan.Ref\[\*Till\] of till does not match`
}

func wrongMessage() {
	banyan.Call(ctx, stock, Fill{1})  // want `type Fill\) does not satisfy banyan.Query.*missing method Call`
	banyan.Cast(ctx, stock, Take{1})  // want `type Take\) does not satisfy banyan.Note.*missing method Cast`
	banyan.Call(ctx, stock, Stray{})  // want `Stray.*Call`
	banyan.Cast(ctx, stock, Stray{})  // want `Stray.*missing method Cast`
	banyan.Call(ctx, stock, 42)       // want `in call to banyan.Call, cannot infer R`
	banyan.RegisterCall[Fill]("fill") // want `Fill.*Call`
}

func wrongReply() (left string) {
	left, _ = banyan.Call(ctx, stock, Take{1}) // want `value of type int\) as string`
	return left
}
