// SPDX-License-Identifier: Apache-2.0

// Command 9-uptime is a distributed uptime monitor. A table has the checks, and a roster runs a process for each.
package main

import (
	"flag"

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
			supervisor.Process("follower", follow),
			supervisor.Worker("reporter", newReporter),
			supervisor.Process("api", serve)))
	})
}

// follow keeps the roster equal to the table.
func follow(self *banyan.Self) error { return probes.Follow(self, checks) }
