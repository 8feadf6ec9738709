// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/place/internal/store"
)

// This file applies the rule of retire.go to the stored names that own no states. It takes them from the stored data,
// because 116a1a9d recorded none. The records of the nodes tell whether a name is new, and whose it is.

// The values of store.Name.Sort.
const (
	sortWorkflow = "workflow"
	sortJob      = "job"
	sortCron     = "cron"
	sortLog      = "log"
	sortConsumer = "consumer"
)

// workflowPrefix precedes the name of a workflow in that of its job type.
const workflowPrefix = "workflow/"

// nameSorts has what is stored under a name of each sort, and what a rename would do to that.
var nameSorts = map[string]struct{ stored, harm string }{
	sortWorkflow: {"stored runs", "they would not be found, and would get no signals"},
	sortJob:      {"pending jobs", "they would never run"},
	sortCron:     {"a stored schedule", "that would wait for ever"},
	sortLog:      {"stored entries", "the log would read as empty"},
	sortConsumer: {"a stored position", "all entries would be processed again"},
}

func (t *jobType) storedName() store.Name {
	if name, ok := strings.CutPrefix(t.d.name, workflowPrefix); ok {
		return store.Name{Sort: sortWorkflow, Name: name}
	}
	if t.cron != "" {
		return store.Name{Sort: sortCron, Name: t.d.name}
	}
	return store.Name{Sort: sortJob, Name: t.d.name}
}

// namesIn returns the names that a build declares, in no order. builds is not nil if the process has other builds too.
func namesIn(placed []Placed, builds *placehook.Builds) (names []store.Name) {
	placed = unbundled(placed)
	for _, x := range placed {
		switch x := x.(type) {
		case interface{ job() *jobType }:
			names = append(names, x.job().storedName())
		case interface{ kind() *entityKind }:
			names = append(names, logNames(x.kind().d, placed)...)
		}
	}
	if builds != nil { // only the arguments tell the builds apart
		return names
	}
	for _, t := range jobTypes.Range { // they run without being passed to Start
		if name := t.(*jobType).storedName(); name.Sort == sortJob && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// logNames returns the names of the logs of a kind, and of their consumers.
func logNames(kind *declaration, placed []Placed) (names []store.Name) {
	for _, l := range kind.logs {
		names = append(names, store.Name{Sort: sortLog, Kind: kind.name, Name: l.name})
	}
	for _, x := range placed {
		if c, ok := x.(*consumer); ok && slices.Contains(kind.logs, c.log) {
			names = append(names, store.Name{Sort: sortConsumer, Kind: kind.name, Log: c.log.name, Name: c.d.name})
		}
	}
	return names
}

// qualified is the argument of Retire for a name that something else has too.
func qualified(name store.Name) string { return name.Sort + "/" + name.Name }

func isRetired(retired []string, name store.Name) bool {
	return slices.Contains(retired, name.Name) || slices.Contains(retired, qualified(name))
}

func isRetiredCron(retired []string, name string) bool {
	return isRetired(retired, store.Name{Sort: sortCron, Name: name})
}

// lacks reports whether the build neither has nor retires a name. What it lacks as a whole has no parts to lack.
func (n *naming) lacks(name store.Name) bool {
	if slices.Contains(n.names, name) || isRetired(n.retired, name) {
		return false
	}
	switch name.Sort {
	case sortJob:
		_, defined := jobTypes.Load(name.Name)
		isCron := slices.Contains(n.names, store.Name{Sort: sortCron, Name: name.Name})
		return !isCron && (!defined || n.builds.Hides(name.Name))
	case sortLog:
		return n.declared[store.SchemaOwner(name.Kind, true)] != nil
	case sortConsumer:
		return slices.Contains(n.names, store.Name{Sort: sortLog, Kind: name.Kind, Name: name.Log})
	}
	return true
}

// eachLackedName is eachLacked for the names of this file.
func (n *naming) eachLackedName(ctx context.Context, all bool, nodes []store.Declared, visit lackVisitor) error {
	var recorded []store.Name
	for _, node := range nodes {
		recorded = store.MergeNames(recorded, node.Names)
	}
	used, err := n.usedNames(ctx, all, recorded)
	if err != nil {
		return err
	}
	known := store.MergeNames(recorded, used)
	for _, name := range used {
		if !n.lacks(name) {
			continue
		}
		var added []string // in its place
		for _, other := range n.names {
			if other.Sort == name.Sort && other.Kind == name.Kind && other.Log == name.Log && !slices.Contains(known, other) {
				added = append(added, fmt.Sprintf("%q", other.Name))
			}
		}
		renamed := len(added) > 0 && !n.describeName(name, known, nodes).belongsToOthers()
		if renamed || all {
			visit(name.Name, renamed, n.lackedNameError(name, added, renamed))
		}
	}
	return nil
}

func (n *naming) lackedNameError(name store.Name, added []string, renamed bool) error {
	what, retire, sort := name.Sort, name.Name, nameSorts[name.Sort]
	if name.Kind != "" {
		what += fmt.Sprintf(" of kind %q", name.Kind)
	}
	if n.hasOwner(retire) {
		retire = qualified(name)
	}
	if !renamed {
		return fmt.Errorf("the %s has %s, but this build does not declare it: if that is intended, declare place.Retire(%q)",
			what, sort.stored, retire)
	}
	slices.Sort(added)
	return fmt.Errorf("the %s has %s, and this build lacks it but adds %s: after a rename %s, so keep the old name, "+
		"or declare place.Retire(%q), which deletes nothing", what, sort.stored, strings.Join(added, ", "), sort.harm, retire)
}

// describeName is describe for a name that is one of known.
func (n *naming) describeName(name store.Name, known []store.Name, nodes []store.Declared) lack {
	l := lack{recorded: n.own.Node != "", own: slices.Contains(n.own.Names, name)}
	// Any node that holds a shard needs all workflows, logs and consumers of its kind.
	l.alike = name.Sort != sortJob && name.Sort != sortCron
	kept := slices.DeleteFunc(slices.Clone(n.names), func(name store.Name) bool { return !slices.Contains(known, name) })
	for _, other := range nodes {
		has, peer := slices.Contains(other.Names, name), n.isPeer(other)
		runs := has && other.Node != n.node && slices.Contains(n.members, other.Node)
		l.onPeer, l.runsOnPeer = l.onPeer || has && peer, l.runsOnPeer || runs && peer
		l.onOther, l.runsOnOther = l.onOther || has && !peer, l.runsOnOther || runs && !peer
		missing := func(name store.Name) bool { return !slices.Contains(other.Names, name) }
		if peer && !has && len(kept) > 0 && !slices.ContainsFunc(kept, missing) {
			l.peerLacks = true
		}
	}
	// Nothing tells whose name 116a1a9d has stored. Such jobs and schedules wait for a node that declares them.
	if unrecorded := !l.onPeer && !l.onOther; unrecorded && !l.alike {
		l.onOther = len(n.roles) > 0 || n.otherRoles || n.hasUnrecordedMember(nodes)
	}
	return l
}

// hasUnrecordedMember reports whether another running node has no record, so that it may declare any name.
func (n *naming) hasUnrecordedMember(nodes []store.Declared) bool {
	return slices.ContainsFunc(n.members, func(member string) bool {
		isRecord := func(node store.Declared) bool { return node.Node == member }
		return member != n.node && !slices.ContainsFunc(nodes, isRecord)
	})
}

// usedNames returns names under which something is stored. Unless all is set, it looks only for those that a name
// which no node has recorded could replace.
func (n *naming) usedNames(ctx context.Context, all bool, recorded []store.Name) (used []store.Name, _ error) {
	var groups []store.Name // with only Sort and Kind
	for _, name := range n.names {
		if !slices.Contains(recorded, name) {
			groups = append(groups, store.Name{Sort: name.Sort, Kind: name.Kind})
		}
	}
	if all {
		groups = append(groups, store.Name{Sort: sortWorkflow}, store.Name{Sort: sortJob}, store.Name{Sort: sortCron})
		for owner := range n.declared {
			if kind, entities := store.SplitOwner(owner); entities {
				groups = append(groups, store.Name{Sort: sortLog, Kind: kind}, store.Name{Sort: sortConsumer, Kind: kind})
			}
		}
	}
	for _, group := range store.MergeNames(groups, nil) {
		names, err := n.usedIn(ctx, group, recorded)
		if err != nil {
			return nil, fmt.Errorf("read the stored %s names: %w", group.Sort, err)
		}
		used = store.MergeNames(used, names)
	}
	return used, nil
}

// usedIn returns the names of one sort, and for logs and consumers of one kind, under which something is stored.
func (n *naming) usedIn(ctx context.Context, group store.Name, recorded []store.Name) (used []store.Name, err error) {
	var names []string
	switch group.Sort {
	case sortWorkflow: // a finished run counts too: it keeps its id from starting again
		names, err = n.db.KeyPrefixes(ctx, runKind)
	case sortJob:
		names, err = n.pendingJobTypes(ctx)
	case sortCron:
		names, err = n.scheduledCrons(ctx, recorded)
	case sortLog:
		names, err = n.db.LogsOf(ctx, group.Kind)
	case sortConsumer:
		var consumers []store.Consumer
		consumers, err = n.db.ConsumersOf(ctx, group.Kind)
		for _, c := range consumers {
			used = append(used, store.Name{Sort: sortConsumer, Kind: group.Kind, Log: c.Log, Name: c.Name})
		}
	}
	for _, name := range names {
		used = append(used, store.Name{Sort: group.Sort, Kind: group.Kind, Name: name})
	}
	return used, err
}

// pendingJobTypes omits the jobs of workflows, consumers and schedules, which have names of their own sorts.
func (n *naming) pendingJobTypes(ctx context.Context) (names []string, err error) {
	counts := func(i store.Item) bool {
		hasOwnSort := strings.HasPrefix(i.Name, workflowPrefix) || strings.HasPrefix(i.Name, consumerPrefix) ||
			strings.HasPrefix(i.From, cronSender)
		return i.To == "" && !hasOwnSort
	}
	if n.node != "" { // a start cannot wait for a scan of the database
		return n.db.JobTypes(ctx, counts)
	}
	err = n.db.AllWork(ctx, func(string, []store.Reminder) {}, func(i store.Item) {
		if counts(i) && !slices.Contains(names, i.Name) {
			names = append(names, i.Name)
		}
	})
	return names, err
}

// scheduledCrons returns the names of the stored schedules. A key has only the beginning of a long name, which stands
// for it unless the build or a record has the whole.
func (n *naming) scheduledCrons(ctx context.Context, recorded []store.Name) (names []string, _ error) {
	whole := map[string]string{}
	for _, name := range slices.Concat(recorded, n.names) {
		whole[deskKey("cron", name.Name)] = name.Name
	}
	keys, err := n.db.KeysIn(ctx, deskKind, "cron")
	for _, key := range keys {
		names = append(names, cmp.Or(whole[key], strings.TrimPrefix(key, deskKey("cron", ""))))
	}
	return names, err
}
