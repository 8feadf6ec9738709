// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/alarmhook"
	"github.com/banyan-go/banyan/internal/clusterhook"
	"github.com/banyan-go/banyan/internal/epmd"
	"github.com/banyan-go/banyan/internal/errno"
	"github.com/banyan-go/banyan/internal/httpserve"
	"github.com/banyan-go/banyan/internal/latency"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/pressure"
	"github.com/banyan-go/banyan/internal/servicehook"
	"github.com/banyan-go/banyan/observer"
	"github.com/banyan-go/banyan/pg"
	"github.com/banyan-go/banyan/service/internal/backups"
	"github.com/banyan-go/banyan/service/internal/gateway"
	"github.com/banyan-go/banyan/service/internal/outcome"
	"github.com/banyan-go/banyan/sysmon"
)

// run starts all parts in order, and stops them in reverse.
func (p *parts) run(ctx context.Context, name string, c *config) (err error) {
	end := func(f func() error) { err = errors.Join(err, f()) }
	users, err := c.users()
	if err != nil {
		return err
	}
	if err := c.checkMachine(); err != nil {
		return err
	}
	if err := c.eachDirectory(func(dir string) error { return os.MkdirAll(dir, 0o700) }); err != nil {
		return err
	}
	s := &Service{ending: make(chan struct{}), drainTime: c.drain, queueTimeout: c.queueTimeout}
	s.streams.Longest = c.stopTimeout
	ctx, stopWatching := s.watchSignals(ctx, c.drain, p.signals, p.systemd)
	defer stopWatching()

	directory := &clusterhook.Directory{Port: uint16(c.port), Seeds: c.seedsOf}
	s.Node, err = p.startNode(c, directory)
	if err != nil {
		return err
	}
	defer dependencies.Delete(s.Node)
	nodelocal.Set(s.Node, directory)
	defer outcome.LogTo(logqueue.Of(s.Node))()
	defer end(func() error { return s.Node.Stop(context.Background()) })
	ctx = s.Node.Context(ctx)
	monitor := sysmon.Start(s.Node) // stops with the node
	s.stats.Name, s.stats.Shed = name, &s.admission.Refused
	nodelocal.Set(s.Node, &s.stats)
	defer nodelocal.Set[*servicehook.Stats](s.Node, nil)
	s.alarms.Start(s.Node, monitor, &s.stats, s.ready.Load) // before the join, which an expired certificate blocks

	s.connections = httpserve.NewConnections(c.maxConnections, httpserve.OpenFiles())
	s.connections.Watch(monitor)
	nodelocal.Set(s.Node, s.connections) // a boot.HTTP child shares the limit

	s.probes() // they are a part of the cluster's health, even if no port serves them

	role, _ := observerHooks.ParseRole(c.adminRole) // checkAdminRole has accepted it
	view := observer.Options{Title: name, Users: users, Local: role}
	failed, stopHTTP := make(chan error, 2), func() error { return nil }
	if c.admin != "" {
		limits := httpserve.Limits{MaxBody: 1 << 20, StallTimeout: httpserve.HeaderTimeout, IdleTimeout: time.Minute}
		pages := observerHooks.NewWithFlags(s.Node, view)
		server, err := s.serve("admin", c.admin, withLimits(s.adminHandler(pages, users), limits), limits, false, failed)
		if err != nil {
			return err
		}
		defer end(server.Abort)
		defer observerHooks.Publish(pages, server.address)()
	}
	if p.http != nil {
		server, err := s.serve("http", c.http, s.handler(c.limits), c.limits, true, failed)
		if err != nil {
			return err
		}
		stopHTTP = s.stopper(server, c.stopTimeout)
		defer end(stopHTTP)
	}

	if err := startScope(s.Node, pg.Default); err != nil {
		return err
	}
	if c.servesErlang() {
		if err := errors.Join(s.startGateway(p.placed, p.exposed), s.startErlang(c)); err != nil {
			return fmt.Errorf("-erlang: %w", err)
		}
	}
	damage := watchDamage(monitor)
	if c.postgres != "" {
		err = s.startExternal(ctx, name, c, p.systemd)
	} else {
		err = s.startEmbedded(ctx, name, c, p.systemd, damage)
	}
	if err != nil {
		return s.brokenOff(ctx, err)
	}
	defer end(s.stopForRepair(ctx, damage, stopWatching))
	defer stopWatching() // processes that wait for ctx must see it done before the node stops
	defer end(s.DB.Close)
	s.alarms.WatchDatabase(s.Cluster, s.DB)
	if c.restore != "" {
		s.waitsFor("a backup to be restored", p.systemd)
		if err := s.restore(ctx, c); err != nil {
			return s.brokenOff(ctx, err)
		}
	}
	s.gateway.Load().AwaitClients(ctx, s.Cluster)
	s.waitsFor("its processes to start", p.systemd)
	in := p.newInstance(s)
	defer end(in.stop)
	if err := in.startProcesses(ctx); err != nil {
		return s.brokenOff(ctx, err)
	}
	s.alarms.WatchProcesses(s.Placer)
	gateway.WatchWorkers(s.Node, monitor)
	s.admission.Start(pressure.Of(s.Node), c.queueTimeout)
	s.admission.Watch(monitor)
	if c.observer != "" {
		o, err := observerHooks.StartWithFlags(s.Node, c.observer, view)
		if err != nil {
			return inUse(err, "observer")
		}
		defer end(o.Close)
	}
	if err := in.startServing(ctx); err != nil {
		return s.brokenOff(ctx, err)
	}

	stopTCP := func() {}
	if p.tcp != nil {
		stopTCP, err = in.listenTCP(c.tcp, c.stopTimeout)
		if err != nil {
			return err
		}
		defer stopTCP()
	}

	tasks, stopTasks := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer stopTasks()
	running.Go(func() { s.notifyWhenReady(tasks, p.systemd) })
	running.Go(func() { s.keepWatch(tasks) })
	if c.backupDir != "" {
		go backups.Run(tasks, c.schedule(name), s.Cluster, s.DB, monitor, &s.stats) // exits with tasks, unless its volume hangs
	}
	logqueue.Of(s.Node).LogAttrs(ctx, slog.LevelInfo, "service started", p.describe(name, c)...)
	if p.running != nil {
		p.running <- s
	}
	select {
	case <-ctx.Done():
	case <-s.decommissioned(ctx):
		logqueue.Of(s.Node).Info("node is decommissioned, exiting")
	case <-in.exited:
		return nil // Wait returns its error
	case err := <-failed:
		return err
	}
	var requests sync.WaitGroup // finish before placed processes stop
	requests.Go(func() { s.gateway.Load().Stop(c.stopTimeout) })
	requests.Go(stopTCP)
	_ = stopHTTP() // the deferred call returns its error
	requests.Wait()
	if p.ownsProgram && s.drainTimedOut.Load() { // the exit code 0 means a graceful stop
		return errDrainTimedOut
	}
	return nil
}

func (s *Service) startEmbedded(ctx context.Context, name string, c *config, n notifier, w *damageWatch) (err error) {
	s.waitsFor("the other nodes", n)
	defer warnOfStalledPod(logqueue.Of(s.Node), name, os.Getenv)()
	if err := s.join(ctx, c.membership(name)); err != nil {
		return err
	}
	if err := c.awaitOwners(ctx, s.Node, ownerTimeout); err != nil {
		return err
	}
	started, err := c.markFirstStart()
	if err != nil {
		return err
	}
	nodelocal.Set(s.Node, alarmhook.OwnDamageAlarm(true))
	s.DB, err = db.Start(ctx, s.Node, db.Options{Dir: c.dataDir(), Expect: c.members(), Copies: c.copies, Zone: c.zone,
		NoReplicas: c.noReplicas, ReplaceAfter: c.replaceAfter, SnapshotBytes: c.transferRate << 20, OnDamage: w.report,
		Lease: c.embeddedLease, Machine: c.machine})
	if err != nil {
		return err
	}
	if err := started(); err != nil {
		return errors.Join(err, s.DB.Close())
	}
	if unused := c.unusedData(dbHooks.Members(s.DB)); len(unused) > 0 {
		logqueue.Of(s.Node).Warn("data directory also has unused databases", "unused", unused, "using", c.dataDir(),
			"remedy", "delete them if they are obsolete; until then, no backup expires")
		c.backupKeep = math.MaxInt // if they have the real data, their backups must not be displaced
	}
	return nil
}

func (p *parts) startNode(c *config, directory *clusterhook.Directory) (*banyan.Node, error) {
	logger := c.logger()
	if p.ownsProgram && c.logFormat+c.logLevel != "" {
		slog.SetDefault(logger)
	}
	transport := c.transport(directory)
	options := append([]banyan.Option{banyan.WithTransport(transport), banyan.WithLogger(logger)}, p.node...)
	node, err := banyan.Start(c.node, options...)
	var listen *net.OpError
	switch {
	case c.port != 0 && errors.As(err, &listen) && listen.Op == "listen":
		return nil, inUse(err, "port")
	case err != nil:
		return nil, inUse(err, "node")
	}
	// The variable may be meant for the banyan command, if the program's transport has certificates.
	own, _ := node.Transport().(*dist.Transport)
	if c.tls != "" && own != transport && (own == nil || !own.BeyondCookie()) {
		err := fmt.Errorf("%s has no effect on the transport in service.With, so connections would not be encrypted: "+
			"set dist.Config.TLS, or leave out that transport", c.sources["tls"])
		return nil, errors.Join(err, node.Stop(context.Background()))
	}
	latency.Of(node).Enable()
	return node, nil
}

func (p *parts) describe(name string, c *config) []slog.Attr {
	attrs := []slog.Attr{slog.String("service", name)}
	add := func(key, value string) {
		if value != "" {
			attrs = append(attrs, slog.String(key, value))
		}
	}
	add("version", c.membership(name).Version)
	if p.http != nil {
		add("http", c.http)
	}
	add("tcp", c.tcp)
	add("admin", c.admin)
	if c.postgres == "" {
		add("data", c.dataDir())
	}
	return attrs
}

// inUse adds the setting to an error about a name or an address, and the remedy if that is taken.
func inUse(err error, setting string) error {
	switch {
	case errors.Is(err, epmd.ErrNameTaken):
		return fmt.Errorf("%w: a node with this name is already running on this machine: stop it, or set a different -%s", err, setting)
	case setting == "node": // its errors name what they are about
		return err
	case errno.Is(err, syscall.EADDRINUSE):
		return fmt.Errorf("%w: stop the program that uses the address, or set a different -%s", err, setting)
	}
	return fmt.Errorf("-%s: %w", setting, err)
}

// brokenOff returns the error of a failed start, or nil if the service was asked to stop meanwhile.
func (s *Service) brokenOff(ctx context.Context, err error) error {
	if ctx.Err() == nil {
		return err
	}
	logqueue.Of(s.Node).Info("stopped during startup", "error", err)
	return nil
}

// keepWatch runs the checks that poll, until ctx is done.
func (s *Service) keepWatch(ctx context.Context) {
	var checks sync.WaitGroup
	checks.Go(func() { s.drainWhileDiskFails(ctx) })
	checks.Go(func() { s.alarms.Poll(ctx) })
	checks.Wait()
}
