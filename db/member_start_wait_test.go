// SPDX-License-Identifier: Apache-2.0

package db

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
)

// waitWarnings fails a test when a start logs that it is waiting for voters, which it does after copiedSay.
type waitWarnings struct{ t *testing.T }

func (w waitWarnings) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "have their voters") || strings.Contains(string(line), "too few voters") {
		w.t.Errorf("%s", line)
	}
	return len(line), nil
}

func TestStartWaitsOnlyForReplicasThatWillCome(t *testing.T) {
	for name, test := range map[string]struct {
		founders int
		join     func(p *party)
	}{
		"workers of one node": {1, func(p *party) {
			p.opts.NoReplicas = true
			p.start("n2@sim")
			p.start("n3@sim")
		}},
		"a store after a worker": {3, func(p *party) {
			p.opts.NoReplicas = true
			p.start("n4@sim")
			p.opts.NoReplicas = false
			p.start("n5@sim")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				log := slog.New(slog.NewTextHandler(waitWarnings{t}, nil))
				o := Options{Expect: []banyan.Atom{"n1@sim", "n2@sim", "n3@sim"}[:test.founders]}
				p := newParty(t, test.founders+2, o, banyantest.NodeOptions(banyan.WithLogger(log)))
				p.start(p.names[:test.founders]...)
				test.join(p)
				for name, d := range p.dbs {
					if m := databaseOf(d).member; m.roster().profiles[m.number] != m.profile() {
						t.Errorf("%s has started with an outdated catalog", name)
					}
				}
			})
		})
	}
}
