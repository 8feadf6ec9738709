// SPDX-License-Identifier: Apache-2.0

package servicetest

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/backupset"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

// rehearsalGrace is how long a rehearsal continues after its first problem, and how late work may be at its end.
const rehearsalGrace = time.Minute

// Rehearse runs this build on a copy of production data. It restores a backup into three nodes, starts virtual time at
// the time of the backup, and advances it by d, so that the stored reminders, posts and jobs run. If that finds no
// problem, it calls check, which may be nil.
//
// backup is a file, or a directory of which the newest backup is used. The time of a scheduled backup is in its name;
// that of another file is its modification time. Each node holds all of the data in memory.
//
// parts are the arguments of service.Main. fakes must have a service.Provide for each one in parts; to keep a harmless
// dependency, pass it again. Meanwhile, http.DefaultTransport and net.DefaultResolver refuse all requests, so the test
// cannot be parallel. That is not a sandbox: other clients still reach IP addresses, files and programs. The
// functions of service.Before and service.Start, and a custom place.Store, run as in production.
//
// Every node has all declared roles, every declared zone has a node, and paused job types are resumed.
//
// The test fails on a state that does not load, a panic or crash, a new dead letter, a failing consumer, a workflow run
// that gets parked, stored work that this build does not declare or that is overdue at the end, and a refused request.
// The rehearsal stops a virtual minute after the first problem. A summary replaces the logs of the nodes, unless
// BANYAN_TEST_LOG is "all".
//
// A workflow run that waits throughout is not checked. Signal or retry it in check, and let time pass.
func Rehearse(t *testing.T, backup string, d time.Duration, check func(*Cluster),
	parts []any, fakes ...service.Option,
) {
	t.Helper()
	if d <= rehearsalGrace {
		t.Fatalf("servicetest: cannot rehearse %v: pass more than a minute, such as 30*24*time.Hour", d)
	}
	all := slices.Clone(parts)
	for _, fake := range fakes {
		all = append(all, fake)
	}
	p, faked := parse(t, all), parse(t, all[len(parts):]).Provided
	if left := slices.DeleteFunc(p.Provided, func(k reflect.Type) bool { return slices.Contains(faked, k) }); len(left) > 0 {
		t.Fatalf("servicetest: no fake for %v, which could act on production data: add a service.Provide to the fakes", left)
	}
	data, taken, err := openBackup(t.Context(), backup)
	if err != nil {
		t.Fatalf("servicetest: open the backup %s: %v", backup, err)
	}
	defer data.Close()
	r := &rehearsal{placed: p.Placed, data: data, taken: taken, work: map[string]time.Time{}, findings: newFindings(t)}
	r.roles, r.zones = placeHooks.Placement(p.Placed)
	p.rehearsal, p.NodeOptions = r, append(p.NodeOptions, banyan.WithLogger(slog.New(r.findings)))
	defer refuseNetwork(t, r.findings)()
	run(t, max(3, len(r.zones)), p, nil, func(c *Cluster) {
		if r.pass(c, taken.Add(d)) {
			r.checkWork(c, taken.Add(d))
		}
		if check != nil && !r.findings.failed() {
			check(c)
		}
		r.findings.close() // stopping the nodes is not part of the rehearsal
	})
}

func openBackup(ctx context.Context, path string) (io.ReadCloser, time.Time, error) {
	data, point, err := backupset.Source{Location: path}.Open(ctx)
	if info, missing := os.Stat(path); missing == nil && point.Time.IsZero() {
		point.Time = info.ModTime()
	}
	if err == nil && point.Time.Year() < 2000 { // virtual time cannot go back
		_ = data.Close() // it was only read
		err = fmt.Errorf("it is dated %v: set its modification time to when it was taken", point.Time)
	}
	return data, point.Time.UTC(), err
}

// rehearsal is the state of one call of Rehearse.
type rehearsal struct {
	placed       []place.Placed
	roles, zones []string
	data         io.Reader
	taken        time.Time
	findings     *findings

	restoring  atomic.Bool
	restored   chan struct{} // closed when the fields below are set
	restoreErr error
	states     int
	work       map[string]time.Time // when each piece of work in the backup is due, by ID
}

// begin runs in virtual time, before any node starts.
func (r *rehearsal) begin(t *testing.T) {
	<-time.After(time.Until(r.taken))
	r.restored, r.findings.first = make(chan struct{}), make(chan struct{})
	t.Cleanup(func() { r.findings.report(t) })
}

func (r *rehearsal) placement(node int) (roles []string, zone string) {
	if len(r.zones) > 0 {
		zone = r.zones[node%len(r.zones)]
	}
	return r.roles, zone
}

// awaitRestore is called by each node before it starts processes. The first one restores the backup.
func (r *rehearsal) awaitRestore(ctx context.Context, d *db.DB) error {
	if !r.restoring.Swap(true) {
		r.restoreErr = r.restore(ctx, d)
		close(r.restored)
	}
	<-r.restored
	return r.restoreErr
}

func (r *rehearsal) restore(ctx context.Context, d *db.DB) error {
	if err := d.Restore(ctx, r.data); err != nil {
		return err
	}
	paused, err := placeHooks.ResumeJobs(ctx, d)
	if err != nil {
		return err
	}
	for _, job := range paused {
		r.findings.note("paused job type was resumed", job)
	}
	r.states, err = placeHooks.CheckStates(ctx, d, r.placed, func(f placehook.Finding) {
		if f.Warning && f.Whole {
			r.findings.note(fmt.Sprintf("warning about %q", f.Name), f.Err.Error())
		} else {
			r.findings.problem(fmt.Sprintf("stored state of %q is not usable", f.Name), fmt.Sprintf("key %q: %v", f.Key, f.Err))
		}
	})
	if err != nil {
		return err
	}
	return placeHooks.Work(ctx, d, r.placed, func(w placehook.Work) {
		r.work[w.ID] = w.Due
		if w.Missing != "" {
			r.findings.problem(fmt.Sprintf("%s needs %q, which this build does not declare", w.What, w.Missing), w.Owner)
		}
	})
}

// pass advances time to end. After a problem it kills the nodes and returns false: weeks of retries would take hours.
func (r *rehearsal) pass(c *Cluster, end time.Time) bool {
	passed, completed := make(chan struct{}), make(chan bool)
	go func() {
		select {
		case <-passed:
			completed <- true
		case <-r.findings.first:
			<-time.After(rehearsalGrace)
			r.findings.close()
			c.t.Logf("servicetest: the rehearsal stopped early, at %s", time.Now().UTC().Format(time.RFC3339))
			for node := range c.names {
				c.Kill(node)
			}
			completed <- false
		}
	}()
	for time.Now().Before(end) && !r.findings.failed() {
		c.Pass(min(time.Until(end), 3*24*time.Hour))
	}
	close(passed)
	return <-completed && !r.findings.failed()
}

// checkWork reports the work of the backup that should have finished, and logs the totals.
func (r *rehearsal) checkWork(c *Cluster, end time.Time) {
	stored := len(r.work)
	err := placeHooks.Work(c.On(0), c.Service(0).DB, r.placed, func(w placehook.Work) {
		if due, ok := r.work[w.ID]; ok && end.Sub(due) > rehearsalGrace {
			r.findings.problem(w.What+" is overdue", w.Owner)
		} else if ok {
			r.findings.note(w.What+" is not due yet, and was not rehearsed", w.Owner)
		}
		delete(r.work, w.ID)
	})
	if err != nil {
		r.findings.problem("cannot list the remaining work", err.Error())
		return
	}
	c.t.Logf("servicetest: rehearsed %s to %s: %d states checked; %d of %d stored reminders, posts and jobs finished",
		r.taken.Format(time.RFC3339), end.Format(time.RFC3339), r.states, len(r.work), stored)
}
