// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

type requestKey struct{}

func init() { banyan.Carry[string]("request", requestKey{}) }

// A repeated request has other values, such as its trace, and is the same request all the same.
func TestEnqueueOnceKeepsContextValues(t *testing.T) {
	var got events
	job := place.Jobs("carrying", func(ctx context.Context, name string) error {
		request, _ := ctx.Value(requestKey{}).(string)
		got.add(name + " " + request)
		return nil
	})
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		for node, name := range []string{"a", "b"} { // one of the nodes does not hold the job's shard
			for _, request := range []string{"first", "repeat"} {
				ctx := context.WithValue(c.On(node), requestKey{}, request)
				must(t, job.EnqueueOnce(ctx, place.Once(name), name))
			}
		}
		c.Pass(time.Second)
		if ran := slices.Sorted(slices.Values(got.all())); !slices.Equal(ran, []string{"a first", "b first"}) {
			t.Errorf("got the jobs %q", ran)
		}
	}, job)
}
