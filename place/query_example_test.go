// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

// Player is the state of an entity.
type Player struct{ Nick string }

func newPlayer(context.Context, *banyan.Self) (*Player, error) { return &Player{}, nil }

// Rename sets a player's nickname.
type Rename struct{ Nick string }

func (m Rename) Call(p *Player, _ *banyan.Self) (string, error) {
	p.Nick = m.Nick
	return p.Nick, nil
}

var chat = place.Log[string]("chat")

// Say appends to a player's log.
type Say struct{ Text string }

func (m Say) Call(_ *Player, self *banyan.Self) (struct{}, error) {
	return struct{}{}, chat.Append(self, m.Text)
}

func init() {
	banyan.RegisterCall[Rename]("%player_rename")
	banyan.RegisterCall[Say]("%player_say")
}

// An index lists keys in the order of a value in their state.
func ExampleIndex() {
	byNick := place.Index("nick", func(p *Player) (string, bool) { return p.Nick, p.Nick != "" })
	players := place.Entities("player", newPlayer, place.Shards(1), byNick)
	ctx, stop := startWallets(players)
	defer stop()

	for key, nick := range map[string]string{"ann": "wolf", "bob": "bear", "eve": "owl"} {
		if _, err := banyan.Call(ctx, players.Of(key), Rename{Nick: nick}); err != nil {
			log.Fatal(err)
		}
	}
	list := func() error {
		for hit, err := range byNick.From(ctx, "m") {
			if err != nil {
				return err
			}
			fmt.Println(hit.Value, hit.Key)
		}
		return nil
	}
	err := list()
	for errors.Is(err, place.ErrIndexIncomplete) { // a new index is built in the background
		err = list()
	}
	if err != nil {
		log.Fatal(err)
	}
	// Output:
	// owl eve
	// wolf ann
}

// Page returns entities with their states, and a cursor for the next page.
func ExampleIndexBy() {
	byNick := place.IndexBy("nick",
		place.Asc(func(p *Player) string { return p.Nick }),
		place.Where(func(p *Player) bool { return p.Nick != "" }))
	players := place.Entities("player", newPlayer, place.Shards(1), byNick)
	ctx, stop := startWallets(players)
	defer stop()

	for key, nick := range map[string]string{"ann": "wolf", "bob": "bear", "eve": "owl"} {
		if _, err := banyan.Call(ctx, players.Of(key), Rename{Nick: nick}); err != nil {
			log.Fatal(err)
		}
	}
	cursor := ""
	for {
		rows, next, err := byNick.Page(ctx, cursor, 2)
		if errors.Is(err, place.ErrIndexIncomplete) { // a new index is built in the background
			continue
		}
		if err != nil {
			log.Fatal(err)
		}
		for _, row := range rows {
			fmt.Println(row.State.Nick, row.Key)
		}
		if next == "" {
			break
		}
		fmt.Println("next page")
		cursor = next
	}
	// Output:
	// bear bob
	// owl eve
	// next page
	// wolf ann
}

// A turn that takes the value of another entity is rolled back.
func ExampleUnique() {
	byNick := place.Unique("nick", func(p *Player) (string, bool) { return p.Nick, p.Nick != "" })
	players := place.Entities("player", newPlayer, place.Shards(1), byNick)
	ctx, stop := startWallets(players)
	defer stop()

	fmt.Println(banyan.Call(ctx, players.Of("ann"), Rename{Nick: "wolf"}))
	_, err := banyan.Call(ctx, players.Of("bob"), Rename{Nick: "wolf"})
	fmt.Println(errors.Is(err, place.ErrTaken))
	fmt.Println(byNick.Find(ctx, "wolf"))
	// Output:
	// wolf <nil>
	// true
	// ann true <nil>
}

// The log is declared as chat = place.Log[string]("chat"), and the handler of Say calls chat.Append(self, m.Text).
func ExampleLog() {
	players := place.Entities("player", newPlayer, place.Shards(1), chat)
	ctx, stop := startWallets(players)
	defer stop()

	for _, text := range []string{"hello", "good game", "bye"} {
		if _, err := banyan.Call(ctx, players.Of("ann"), Say{Text: text}); err != nil {
			log.Fatal(err)
		}
	}
	page, next, err := chat.Page(ctx, "ann", "", 2, place.Newest)
	if err != nil {
		log.Fatal(err)
	}
	for _, e := range page {
		fmt.Println(e.Entry)
	}
	fmt.Println("more:", next != "")
	// Output:
	// bye
	// good game
	// more: true
}

// A consumer gets the entries of all keys, at least once. Those of one key come in order.
func ExampleKeyLog_Consume() {
	entries := make(chan place.Logged[string])
	archive := chat.Consume("archive", func(ctx context.Context, batch []place.Logged[string]) error {
		for _, e := range batch {
			select {
			case entries <- e: // a real consumer writes to another system, and recognizes a repeat by its ID
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		return nil
	})
	players := place.Entities("player", newPlayer, place.Shards(1), chat)
	ctx, stop := startWallets(players, archive) // in a program: service.Main("game", players, archive)
	defer stop()

	for _, text := range []string{"hello", "bye"} {
		if _, err := banyan.Call(ctx, players.Of("ann"), Say{Text: text}); err != nil {
			log.Fatal(err)
		}
	}
	for range 2 {
		e := <-entries
		fmt.Println(e.Key, e.Entry)
	}
	// Output:
	// ann hello
	// ann bye
}

// Watch yields the current state, and then the newest one after each change.
func ExampleKind_Watch() {
	ctx, stop := startWallets()
	defer stop()

	for w, err := range wallets.Watch(ctx, "ann") {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(w) // nil while nothing is stored
		if w != nil {
			break
		}
		if _, err := banyan.Call(ctx, wallets.Of("ann"), Adjust{By: 10}); err != nil {
			log.Fatal(err)
		}
	}
	// Output:
	// <nil>
	// &{10}
}

// The zero Map is ready to use. As a field of a saved state, it writes only the elements that a turn has changed.
func ExampleMap() {
	var show struct{ Seats place.Map[string, string] }
	show.Seats.Set("A1", "ann")
	show.Seats.Set("A2", "bob")
	show.Seats.Delete("A1")

	fmt.Println(show.Seats.Get("A2"))
	fmt.Println(show.Seats.Len())
	// Output:
	// bob true
	// 1
}
