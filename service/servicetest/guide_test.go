// SPDX-License-Identifier: Apache-2.0

package servicetest_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// This file is the example of docs/testing.md.

type Purse struct{ Cents int }

func newPurse(context.Context, *banyan.Self) (*Purse, error) { return &Purse{Cents: 100}, nil }

var purses = place.Entities("purse", newPurse)

type Give struct {
	To    string
	Cents int
}

func (m Give) Call(p *Purse, self *banyan.Self) (int, error) {
	p.Cents -= m.Cents
	return p.Cents, place.Post(self, purses.Of(m.To), Receive{m.Cents})
}

type Receive struct{ Cents int }

func (m Receive) Cast(p *Purse, _ *banyan.Self) error {
	p.Cents += m.Cents
	return nil
}

func init() {
	banyan.RegisterCall[Give]("%purse_give")
	banyan.RegisterCast[Receive]("%purse_receive")
}

func TestGiftIsExact(t *testing.T) {
	give := func(c *servicetest.Cluster) {
		for range 5 {
			_, err := banyan.Call(c.On(0), purses.Of("ann"), Give{To: "bob", Cents: 30}, place.Once("gift-1"))
			if err == nil {
				return
			}
		}
	}
	check := func(c *servicetest.Cluster) error {
		for name, want := range map[string]int{"ann": 70, "bob": 130} {
			p, stored, err := purses.Peek(c.On(0), name)
			if err != nil || !stored || p.Cents != want {
				return fmt.Errorf("%s has %+v (%v), want %d cents", name, p, err, want)
			}
		}
		return nil
	}
	servicetest.EveryCrash(t, give, check, purses, servicetest.FewShards())
}
