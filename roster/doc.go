// SPDX-License-Identifier: Apache-2.0

// Package roster runs a changing set of named processes, spread over the nodes of a cluster. It needs no database.
//
// # Start keys on demand
//
// A key of [OnDemand] starts at its first message, and is removed when it has been idle. Its state moves with it.
// [Singleton] declares one such process that always runs.
//
//	var rooms = roster.OnDemand("rooms", newRoom, time.Minute)
//
//	tree := supervisor.New("top", supervisor.OneForOne, rooms.Spec()) // on every node
//	score, err := banyan.Call(ctx, rooms.Of("lobby"), Move{Player: "ann"})
//
// # Run a list of keys
//
// With [New], the program adds and removes the keys. The constructor receives a key and its arguments, and returns the
// state of the key's process:
//
//	type Source struct{ URL string } // the arguments of a key
//	type Feed struct{ Source }       // the state of its process
//
//	func newFeed(_ context.Context, _ *banyan.Self, key string, source Source) (*Feed, error) {
//		return &Feed{source}, nil
//	}
//
//	var feeds = roster.New("feeds", newFeed)
//
//	type GetURL struct{}
//
//	func (GetURL) Call(f *Feed, _ *banyan.Self) (string, error) { return f.URL, nil }
//
//	func init() { banyan.RegisterCall[GetURL]("%get_url") }
//
// On every node, add the roster to a supervision tree, and run the tree with package app:
//
//	tree := supervisor.New("top", supervisor.OneForOne, feeds.Spec())
//
// # Add, call and remove keys
//
// Any node can do all three. ctx must carry the node: see [banyan.Node.Context].
//
//	err := feeds.Add(ctx, "weather", Source{URL: "https://weather.example/feed"})
//	url, err := banyan.Call(ctx, feeds.Of("weather"), GetURL{})
//	err = feeds.Remove(ctx, "weather")
//
// Each key runs on one node, which restarts it when it exits. The keys of a node that dies start on the others. A node
// that joins gets its share, and no other key moves. A node that drains hands its keys over. Queued calls and casts
// follow a key that moves, and Terminate gets [ErrMoved]. Its state can follow too: see [Inherit].
//
// # A node that is cut off gives way
//
// A key has at most one process: the old one exits before the new one starts. A node that is cut off stops its keys,
// and the others then start them. Of two equal halves, the one with the lowest node name continues. A node that was
// paused stops its processes as soon as it learns that they were replaced, so they can overlap for a moment. If that
// must never happen, use an entity of package place. [RunTwiceInPartition] keeps the keys running on both sides.
//
// # Keys are in memory
//
// Every node has all keys, so they survive while any node does. To keep them through a restart of the whole cluster,
// store them in a table, and use [Roster.Follow].
//
// docs/roster.md is the guide, and docs/internals/rosters.md has the edge cases.
package roster
