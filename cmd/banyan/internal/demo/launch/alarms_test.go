// SPDX-License-Identifier: Apache-2.0

package launch

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan/sysmon"
)

var (
	sickTime    = flag.Duration("sick", 0, "have the demo ill for so long, and take the times of its alarms")
	healthyTime = flag.Duration("healthy", 0, "run the demo for so long, and count its alarms")
)

// eventRow is an event as the observer tells it.
type eventRow struct {
	At                   time.Time
	Node, What, On, Text string
}

// eventsOf runs the demo for a time, and gives the events of its nodes, the oldest of each first.
func eventsOf(t *testing.T, length time.Duration, change func(*Options)) (list []eventRow) {
	out := &output{want: regexp.MustCompile(`(?s)status page +(\S+)job#secret=(\w+).*indexing`), seen: make(chan []string, 1)}
	o := options(t, out)
	// as the command's
	o.Dir = goSource(t)
	o.Shards = 12
	o.Readers = 2
	o.Least = max(10*time.Minute, length+time.Minute)
	change(&o)
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	ended := make(chan error, 1)
	wg.Go(func() { ended <- Run(ctx, o) })
	var page, secret string
	select {
	case m := <-out.seen:
		page, secret = m[1], m[2]
	case err := <-ended:
		t.Fatalf("%v\n%s", err, out)
	}
	<-time.After(length)
	for _, node := range []string{"a", "b", "c"} {
		request, err := http.NewRequest("GET", page+"events?format=json&node="+node+"@127.0.0.1", nil)
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("Authorization", "Bearer "+secret)
		r, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		var v struct{ Rows []eventRow }
		if err := errors.Join(json.NewDecoder(r.Body).Decode(&v), r.Body.Close()); err != nil || len(v.Rows) == 0 {
			t.Fatal(node, r.Status, err)
		}
		slices.Reverse(v.Rows)
		list = append(list, v.Rows...)
	}
	return list
}

func goSource(t *testing.T) string {
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(strings.TrimSpace(string(root)), "src")
}

// Each illness has its alarm within 5 s, which is cleared within 10 s after the cure. It needs a quiet machine.
//
//	go test ./cmd/banyan/internal/demo/launch -run AlarmTimes -v -sick 20s
func TestAlarmTimes(t *testing.T) {
	if *sickTime == 0 {
		t.Skip("-sick says for how long")
	}
	list := eventsOf(t, *sickTime+15*time.Second, func(o *Options) { o.Sick, o.Cure = true, *sickTime })
	find := func(node string, what sysmon.What, on, text string) (times []time.Time) {
		for _, e := range list {
			if strings.HasPrefix(e.Node, node) && e.What == string(what) && strings.HasPrefix(e.On, on) && strings.Contains(e.Text, text) {
				times = append(times, e.At)
			}
		}
		if len(times) == 0 {
			t.Fatalf("%s has no %s %q: %v", node, what, text, list)
		}
		return times
	}
	for _, c := range []struct {
		node, on string
		kind     sysmon.Kind
	}{{"a", "hangs", sysmon.LongHandler}, {"a", "too_slow", sysmon.LongQueue}, {"b", "b@", sysmon.SlowNode},
		{"b", "printer", sysmon.Crashing}, {"c", "a@", sysmon.Flapping}, {"c", "key_3", sysmon.HotProcess}} {
		sets, ends := find(c.node, sysmon.Set, c.on, string(c.kind)), find(c.node, sysmon.Cleared, c.on, string(c.kind))
		set := sets[0].Sub(find(c.node, sysmon.Action, "", "injecting fault")[0])
		cleared := ends[len(ends)-1].Sub(find(c.node, sysmon.Action, "", "fault removed")[0])
		t.Logf("%-20s set after %.1f s, cleared after %.1f s", c.kind, set.Seconds(), cleared.Seconds())
		if set > 5*time.Second || cleared > 10*time.Second || cleared < 0 || len(sets) != len(ends) {
			t.Errorf("%s: not in time", c.kind)
		}
	}
	for _, e := range list {
		if e.What == string(sysmon.Set) {
			t.Log(e.Node, e.Text)
		}
	}
}

// The healthy demo has no alarm. It needs a quiet machine.
//
//	go test ./cmd/banyan/internal/demo/launch -run NoAlarms -v -healthy 10m -timeout 15m
func TestNoAlarms(t *testing.T) {
	if *healthyTime == 0 {
		t.Skip("-healthy says for how long")
	}
	for _, e := range eventsOf(t, *healthyTime, func(*Options) {}) {
		if e.What == string(sysmon.Set) {
			t.Error(e.At.Format(time.TimeOnly), e.Node, e.Text)
		}
	}
}
