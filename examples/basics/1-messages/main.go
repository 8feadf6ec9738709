// SPDX-License-Identifier: Apache-2.0

// Messages and isolation: see docs/basics.md.
package main

import (
	"context"
	"fmt"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/boot"
	"github.com/banyan-go/banyan/cluster"
)

type Ping struct {
	From banyan.PID
	N    int
}

type Divider struct{}

func newDivider(context.Context, *banyan.Self) (*Divider, error) { return &Divider{}, nil }

func (*Divider) Info(self *banyan.Self, m any) error {
	ping := m.(Ping)
	return banyan.Send(self, ping.From, 100/ping.N)
}

func main() {
	banyan.RegisterType[Ping]("%ping")
	banyan.RegisterSpawn("divider", newDivider)
	boot.Main(func(self *banyan.Self) error {
		for _, node := range cluster.Nodes(self.Node()) {
			divider, err := banyan.SpawnAt[*Divider](self, node, "divider")
			if err != nil {
				return err
			}
			self.Monitor(divider.PID())
			for _, n := range []int{4, 0} {
				banyan.Send(self, divider.PID(), Ping{self.PID(), n})
				fmt.Println(self.Receive(self)) // 25, and then the crash
			}
		}
		return nil
	})
}
