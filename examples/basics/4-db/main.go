// SPDX-License-Identifier: Apache-2.0

// A replicated table: see docs/basics.md.
package main

import (
	"fmt"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/boot"
	"github.com/banyan-go/banyan/db"
)

func main() {
	boot.Main(func(self *banyan.Self) error {
		founders := []banyan.Atom{"a@127.0.0.1", "b@127.0.0.1", "c@127.0.0.1"}
		d, err := db.Start(self, self.Node(), db.Options{Dir: string(self.Node().Name()), Expect: founders})
		if err != nil {
			return err
		}
		counters, err := db.NewTable[string, int](self, d, "counters", db.Partitioned(), db.Replicas(3))
		for err == nil && self.Err() == nil {
			time.Sleep(time.Second)
			fmt.Println(d.Update(self, func(tx *db.Tx) error { return db.Add(tx, counters, "ticks", 1) }))
			fmt.Println(counters.Dirty(self, "ticks"))
		}
		return err
	})
}
