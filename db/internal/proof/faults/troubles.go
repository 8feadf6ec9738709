// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan/internal/backoff"
)

// troubles cost a node its replicas, or its place in the database. They come in turns, each when the fleet is whole.
var troubles = []struct {
	kind string
	// alone: the network has no fault meanwhile. A copy of a folder is a voter that has forgotten its word, and the
	// others must hear each other to notice.
	alone bool
	cause func(s *seat, ctx context.Context, rng *rand.Rand) error
}{
	{"folder put back", true, (*seat).putBack},
	{"expelled", false, (*seat).expel},
	{"copied folder", true, (*seat).startCopy},
	{"broken installations", false, (*seat).breakInstallations},
	{"leave", false, func(s *seat, _ context.Context, _ *rand.Rand) error { s.leave(); return nil }},
	{"lost disk", false, (*seat).loseDisk},
}

// trouble brings the next one on a node.
func (n *nemesis) trouble(ctx context.Context, rng *rand.Rand, s *seat) {
	t := troubles[n.troubles%len(troubles)]
	n.troubles++
	ctx = context.WithoutCancel(ctx) // each ends by itself, and must not be left half done
	if t.alone {
		n.networkFault.Lock()
		defer n.networkFault.Unlock()
		backoff.Sleep(ctx, noticeTime)
	}
	n.begin(t.kind, "n%d", s.n)
	err := t.cause(s, ctx, rng)
	if err == nil && t.alone {
		backoff.Sleep(ctx, noticeTime)
		err = n.f.until(ctx, time.Minute, "the fleet is whole again", n.whole)
	}
	if err != nil {
		n.f.crash("%s, n%d: %v", t.kind, s.n, err)
	}
	n.troubled = now()
}

// noticeTime is enough for nodes to notice that one has come or gone, and to elect leaders.
const noticeTime = 4 * time.Second

// loseDisk has the node start with an empty folder, after a while.
func (s *seat) loseDisk(ctx context.Context, rng *rand.Rand) error {
	s.kill()
	defer s.release()
	backoff.Sleep(ctx, between(rng, 100*time.Millisecond, 6*time.Second))
	return s.disk.lose()
}

// copyFolder restarts the node, and copies its folder in between. The copy knows nothing of the new life.
func (s *seat) copyFolder(ctx context.Context) (dir string, err error) {
	dir = filepath.Join(s.f.root, "copy")
	s.kill()
	err = errors.Join(os.RemoveAll(dir), os.CopyFS(dir, os.DirFS(s.disk.data())))
	s.release()
	backoff.Sleep(ctx, noticeTime)
	return dir, errors.Join(err, s.f.until(ctx, time.Minute, "it serves again", s.f.allReady([]*seat{s})))
}

// putBack has the node start with its folder of some seconds ago.
func (s *seat) putBack(ctx context.Context, rng *rand.Rand) error {
	dir, err := s.copyFolder(ctx)
	if err != nil {
		return err
	}
	backoff.Sleep(ctx, between(rng, time.Second, 3*time.Second))
	s.kill()
	defer s.release()
	backoff.Sleep(ctx, noticeTime)
	return errors.Join(s.disk.lose(), os.CopyFS(s.disk.data(), os.DirFS(dir)))
}

// startCopy starts a second node on a copy of the folder. It must be refused, with the name of the first.
func (s *seat) startCopy(ctx context.Context, _ *rand.Rand) error {
	dir, err := s.copyFolder(ctx)
	if err != nil {
		return err
	}
	s.mu.Lock()
	p, err := s.startNode("copy@"+host(s.n), dir)
	s.mu.Unlock()
	if err != nil {
		return err
	}
	defer p.Kill()
	select {
	case <-p.up:
		return errors.New("the copy serves beside its original")
	case <-time.After(time.Minute):
		return errors.New("the copy is not refused")
	case <-p.Done():
	}
	log, err := os.ReadFile(p.Command.LogFile)
	if err == nil && !strings.Contains(string(log), "is a copy of the one that node "+string(s.f.name(s.n))) {
		err = errors.New("the copy has ended for another reason: see " + p.Command.LogFile)
	}
	return err
}

// expel has the node removed while it is stopped. It goes on for a while, with its clients, and then joins as another.
func (s *seat) expel(ctx context.Context, rng *rand.Rand) error {
	s.pause(true)
	backoff.Sleep(ctx, noticeTime)
	neighbour := s.f.seats[s.n%nodesN+1]
	err := s.f.until(ctx, time.Minute, "it is removed", func() bool {
		answer, _ := neighbour.ask("remove "+string(s.f.name(s.n)), 2*patience)
		return answer == "ok"
	})
	s.pause(false)
	backoff.Sleep(ctx, between(rng, 2*time.Second, 6*time.Second))
	return errors.Join(err, s.loseDisk(ctx, rng))
}

// breakInstallations empties the node's folder, and kills it several times while it takes snapshots in. Each time
// another node is stopped, so that groups change their leaders.
func (s *seat) breakInstallations(ctx context.Context, rng *rand.Rand) error {
	if err := s.loseDisk(ctx, rng); err != nil {
		return err
	}
	imports := func() []string {
		files, _ := filepath.Glob(filepath.Join(s.disk.data(), "*", "import-*")) // the pattern is good
		return files
	}
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	var left []string // by the process that was killed
	for kills := 0; kills < 3 && backoff.Sleep(ctx, 200*time.Microsecond); {
		if !slices.ContainsFunc(imports(), func(f string) bool { return !slices.Contains(left, f) }) {
			continue
		}
		s.kill()
		kills, left = kills+1, imports()
		s.f.say("n%d is killed with %d snapshots unfinished", s.n, len(left))
		other := s.f.seats[(s.n+rng.IntN(nodesN-1))%nodesN+1]
		other.pause(true)
		backoff.Sleep(ctx, noticeTime/2)
		other.pause(false)
		s.release()
	}
	return nil
}
