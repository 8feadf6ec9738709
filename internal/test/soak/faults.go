// SPDX-License-Identifier: Apache-2.0

//go:build linux

package soak

import (
	"context"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/banyan-go/banyan/internal/test/firewall"
	"github.com/banyan-go/banyan/internal/test/harness"
)

// A fault lasts until driver.heal undoes it.
type fault struct {
	inject   func(d *driver, victim int) error
	stores   []string // to which it applies; nil for all
	graceful bool
	network  bool // it needs the firewall
	optional bool // it is injected only on request
}

var faults = map[string]fault{
	"kill":      {inject: (*driver).kill},
	"killall":   {inject: (*driver).killAll},
	"pause":     {inject: (*driver).pause},
	"partition": {inject: (*driver).partition, network: true},
	"drain":     {inject: (*driver).drain, graceful: true},
	"rolling":   {inject: (*driver).roll, graceful: true},
	"upgrade":   {inject: (*driver).upgrade, graceful: true, optional: true},
	"grow":      {inject: (*driver).grow, graceful: true, optional: true},
	"reshard":   {inject: (*driver).reshard, graceful: true, optional: true},
	"replace":   {inject: (*driver).replace, stores: sqlStores},
	"loss":      {inject: (*driver).losePackets, stores: sqlStores, network: true},
	"restart":   {inject: (*driver).restartPrimary, stores: []string{"postgres", "pgbouncer"}},
	"promote":   {inject: (*driver).promote, stores: []string{"postgres"}},
	"dbkill":    {inject: (*driver).killCockroach, stores: []string{"cockroach"}},
}

func (f fault) appliesTo(store string) bool {
	return f.stores == nil || slices.Contains(f.stores, store)
}

// DefaultFaults returns the faults of a store, except those that change the program or the size of the cluster.
func DefaultFaults(store string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(faults)), func(name string) bool {
		return faults[name].optional || !faults[name].appliesTo(store)
	})
}

func (d *driver) kill(i int) error {
	d.Nodes[i].Kill()
	return nil
}

func (d *driver) killAll(int) error {
	d.KillAll()
	return nil
}

func (d *driver) pause(i int) error {
	d.Nodes[i].Signal(syscall.SIGSTOP)
	return nil
}

// partition drops what a node sends, except to its HTTP clients and the provider.
func (d *driver) partition(i int) error {
	return firewall.Partition(i, d.Nodes[i].Port, d.providerPort)
}

// drain fails unless the node exits with status 0.
func (d *driver) drain(i int) error { return d.Nodes[i].Stop(syscall.SIGTERM, time.Minute) }

// roll restarts each node in turn.
func (d *driver) roll(int) error {
	for i := range d.Nodes {
		if err := errors.Join(d.drain(i), d.heal()); err != nil {
			return err
		}
	}
	return nil
}

// upgrade rolls out the next version, and rolls it back.
func (d *driver) upgrade(int) error {
	if d.setup.NextEnv == nil {
		return errors.New("the workload has no next version")
	}
	current := d.Command
	d.Command = current.WithEnv(d.setup.NextEnv...)
	if err := d.roll(0); err != nil {
		return err
	}
	d.Command = current
	return d.roll(0)
}

func (d *driver) grow(int) error {
	if len(d.Nodes) < grownNodes {
		d.Add()
	}
	return nil
}

// replace kills all nodes, which come back under new names.
func (d *driver) replace(int) error {
	d.KillAll()
	for _, n := range d.Nodes {
		n.Name = strings.Replace(n.Name, "@", "x@", 1)
	}
	return nil
}

// reshard asks for twice as many shards, at most three times, and does not wait: the next faults hit the splits.
func (d *driver) reshard(int) error {
	// The command's error is ignored below, so first make sure that it can reach the node.
	node, err := d.connect()
	if err != nil {
		return err
	}
	_ = node.Stop(context.Background())
	d.splits = min(d.splits+1, 3)
	_ = d.awaitShards(time.Second) // it is refused while an earlier one is under way
	return nil
}

func (d *driver) awaitShards(limit time.Duration) (err error) {
	for kind, shards := range d.setup.Kinds {
		_, failed := harness.Cmd(filepath.Join(d.Dir, "banyan"), "entity", "reshard", kind, strconv.Itoa(shards<<d.splits),
			"--node", d.Nodes[0].Name, "--cookie-file", d.CookieFile, "--epmd-port", strconv.Itoa(d.EPMDPort),
			"--timeout", limit.String()).Run(d.ctx)
		err = errors.Join(err, failed)
	}
	return err
}

// heal undoes any fault, and waits until all nodes are ready.
func (d *driver) heal() error {
	err := errors.Join(d.Crashed(), d.startStoppedServer())
	if firewall.Isolated() {
		err = errors.Join(err, firewall.Heal())
	}
	for i, n := range d.Nodes {
		if n.Running() {
			n.Signal(syscall.SIGCONT)
			continue
		}
		command := d.Command
		command.LogFile = LogFile(d.Cluster, i)
		if firewall.Isolated() {
			command.User = &harness.User{GID: firewall.FirstGroup + i}
		}
		err = errors.Join(err, n.Start(command))
	}
	if err != nil {
		return err
	}
	if err := d.Ready(d.ctx); err != nil || d.setup.OnReady == nil {
		return err
	}
	return d.setup.OnReady(d.ctx, d.client)
}
