// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/roster"
	"github.com/banyan-go/banyan/supervisor"
)

type rosterFeed struct{}

type awaitFeed struct{}

func (awaitFeed) Call(*rosterFeed, *banyan.Self) (bool, error) { return true, nil }

func init() { banyan.RegisterCall[awaitFeed]("") }

func TestRosters(t *testing.T) {
	node, flags := shop(t)
	feeds := roster.New("feeds", func(context.Context, *banyan.Self, string, int) (*rosterFeed, error) {
		return &rosterFeed{}, nil
	})
	_, err := supervisor.New("rosters", supervisor.OneForOne, feeds.Spec()).Start(node)
	harness.Check(t, err)
	ctx, keys := node.Context(t.Context()), map[string]int{}
	for i := range ops.MaxKeys + 2 { // more than one answer holds
		keys[fmt.Sprintf("feed%04d", i)] = i
	}
	harness.Check(t, feeds.Sync(ctx, func(context.Context) (map[string]int, error) { return keys, nil }))
	for key := range keys {
		_, err := banyan.Call(ctx, feeds.Of(key), awaitFeed{}, banyan.Timeout(harness.Timeout))
		harness.Check(t, err)
	}
	try(t, 0, `(?s)ROSTER .*\nfeeds +1002 +0 +0 +0 +1002 on .*`, flags, "rosters")
	try(t, 0, `(?s)KEY .*\nfeed0000 +running .*\nfeed1001 +running [^\n]*\n`, flags, "rosters", "feeds", "-n", "5000")
	try(t, 0, `KEY .*\nfeed0777 +running .*\n`, flags, "rosters", "feeds", "--search", "D0777")
	try(t, exitNotFound, "", flags, "rosters", "other")
	try(t, exitUsage, "", flags, "rosters", "--search", "feed")
}
