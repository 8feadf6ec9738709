// SPDX-License-Identifier: Apache-2.0

package roster_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/roster"
	"github.com/banyan-go/banyan/supervisor"
)

type Source struct{ URL string } // the arguments of a key

type Feed struct{ Source } // the state of its process

func newFeed(_ context.Context, _ *banyan.Self, name string, source Source) (*Feed, error) {
	return &Feed{source}, nil
}

type GetURL struct{}

func (GetURL) Call(f *Feed, _ *banyan.Self) (string, error) { return f.URL, nil }

var feeds = roster.New("feeds", newFeed)

func init() { banyan.RegisterCall[GetURL]("%get_url") } // it may go to another node

func Example() {
	node, err := banyan.Start("news@127.0.0.1") // boot.Main starts a node that joins a cluster
	if err != nil {
		log.Fatal(err)
	}
	ctx := node.Context(context.Background())
	defer node.Stop(ctx)

	top := supervisor.New("top", supervisor.OneForOne, feeds.Spec())
	if _, err := top.Start(node); err != nil {
		log.Fatal(err)
	}

	err = feeds.Add(ctx, "weather", Source{URL: "https://weather.example/feed"})
	if err != nil && !errors.Is(err, roster.ErrExists) {
		log.Fatal(err)
	}
	fmt.Println(banyan.Call(ctx, feeds.Of("weather"), GetURL{}))
	fmt.Println(feeds.Remove(ctx, "weather"))
	// Output:
	// https://weather.example/feed <nil>
	// <nil>
}
