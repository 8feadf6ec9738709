// SPDX-License-Identifier: Apache-2.0

// Monitoring: see docs/basics.md.
package main

import (
	"fmt"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/boot"
	"github.com/banyan-go/banyan/introspect"
)

func main() {
	boot.Main(func(self *banyan.Self) error {
		for range 12_000 {
			banyan.Send(self, self.PID(), banyan.Atom("work")) // it never receives them
		}
		for {
			time.Sleep(time.Second)
			nodes, err := introspect.Through("").Nodes(self)
			if err != nil {
				return err
			}
			for _, n := range nodes {
				fmt.Println(n.Name, n.Memory, n.Processes, n.In, n.Out, n.Alarms)
			}
		}
	})
}
