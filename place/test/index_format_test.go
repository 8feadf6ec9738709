// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"bytes"
	"context"
	"flag"
	"os"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

var writeIndexSample = flag.String("write-index-sample", "", "file to which TestBackupHasIndexes writes its backup")

type runner struct{ Seconds float64 }

type finish struct{ Seconds float64 }

func (m finish) Call(r *runner, _ *banyan.Self) (bool, error) {
	r.Seconds = m.Seconds
	return true, nil
}

func init() { banyan.RegisterCall[finish]("%runner_finish") }

func declareRunners(of func(*runner) (float64, bool)) (*place.Kind[*runner], *place.KeyIndex[float64]) {
	times := place.Index("time", of)
	start := func(context.Context, *banyan.Self) (*runner, error) { return &runner{}, nil }
	return place.Entities("runner", start, place.Transactional(), place.Shards(2), times), times
}

// TestBackupHasIndexes restores a new backup, and a sample of the stored format. The index is read as it was stored:
// after the sample at its start, the function of the restoring build lists nothing.
func TestBackupHasIndexes(t *testing.T) {
	runners, _ := declareRunners(func(r *runner) (float64, bool) { return r.Seconds, r.Seconds < 60 })
	var backup bytes.Buffer
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		for key, seconds := range map[string]float64{"ann": 10.5, "bob": -1, "cy": 99} {
			_, err := banyan.Call(c.On(0), runners.Of(key), finish{seconds})
			must(t, err)
		}
		must(t, c.Service(0).DB.Backup(c.On(0), &backup))
	}, runners)
	if *writeIndexSample != "" {
		must(t, os.WriteFile(*writeIndexSample, backup.Bytes(), 0o644))
	}
	sample, err := os.ReadFile("../testdata/format-5-index.backup")
	must(t, err)
	for name, backup := range map[string][]byte{"new": backup.Bytes(), "sample": sample} {
		const sampled = 3 + 2 // all keys, and those that the index lists
		var calls atomic.Int32
		runners, times := declareRunners(func(r *runner) (float64, bool) {
			return r.Seconds, calls.Add(1) <= sampled && r.Seconds < 60
		})
		servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
			ctx := c.On(0)
			expect := func(want ...place.Hit[float64]) {
				t.Helper()
				var got []place.Hit[float64]
				for hit, err := range times.From(ctx, -100) {
					must(t, err)
					got = append(got, hit)
				}
				if !slices.Equal(got, want) {
					t.Errorf("%s: got %v, want %v", name, got, want)
				}
			}
			ann, bob := place.Hit[float64]{Key: "ann", Value: 10.5}, place.Hit[float64]{Key: "bob", Value: -1}
			expect(bob, ann)
			must(t, runners.Delete(ctx, "bob"))
			expect(ann)
		}, restoring(backup), runners)
	}
}
