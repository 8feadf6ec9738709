// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// Four builds of a program. Each take is a call that returns itself, and each give a post and a reminder.
type (
	binV1 struct{ Total int }
	binV2 binV1
	binV3 binV1
	binV4 binV1
)

type takeV1 struct{ Count int }

type takeV2 struct {
	Quantity int `etf:"count"`
	Note     string
}

type takeV3 struct {
	Quantity int `place:"Count" etf:"count"`
}

type takeV4 struct{ Amount int } // renamed without a tag

type (
	giveV1 takeV1
	giveV2 takeV2
	giveV3 takeV3
	giveV4 takeV4
)

func (m takeV1) Call(b *binV1, _ *banyan.Self) (takeV1, error) { b.Total += m.Count; return m, nil }
func (m takeV2) Call(b *binV2, _ *banyan.Self) (takeV2, error) { b.Total += m.Quantity; return m, nil }
func (m takeV3) Call(b *binV3, _ *banyan.Self) (takeV3, error) { b.Total += m.Quantity; return m, nil }
func (m takeV4) Call(b *binV4, _ *banyan.Self) (takeV4, error) { b.Total += m.Amount; return m, nil }
func (m giveV1) Cast(b *binV1, _ *banyan.Self) error           { b.Total += m.Count; return nil }
func (m giveV2) Cast(b *binV2, _ *banyan.Self) error           { b.Total += m.Quantity; return nil }
func (m giveV3) Cast(b *binV3, _ *banyan.Self) error           { b.Total += m.Quantity; return nil }
func (m giveV4) Cast(b *binV4, _ *banyan.Self) error           { b.Total += m.Amount; return nil }

func init() {
	banyan.RegisterCall[takeV1]("%bin_take")
	banyan.RegisterCall[takeV2]("%bin_take")
	banyan.RegisterCall[takeV3]("%bin_take")
	banyan.RegisterCall[takeV4]("%bin_take")
	place.RegisterReminder[giveV1]("%bin_give")
	place.RegisterReminder[giveV2]("%bin_give")
	place.RegisterReminder[giveV3]("%bin_give")
	banyan.RegisterCast[giveV4]("%bin_give")
}

// TestRenamedMessageFields stores a reply, a post and a reminder in each build, and reads them in the next.
func TestRenamedMessageFields(t *testing.T) {
	v1, v2, v3 := build[binV1](), build[binV2](), build[binV3]()
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		_, err := banyan.Call(c.On(0), v1.Of("ann"), takeV1{1}, place.Once("a"))
		must(t, errors.Join(err, turnOf(c.On(0), v1.Of("ann"), func(_ *binV1, self *banyan.Self) error {
			return errors.Join(place.Post(self, v1.Of("ann"), giveV1{10}, place.After(20*time.Second)), place.Remind(self, "r", time.Now().Add(20*time.Second), giveV1{100}))
		})))

		update(t, c, 0, v2)
		if got, err := banyan.Call(c.On(0), v2.Of("ann"), takeV2{1, "new"}, place.Once("a")); got.Quantity != 1 || err != nil {
			t.Errorf("after the update: %+v, %v", got, err)
		}
		if _, err := banyan.Call(c.On(0), v2.Of("ann"), takeV2{Quantity: 2}, place.Once("a")); !errors.Is(err, place.ErrKeyReused) {
			t.Errorf("another message: %v", err)
		}
		c.Pass(30 * time.Second)
		expectState(t, c, 0, v2, binV2{111})
		_, err = banyan.Call(c.On(0), v2.Of("ann"), takeV2{1, "new"}, place.Once("b"))
		must(t, errors.Join(err, turnOf(c.On(0), v2.Of("ann"), func(_ *binV2, self *banyan.Self) error {
			return errors.Join(place.Post(self, v2.Of("ann"), giveV2{10, "new"}, place.After(20*time.Second)), place.Remind(self, "r", time.Now().Add(20*time.Second), giveV2{100, "new"}))
		})))

		update(t, c, 0, v1)
		if got, err := banyan.Call(c.On(0), v1.Of("ann"), takeV1{1}, place.Once("b")); got.Count != 1 || err != nil {
			t.Errorf("after the rollback: %+v, %v", got, err)
		}
		c.Pass(30 * time.Second)
		expectState(t, c, 0, v1, binV1{222})

		update(t, c, 0, v3)
		for _, key := range []string{"a", "b"} {
			if got, err := banyan.Call(c.On(0), v3.Of("ann"), takeV3{1}, place.Once(key)); got.Quantity != 1 || err != nil {
				t.Errorf("with both tags: %+v, %v", got, err)
			}
		}
		expectState(t, c, 0, v3, binV3{222})
	}, v1)
}

func TestUntaggedRenameIsNotReadAsZero(t *testing.T) {
	v1, v4 := build[binV1](), build[binV4](place.MaxAttempts(2))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		_, err := banyan.Call(c.On(0), v1.Of("ann"), takeV1{1}, place.Once("a"))
		must(t, errors.Join(err, place.Post(c.On(0), v1.Of("ann"), giveV1{10}, place.After(20*time.Second))))
		update(t, c, 0, v4)
		_, err = banyan.Call(c.On(0), v4.Of("ann"), takeV4{1}, place.Once("a"))
		if !errors.Is(err, banyan.ErrReplyLost) {
			t.Errorf("the repeat: %v", err)
		}
		expectError(t, err, "Count", "Amount", "rename")
		c.Pass(30 * time.Second)
		dead := 0
		for _, err := range place.At(c.Service(0).Node.Name()).DeadLetters(c.On(0)) {
			must(t, err)
			dead++
		}
		expectState(t, c, 0, v4, binV4{1})
		if dead != 1 {
			t.Errorf("%d dead letters", dead)
		}
	}, v1)
}

// flaky fails with flakyError, once.
type flaky struct{}

var flakyError atomic.Pointer[error]

func (flaky) Call(*binV1, *banyan.Self) (bool, error) {
	if err := flakyError.Swap(nil); err != nil {
		return false, *err
	}
	return true, nil
}

// relay passes flaky on to another entity.
type relay struct{}

var relayBins = place.Entities("bin", zeroState[binV1], place.Transactional(), place.Shards(4))

func (relay) Call(_ *binV1, self *banyan.Self) (bool, error) {
	if _, err := banyan.Call(self, relayBins.Of("inner"), flaky{}); err != nil {
		return false, fmt.Errorf("relay: %w", err)
	}
	return true, nil
}

var errBinBusy = errors.New("the bin is busy")

func init() {
	banyan.RegisterCall[flaky]("%bin_flaky")
	banyan.RegisterCall[relay]("%bin_relay")
	banyan.RegisterError("bin_busy", errBinBusy)
}

func TestTemporaryErrorsAreNotStored(t *testing.T) {
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		c.Move(relayBins, "inner", 1)
		c.Move(relayBins, "outer", 2)
		for i, cause := range []error{place.Temporary(errBinBusy), syscall.ECONNREFUSED, place.ErrOverloaded, place.ErrIndexIncomplete} {
			flakyError.Store(&cause)
			key := place.Once(fmt.Sprint(i))
			if _, err := banyan.Call(c.On(0), relayBins.Of("outer"), relay{}, key); err == nil || i == 0 && !errors.Is(err, errBinBusy) {
				t.Errorf("%v: got %v", cause, err)
			}
			if _, err := banyan.Call(c.On(0), relayBins.Of("outer"), relay{}, key); err != nil {
				t.Errorf("%v: the repeat got %v", cause, err)
			}
		}
		flakyError.Store(&errBinBusy)
		for range 2 {
			if _, err := banyan.Call(c.On(0), relayBins.Of("outer"), relay{}, place.Once("refused")); !errors.Is(err, errBinBusy) {
				t.Errorf("a refusal: got %v", err)
			}
		}
	}, relayBins)
}

var writeDetailSample = flag.String("write-detail-sample", "", "file to which TestBackupHasDetailsAndHints writes its backup")

// TestBackupHasDetailsAndHints has one build read what another has stored, in a new backup and in a sample.
func TestBackupHasDetailsAndHints(t *testing.T) {
	needs.Time(t)
	v1, v2 := build[binV1](), build[binV2]()
	var backup bytes.Buffer
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		update(t, c, 0, v2)
		_, err := banyan.Call(c.On(0), v2.Of("ann"), takeV2{1, "new"}, place.Once("a"))
		must(t, errors.Join(err, place.Post(c.On(0), v2.Of("ann"), giveV2{10, "new"}, place.After(20*time.Second))))
		must(t, c.Service(0).DB.Backup(c.On(0), &backup))
	}, v1)
	if *writeDetailSample != "" {
		must(t, os.WriteFile(*writeDetailSample, backup.Bytes(), 0o644))
	}
	sample, err := os.ReadFile("../testdata/format-5-detail.backup")
	must(t, err)
	for name, backup := range map[string][]byte{"new": backup.Bytes(), "sample": sample} {
		servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
			ctx := c.On(0)
			first, err := banyan.Call(ctx, v1.Of("ann"), takeV1{1}, place.Once("a"))
			pass(40 * time.Second)
			if got, _, _ := v1.Peek(ctx, "ann"); first.Count != 1 || err != nil || got == nil || got.Total != 11 {
				t.Errorf("%s: the reply is %v, %v, and the state %v", name, first, err, got)
			}
		}, restoring(backup), v1)
	}
}
