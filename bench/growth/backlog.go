// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/place"
)

const ranPrefix = "ran job"

// backlogRun has each node in a cgroup of its own, where the kernel kills it if it exceeds its memory.
type backlogRun struct {
	cluster
	cgroups []string

	mu  sync.Mutex
	ran map[string]bool
}

func backlog(ctx context.Context) error {
	b := &backlogRun{ran: map[string]bool{}}
	for i := range nodes {
		dir, err := newMemoryGroup(fmt.Sprintf("banyan-growth-%d-%d", os.Getpid(), i), int64(*memory)<<20)
		defer os.Remove(dir)
		if err != nil {
			return fmt.Errorf("create a cgroup: %w", err)
		}
		b.cgroups = append(b.cgroups, dir)
	}
	return withCluster(nil, func(c cluster) error {
		b.cluster = c
		return b.run(ctx)
	})
}

func (b *backlogRun) run(ctx context.Context) error {
	total := *jobs / jobsPerKey * jobsPerKey
	for _, step := range []struct {
		name    string
		do      func(context.Context) error
		waiting int
	}{
		{"Start", b.start, 0},
		{"Add the jobs", b.fill, total},
		{"Kill a node", b.killOne, total},
		{"Restart all", b.restart, total},
		{"Run the jobs", b.resume, 0},
	} {
		began := time.Now()
		err := step.do(ctx)
		if err == nil {
			err = b.await(ctx, "/waiting", step.waiting)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
		fmt.Printf("| %s | %.0f s | %d MiB |\n", step.name, time.Since(began).Seconds(), b.peak()>>10)
	}
	return b.group.Await(ctx, "every job", func(context.Context) error {
		b.mu.Lock()
		defer b.mu.Unlock()
		if len(b.ran) != total {
			return fmt.Errorf("%d of %d jobs have run", len(b.ran), total)
		}
		return nil
	})
}

func (b *backlogRun) start(ctx context.Context) error {
	for i, n := range b.Nodes {
		command := b.command
		enter := []string{"sh", "-c", `echo $$ >"$0/cgroup.procs" && exec "$@"`, b.cgroups[i]}
		command.Args = slices.Concat(enter, command.Args)
		command.Consume = b.noteJob
		if err := n.Start(command); err != nil {
			return err
		}
	}
	return b.await(ctx, "/shards", kinds*defaultShards) // a node that was down copies gigabytes before it is ready
}

func (b *backlogRun) noteJob(line string) bool {
	number, ok := strings.CutPrefix(line, ranPrefix)
	if ok {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.ran[number] = true
	}
	return ok
}

// insist repeats a request until it succeeds.
func (b *backlogRun) insist(ctx context.Context, node int, path string) error {
	return b.group.Await(ctx, path, func(ctx context.Context) error {
		_, err := ask(ctx, b.Nodes[node], path)
		return err
	})
}

func (b *backlogRun) fill(ctx context.Context) error {
	if err := b.insist(ctx, 0, "/pause"); err != nil {
		return err
	}
	backoff.Sleep(ctx, settleTime)
	keys := keysByShard(*jobs / jobsPerKey)
	const clients = 6
	errs := make([]error, clients)
	var requests sync.WaitGroup
	for client := range clients {
		requests.Go(func() {
			for i := client; i < len(keys) && errs[client] == nil; i += clients {
				errs[client] = b.insist(ctx, client%nodes, fmt.Sprint("/notify/", keys[i]))
			}
		})
	}
	requests.Wait()
	return cmp.Or(errs...)
}

// keysByShard returns the keys below n in an order that saves the database most compactions.
func keysByShard(n int) []int {
	kind := place.Entities("user0", newUser, place.Transactional(), place.Shards(defaultShards))
	shards := make([][]int, defaultShards)
	for key := range n {
		shard := kind.ShardOf(strconv.Itoa(key))
		shards[shard] = append(shards[shard], key)
	}
	return slices.Concat(shards...)
}

func (b *backlogRun) killOne(context.Context) error {
	b.Nodes[nodes-1].Kill()
	return nil
}

func (b *backlogRun) restart(ctx context.Context) error {
	for _, n := range b.Nodes {
		n.Kill()
	}
	return b.start(ctx)
}

func (b *backlogRun) resume(ctx context.Context) error { return b.insist(ctx, 0, "/resume") }

// peak returns the most resident memory, in KiB, that a running node has had.
func (b *backlogRun) peak() (most int) {
	for _, n := range b.Nodes {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.PID())) // empty for one that was killed
		_, rest, _ := strings.Cut(string(status), "VmHWM:")
		var size int
		if _, err := fmt.Sscan(rest, &size); err == nil {
			most = max(most, size)
		}
	}
	return most
}

// newMemoryGroup works with both versions of cgroups.
func newMemoryGroup(name string, bytes int64) (dir string, _ error) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	dir, file := filepath.Join("/sys/fs/cgroup", name), "memory.max"
	if _, rest, v1 := strings.Cut(string(own), ":memory:"); v1 {
		parent, _, _ := strings.Cut(rest, "\n")
		dir, file = filepath.Join("/sys/fs/cgroup/memory", parent, name), "memory.limit_in_bytes"
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		return "", err
	}
	return dir, os.WriteFile(filepath.Join(dir, file), strconv.AppendInt(nil, bytes, 10), 0)
}
