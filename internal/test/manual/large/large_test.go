// SPDX-License-Identifier: Apache-2.0

package large

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
)

// version returns a report that differs from those of other attempts in every chunk.
func version(attempt byte, size int) []byte {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{attempt}).Read(data) // it cannot fail
	data[0] = attempt
	return data
}

func partsWith(r Renderer) []any {
	provide := service.Provide(func(context.Context, *service.Service) (Renderer, error) { return r, nil })
	return []any{buckets, reports, provide, servicetest.FewShards()}
}

func changingReports(size int) Renderer {
	var attempts atomic.Int32
	return func(context.Context) ([]byte, error) { return version(byte(attempts.Add(1)), size), nil }
}

// readAndErase checks that the report is that of one attempt, and that nothing is left of any.
func readAndErase(ctx context.Context, size int) error {
	blob, err := reports.Wait(ctx, "ann/1")
	if err != nil {
		return err
	}
	var got bytes.Buffer
	if err := copyTo(ctx, &got, blob); err != nil {
		return err
	}
	if got.Len() != size || !bytes.Equal(got.Bytes(), version(got.Bytes()[0], size)) {
		return fmt.Errorf("the %d bytes of the report are not those of one attempt", got.Len())
	}
	if err := eraseBuckets(ctx, "ann"); err != nil {
		return err
	}
	if err := copyTo(ctx, io.Discard, blob); !errors.Is(err, place.ErrNoEntry) {
		return fmt.Errorf("read after the erasure: %v", err)
	}
	return checkErased(ctx)
}

func checkErased(ctx context.Context) error {
	for key, err := range buckets.Keys(ctx, "ann/") {
		return fmt.Errorf("bucket %q is left: %v", key, err)
	}
	page, _, err := chunks.Page(ctx, "ann/1", "", 1, place.Oldest)
	if len(page) > 0 {
		return errors.New("a chunk is left")
	}
	return err
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Error(err)
	}
}

func TestValueLargerThanACommit(t *testing.T) {
	const size = 5 << 20
	servicetest.RunService(t, 2, func(c *servicetest.Cluster) {
		must(t, startReport(c.On(0), "anna", "1"))
		must(t, startReport(c.On(0), "ann", "1"))
		must(t, readAndErase(c.On(1), size))
		other, err := reports.Wait(c.On(0), "anna/1")
		must(t, errors.Join(err, copyTo(c.On(0), io.Discard, other)))
	}, partsWith(changingReports(size))...)
}

func TestLargeValueSurvivesEveryCrash(t *testing.T) {
	needs.Time(t)
	const size = 300 << 10
	start := func(c *servicetest.Cluster) {
		for range 5 {
			if startReport(c.On(0), "ann", "1") == nil {
				break
			}
		}
		c.Pass(time.Second)
	}
	check := func(c *servicetest.Cluster) error { return readAndErase(c.On(0), size) }
	servicetest.EveryCrash(t, start, check, partsWith(changingReports(size))...)
}

func TestLateStepLeavesNothingAfterErasure(t *testing.T) {
	for _, cancel := range []bool{false, true} {
		slow := func(context.Context) ([]byte, error) {
			<-time.After(5 * time.Second)
			return version(1, 300<<10), nil
		}
		servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
			ctx := c.On(0)
			must(t, startReport(ctx, "ann", "1"))
			_, err := put(ctx, "ann/1", []byte("of an attempt that has failed"))
			must(t, err)
			c.Pass(time.Second)
			if cancel {
				must(t, reports.Of("ann/1").Cancel(ctx))
			}
			must(t, eraseBuckets(ctx, "ann"))
			if _, err := reports.Wait(ctx, "ann/1"); err == nil {
				t.Error("the run has completed without a bucket")
			}
			c.Pass(10 * time.Second)
			must(t, checkErased(ctx))
		}, partsWith(slow)...)
	}
}
