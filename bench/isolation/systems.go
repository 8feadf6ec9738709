// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

import (
	"context"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
)

// process calls a process, and returns when its handler began. from is the calling server, or nil.
type process func(from *banyan.Self, messageType int, todo work) time.Duration

type system interface {
	// spawn starts a process. next is whom it calls in a chain, or nil.
	spawn(w *world, next process) process
	close()
}

// servers runs processes on Banyan, with default settings.
type servers struct{ node *banyan.Node }

func newServers() system {
	node, err := banyan.Start("bench@127.0.0.1")
	check(err)
	return servers{node}
}

func (s servers) close() { check(s.node.Stop(context.Background())) }

type server struct {
	world *world
	next  process
}

// message is a different message type for each T.
type message[T any] struct {
	Type int
	Work work
}

func (m message[T]) Call(s *server, self *banyan.Self) (time.Duration, error) {
	return s.world.handle(self, m.Type, m.Work, s.next), nil
}

func call[T any](ctx context.Context, to banyan.Ref[*server], messageType int, todo work) time.Duration {
	began, err := banyan.Call(ctx, to, message[T]{messageType, todo}, banyan.Timeout(time.Hour))
	check(err)
	return began
}

var calls = [messageTypes]func(context.Context, banyan.Ref[*server], int, work) time.Duration{
	call[[0]byte], call[[1]byte], call[[2]byte], call[[3]byte],
}

func (s servers) spawn(w *world, next process) process {
	ref, err := banyan.SpawnState(s.node, &server{w, next})
	check(err)
	outside := s.node.Context(context.Background())
	return func(from *banyan.Self, messageType int, todo work) time.Duration {
		if from != nil {
			return calls[messageType](from, ref, messageType, todo)
		}
		return calls[messageType](outside, ref, messageType, todo)
	}
}

// goroutines runs each process as a goroutine with a channel.
type goroutines struct {
	mailboxes []chan work
	running   sync.WaitGroup
}

func newGoroutines() system { return &goroutines{} }

func (g *goroutines) spawn(w *world, next process) process {
	mailbox, replies := make(chan work, 1), make(chan time.Duration, 1)
	g.mailboxes = append(g.mailboxes, mailbox)
	g.running.Go(func() {
		for todo := range mailbox {
			replies <- w.handle(nil, 0, todo, next)
		}
	})
	return func(_ *banyan.Self, _ int, todo work) time.Duration {
		mailbox <- todo
		return <-replies
	}
}

func (g *goroutines) close() {
	for _, mailbox := range g.mailboxes {
		close(mailbox)
	}
	g.running.Wait()
}
