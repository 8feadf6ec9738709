// SPDX-License-Identifier: Apache-2.0

package banyan_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
)

// ofKind is a different message type for each T.
type ofKind[T any] struct{ N int }

func (m ofKind[T]) number() int { return m.N }

type numberedMessage interface{ number() int }

type receivedType struct {
	make    func(n int) numberedMessage
	all     banyan.Matcher
	even    banyan.Matcher
	matches func(numberedMessage) bool
}

func typeToReceive[T any]() receivedType {
	return receivedType{
		make:    func(n int) numberedMessage { return ofKind[T]{n} },
		all:     banyan.OfType[ofKind[T]](),
		even:    banyan.When(func(m ofKind[T]) bool { return m.N%2 == 0 }),
		matches: func(m numberedMessage) bool { _, ok := m.(ofKind[T]); return ok },
	}
}

// Receive remembers where its backlog has no message of a type. It must still take the oldest that matches, with more
// types than it remembers.
func TestReceiveBehindBacklogMatchesModel(t *testing.T) {
	types := []receivedType{
		typeToReceive[[0]byte](), typeToReceive[[1]byte](), typeToReceive[[2]byte](), typeToReceive[[3]byte](),
		typeToReceive[[4]byte](), typeToReceive[[5]byte](), typeToReceive[[6]byte](), typeToReceive[[7]byte](),
		typeToReceive[[8]byte](), typeToReceive[[9]byte](), typeToReceive[[10]byte](),
	}
	for seed := range uint64(10) {
		bubble(t, func(t *testing.T, n *banyan.Node) {
			result := make(chan error)
			_, err := banyan.Go(n, func(self *banyan.Self) error {
				result <- receiveAtRandom(self, seed, types[:2+seed])
				return nil
			})
			if err == nil {
				err = <-result
			}
			if err != nil {
				t.Errorf("seed %d: %v", seed, err)
			}
		})
	}
}

func receiveAtRandom(self *banyan.Self, seed uint64, types []receivedType) error {
	r := newRand(seed)
	var queue []numberedMessage
	for step := range 3000 {
		if r.IntN(10) < []int{6, 3}[step/500%2] {
			m := types[r.IntN(1+r.IntN(len(types)))].make(step) // the last types are rare
			queue = append(queue, m)
			if err := banyan.Send(self, self.PID(), m); err != nil {
				return err
			}
			continue
		}
		all, even := types[r.IntN(len(types))], types[r.IntN(len(types))]
		got, _ := self.Receive(banyan.Within(self, time.Millisecond), all.all, even.even)
		i := slices.IndexFunc(queue, func(m numberedMessage) bool { return all.matches(m) || even.matches(m) && m.number()%2 == 0 })
		var want numberedMessage
		if i >= 0 {
			want = queue[i]
			queue = slices.Delete(queue, i, i+1)
		}
		if got, _ := got.(numberedMessage); got != want {
			return fmt.Errorf("step %d: got %#v, want %#v", step, got, want)
		}
	}
	return nil
}
