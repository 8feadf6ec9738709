// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"io"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/internal/retry"
	"github.com/banyan-go/banyan/place/internal/store"
)

// internals is what the other packages of this module may use: see package friend. Placer grants it.
type internals struct{}

type grant = friend.Grant[internals]

// Targets describes the program's declarations that take messages, by their names.
func (internals) Targets(placed []Placed) map[string]placehook.Target {
	targets := map[string]placehook.Target{}
	for _, x := range unbundled(placed) {
		d := x.placed()
		k, keyed := x.(interface{ kind() *entityKind })
		if keyed {
			d = k.kind().d
		}
		if d.dest != nil && d.name != runKind {
			targets[d.name] = placehook.Target{Name: d.name, Keyed: keyed, State: d.state, Dest: d.dest}
		}
	}
	return targets
}

// CommitsOf reports whether a node can save states.
func (internals) CommitsOf(p *Placer) placehook.Commits { return p.store }

// StopOutboxes keeps a node that a test kills from recording that its posts, jobs and reminders were interrupted.
func (internals) StopOutboxes(p *Placer) {
	for _, c := range p.office.allCouriers() {
		c.Stop()
	}
}

// Classify returns what an error means.
func (internals) Classify(err error) failure.Verdict { return classify(err) }

// BackupKinds returns the number of entities of each kind in a backup. For entities that had not been migrated, the
// kind name is cut off at its first colon. It returns [db.ErrBackup] if the backup is damaged.
func (internals) BackupKinds(r io.Reader) (map[string]int, error) { return store.BackupKinds(r) }

// InTurn reports whether a [Post] with ctx commits with a turn.
func (internals) InTurn(ctx context.Context) bool { return inSavedTurn(ctx) }

// Move is [Remote.Move] without the commit of an audit record, for tests that count or schedule commits.
func (internals) Move(ctx context.Context, p *Placer, name string, to banyan.Atom) error {
	return p.move(ctx, name, to)
}

// PausedBackup returns a backup that is like r, except that AllWork is paused in it.
func (internals) PausedBackup(r io.Reader) (io.Reader, error) { return store.PausedBackup(r, AllWork) }

// AfterCommit has f called with the result of the commit of the open turn of ctx, if that writes anything.
func (internals) AfterCommit(ctx context.Context, f func(error)) {
	if a, _ := hooks.Sender(ctx).(*activation); a != nil {
		a.work().afterCommit = f
	}
}

// limitsOf returns the limits that a test has lowered on the node of ctx, which is that of a job or a turn.
func limitsOf(ctx context.Context) placehook.Limits {
	return nodelocal.Get[placehook.Limits](banyan.NodeOf(ctx))
}

// Setback returns how an error ends an attempt at stored work.
func (internals) Setback(err error) retry.Setback { return setbackOf(err) }

// AwaitingBuild returns how much work has waited long for another build, and one of its errors.
func (internals) AwaitingBuild(p *Placer) (n int, example string) {
	n = p.office.awaitingBuild.Count()
	if n > 0 {
		example = *p.office.lastUnknown.Load()
	}
	return n, example
}

// MoveProcess moves a singleton, a child, or the shard of an entity such as "wallet:ann", to the node of p.
func (internals) MoveProcess(ctx context.Context, p *Placer, name string) error {
	kind, key, _ := strings.Cut(name, ":")
	if k := p.kindNamed(kind); k != nil {
		return k.Move(ctx, p.kinds[k].tree.shardOf(key).part.Number, p.node.Name())
	}
	return p.move(ctx, name, p.node.Name())
}

// ShardOf is Kind.ShardOf in the cluster of p. It reports whether p has the kind.
func (internals) ShardOf(p *Placer, kind, key string) (int, bool) {
	k := p.kindNamed(kind)
	if k == nil {
		return 0, false
	}
	return p.kinds[k].tree.shardOf(key).part.Number, true
}

// LeaveAttemptRow writes, for a test, the row of the family "attempt" that counts the deaths of nodes during the first
// reminder of an entity. In an export_test.go it would make Go compile package service a second time.
func (internals) LeaveAttemptRow(self *banyan.Self, deaths int) {
	a := activationOf(self)
	row := store.Item{ID: a.reminderKey(a.reminders.all()[0]), Run: "earlier", Deaths: deaths}
	a.work().addItems(row.Size(), store.Queued{Item: row, Row: store.AttemptRow(a.key), Direct: true})
}
