// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/place/internal/planner"
)

// The compiler reads all fields and method signatures of a type, and compiles each generic type that it meets there
// again, in every package that imports this one (ADR 066). These handles stop it. Each has one implementation. A
// function returns it, because the signature of a method would be read.

// desksHandle is nil or a desksKind.
type desksHandle interface{ isDesks() }

type desksKind struct{ kind *Kind[*desk] }

func (desksKind) isDesks() {}

func desksOf(o *office) *Kind[*desk] {
	desks, _ := o.desks.(desksKind)
	return desks.kind
}

// plannerHandle is a plannerSingleton.
type plannerHandle interface{ isPlanner() }

type plannerSingleton struct{ single *Single[*treePlanner] }

func (plannerSingleton) isPlanner() {}

func plannerOf(t *Supervisor) *Single[*treePlanner] { return t.planner.(plannerSingleton).single }

// treeRowsHandle is a treeRowsTable.
type treeRowsHandle interface{ isTreeRows() }

type treeRowsTable struct{ table *db.Table[treeKey, treeRow] }

func (treeRowsTable) isTreeRows() {}

func treeRowsOf(p *Placer) *db.Table[treeKey, treeRow] { return p.treeRows.(treeRowsTable).table }

// runnerHandle is a *jobRunner.
type runnerHandle interface{ isRunner() }

func (*jobRunner) isRunner() {}

func runnerOf(s *jobSteps) *jobRunner { return s.runner.(*jobRunner) }

// recentHandle is a *recentMaps.
type recentHandle interface{ isRecent() }

type recentMaps struct {
	reopened recentMap[string, []string]     // by cause.runsKey
	former   recentMap[banyan.PID, entityID] // entities that have recently exited on this node
}

func (*recentMaps) isRecent() {}

func recentOf(p *Placer) *recentMaps { return p.recent.(*recentMaps) }

// errorLog is a *lastErrors.
type errorLog interface {
	note(key string, a *activation)
	of(key string) (text string, at int64)
}

// statusOutbox is an *outbox[planner.Status].
type statusOutbox interface {
	put(statuses ...planner.Status)
	run(ctx context.Context, send func(ctx context.Context, seq uint64, batch []planner.Status) error)
}
