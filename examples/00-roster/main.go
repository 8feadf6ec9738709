// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/app"
	"github.com/banyan-go/banyan/boot"
	"github.com/banyan-go/banyan/roster"
	"github.com/banyan-go/banyan/supervisor"
)

type Room struct{ Visits int } // the state of one process
type Visit struct{}            // a message

func (Visit) Call(r *Room, self *banyan.Self) (string, error) {
	r.Visits++
	return fmt.Sprint(r.Visits, " on ", self.Node().Name()), nil
}

func newRoom(context.Context, *banyan.Self, string) (*Room, error) { return &Room{}, nil }

var rooms = roster.OnDemand("rooms", newRoom, time.Hour) // a room stops after an idle hour

func init() { banyan.RegisterCall[Visit]("%visit") }

var names = []string{"attic", "cellar", "hall", "kitchen", "library", "porch"}

func visit(self *banyan.Self) error {
	for self.Err() == nil {
		for _, name := range names {
			visits, err := banyan.Call(self, rooms.Of(name), Visit{}) // from any node
			fmt.Println(name, visits, err)
		}
		time.Sleep(time.Second)
	}
	return nil
}

var top = supervisor.New("top", supervisor.OneForOne, rooms.Spec(), supervisor.Process("visitor", visit))

func run(self *banyan.Self) error { return app.Run(self, self.Node(), top) }

func main() { boot.Main(run) }
