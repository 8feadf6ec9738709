// SPDX-License-Identifier: Apache-2.0

package metrics

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/latency"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/procinfo"
	"github.com/banyan-go/banyan/internal/protocol"
	"github.com/banyan-go/banyan/sysmon"
)

// Options has no settings yet. A node exports the metrics of each layer that it runs.
type Options struct{}

// Handler returns a handler that serves the node's metrics in the Prometheus format, together with those of the Go
// runtime and the OS process. It serves at most four scrapes at a time.
func Handler(node *banyan.Node, o Options) http.Handler {
	r := prometheus.NewRegistry()
	r.MustRegister(Collector(node, o), collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return promhttp.HandlerFor(r, promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError, MaxRequestsInFlight: 4})
}

// Collector returns a collector of the node's metrics, to register with an existing Prometheus registry.
func Collector(node *banyan.Node, _ Options) prometheus.Collector {
	latency.Of(node).Enable()
	return &collector{node: node}
}

// names are those of all metrics.
var names []string

func desc(name, help string, labels ...string) *prometheus.Desc {
	names = append(names, "banyan_"+name)
	return prometheus.NewDesc("banyan_"+name, help, labels, nil)
}

// Names returns the names of all metrics that a node can export.
func Names() []string { return slices.Clone(names) }

// The metrics. A test compares them with the dashboard and the rules in deploy/.
var (
	processes   = desc("processes", "Running processes, by state type.", "kind")
	waiting     = desc("mailbox_messages", "Messages queued in mailboxes, by process type.", "kind")
	longest     = desc("mailbox_messages_max", "Messages queued in the longest mailbox.")
	queued      = desc("mailbox_bytes", "Size of the queued messages in bytes.")
	started     = desc("process_starts_total", "Processes started.")
	ended       = desc("process_ends_total", `Processes that exited, by outcome: crashed, killed or normal ("in order").`, "how")
	restarted   = desc("process_restarts_total", "Children restarted by supervisors.")
	stuck       = desc("processes_stuck", "Killed processes whose handlers have not returned.")
	received    = desc("messages_received_total", "Messages received by processes.")
	sent        = desc("messages_sent_total", "Messages sent by processes.")
	lost        = desc("messages_lost_total", "Messages that were not handled, by reason: the process exited, there was no capacity, or the message was not understood.", "why")
	callsEnded  = desc("calls_total", "Calls made by this node, by outcome.", "result")
	delay       = desc("processor_wait_seconds", "Time that runnable goroutines waited for a CPU.")
	calls       = desc("calls_failed_total", "Calls that were dropped after their deadline, or whose reply came too late.", "why")
	linkUp      = desc("link_up_seconds", "Age of the connection to a peer node.", "peer")
	linkBytes   = desc("link_bytes_total", "Bytes transferred over the connection to a peer node.", "peer", "direction")
	linkQueued  = desc("link_queued_bytes", "Bytes queued for writing to a peer node.", "peer")
	linkSilent  = desc("link_silent_seconds", "Time since data was last received from a peer node.", "peer")
	members     = desc("cluster_members", "Cluster members as seen by this node, by state.", "state")
	unreachable = desc("cluster_unreachable", "Cluster members that are unreachable from this node.")
	alarms      = desc("alarms", "Active alarms, by kind.", "kind")
	groups      = desc("db_groups", "Raft groups with a replica on this node, by state: usable, unusable or no answer.", "state")
	leads       = desc("db_groups_led", "Raft groups that this node leads.")
	commits     = desc("db_commits_total", "Entries committed since the first scrape by the Raft groups with a replica on this node, or its transactions on a database server.")
	tolerated   = desc("db_failures_tolerated", "Node failures that the Raft groups with a replica on this node can tolerate; -1 if one has no quorum.")
	behind      = desc("db_behind_entries", "Entries that the slowest replica on this node has yet to apply.")
	entities    = desc("entities_awake", "Entities running on this node, by kind.", "kind")
	shards      = desc("entity_shards", "Entity shards on this node, by kind.", "kind")
	entityRuns  = desc("entity_starts_total", "Successful and failed entity starts on this node, including wake-ups, by kind.", "kind", "how")
	entityMoves = desc("entity_moves_total", "Entity shards moved to this node, by kind.", "kind")
	all         = []*prometheus.Desc{processes, waiting, longest, queued, started, ended, restarted, stuck, received, sent, lost, callsEnded, delay, calls, linkUp, linkBytes, linkQueued, linkSilent, members, unreachable, alarms, groups, leads, commits, behind,
		entities, shards, entityRuns, entityMoves, outboxPending, outboxOldest, outboxCompleted, outboxFailures, deadLetters,
		outboxFailing, oldestJob, jobsWaiting, jobsRunning, jobsOldest, jobsPaused, consumerLag,
		tolerated, absentNodes, backupAge, backupEvery, clockOffset, clockChecked, responses, shed, diskFree, diskSize, certificateExpiry,
		httpStreams, subscriptions, topics, present,
		serverUp, commitFailures, readyProcesses, turnWaitMax, turnWaitTotal}

	outboxPending   = desc("outbox_pending", "Posts and jobs that are due on this node and have not finished.", "type")
	outboxOldest    = desc("outbox_oldest_post_seconds", "How long this node has been trying to deliver its oldest post.")
	outboxCompleted = desc("outbox_completed_total", "Posts that this node delivered, and jobs that succeeded on it.", "type")
	outboxFailures  = desc("outbox_failures_total", "Failed attempts to deliver a post or a reminder, or to run a job.")
	deadLetters     = desc("dead_letters", "Dead letters in the shards that this node holds or replicates, up to 1,000. Aggregate with max, not sum.")
)

const (
	maxKinds = 50
	maxPeers = 100
	patience = 2 * time.Second
)

type collector struct {
	node *banyan.Node

	mu   sync.Mutex // one scrape at a time looks at the processes
	last procinfo.Totals
	ends procinfo.CallTotals

	indexes   map[uint64]uint64 // up to which each group had committed at the last scrape
	committed uint64

	waited waitCounter
}

// Describe lists the metrics.
func (c *collector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range all {
		out <- d
	}
	for _, d := range latencies {
		out <- d
	}
}

// sink sends values on.
type sink chan<- prometheus.Metric

func (s sink) count(d *prometheus.Desc, v uint64, labels ...string) {
	s <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(v), valid(labels)...)
}

func (s sink) gauge(d *prometheus.Desc, v float64, labels ...string) {
	s <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, valid(labels)...)
}

// label makes users' text what Prometheus takes: UTF-8. Two texts may become one label, which must have one series.
func label(text string) string { return strings.ToValidUTF8(text, "?") }

func valid(labels []string) []string {
	for i, l := range labels {
		labels[i] = label(l)
	}
	return labels
}

// Collect reads the node.
func (c *collector) Collect(ch chan<- prometheus.Metric) {
	out := sink(ch)
	ctx, cancel := context.WithTimeout(c.node.Context(context.Background()), patience)
	defer cancel()
	c.processes(out)
	s := c.node.Stats()
	out.gauge(stuck, float64(s.Stuck))
	out.count(lost, s.DeadLetters, "process ended")
	out.count(lost, s.Overflows, "no room")
	out.count(lost, s.Unhandled, "not understood")
	out.count(calls, s.Expired, "dropped: too late")
	out.count(calls, s.Late, "answered too late")
	c.calls(out)
	if h := waits(); h != nil {
		ch <- h
	}
	c.turns(out)
	c.links(out)
	c.latencies(out)
	c.backups(out)
	c.clock(out)
	c.service(out)
	c.streams(out)
	c.certificate(out)
	askAll(ctx, out, c.members, c.database, c.entities, c.outbox, c.jobs, c.consumers)
	if m := sysmon.Of(c.node); m != nil {
		n := map[sysmon.Kind]int{}
		for _, k := range sysmon.Kinds {
			n[k] = 0
		}
		for _, a := range m.Alarms() {
			n[sysmon.Kind(label(string(a.Kind)))]++
		}
		for k, v := range n {
			out.gauge(alarms, float64(v), string(k))
		}
	}
}

// askAll asks the parts at once: one that hangs must not use up the time of the others. One that panics is an error of
// the scrape.
func askAll(ctx context.Context, out sink, parts ...func(context.Context, sink)) {
	var asked []<-chan *guard.Panic
	for _, part := range parts {
		asked = append(asked, guard.Go(func() { part(ctx, out) }))
	}
	for _, done := range asked {
		if p := <-done; p != nil {
			err := (*banyan.PanicError)(p)
			out <- prometheus.NewInvalidMetric(prometheus.NewInvalidDesc(err), err)
		}
	}
}

// kind is what processes of one type have together.
type kind struct {
	name       string
	n, waiting int
}

func (c *collector) processes(out sink) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := friend.Of[banyan.Node]().Past(c.node)
	kinds, most, bytes := map[string]*kind{}, 0, int64(0)
	var list []*kind
	friend.Of[banyan.Node]().BriefSamples(c.node, func(s *procinfo.Sample) bool {
		k := kinds[s.Kind]
		if k == nil {
			k = &kind{name: s.Kind}
			kinds[s.Kind] = k
			list = append(list, k)
		}
		k.n++
		t.Started++
		t.In, t.Out = t.In+s.In, t.Out+s.Out
		k.waiting += s.Queue
		most, bytes = max(most, s.Queue), bytes+s.Bytes
		return true
	})
	coldsort.Sort(list, func(a, b *kind) int { return cmp.Or(cmp.Compare(b.n, a.n), strings.Compare(a.name, b.name)) })
	if len(list) > maxKinds {
		rest := &kind{name: "other"}
		for _, k := range list[maxKinds:] {
			rest.n, rest.waiting = rest.n+k.n, rest.waiting+k.waiting
		}
		list = append(list[:maxKinds], rest)
	}
	for _, k := range list {
		out.gauge(processes, float64(k.n), k.name)
		out.gauge(waiting, float64(k.waiting), k.name)
	}
	out.gauge(longest, float64(most))
	out.gauge(queued, float64(bytes))
	t.Started += t.Crashed + t.Killed + t.Ended
	// A process that ends while they are summed up may be missed: a counter must not fall for that.
	c.last.In, c.last.Out, c.last.Started = max(c.last.In, t.In), max(c.last.Out, t.Out), max(c.last.Started, t.Started)
	out.count(started, c.last.Started)
	out.count(ended, t.Crashed, "crashed")
	out.count(ended, t.Killed, "killed")
	out.count(ended, t.Ended, "in order")
	out.count(restarted, t.Restarted)
	out.count(received, c.last.In)
	out.count(sent, c.last.Out)
}

// calls tells how calls have ended. One that ends meanwhile may count as answered first: a counter must not fall for
// that.
func (c *collector) calls(out sink) {
	t := friend.Of[banyan.Node]().CallTotals(c.node)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ends.Answered = max(c.ends.Answered, t.Answered)
	out.count(callsEnded, c.ends.Answered, "answered")
	out.count(callsEnded, t.Refused, "error")
	out.count(callsEnded, t.TimedOut, "timeout")
	out.count(callsEnded, t.NotDelivered, "not delivered")
	out.count(callsEnded, t.Died, "server died")
	out.count(callsEnded, t.GivenUp, "given up")
}

func (c *collector) links(out sink) {
	t, ok := c.node.Transport().(interface{ Links() []dist.LinkInfo })
	if !ok {
		return
	}
	n := 0
	for _, l := range t.Links() {
		n++
		if protocol.IsGuest(l.Node) || n > maxPeers {
			continue
		}
		peer := string(l.Node)
		out.gauge(linkUp, time.Since(l.Began).Seconds(), peer)
		out.count(linkBytes, l.BytesIn, peer, "in")
		out.count(linkBytes, l.BytesOut, peer, "out")
		out.gauge(linkQueued, float64(l.Queued), peer)
		out.gauge(linkSilent, l.Silent.Seconds(), peer)
	}
}

func (c *collector) members(ctx context.Context, out sink) {
	if _, ok := c.node.Whereis("banyan_cluster"); !ok {
		return
	}
	list, err := ops.ClusterAt[cluster.Member](c.node.Name()).Members(ctx)
	if err != nil {
		return // it ends just now
	}
	n, away := map[cluster.State]int{cluster.Up: 0, cluster.Draining: 0, cluster.Down: 0}, 0
	for _, m := range list {
		n[m.State]++
		if !m.State.Over() && m.Reach == cluster.Unreachable {
			away++
		}
	}
	for s, v := range n {
		out.gauge(members, float64(v), s.String())
	}
	out.gauge(unreachable, float64(away))
}

func (c *collector) database(ctx context.Context, out sink) {
	if c.server(out) {
		return
	}
	d, err := ops.DBAt("").SettledReplicas(ctx)
	if errors.Is(err, banyan.ErrNoProcess) {
		return // there is none
	}
	if err != nil {
		out.gauge(groups, float64(max(c.knownGroups(), 1)), "no answer")
		return
	}
	if len(d.Groups) == 0 && len(d.Nodes) > 0 && c.knownGroups() == 0 {
		return // the rows are on a server
	}
	usable, led, most := 0, 0, uint64(0)
	for _, g := range d.Groups {
		if g.Usable() {
			usable++
		}
		if g.Leader == c.node.Name() {
			led++
		}
		most = max(most, g.Behind)
	}
	out.gauge(groups, float64(usable), "usable")
	out.gauge(groups, float64(len(d.Groups)-usable), "unusable")
	out.gauge(groups, 0, "no answer")
	out.gauge(leads, float64(led))
	out.count(commits, c.commits(d.Groups))
	out.gauge(behind, float64(most))
	out.gauge(tolerated, float64(d.Tolerates()))
	c.absent(ctx, out, d)
}

// knownGroups is how many groups there were at the last answer.
func (c *collector) knownGroups() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.indexes)
}

// commits adds what each group has committed since the last scrape. The sum of their indexes would fall when a replica
// leaves, and leap when one comes or the node restarts: Prometheus reads either as a flood.
func (c *collector) commits(groups []ops.DatabaseGroup) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	indexes := make(map[uint64]uint64, len(groups))
	for _, g := range groups {
		old := c.indexes[g.Number]
		indexes[g.Number] = max(old, g.Committed)
		if old > 0 {
			c.committed += indexes[g.Number] - old
		}
	}
	c.indexes = indexes
	return c.committed
}

// entities has no key as a label: there are as many as users.
func (c *collector) entities(ctx context.Context, out sink) {
	list, err := ops.PlaceAt("").Entities(ctx, 0)
	if err != nil {
		return // the node has no placer, or is stopping
	}
	sums := map[string]ops.EntityFigures{}
	for _, k := range list[:min(len(list), maxKinds)] {
		k.Add(sums[label(k.Kind)])
		sums[label(k.Kind)] = k
	}
	for name, k := range sums {
		out.gauge(entities, float64(k.Awake), name)
		out.gauge(shards, float64(k.Shards), name)
		out.count(entityRuns, k.Starts, name, "ok")
		out.count(entityRuns, k.Failed, name, "failed")
		out.count(entityMoves, k.Moves, name)
	}
}
