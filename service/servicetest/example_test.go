// SPDX-License-Identifier: Apache-2.0

package servicetest_test

import (
	"context"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// Poll is the state of an entity.
type Poll struct{ Votes int }

// Vote adds a vote, and returns the total.
type Vote struct{}

func (Vote) Call(p *Poll, _ *banyan.Self) (int, error) {
	p.Votes++
	return p.Votes, nil
}

func init() { banyan.RegisterCall[Vote]("%poll_vote") }

var polls = place.Entities("poll", func(context.Context, *banyan.Self) (*Poll, error) {
	return &Poll{}, nil
})

// testVotesSurviveFailover kills the node of an entity between two calls.
func testVotesSurviveFailover(t *testing.T) {
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		if _, err := banyan.Call(c.On(0), polls.Of("lunch"), Vote{}); err != nil {
			t.Fatal(err)
		}

		holder := c.Where(polls, "lunch")
		c.Kill(holder)

		survivor := (holder + 1) % 3
		votes, err := banyan.Call(c.On(survivor), polls.Of("lunch"), Vote{})
		if err != nil || votes != 2 {
			t.Fatalf("after the failover: got %d votes and error %v, want 2", votes, err)
		}
	}, polls, servicetest.FewShards())
}

func Example() {
	// An example has no *testing.T. In your package, name the function TestVotesSurviveFailover, and go test runs it.
	_ = testVotesSurviveFailover
}
