// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

import (
	"regexp"
	"strings"

	"github.com/banyan-go/banyan"
)

// A scenario sets something up and times rows on it. survey.erl has a clause of scenario/2 with the same name.
type scenario struct {
	name   string
	nodes  int
	size   int // the usual one; it also runs at ten times that
	sizeIs string
	run    func(self *banyan.Self, size int) // on the first node
	rows   string
}

func (s scenario) rowNames() []string { return strings.Fields(s.rows) }

var scenarios = append([]scenario{
	{"start", 1, 1, "nothing", start, "start-node start-db"},
	{"spawn", 1, 1000, "processes at a time", spawn, "spawn-monitor spawn-link spawn-server exit-linked"},
	{"links", 1, 1000, "links or monitors of one process", links, "link unlink monitor demonitor watcher-exit"},
	{"dynamic", 1, 1000, "children", dynamic, "sup-start sup-restart sup-which sup-count sup-terminate sup-stop"},
	{"static", 1, 1000, "children with ids", static, "sup-id-start sup-id-delete"},
	{"backlog", 1, 100, "unmatched messages in the mailbox", backlog,
		"receive-backlog receive-timeout down-backlog demonitor-backlog call-backlog"},
	{"timers", 1, 10_000, "pending timers", timers, "timer-start timer-cancel timer-fire timer-servers"},
	{"names", 1, 1000, "registered names", names, "register whereis call-name"},
	{"statem", 1, 100, "postponed events", machine, "statem-call statem-postpone"},
	{"event", 1, 3, "handlers", events, "event-notify event-sync"},
	{"task", 1, 100, "tasks at a time, or items of a stream", tasks, "task-await task-stream"},
	{"inspect", 1, 10_000, "processes", inspect, "process-list process-top process-info process-count idle-second"},
	{"memory", 1, 10_000, "idle processes", memory, "memory-server memory-plain memory-child memory-statem"},
	{"terms", 2, 100, "elements", terms, "local-map local-structs local-json local-index local-trees " +
		"remote-map remote-structs remote-json remote-index remote-trees"},
	{"bytes", 2, 100_000, "bytes", blobs, "local-bytes local-immutable local-string remote-bytes"},
	{"rpc", 3, 3, "lines of the order in the argument", calls, "rpc-local rpc-call rpc-multicall"},
	{"remote", 2, 1000, "remote processes", remote, "remote-spawn remote-monitor remote-demonitor remote-down"},
	{"many", 2, 8, "clients", manyClients("many"),
		"many-local-call many-remote-call many-remote-cast many-rpc latency-many-p50 latency-many-p99"},
	{"tls", 2, 1, "clients", manyClients("tls"),
		"tls-remote-call tls-remote-cast tls-rpc latency-tls-p50 latency-tls-p99"},
	{"global", 3, 100, "registered names", globals, "global-register global-whereis global-call global-trans global-exit"},
	{"dbnames", 3, 100, "registered names", leasedNames, "dbnames-register dbnames-whereis dbnames-call"},
	{"pg", 3, 100, "members, a third on each node", groups,
		"pg-join-leave pg-members pg-local-members pg-call-any pg-route pg-broadcast pg-call-all"},
	{"pubsub1", 1, 30, "subscribers", publish("pubsub1"), "pubsub1-subscribe pubsub1-deliver"},
	{"pubsub3", 3, 30, "subscribers, a third on each node", publish("pubsub3"), "pubsub3-subscribe pubsub3-deliver"},
	{"presence", 3, 100, "members", presence, "presence-list presence-join-leave"},
	{"roster", 3, 300, "keys", keys, "roster-add roster-call roster-list roster-remove"},
	{"ets", 1, 10_000, "rows", table,
		"ets-insert ets-lookup ets-lookup-16 ets-update ets-counter ets-select ets-count ets-all ets-delete-where ets-new"},
	{"ordered", 1, 10_000, "rows", ordered, "ordered-insert ordered-lookup ordered-range ordered-next ordered-queue"},
	{"bag", 1, 100, "values of one key", bag, "bag-insert-delete bag-lookup"},
	{"served", 2, 1000, "rows", served, "ets-remote-get ets-remote-all"},
}, tableScenarios()...)

func tableScenarios() (all []scenario) {
	const rows = "T-load T-dirty T-read T-read-10 T-write T-write-16 T-counter T-scan T-filter T-index"
	for _, t := range tableKinds {
		all = append(all, scenario{t.name, t.nodes, 1000, "rows", t.run, strings.ReplaceAll(rows, "T", t.name)})
	}
	return all
}

// differences are the rows in which Banyan does more than Erlang by design. They count in the mean like all others.
var differences = []struct {
	rows   *regexp.Regexp
	reason string
}{
	{regexp.MustCompile(`^local-bytes$`), "copies a []byte, which the sender could change"},
	{regexp.MustCompile(`^timer-servers$`), "makes the senders to a crowded mailbox wait"},
	{regexp.MustCompile(`^ets-update$`), "copies the row for the function, and its result back"},
	{regexp.MustCompile(`^pubsub3-subscribe$`), "waits until all nodes know of the topic"},
	{regexp.MustCompile(`^roster-(add|remove)$`), "keeps one process for each key through the loss of a node"},
	{regexp.MustCompile(`^db-.*3-(read|read-10|index)$`), "confirms the read with a quorum"},
	{regexp.MustCompile(`^db-.*-filter$`), "copies each row for the program to look at"},
}

func differenceOf(row string) string {
	for _, d := range differences {
		if d.rows.MatchString(row) {
			return d.reason
		}
	}
	return ""
}
