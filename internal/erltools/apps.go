// SPDX-License-Identifier: Apache-2.0

package erltools

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/coldsort"
)

const (
	supervisorKind = "*supervisor.Server"
	// otherProcesses is the application of the named processes outside of any tree.
	otherProcesses atom = "banyan"

	maxApps     = 100
	maxTreeSize = 500
	refreshApps = 2 * time.Second
)

// appMonitor is OTP's appmon_info for one viewer.
type appMonitor struct {
	viewer banyan.PID
	// subscriptions are by application, and by "" for the list of applications.
	subscriptions map[atom]*subscription
}

type subscription struct {
	command atom
	aux     term
	sent    term // the last result
}

type refresh struct{}

func startAppMonitor(ctx context.Context, _, viewer banyan.PID, _ term) (term, error) {
	ref, err := banyan.Spawn(banyan.NodeOf(ctx), func(_ context.Context, self *banyan.Self) (*appMonitor, error) {
		self.TrapExits(true) // the viewer stops it with the reason normal
		self.Monitor(viewer)
		self.Every(refreshApps, refresh{})
		return &appMonitor{viewer, map[atom]*subscription{}}, nil
	})
	return pair(ok, ref.PID()), err
}

// TermCast takes {From, app_ctrl | app, Aux, On, Options}.
func (m *appMonitor) TermCast(self *banyan.Self, note term) error {
	t, _ := note.(tuple)
	if len(t) != 5 {
		return nil
	}
	command, _ := t[1].(atom)
	app, _ := t[2].(atom)
	if command == "app_ctrl" {
		app = ""
	}
	switch on := etf.Equal(t[3], atom("true")); {
	case on && len(m.subscriptions) <= maxApps:
		m.subscriptions[app] = &subscription{command: command, aux: t[2]}
		m.deliver(self)
	case app == "": // the viewer has left the tab
		return banyan.ErrNormal
	default:
		delete(m.subscriptions, app)
	}
	return nil
}

// Info implements banyan.InfoHandler.
func (m *appMonitor) Info(self *banyan.Self, message term) error {
	if _, ok := message.(refresh); !ok { // Down or Exit
		return banyan.ErrNormal
	}
	m.deliver(self)
	return nil
}

func (m *appMonitor) deliver(self *banyan.Self) {
	f := scanForest(self.Node())
	for app, s := range m.subscriptions {
		var result term = f.applications()
		if app != "" {
			result = f.tree(app)
		}
		if s.sent == nil || !etf.Equal(result, s.sent) {
			s.sent = result
			_ = banyan.Send(banyan.NoConnect(self), m.viewer, tuple{atom("delivery"), self.PID(), s.command, s.aux, result}) // or Down follows
		}
	}
}

// forest is the node's processes by their parents. Each top supervisor is an application.
type forest struct {
	roots    map[atom]banyan.PID
	children map[banyan.PID][]banyan.PID
	labels   map[banyan.PID]string
}

func scanForest(n *banyan.Node) forest {
	kernel, _ := n.Whereis("banyan")
	f := forest{map[atom]banyan.PID{otherProcesses: kernel}, map[banyan.PID][]banyan.PID{}, map[banyan.PID]string{}}
	var all []banyan.ProcessInfo
	supervisors := map[banyan.PID]bool{}
	n.Processes(func(p banyan.ProcessInfo) bool {
		if len(p.Names) == 0 || !isEntityName(p.Names[0]) {
			all, supervisors[p.PID] = append(all, p), p.Kind == supervisorKind
		}
		return true
	})
	coldsort.Sort(all, func(a, b banyan.ProcessInfo) int { return etf.Compare(a.PID, b.PID) })
	for _, p := range all {
		f.labels[p.PID] = fmt.Sprintf("%s <%d.%d>", p.Kind, p.PID.ID, p.PID.Serial)
		if len(p.Names) > 0 {
			f.labels[p.PID] = string(p.Names[0])
		}
		switch {
		case supervisors[p.Parent]:
			f.children[p.Parent] = append(f.children[p.Parent], p.PID)
		case supervisors[p.PID] && len(f.roots) < maxApps:
			name := atom(fmt.Sprint("supervisor_", len(f.roots)))
			if len(p.Names) > 0 {
				name = p.Names[0]
			}
			f.roots[name] = p.PID
		case len(p.Names) > 0 && p.PID != kernel:
			f.children[kernel] = append(f.children[kernel], p.PID)
		}
	}
	return f
}

func (f forest) applications() (apps list) {
	for _, name := range slices.Sorted(maps.Keys(f.roots)) {
		apps = append(apps, tuple{f.roots[name], name, tuple{name, chars("supervision tree"), chars("")}})
	}
	return apps
}

// tree returns {Root, [{Pid, Label}], [{Parent, Child}], []}, with the processes nearest to the root if there are many.
func (f forest) tree(app atom) term {
	root, ok := f.roots[app]
	if !ok {
		return tuple{list{}, list{}, list{}, list{}}
	}
	labels, edges := list{tuple{root, chars(f.labels[root])}}, list{}
	for queue := []banyan.PID{root}; len(queue) > 0; queue = queue[1:] {
		for _, child := range f.children[queue[0]] {
			if len(labels) < maxTreeSize {
				labels = append(labels, tuple{child, chars(f.labels[child])})
				edges = append(edges, tuple{chars(f.labels[queue[0]]), chars(f.labels[child])})
				queue = append(queue, child)
			}
		}
	}
	return tuple{chars(f.labels[root]), labels, edges, list{}}
}
