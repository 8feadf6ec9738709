// SPDX-License-Identifier: Apache-2.0

package rpc_test

import (
	"context"
	"errors"
	"math"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/rpc"
)

type (
	plainOrder struct {
		Lines []int
		Tags  map[string]string
	}
	taggedOrder struct {
		ID    int
		Cache int `etf:"-"`
	}
	checkedOrder struct{ Mail lowerCase }
	pricedOrder  struct{ Price float64 }
	namedOrder   struct{ Name banyan.Atom }
	lowerCase    string
)

func (l *lowerCase) UnmarshalTerm(term, _ any) error {
	text, _ := term.([]byte)
	if len(text) == 0 {
		return errors.New("it is empty")
	}
	*l = lowerCase(strings.ToLower(string(text)))
	return nil
}

func init() {
	banyan.RegisterType[plainOrder]("plain_order")
	banyan.RegisterType[taggedOrder]("tagged_order")
	banyan.RegisterType[checkedOrder]("checked_order")
	banyan.RegisterType[pricedOrder]("priced_order")
	banyan.RegisterType[namedOrder]("named_order")
}

func echo[T any](name banyan.Atom) rpc.Function {
	return rpc.Func1("local", name, func(_ context.Context, v T) (T, error) { return v, nil })
}

// A local call copies some values instead of encoding them. That must not show.
func TestLocalCallIsLikeRemoteCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
		var kept plainOrder
		_, err := rpc.Start(c.Node("a@sim"), echo[plainOrder]("plain"), echo[taggedOrder]("tagged"),
			echo[checkedOrder]("checked"), echo[pricedOrder]("priced"), echo[namedOrder]("named"), echo[[]byte]("bytes"),
			rpc.Func1("local", "keep", func(_ context.Context, o plainOrder) (plainOrder, error) {
				o.Lines[0]++
				kept = o
				return o, nil
			}))
		if err != nil {
			t.Fatal(err)
		}
		local, remote := c.Node("a@sim").Context(t.Context()), c.Node("b@sim").Context(t.Context())
		for function, arguments := range map[banyan.Atom][]any{
			"plain":   {plainOrder{}, plainOrder{[]int{}, map[string]string{}}, plainOrder{[]int{1}, nil}, "text", taggedOrder{}},
			"tagged":  {taggedOrder{1, 2}},
			"checked": {checkedOrder{"A@B"}, checkedOrder{}},
			"priced":  {pricedOrder{1.5}, pricedOrder{math.NaN()}},
			"named":   {namedOrder{"a"}, namedOrder{banyan.Atom(strings.Repeat("a", 256))}},
			"bytes":   {"text", true},
		} {
			for _, argument := range arguments {
				got, err := rpc.Call[any](local, "a@sim", "local", function, argument)
				want, wantErr := rpc.Call[any](remote, "a@sim", "local", function, argument)
				if !reflect.DeepEqual(got, want) || (err == nil) != (wantErr == nil) {
					t.Errorf("%s(%#v) is %#v, %v, and from another node %#v, %v", function, argument, got, err, want, wantErr)
				}
			}
		}

		sent := plainOrder{Lines: []int{1}}
		for answer := range rpc.MultiCall[plainOrder](local, []banyan.Atom{"a@sim"}, "local", "keep", sent) {
			if answer.Err != nil {
				t.Fatal(answer.Err)
			}
			answer.Value.Lines[0] = 9
		}
		if sent.Lines[0] != 1 || kept.Lines[0] != 2 {
			t.Errorf("the caller has %v, and the function %v", sent, kept)
		}
	})
}
