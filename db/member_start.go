// SPDX-License-Identifier: Apache-2.0

package db

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db/internal/host"
	"github.com/banyan-go/banyan/db/internal/lease"
	"github.com/banyan-go/banyan/db/internal/liveness"
	"github.com/banyan-go/banyan/db/internal/placement"
	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/internal/doze"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/pressure"
	"github.com/banyan-go/banyan/internal/stophook"
	"github.com/banyan-go/banyan/supervisor"
)

// Options say how a node takes part in a database of several nodes.
type Options struct {
	// Dir is the node's folder, as for Open, and for this node alone. One that Open has filled becomes the first part of the database. "": in memory; a node
	// that is started anew is then another one, to the database.
	Dir string
	// Expect are the nodes that create the database together, the same list on each of them: when all of them are there and none has one, the one whose
	// name is the lowest creates it, and the others join it. A node that comes later needs no Expect, and one that has joined once does
	// not need it any more: without Expect a node never creates a database, but waits until a node that it is linked to has one.
	Expect []banyan.Atom
	// ReplaceAfter is how long a node must have been silent until its replicas are replaced, where another node can take them. It is not lost by that: when it
	// comes back, it takes part again. Default 5 minutes.
	ReplaceAfter time.Duration
	// SnapshotBytes bounds what the node sends of snapshots, in bytes per second. Default 64 MB.
	SnapshotBytes int
	// Copies is how many nodes vote on each row of a table on disk that has the default of three Replicas, as far as
	// there are nodes: 3, which is the default, 5 or 7. The highest number among the nodes that are up applies.
	Copies int
	// Zone names the node's failure domain. The replicas of a group are spread evenly over the zones.
	Zone string
	// Machine names the host that the node runs on, for nodes that may share one. The replicas of a group are spread
	// evenly over the machines, as far as the zones allow. It applies while all nodes that store rows have a Machine.
	Machine string
	// NoReplicas says that the node stores no rows and does not vote, so that its loss costs no quorum. It reads and
	// writes through other nodes, and keeps a copy of the catalog.
	NoReplicas bool
	// OnDamage, if set, is called when a damaged file is found, and at each step of the repair, also during Start. It
	// must not block or close the database. See [ErrDamaged].
	OnDamage func(Damage)
	// Lease is for how long a node may be silent before its names and placed processes go to other nodes: from 1.5
	// seconds, which is the default, to a minute. A longer lease rides out longer pauses, and delays each failover.
	// It applies once a majority of the nodes that vote has it, so a rolling restart can change it.
	Lease time.Duration
}

const maxLease = time.Minute

func (o *Options) report(d Damage) {
	if o.OnDamage != nil {
		o.OnDamage(d)
	}
}

func (o *Options) defaults() error {
	if o.ReplaceAfter == 0 {
		o.ReplaceAfter = 5 * time.Minute
	}
	if o.SnapshotBytes == 0 {
		o.SnapshotBytes = 64 << 20
	}
	if o.ReplaceAfter < 2*silentTicks*tick {
		return fmt.Errorf("db: invalid ReplaceAfter %v: use %v or more", o.ReplaceAfter, 2*silentTicks*tick)
	}
	if !slices.Contains([]int{0, 3, 5, 7}, o.Copies) {
		return fmt.Errorf("db: invalid Copies %d: use 3, 5 or 7", o.Copies)
	}
	if o.Lease != 0 && (o.Lease < lease.DefaultTTL || o.Lease > maxLease) {
		return fmt.Errorf("db: invalid Lease %v: use %v to %v", o.Lease, lease.DefaultTTL, maxLease)
	}
	if o.SnapshotBytes < 64<<10 {
		return fmt.Errorf("db: invalid SnapshotBytes %d: use 64 KiB per second or more", o.SnapshotBytes)
	}
	return nil
}

// Start makes the node a part of the database that the nodes have which it is linked to, or of a new one: see Options.Expect. It returns when transactions can
// be carried out. Package cluster makes the links; a database without it uses those that there are.
//
// A new database is on the node that creates it, and copied to the others. Start waits for that on nodes that create a database or join one, for half a minute at most, and says in the log what is
// missing; Inspector.Status shows how many voters each group has.
//
// If a file is damaged, Start waits until the other nodes have intact copies of everything. It then moves the node's
// files to the subdirectory "damaged", and joins as a new node. If it gives up, the error wraps [ErrDamaged].
//
// While too few nodes are there, Start waits. The log, "banyan db status" and its error name those that it needs.
//
// Errors: ErrOtherDatabase, if a node that is linked serves another database than the one in the folder; ErrLeft; that of ctx; those of Open.
//
// When the node drains, it hands over its votes, and Undrain takes that back. If the node has a system monitor, the
// database raises its alarms there. boot.Main closes the database; other programs close it before they stop the node.
func Start(ctx context.Context, node *banyan.Node, o Options) (*DB, error) {
	fs := vfs.Default
	if o.Dir == "" {
		fs, o.Dir = vfs.NewMem(), "db"
	} else if err := os.MkdirAll(o.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("db: %w", err)
	}
	return start(ctx, node, fs, o)
}

func startMember(ctx context.Context, node *banyan.Node, fs vfs.FS, o Options) (_ *DB, err error) {
	d, err := openStores(fs, o.Dir)
	if err != nil {
		return nil, err
	}
	m := &member{db: d, node: node, options: o, began: time.Now(), ready: make(chan struct{}), watch: newWatch(d.tellLeases, d.doubtReplica), strangers: map[banyan.Atom]uint64{},
		views: map[uint64]*servedView{}, moving: map[uint64]bool{}, awake: make(chan struct{}, 1)}
	m.pressure = pressure.Of(node)
	d.member, d.doze = m, doze.Of(node)
	m.leaving, m.beginLeaving = context.WithCancel(context.Background())
	m.ctx, m.cancel = context.WithCancel(node.Context(context.Background()))
	m.life.release = stophook.Add(node, stopper{m})
	defer func() {
		if err != nil {
			m.life.release()
			d.endLease()
			close(d.closed)
			d.reviving.Wait()
			m.stop()
			d.engine.stop()
			d.ram.stop()
			err = errors.Join(d.identify(cmp.Or(d.damage(), err)), d.closeStores())
		}
	}()
	if err := cmp.Or(liveness.CheckVotes(fs, o.Dir), d.checkSeal()); err != nil {
		return nil, err
	}
	if err := m.supervise(rpcName, supervisor.Worker(rpcName, m.newServer, supervisor.With(banyan.Name(rpcName)))); err != nil {
		return nil, fmt.Errorf("db: %w", err)
	}
	nodelocal.Set(node, m) // for Of; only one database of a node gets the name above
	create, err := m.seek(ctx)
	if err != nil {
		return nil, err
	}
	m.created = create
	if err := m.serve(create); err != nil {
		return nil, fmt.Errorf("db: %w", err)
	}
	stopReports := m.report()
	defer func() {
		if err != nil {
			stopReports()
		}
	}()
	if err := m.begin(ctx); err != nil {
		if ctx.Err() != nil {
			err = m.explain(err)
		}
		return nil, err
	}
	if err := m.startLease(); err != nil {
		return nil, err
	}
	if m.created || m.joined {
		m.copied(ctx)
	}
	d.seal()
	if err := d.damage(); err != nil {
		return nil, err
	}
	m.attach(stopReports)
	return d.DB, nil
}

const (
	// copiedWithin is how long Start waits for copies of a new database, and copiedSay how often it says what is missing.
	copiedWithin = 30 * time.Second
	copiedSay    = 5 * time.Second
)

// copied waits until what is stored here is on as many nodes as it shall be. When that takes too long, or ctx ends, it
// says what is missing: the database works without.
func (m *member) copied(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, copiedWithin)
	defer cancel()
	began := time.Now()
	for said := began; ; {
		missing := m.missingVoters()
		if len(missing) == 0 {
			return
		}
		if time.Since(said) >= copiedSay {
			said = time.Now()
			logqueue.Of(m.node).Warn("db: waiting for all groups to have their voters", "missing", missing, "since", time.Since(began))
		}
		t := time.NewTimer(tick / 2)
		select {
		case <-t.C:
		case <-m.db.host().Done():
			t.Stop()
			return
		case <-ctx.Done():
			t.Stop()
			logqueue.Of(m.node).Warn("db: starting with too few voters; they are added when nodes are available",
				"missing", missing)
			return
		}
	}
}

// missingVoters is how many voters those groups lack that have a replica here, or are to have one.
func (m *member) missingVoters() map[uint64]int {
	r := m.roster()
	if _, current := r.profiles[m.number]; !current { // the catalog here is older than this node's start
		return map[uint64]int{txn.MetaGroup: 1}
	}
	nodes := m.candidates(r)
	missing := map[uint64]int{}
	for _, g := range groups() {
		rule := r.rule(g)
		st, ok := m.db.host().Status(g)
		if !ok && !rule.All && (rule.Copies < nodes || m.isElsewhere(r, g)) {
			continue // it may be elsewhere
		}
		if n := rule.Voters(nodes) - len(st.Conf.Raft.GetVoters()); n > 0 || st.Conf.Joint() {
			missing[g] = max(n, 1)
		}
	}
	return missing
}

// candidates counts the nodes that can get a vote. Those that store no rows or are stopping cannot.
func (m *member) candidates(r *roster) int {
	heard, excluded := 0, 0
	for _, n := range m.places(r, txn.MetaGroup) {
		switch {
		case n.State != placement.Up, n.Ends:
			excluded++
		case !n.Silent:
			heard++
		}
	}
	if founders := expected(m.options); len(r.rows) <= founders { // a new database: the others are about to join, or just have
		return founders - excluded
	}
	return heard
}

// isElsewhere reports whether a group gets no replica on this node.
func (m *member) isElsewhere(r *roster, group uint64) bool {
	want := placement.Of(group, r.rule(group), m.places(r, group), 0, nil)
	return !slices.Contains(want.Voters, m.number) && !slices.Contains(want.Learners, m.number)
}

// expected is how many nodes create the database together.
func expected(o Options) int { return len(slices.Compact(slices.Sorted(slices.Values(o.Expect)))) }

// seekEvery is how often a node without a database asks for one.
const seekEvery = 200 * time.Millisecond

// seek finds the node's place: in the database that its folder has, in the one of a node that is linked, or in one that it shall create.
func (m *member) seek(ctx context.Context) (create bool, err error) {
	groups, err := m.db.log().Groups()
	if err != nil {
		return false, err
	}
	if m.db.cluster() == 0 && len(groups) > 0 {
		return true, nil // a creation that a crash broke off
	}
	waiting := seekLog{m: m}
	for {
		mine := m.db.cluster()
		found, empty, twin := m.survey(ctx)
		if twin != "" {
			return false, m.copyOf(twin)
		}
		for _, name := range found.names() {
			if mine != 0 && found[name] != mine {
				return false, fmt.Errorf("%w: %s has %s, the directory %s has %s", ErrOtherDatabase, name, databaseName(found[name]), m.options.Dir, databaseName(mine))
			}
		}
		if mine != 0 {
			return false, nil
		}
		if err = found.agree(); err != nil {
			return false, err
		}
		for _, name := range found.names() {
			if err = m.join(ctx, name); err == nil {
				return false, nil
			}
		}
		if len(found) == 0 && m.creates(empty) && !m.db.hasKept() { // a repair only joins
			return true, nil
		}
		if len(found) == 0 {
			err = m.awaited(empty)
		}
		if ctx.Err() == nil { // otherwise nobody could answer
			waiting.note(err)
		}
		if over := m.db.rest(ctx, seekEvery); over != nil {
			if why := m.outage.seeking.Load(); why != nil {
				err = *why
			}
			return false, fmt.Errorf("db: no database was found: %w: %w", over, err)
		}
	}
}

// copyOf is the error of a node that runs on a copy of another one's folder.
func (m *member) copyOf(twin banyan.Atom) error {
	return fmt.Errorf("db: the directory %s is a copy of the one that node %s has open: empty it to join as a new node"+onKubernetes,
		m.options.Dir, twin)
}

// databases are nodes that have a database, and which.
type databases map[banyan.Atom]uint64

func (f databases) names() (list []banyan.Atom) {
	for name := range f {
		list = append(list, name)
	}
	slices.Sort(list)
	return list
}

// agree: with two databases among the nodes, it is for people to say which one a new node belongs to.
func (f databases) agree() error {
	names := f.names()
	for _, name := range names {
		if f[name] != f[names[0]] {
			return fmt.Errorf("%w: %s has %s, %s has %s: connect this node to the nodes of one database only", ErrOtherDatabase,
				names[0], databaseName(f[names[0]]), name, databaseName(f[name]))
		}
	}
	return nil
}

// survey asks the nodes that are linked, and those that are expected, what they have. Nodes without package db do not answer.
// twin is a node that is the same one of the database as this one.
func (m *member) survey(ctx context.Context) (found databases, empty map[banyan.Atom]bool, twin banyan.Atom) {
	found, empty = databases{}, map[banyan.Atom]bool{}
	names := append(m.node.Nodes(), m.options.Expect...)
	slices.Sort(names)
	type reply struct {
		name banyan.Atom
		a    helloAnswer
		err  error
	}
	replies := make(chan reply)
	cluster, number := m.db.log().Member()
	n := 0
	for _, name := range slices.Compact(names) {
		if name == m.node.Name() {
			continue
		}
		n++
		go func() {
			ctx, cancel := context.WithTimeout(ctx, 5*seekEvery)
			defer cancel()
			a, err := banyan.Call(m.node.Context(ctx), banyan.At[*rpcServer](rpcName, name), helloCall{})
			replies <- reply{name, a, err}
		}()
	}
	for range n {
		switch r := <-replies; {
		case r.err != nil:
		case r.a.Cluster != 0:
			found[r.name] = r.a.Cluster
			switch {
			case r.a.Cluster != cluster:
			case r.a.Number == number:
				twin = r.name
			default:
				m.peers.learn(r.a.Number, r.name)
			}
		default:
			empty[r.name] = true
		}
	}
	return found, empty, twin
}

// creates: it takes all expected nodes to say that they have nothing, so two of them never both create a database.
func (m *member) creates(empty map[banyan.Atom]bool) bool {
	e := m.options.Expect
	if !slices.Contains(e, m.node.Name()) || slices.Min(e) != m.node.Name() {
		return false
	}
	for _, name := range e {
		if name != m.node.Name() && !empty[name] {
			return false
		}
	}
	return true
}

// join asks a node for a place in its database.
func (m *member) join(ctx context.Context, name banyan.Atom) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	to := banyan.At[*rpcServer](rpcName, name)
	a, err := banyan.Call(m.node.Context(ctx), to, readingJoinCall{m.node.Name(), m.db.log().ID(), newestVersion})
	if err != nil {
		return fmt.Errorf("db: node %s: %w", name, err)
	}
	if a.Cluster == 0 || a.Number == 0 || len(a.Numbers) != len(a.Names) {
		return fmt.Errorf("db: node %s did not admit this node to its database", name)
	}
	for i, n := range a.Numbers {
		m.peers.read(n, a.Names[i])
	}
	m.joined = true
	return m.db.log().SetMember(a.Cluster, a.Number)
}

// config is what both hosts have in common.
func (m *member) config(number uint64) host.Config {
	return host.Config{Node: number, Events: m.watch, Prompt: txn.MetaGroup, SnapshotBytes: m.options.SnapshotBytes / int(time.Second/tick), ChunkBytes: 48 << 10,
		RetainBytes: 1 << 30, Awake: m.wakeTend, Lazy: txn.IsLazy, Zone: m.zoneOf,
		Synced: m.noteSync, Busy: m.pressure.High}
}

// serve starts the hosts, and what carries their frames.
func (m *member) serve(create bool) error {
	d := m.db
	number := uint64(founder)
	if !create {
		_, number = d.log().Member()
	}
	config := m.config(number)
	core, err := d.newCore(config, d.engine.part())
	if err != nil {
		return err
	}
	if create {
		if err := d.create(core); err != nil {
			return err
		}
	}
	m.cluster, m.number = d.log().Member()
	m.watch.own(m.number)
	m.peers.learn(m.number, m.node.Name())
	// Of heartbeats there is one for each node and tick besides what is answered; entries are bounded by raft, which has 256 messages of a group under way.
	c := &transport{&sender{m: m, name: "banyan_db_beats", limit: 4096}, &sender{m: m, name: "banyan_db_entries", limit: 4096}}
	m.transport = c
	if err := m.supervise("banyan_db_senders", c.heartbeats.spec(), c.entries.spec()); err != nil {
		return err
	}
	d.engine.part().host = host.Start(core, tick, c)
	if err := d.startRAM(m.config(m.number), ramTransport{c, d}); err != nil {
		return err
	}
	d.shards = map[uint64]shard{}
	for _, g := range allGroups() {
		s := newSpread(m, d.here(g))
		d.shards[g] = s
		m.spreads = append(m.spreads, s)
	}
	close(m.ready)
	// Only now: what came before would have found no host.
	frames := supervisor.Worker(frameName, func(context.Context, *banyan.Self) (*frameServer, error) { return &frameServer{m}, nil },
		supervisor.With(banyan.Name(frameName), banyan.Mailbox(banyan.Limits{Messages: 16384, Bytes: 64 << 20})))
	if err := m.supervise("banyan_db_doors", frames, supervisor.Process("links", m.followLinks)); err != nil {
		return err
	}
	m.run(m.tend)
	d.keepAlive(m.config(m.number), c, logqueue.Of(m.node))
	m.run(m.storeAudit)
	return nil
}

func (m *member) newServer(context.Context, *banyan.Self) (*rpcServer, error) {
	m.db.feeds.promptAll() // other nodes stop repeating a prompt that finds no server
	return &rpcServer{m}, nil
}

// supervise starts processes of the database that are started again when they fail.
func (m *member) supervise(name string, children ...supervisor.Item) error {
	tree := supervisor.New(name, supervisor.OneForOne, append(children, supervisor.Intensity(1000, time.Minute))...)
	var last supervisor.Ref
	wait, err := friend.Of[banyan.Node]().KeepRunning(m.ctx, m.node, name, func() (banyan.PID, error) {
		ref, err := tree.Start(m.node)
		if err != nil {
			return banyan.PID{}, err
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		if i := slices.Index(m.trees, last); i >= 0 {
			m.trees[i] = ref
		} else {
			m.trees = append(m.trees, ref)
		}
		last = ref
		return ref.PID(), nil
	})
	m.restarts = append(m.restarts, wait)
	return err
}

// begin waits until the database answers, and makes sure that it knows this node as it is.
func (m *member) begin(ctx context.Context) error {
	for {
		err := m.db.update(ctx, m.appear)
		for _, g := range groups() {
			if err == nil {
				err = m.db.txns().EndAll(ctx, g, m.db.mine)
			}
		}
		switch {
		case err == nil:
			m.db.later(m.db.forgetSessions) // groups that have no majority now do not hold up the start
			return m.db.markFormat(baseVersion)
		case !errors.Is(err, ErrNoQuorum) && !errors.Is(err, ErrUnknown) && !errors.Is(err, ErrConflict), ctx.Err() != nil:
			return err
		}
		if err := cmp.Or(m.db.damage(), m.otherDatabase()); err != nil {
			return err
		}
		if _, _, twin := m.survey(ctx); twin != "" { // others may have come since, under names that only they know
			return m.copyOf(twin)
		}
		if over := m.db.rest(ctx, tick); over != nil { // an attempt fails at once if the other nodes refuse connections
			return fmt.Errorf("db: start: %w: %w", over, err)
		}
	}
}

// otherDatabase is the reason why nobody answers, if it is that others serve another database.
func (m *member) otherDatabase() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, cluster := range m.strangers {
		return fmt.Errorf("%w: %s has %s, the directory %s has %s", ErrOtherDatabase, name, databaseName(cluster), m.options.Dir, databaseName(m.cluster))
	}
	return nil
}

// run runs f in a goroutine that stop waits for; not at all once the database is being closed.
func (m *member) run(f func(ctx context.Context)) {
	m.starting.Lock()
	defer m.starting.Unlock()
	if m.ctx.Err() != nil {
		return
	}
	m.work.Add(1)
	go func() {
		defer m.work.Done()
		f(m.ctx)
	}()
}

// stop hands over what is led here, as far as somebody takes it at once, and ends all but the host.
func (m *member) stop() {
	select {
	case <-m.ready:
		m.handOver()
	default:
	}
	m.stopWork()
	m.dropViews(0)
}

// stopWork stops the goroutines and processes.
func (m *member) stopWork() {
	m.unregister()
	m.starting.Lock()
	m.cancel()
	m.starting.Unlock()
	m.transfers.drop(0, 0)
	for _, wait := range m.restarts {
		wait()
	}
	for _, t := range slices.Backward(m.trees) {
		ctx := banyan.Within(m.node.Context(context.Background()), 5*time.Second) // an operator may have suspended it
		_ = supervisor.Stop(ctx, t, banyan.ErrShutdown)                           // gone already with a node that was stopped
	}
	m.work.Wait()
}
