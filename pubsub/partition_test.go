// SPDX-License-Identifier: Apache-2.0

package pubsub_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/pubsub"
)

// cut closes the connection between two nodes, and prevents a new one.
func (w world) cut(a, b int) {
	w.Partition(name(a), name(b))
	w.Node(name(a)).Disconnect(banyan.Atom(name(b)))
	w.Node(name(b)).Disconnect(banyan.Atom(name(a)))
	settle()
}

func (w world) rejoin() {
	w.HealAll()
	w.Connect()
	settle()
}

func expectLag(t *testing.T, in *inbox[int], want ...int) {
	t.Helper()
	if got, _, err := in.take(); !slices.Equal(got, want) || !errors.Is(err, pubsub.ErrLagged) {
		t.Fatalf("got %v, error %v; want %v and ErrLagged", got, err, want)
	}
}

func TestPartitionReportsMissedMessages(t *testing.T) {
	fiveNodes(t, func(t *testing.T, w world) {
		missing, idle := subscribe(t, w.On(1), numbers, "a"), subscribe(t, w.On(1), numbers, "idle")
		connected := subscribe(t, w.On(2), numbers, "a")
		check(t, numbers.Publish(w.On(0), "a", 1))
		check(t, numbers.Publish(w.On(0), "idle", 1))
		settle()
		w.cut(0, 1)
		late := subscribe(t, w.On(1), numbers, "late")
		check(t, numbers.Publish(w.On(0), "a", 2))
		check(t, numbers.Publish(w.On(0), "late", 2))
		settle()
		w.rejoin()
		check(t, numbers.Publish(w.On(0), "a", 3))
		check(t, numbers.Publish(w.On(0), "idle", 3))
		pass(time.Minute)
		expectLag(t, missing, 1)
		expectLag(t, late)
		expect(t, idle, 1, 3)
		expect(t, connected, 1, 2, 3)

		again := subscribe(t, w.On(1), numbers, "a")
		w.cut(0, 1)
		w.rejoin()
		check(t, numbers.Publish(w.On(0), "a", 4))
		settle()
		expect(t, again, 4) // a loss is reported once
	})
}

func TestFirstUseDuringPartition(t *testing.T) {
	fiveNodes(t, func(t *testing.T, w world) {
		missing, idle := subscribe(t, w.On(1), numbers, "a"), subscribe(t, w.On(1), numbers, "idle")
		w.cut(0, 1)
		check(t, numbers.Publish(w.On(0), "a", 1))
		settle()
		w.rejoin()
		check(t, numbers.Publish(w.On(0), "idle", 2))
		settle()
		expectLag(t, missing)
		expect(t, idle, 2)
	})
}

func TestFirstSubscriptionDuringPartition(t *testing.T) {
	fiveNodes(t, func(t *testing.T, w world) {
		check(t, numbers.Publish(w.On(0), "other", 0))
		settle()
		w.cut(0, 1)
		missing := subscribe(t, w.On(1), numbers, "a")
		check(t, numbers.Publish(w.On(0), "a", 1))
		settle()
		w.rejoin()
		expectLag(t, missing)
	})
}

func TestMessagesInTransitAreReported(t *testing.T) {
	fiveNodes(t, func(t *testing.T, w world) {
		sent, queued := subscribe(t, w.On(1), numbers, "sent"), subscribe(t, w.On(1), numbers, "queued")
		check(t, numbers.Publish(w.On(0), "other", 0))
		settle()
		w.Partition(name(0), name(1))
		check(t, numbers.Publish(w.On(0), "sent", 1))
		settle()
		check(t, numbers.Publish(w.On(0), "queued", 1))
		settle()
		w.cut(0, 1)
		w.rejoin()
		expectLag(t, sent)
		expectLag(t, queued)
	})
}

func TestPartitionWithManyTopics(t *testing.T) {
	fiveNodes(t, func(t *testing.T, w world) {
		in := subscribe(t, w.On(1), numbers, "0")
		check(t, numbers.Publish(w.On(0), "other", 0))
		settle()
		w.cut(0, 1)
		for i := range 4097 { // the last one overflows the table
			check(t, numbers.Publish(w.On(0), fmt.Sprint(i), 1))
			if i%500 == 0 {
				settle()
			}
		}
		settle()
		w.rejoin()
		expectLag(t, in)
	})
}

func TestPublisherThatDoesNotReturn(t *testing.T) {
	for _, fate := range []string{"away", "replaced", "killed", "stopped"} {
		t.Run(fate, func(t *testing.T) {
			fiveNodes(t, func(t *testing.T, w world) {
				in, unrelated := subscribe(t, w.On(1), numbers, "a"), subscribe(t, w.On(1), numbers, "b")
				check(t, numbers.Publish(w.On(0), "a", 1))
				check(t, numbers.Publish(w.On(2), "b", 1))
				settle()
				broker, _ := w.Node(name(0)).Whereis("banyan_pubsub")
				switch fate {
				case "away":
					w.cut(0, 1)
				case "replaced":
					w.cut(0, 1)
					check(t, banyan.SendExit(w.On(0), broker, banyan.ErrKill))
					w.rejoin()
					check(t, numbers.Publish(w.On(0), "a", 3))
				case "killed":
					check(t, banyan.SendExit(w.On(0), broker, banyan.ErrKill))
				case "stopped":
					check(t, w.Node(name(0)).Stop(t.Context()))
				}
				pass(time.Minute)
				expect(t, unrelated, 1)
				if fate == "stopped" {
					expect(t, in, 1)
				} else {
					expectLag(t, in, 1)
				}
			})
		})
	}
}
