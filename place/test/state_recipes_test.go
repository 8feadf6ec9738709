// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"math"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// The recipes of docs/state.md. Node 0 is the canary.

func TestRecipeAdd(t *testing.T) {
	needs.Time(t)
	type oldLine struct{ SKU string }
	type oldCart struct{ Lines []oldLine }
	type Line struct {
		SKU  string
		Gift bool // new
	}
	type Cart struct {
		Coupon string // new
		Lines  []Line
	}
	before, after := build[oldCart](), build[Cart]()
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		edit(t, c, 1, before, func(s *oldCart) { s.Lines = []oldLine{{"tea"}, {"cup"}} })
		update(t, c, 0, after)
		expectState(t, c, 0, after, Cart{"", []Line{{"tea", false}, {"cup", false}}})
		edit(t, c, 0, after, func(s *Cart) { s.Coupon, s.Lines[1].Gift = "FREE", true })
		edit(t, c, 1, before, func(s *oldCart) { s.Lines = append(s.Lines[1:], oldLine{"pot"}) })
		expectState(t, c, 0, after, Cart{"FREE", []Line{{"cup", true}, {"pot", false}}})
	}, before)
}

func TestRecipeRename(t *testing.T) {
	needs.Time(t)
	type oldWallet struct{ Balance int64 }
	type untagged struct{ Cents int64 }
	type Wallet struct {
		Cents int64 `place:"Balance"`
	}
	before, after := build[oldWallet](), build[Wallet]()
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		edit(t, c, 0, before, func(s *oldWallet) { s.Balance = 5000 })
		expectError(t, c.Update(0, build[untagged]()), "field Balance was removed and Cents was added", `place:"Balance"`)
		expectState(t, c, 1, before, oldWallet{5000})
		update(t, c, 0, after)
		edit(t, c, 0, after, func(s *Wallet) { s.Cents++ })
		expectState(t, c, 1, before, oldWallet{5001})
	}, before)
}

// WalletV2 still writes the old form, and reads the new one, too.
type WalletV2 struct{ Euros float64 } // declared with place.Drop("Cents")

func (w *WalletV2) Restore(_ int, data []byte) error {
	var next struct{ Cents *int64 }
	err := place.ReadFields(data, &next)
	if next.Cents != nil {
		w.Euros = float64(*next.Cents) / 100
	}
	return err
}

// WalletV3 writes the new form, and reads the old one, too.
type WalletV3 struct{ Cents int64 } // declared with place.Drop("Euros")

func (w *WalletV3) Restore(_ int, data []byte) error {
	var old struct{ Euros *float64 }
	err := place.ReadFields(data, &old)
	if old.Euros != nil {
		w.Cents = int64(math.Round(*old.Euros * 100))
	}
	return err
}

func TestRecipeRetype(t *testing.T) {
	needs.Time(t)
	type walletV1 struct{ Euros float64 }
	type inPlace struct{ Euros int64 }
	v1, v2, v3 := build[walletV1](), build[WalletV2](place.Drop("Cents")), build[WalletV3](place.Drop("Euros"))
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		edit(t, c, 0, v1, func(s *walletV1) { s.Euros = 1.5 })
		expectError(t, c.Update(0, build[inPlace]()), "field Euros was float64 and is now int64", `place.Drop("Euros")`)
		update(t, c, 0, v2)
		edit(t, c, 0, v2, func(s *WalletV2) { s.Euros++ })
		expectState(t, c, 1, v1, walletV1{2.5})
		update(t, c, 1, v2)
		update(t, c, 2, v2)

		update(t, c, 0, v3)
		edit(t, c, 0, v3, func(s *WalletV3) { s.Cents += 25 })
		edit(t, c, 1, v2, func(s *WalletV2) { s.Euros++ })
		expectState(t, c, 0, v3, WalletV3{375})

		// Neither a build without the conversion nor one from before it may start with an empty wallet.
		type walletV4 struct{ Cents int64 }
		v4 := build[walletV4](place.Drop("Euros"))
		update(t, c, 2, v4)
		c.Move(v4, "ann", 2)
		expectError(t, turnOf(c.On(2), v4.Of("ann"), func(*walletV4, *banyan.Self) error { return nil }), "has the field Euros and lacks Cents")
		edit(t, c, 0, v3, func(s *WalletV3) { s.Cents++ })
		update(t, c, 2, v1)
		c.Move(v1, "ann", 2)
		expectError(t, turnOf(c.On(2), v1.Of("ann"), func(*walletV1, *banyan.Self) error { return nil }), "run a build with that Restore")
		expectState(t, c, 0, v3, WalletV3{376})
	}, v1)
}

func TestRecipeRemove(t *testing.T) {
	needs.Time(t)
	type oldLine struct{ SKU, Note string }
	type oldCart struct {
		Coupon string
		Lines  []oldLine
	}
	type line struct{ SKU string }
	type cart struct{ Lines []line }
	before, removed, dropped := build[oldCart](), build[cart](), build[cart](
		place.Drop("Coupon", "Lines.Note"),
	)
	add := func(s *cart) { s.Lines = append(s.Lines, line{"cup"}) }
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		edit(t, c, 1, before, func(s *oldCart) { *s = oldCart{"FREE", []oldLine{{"tea", "green"}}} })
		update(t, c, 0, removed)
		edit(t, c, 0, removed, add)
		expectState(t, c, 1, before, oldCart{"FREE", []oldLine{{"tea", "green"}, {"cup", ""}}})
		update(t, c, 0, dropped)
		edit(t, c, 0, dropped, add)
		expectState(t, c, 1, before, oldCart{"", []oldLine{{"tea", ""}, {"cup", ""}, {"cup", ""}}})
	}, before)
}

type (
	accountV1 struct{ Cents int32 }
	accountV2 struct {
		Cents  int64
		Orders place.Map[string, int]
		Due    time.Time
		Billed bool
	}
	bill struct{ Cents int64 }
)

func (m bill) Cast(s *accountV2, _ *banyan.Self) error {
	s.Cents, s.Billed = s.Cents-m.Cents, true
	return nil
}

func init() { place.RegisterReminder[bill]("%bill") }

// TestRecipeRollBack kills the canary, lets the old build work past the time of a reminder that it does not know, and
// updates again.
func TestRecipeRollBack(t *testing.T) {
	needs.Time(t)
	before, after := build[accountV1](), build[accountV2]()
	servicetest.Run(t, 5, func(c *servicetest.Cluster) {
		update(t, c, 0, after)
		c.Move(after, "ann", 0)
		due := time.Now().Add(20 * time.Second).In(time.FixedZone("X", 3600))
		if err := turnOf(c.On(0), after.Of("ann"), func(s *accountV2, self *banyan.Self) error {
			s.Cents, s.Due = 100, due
			s.Orders.Set("tea", 2)
			return place.Remind(self, "bill", due, bill{30})
		}); err != nil {
			t.Fatal(err)
		}
		c.Kill(0)
		update(t, c, 0, before) // it narrows Cents, but it ran before
		c.Pass(5 * time.Minute) // the old build now tries the reminder only twice a minute
		edit(t, c, 1, before, func(s *accountV1) { s.Cents++ })

		update(t, c, 0, after)
		edit(t, c, 0, after, func(*accountV2) {})
		c.Pass(time.Second)
		edit(t, c, 0, after, func(s *accountV2) {
			if n, _ := s.Orders.Get("tea"); s.Cents != 71 || !s.Billed || n != 2 || s.Due.String() != due.String() {
				t.Errorf("got %+v with %d teas", s, n)
			}
		})
	}, before)
}
