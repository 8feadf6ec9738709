// SPDX-License-Identifier: Apache-2.0

package elixirtest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/ets"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

type (
	counter struct {
		Total int
		Last  change
	}
	change struct {
		By  int
		Key string
	}

	add   struct{ By int }
	count struct{}
	reset struct {
		To    int
		Tags  []string
		Notes map[string]int
	}
)

var (
	errNegative = errors.New("negative")
	errSoldOut  = service.Error("sold_out", http.StatusConflict, "sold out")
)

func (m add) Call(c *counter, self *banyan.Self) (counter, error) {
	c.Total, c.Last = c.Total+m.By, change{m.By, place.Key(self)}
	switch {
	case m.By < 0:
		return *c, errNegative
	case m.By == 7:
		return *c, fmt.Errorf("adding 7: %w", errSoldOut)
	case m.By == 13:
		return *c, errors.New("13 is unlucky")
	case m.By == 409:
		return *c, db.ErrConflict
	case m.By == 666:
		panic("a defect")
	}
	return *c, nil
}

func (count) Call(c *counter, _ *banyan.Self) (int, error) { return c.Total, nil }
func (count) ReadOnly() bool                               { return true }

func (m reset) Cast(c *counter, _ *banyan.Self) error {
	c.Total = m.To
	return nil
}

func newCounter(context.Context, *banyan.Self) (*counter, error) { return &counter{}, nil }

func parts() []any {
	createTable := func(_ context.Context, s *service.Service) error {
		prices, err := ets.NewSet[string, int](s.Node, "prices")
		if err != nil {
			return err
		}
		return prices.Insert("tea", 350)
	}
	return []any{place.Entities("counter", newCounter, place.Transactional(), place.Shards(12)),
		place.Singleton("totals", newCounter, place.Transactional()), service.Start(createTable),
		service.Start(registerFunctions), exposedParts,
		service.HTTP(func(*service.Service) http.Handler { return http.NewServeMux() })}
}

func TestMain(m *testing.M) {
	banyan.RegisterCall[add]("%add")
	banyan.RegisterCall[count]("count")
	banyan.RegisterCast[reset]("%BanyanTest.Reset")
	banyan.RegisterError("negative", errNegative)
	if os.Getenv("COUNTERS_NODE") != "" {
		service.Main("counters", parts()...)
	}
	os.Exit(m.Run())
}
