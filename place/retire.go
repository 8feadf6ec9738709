// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/place/internal/store"
)

// The name of a kind or a process is part of its stored keys, so under a new name all of its states read as absent. A
// build that lacks a name with stored states, and adds a saved name that the cluster has never had, is therefore
// refused. A rollback only lacks names, and a canary only adds some.
//
// A node may also lack a name because that belongs to other nodes. To tell, each node records the names that it has
// declared: see lack. Names are kept as the results of store.SchemaOwner, which are called owners.

// Retire declares that this build lacks a name on purpose: that of a kind, a singleton, a child ("tree/child"), a
// workflow, a job type, a [Cron], a log or a consumer. Pass the result to service.Main or [Start]. Nothing is deleted:
// a build that declares the name again finds its data. If the build has a kind or singleton of the same name, prefix
// the name with "workflow/", "job/", "cron/", "log/" or "consumer/".
//
// A kind, singleton or child that moves between the database and a [Store] does not find its states either. Start
// rejects that build unless it retires the former place, as "database/cart" or "store/cart".
//
// Without Retire, Start rejects a build that lacks a name with stored data and also adds a new one of the same sort,
// because that looks like a rename, after which the data would not be found. Outside tests, a node without a role
// likewise rejects a program that has called Cron, and neither passes the result nor retires its name.
func Retire(name string) Placed { return bundled{&declaration{parts: []Placed{}, retires: name}} }

// retiredIn returns the arguments of Retire.
func retiredIn(placed []Placed) (names []string) {
	for _, x := range placed {
		d := x.placed()
		if d == nil {
			continue
		}
		if d.retires != "" {
			names = append(names, d.retires)
		}
		names = append(names, retiredIn(d.parts)...)
	}
	return names
}

// naming compares the names of a build with those in a database.
type naming struct {
	db       *store.DB
	declared map[string]*declaration // by owner; without Banyan's own kinds
	names    []store.Name            // the others: see retire_names.go
	retired  []string
	left     []store.Name      // the homes that it retires, once eachLacked has returned: see eachMoved
	builds   *placehook.Builds // nil outside tests

	// These are zero for a check without a node.
	node  string
	roles []string       // sorted
	own   store.Declared // zero unless the node has started with these roles before
	// members are the nodes that have not left or died.
	members    []string
	otherRoles bool // one of them is no peer
	// running returns what the other running nodes declare. Its Owners are plain names, as in Placement.
	running func() []store.Declared
}

// newNaming returns the naming of a build. node may be nil.
func newNaming(d *store.DB, node *banyan.Node, placed []Placed) *naming {
	n := &naming{db: d, declared: map[string]*declaration{}, retired: retiredIn(placed)}
	if node != nil {
		n.builds = nodelocal.Get[*placehook.Builds](node)
	}
	n.names = namesIn(placed, n.builds)
	n.running = func() []store.Declared { return nil }
	for _, x := range unbundled(placed) {
		switch x := x.(type) {
		case interface{ kind() *entityKind }:
			n.declared[store.SchemaOwner(x.kind().d.name, true)] = x.kind().d
		case interface{ job() *jobType }, *consumer:
		case *Supervisor:
			for _, child := range x.children {
				n.declared[store.SchemaOwner(x.Name()+"/"+child.spec.ID, false)] = child.typed()
			}
		default:
			n.declared[store.SchemaOwner(x.placed().name, false)] = x.placed()
		}
	}
	maps.DeleteFunc(n.declared, func(owner string, _ *declaration) bool { return isBuiltinOwner(owner) })
	return n
}

func isKindOwner(owner string) bool {
	_, entities := store.SplitOwner(owner)
	return entities
}

func isBuiltinOwner(owner string) bool {
	name, entities := store.SplitOwner(owner)
	return entities && isBuiltinKind(name)
}

// checkNames refuses a build that looks as if it had renamed something. It writes nothing: call record once the build
// has been admitted.
func (p *Placer) checkNames(ctx context.Context, placed []Placed) (record func() error, err error) {
	n := newNaming(p.store, p.node, placed)
	p.retired = n.retired
	record = func() error { return nil }
	stores := len(n.homes()) > 0 || slices.ContainsFunc(unbundled(placed), isJob)
	if err := n.checkRetired(); err != nil || !stores {
		return record, err
	}
	n.node = string(p.node.Name())
	n.roles = slices.Sorted(slices.Values(p.cluster.Self().Roles))
	for m := range p.cluster.Members() {
		if !m.State.Over() {
			n.members = append(n.members, string(m.Name))
			n.otherRoles = n.otherRoles || !slices.Equal(slices.Sorted(slices.Values(m.Roles)), n.roles)
		}
	}
	n.running = sync.OnceValue(func() []store.Declared { return p.runningDeclarations(ctx) })
	if err := p.store.OpenSchemas(ctx); err != nil {
		return nil, err
	}
	own, err := p.store.DeclaredBy(ctx, n.node)
	if err != nil {
		return nil, err
	}
	if slices.Equal(own.Roles, n.roles) {
		n.own = own
	}
	owners := slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(slices.Clone(n.own.Owners), maps.Keys(n.declared)))))
	names := store.MergeNames(n.own.Names, n.names)
	homes := store.MergeNames(n.own.Homes, n.homes())
	if slices.Equal(owners, n.own.Owners) && slices.Equal(names, n.own.Names) && slices.Equal(homes, n.own.Homes) { // nothing is new
		return record, nil
	}
	var refused error
	err = n.eachLacked(ctx, false, func(name string, renamed bool, why error) {
		if renamed {
			refused = errors.Join(refused, fmt.Errorf("%q: %w", name, why))
		}
	})
	record = func() error {
		return p.store.RecordDeclared(ctx, store.Declared{Node: n.node, Roles: n.roles, Owners: owners, Names: names,
			Homes: store.MergeNames(homes, n.left)})
	}
	return record, errors.Join(refused, err)
}

func savedInDB(d *declaration) bool { return d.saving != unsaved && len(d.stores) == 0 }

func isJob(x Placed) bool {
	_, ok := x.(interface{ job() *jobType })
	return ok
}

// hasOwner reports whether the build has a kind or a process of a name.
func (n *naming) hasOwner(name string) bool {
	return n.declared[store.SchemaOwner(name, true)] != nil || n.declared[store.SchemaOwner(name, false)] != nil
}

func (n *naming) isPeer(other store.Declared) bool {
	return n.node == "" || slices.Equal(other.Roles, n.roles)
}

func (n *naming) checkRetired() error {
	for _, name := range n.retired {
		if n.hasOwner(name) {
			return fmt.Errorf("%q is both declared and retired: remove place.Retire(%[1]q)", name)
		}
	}
	return nil
}

// listTimeout bounds the wait for the declarations of all other nodes.
const listTimeout = 5 * time.Second

// runningDeclarations implements naming.running. It omits the nodes that do not answer.
func (p *Placer) runningDeclarations(ctx context.Context) (list []store.Declared) {
	ctx, cancel := context.WithTimeout(p.node.Context(ctx), listTimeout)
	defer cancel()
	for m := range p.cluster.Members() {
		if m.State.Over() || m.Name == p.node.Name() {
			continue
		}
		placements, err := At(m.Name).List(ctx)
		if err != nil {
			continue
		}
		other := store.Declared{Roles: slices.Sorted(slices.Values(m.Roles))}
		for _, placement := range placements {
			other.Owners = append(other.Owners, placement.Name)
		}
		list = append(list, other)
	}
	return list
}

var errUndeclared = errors.New("it has stored states, but this build does not declare it: if that is intended, " +
	"declare place.Retire")

type lackVisitor func(name string, renamed bool, why error)

// eachLacked visits the names with stored data that the build neither declares nor retires. Unless all is set, it
// visits none if the build adds or moves nothing.
func (n *naming) eachLacked(ctx context.Context, all bool, visit lackVisitor) error {
	known, err := n.db.Owners(ctx)
	if err != nil {
		return err
	}
	nodes, err := n.db.AllDeclared(ctx)
	if err != nil {
		return err
	}
	n.left, err = n.eachMoved(ctx, nodes, visit)
	if err != nil {
		return err
	}
	if err := n.eachLackedName(ctx, all, nodes, visit); err != nil {
		return err
	}
	for _, node := range nodes {
		known = append(known, node.Owners...)
	}
	known = slices.Compact(slices.Sorted(slices.Values(known)))
	lacked := slices.DeleteFunc(slices.Clone(known), func(owner string) bool {
		name, _ := store.SplitOwner(owner)
		return n.declared[owner] != nil || isBuiltinOwner(owner) || slices.Contains(n.retired, name)
	})
	added, kept := n.split(known)
	if len(added) == 0 && !all {
		return nil
	}
	for _, owner := range lacked {
		stored, err := n.db.HasState(ctx, owner)
		if err != nil {
			return err
		}
		if !stored {
			continue
		}
		l, err := n.describe(ctx, owner, added, kept, nodes)
		if err != nil {
			return err
		}
		name, _ := store.SplitOwner(owner)
		// A singleton that earlier builds have not saved is new to the database, but not to the program.
		isNew := len(nodes) > 0 || l.alike || slices.ContainsFunc(added, isKindOwner)
		if len(added) > 0 && isNew && !l.belongsToOthers() {
			visit(name, true, renamedError(name, added))
		} else {
			visit(name, false, errUndeclared)
		}
	}
	return nil
}

// split returns the saved owners of the build that are not known, and all that are.
func (n *naming) split(known []string) (added, kept []string) {
	for _, owner := range slices.Sorted(maps.Keys(n.declared)) {
		if slices.Contains(known, owner) {
			kept = append(kept, owner)
		} else if savedInDB(n.declared[owner]) {
			added = append(added, owner)
		}
	}
	return added, kept
}

func renamedError(name string, added []string) error {
	var names []string
	for _, owner := range added {
		name, _ := store.SplitOwner(owner)
		names = append(names, fmt.Sprintf("%q", name))
	}
	return fmt.Errorf("it has stored states, and this build lacks it but adds %s: after a rename they would all read as "+
		"absent, so keep the old name, or declare place.Retire(%q), which deletes nothing", strings.Join(names, ", "), name)
}

// lack is what is known of a name that a build lacks. A peer is a node with the same roles.
type lack struct {
	recorded bool // this node has started before
	own      bool // and has declared the name
	alike    bool // an added name may be its successor: its state has all of the fields

	runsOnPeer, runsOnOther bool // a running node declares it
	onPeer, onOther         bool // a node has recorded it
	peerLacks               bool // a peer has recorded the other names of the build, and not this one
}

// belongsToOthers reports whether the name is that of another part of the cluster, and has not been renamed.
func (l lack) belongsToOthers() bool {
	switch {
	case l.own: // unless it has become a node for its role only
		return l.runsOnOther && !l.alike
	case l.recorded:
		return true
	case (l.runsOnOther || l.onOther) && !l.runsOnPeer && !l.onPeer:
		return true
	case l.alike: // it may replace a node that had another name
		return false
	}
	return l.runsOnPeer || l.runsOnOther || l.peerLacks
}

func (n *naming) describe(ctx context.Context, owner string, added, kept []string, nodes []store.Declared) (lack, error) {
	l := lack{recorded: n.own.Node != "", own: slices.Contains(n.own.Owners, owner)}
	for _, other := range nodes {
		has := slices.Contains(other.Owners, owner)
		missing := func(owner string) bool { return !slices.Contains(other.Owners, owner) }
		l.onPeer = l.onPeer || has && n.isPeer(other)
		l.onOther = l.onOther || has && !n.isPeer(other)
		if n.isPeer(other) && !has && len(kept) > 0 && !slices.ContainsFunc(kept, missing) {
			l.peerLacks = true
		}
	}
	name, _ := store.SplitOwner(owner)
	runs := func(placed string) bool { return placed == name || strings.HasPrefix(placed, name+"/") }
	for _, other := range n.running() {
		has := slices.ContainsFunc(other.Owners, runs)
		l.runsOnPeer = l.runsOnPeer || has && n.isPeer(other)
		l.runsOnOther = l.runsOnOther || has && !n.isPeer(other)
	}
	recorded, err := n.db.Schemas(ctx, store.SchemaKey{Owner: owner, Part: "state"})
	if err != nil {
		return l, err
	}
	schemas, err := parseSchemas(recorded)
	for _, owner := range added {
		state := n.declared[owner].state
		if state == nil || state.Kind() == reflect.Interface {
			continue
		}
		if t, err := codec.StateType(state); err == nil { // Start reports the error
			l.alike = l.alike || slices.ContainsFunc(schemas, t.Schema().HasFieldsOf)
		}
	}
	return l, err
}
