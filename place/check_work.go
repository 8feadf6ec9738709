// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/internal/wallclock"
	"github.com/banyan-go/banyan/place/internal/store"
)

// declarations are those of one build, by name.
type declarations struct{ kinds, processes, jobs map[string]*declaration }

func declarationsOf(placed []Placed) declarations {
	all := declarations{map[string]*declaration{}, map[string]*declaration{}, map[string]*declaration{}}
	for name, t := range jobTypes.Range { // they run without being passed to Start
		all.jobs[name.(string)] = t.(*jobType).d
	}
	for _, x := range unbundled(placed) {
		switch x := x.(type) {
		case interface{ kind() *entityKind }:
			all.kinds[x.kind().d.name] = x.kind().d
		case interface{ job() *jobType }:
			all.jobs[x.job().d.name], all.kinds[deskKind] = x.job().d, &declaration{}
		case *consumer:
			all.jobs[consumerJob(x.d.name)] = &declaration{}
		case *Supervisor:
			for _, child := range x.children {
				for _, id := range child.ids() {
					all.processes[x.Name()+"/"+id] = child.declaration
				}
			}
		default:
			all.processes[x.placed().name] = x.placed()
		}
	}
	return all
}

// missing returns the first kind or process of the given names that is not declared, or "".
func (all declarations) missing(names ...string) string {
	for _, name := range names {
		found := name == "" || all.processes[name] != nil
		for kind := range all.kinds {
			found = found || strings.HasPrefix(name+":", kind+":")
		}
		if kind, _, _ := strings.Cut(name, ":"); !found {
			return kind
		}
	}
	return ""
}

// Placement returns the roles and zones that a cluster needs to run the declarations.
func (internals) Placement(placed []Placed) (roles, zones []string) {
	all := declarationsOf(placed)
	for _, group := range []map[string]*declaration{all.kinds, all.processes, all.jobs} {
		for _, d := range group {
			roles, zones = append(roles, d.want.Roles...), append(zones, d.want.Zones...)
		}
	}
	slices.Sort(roles)
	slices.Sort(zones)
	return slices.Compact(roles), slices.Compact(zones)
}

// ResumeJobs resumes all paused job types, and returns them.
func (internals) ResumeJobs(ctx context.Context, d *db.DB) ([]string, error) {
	s := store.Open(ctx, d, &wallclock.Clock{})
	defer s.Close()
	return s.ResumeAll(ctx)
}

// Work visits all work except dead letters. It does not read one snapshot.
func (internals) Work(ctx context.Context, d *db.DB, placed []Placed, visit func(placehook.Work)) error {
	all, s := declarationsOf(placed), store.Open(ctx, d, &wallclock.Clock{})
	defer s.Close()
	return s.AllWork(ctx, func(process string, reminders []store.Reminder) {
		for _, r := range reminders {
			if missing := all.missing(process); missing != deskKind { // a build may drop its last Cron
				name, _ := splitReminder(r)
				visit(placehook.Work{ID: fmt.Sprint(process, " ", r.At, " ", name), What: fmt.Sprintf("reminder %q", r.Message),
					Owner: process, Due: time.UnixMicro(r.At), Missing: missing})
			}
		}
	}, func(i store.Item) {
		w := placehook.Work{ID: i.ID, What: fmt.Sprintf("post %q", i.Name), Owner: i.From, Due: time.UnixMicro(i.Due),
			Missing: all.missing(i.From, i.To)}
		if i.To == "" {
			w.What = fmt.Sprintf("job %q", i.Name)
			if all.jobs[i.Name] == nil || w.Missing == deskKind {
				w.Missing = i.Name
			}
		}
		if i.Named != "" { // it may have been canceled, which shows only when it is due
			w.Missing = ""
		}
		visit(w)
	})
}
