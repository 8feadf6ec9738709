// SPDX-License-Identifier: Apache-2.0

// Command 9-uptime is a distributed uptime monitor. A table has the checks, and a roster runs a process for each.
package main

import (
	"context"
	"flag"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/app"
	"github.com/banyan-go/banyan/boot"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/roster"
	"github.com/banyan-go/banyan/supervisor"
)

var (
	address  = flag.String("http", "127.0.0.1:8080", "the `address` of the API")
	founders = []banyan.Atom{"a@127.0.0.1", "b@127.0.0.1", "c@127.0.0.1"}
	probes   = roster.New("probes", newProbe)
	store    *db.DB
	checks   *db.Table[string, Check]
)

func main() {
	banyan.RegisterType[Check]("%check")
	banyan.RegisterCall[Recent]("%recent")
	banyan.RegisterCall[Report]("%report")
	boot.Main(func(self *banyan.Self) (err error) {
		store, err = db.Start(self, self.Node(), db.Options{Dir: string(self.Node().Name()), Expect: founders})
		if err != nil {
			return err
		}
		checks, err = db.NewTable[string, Check](self, store, "checks", db.Partitioned(), db.Replicas(3))
		if err != nil {
			return err
		}
		return app.Run(self, self.Node(), supervisor.New("uptime", supervisor.OneForOne,
			probes.Spec(),
			supervisor.Process("follower", follow, supervisor.Backoff(time.Second, 10*time.Second)),
			supervisor.Worker("reporter", newReporter),
			supervisor.Process("api", serve)))
	})
}

// follow keeps the roster equal to the table.
func follow(self *banyan.Self) error {
	checks.Subscribe(self)
	self.Every(10*time.Minute, db.Changed{}) // a node may die right after it has synced an outdated scan
	for {
		if _, err := banyan.ReceiveOf[db.Changed](self, self); err != nil {
			return err
		}
		if err := probes.Sync(self, load); err != nil {
			return err
		}
		time.Sleep(500 * time.Millisecond) // the changes of this time cause one more scan
	}
}

func load(ctx context.Context) (all map[string]Check, err error) {
	err = store.View(ctx, func(tx *db.Tx) error {
		all = map[string]Check{}
		for row, err := range checks.All(tx, db.Range[string]{}) {
			if err != nil {
				return err
			}
			all[row.Key] = row.Value
		}
		return nil
	})
	return all, err
}
