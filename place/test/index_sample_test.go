// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// A sample reads 64 states at a time. In these tests the first state stalls, so that the next read times out.

// slowSample is an index function that differs from exactMail only for the last key.
type slowSample struct{ stalls, evaluated atomic.Int64 }

func (f *slowSample) mail(s *signup) (string, bool) {
	f.evaluated.Add(1)
	if s.Mail == "100" && f.stalls.Add(-1) >= 0 {
		time.Sleep(6 * time.Second) //lint:sleep the sample must time out; the clock is simulated
	}
	return lowerMail(s)
}

func signUpMany(t *testing.T, c *servicetest.Cluster, kind *place.Kind[*signup], last string) {
	t.Helper()
	for i := 100; i < 170; i++ {
		must(t, signUp(c.On(0), kind, fmt.Sprint(i), fmt.Sprint(i), ""))
	}
	must(t, signUp(c.On(0), kind, "last", last, ""))
}

func TestFailedIndexSample(t *testing.T) {
	for name, c := range map[string]struct {
		stalls  int64
		last    string
		rebuilt bool
	}{
		"the retry finds a change":  {1, "Z", true},
		"the retry finds no change": {1, "z", false},
		"all retries fail":          {5, "Z", true},
	} {
		t.Run(name, func(t *testing.T) {
			var slow slowSample
			slow.stalls.Store(c.stalls)
			index := place.Index("mail", slow.mail)
			before, after := signups(place.Index("mail", exactMail)), signups(index)
			servicetest.Run(t, 1, func(cluster *servicetest.Cluster) {
				signUpMany(t, cluster, before, c.last)
				must(t, cluster.Update(0, after))
				cluster.Pass(10 * time.Second)
				found := ""
				for hit, err := range index.Lookup(cluster.On(0), "z") {
					must(t, err)
					found += hit.Key
				}
				if found != "last" {
					t.Errorf("found %q", found)
				}
				if sampled := int64(64 + 2*71); !c.rebuilt && slow.evaluated.Load() != sampled {
					t.Errorf("%d evaluations, want %d", slow.evaluated.Load(), sampled)
				}
			}, before)
		})
	}
}

func TestFailedUniqueSample(t *testing.T) {
	var slow slowSample
	before, after := signups(place.Unique("mail", exactMail)), signups(place.Unique("mail", slow.mail))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		signUpMany(t, c, before, "Z")
		slow.stalls.Store(100)
		expectError(t, c.Update(0, after), "when the database is available")
		slow.stalls.Store(1)
		expectError(t, c.Update(0, after), "give the index a new name")
	}, before)
}
