// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"slices"

	"github.com/banyan-go/banyan/internal/ops"
)

// menuLayout lists the paths in the menu by group. The first group has no name, and also gets the sheets.
var menuLayout = []struct {
	name  string
	paths []string
}{
	{"", []string{"", "events", "logs"}},
	{"Service", []string{"entities", jobsPath, runsPath}},
	{"Runtime", []string{"processes", "tree", "rosters", "tables", "groups"}},
	{"Cluster", []string{"map", "load", "latency", "database"}},
}

// menuParents maps the path of a detail page to the menu entry that is marked while it is shown.
var menuParents = map[string]string{
	"process": "processes", "table": "tables", "rows": "database", runPath: runsPath,
	"keys": "entities", "entity": "entities", "dead-letters": "entities", "roster": "rosters",
}

// menuGroup is a group of links in the menu.
type menuGroup struct {
	Name  string
	Pages []page
}

// menuOf groups the pages that have a label. It omits those that the role may not see or that have no data source,
// and groups that are left empty.
func (o *Observer) menuOf(all []page, role Role) (menu []menuGroup) {
	for _, layout := range menuLayout {
		group := menuGroup{Name: layout.name}
		for _, path := range layout.paths {
			i := slices.IndexFunc(pages, func(p page) bool { return p.path == path })
			if role >= pages[i].needs && o.hasSourceFor(path) {
				group.Pages = append(group.Pages, pages[i])
			}
		}
		if len(group.Pages) > 0 {
			menu = append(menu, group)
		}
	}
	for _, p := range slices.Backward(all) {
		if p.sheet != nil && p.menu != "" {
			menu[0].Pages = slices.Insert(menu[0].Pages, 1, p) // after the overview
		}
	}
	return menu
}

// hasSourceFor reports whether the cluster and the options provide the data of a page.
func (o *Observer) hasSourceFor(path string) bool {
	switch path {
	case "database":
		return o.shows(ops.DatabaseFeature)
	case "entities", jobsPath:
		return o.shows(ops.PlaceFeature)
	case "rosters":
		return o.features().has(ops.RosterFeature)
	case runsPath:
		return o.shows(ops.WorkflowFeature)
	}
	return true
}

// Current returns the aria-current value of a menu entry, or "" if it is not marked.
func (f frame) Current(entry page) string {
	parent, isDetail := menuParents[f.Path]
	switch {
	case entry.path == f.Path:
		return "page"
	case isDetail && entry.path == parent:
		return "true"
	}
	return ""
}
