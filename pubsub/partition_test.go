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

// connectAll connects a node that was started later to the first five.
func (w world) connectAll(node int) {
	for i := range 5 {
		check(w.t, w.Node(name(node)).Connect(w.t.Context(), banyan.Atom(name(i))))
	}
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
				in, untouched := subscribe(t, w.On(1), numbers, "a"), subscribe(t, w.On(1), numbers, "b")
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
				if fate == "stopped" {
					expect(t, in, 1)
					expect(t, untouched, 1)
				} else {
					expectLag(t, in, 1)
					expectLag(t, untouched, 1) // its first message there may have been in transit
				}
			})
		})
	}
}

func TestPublisherThatStopsBeforeItsMessagesAreTaken(t *testing.T) {
	fiveNodes(t, func(t *testing.T, w world) {
		slow, idle := subscribe(t, w.On(1), numbers, "a"), subscribe(t, w.On(1), numbers, "idle")
		quick := subscribe(t, w.On(2), numbers, "a")
		check(t, numbers.Publish(w.On(0), "a", 1))
		settle()
		check(t, pubsub.StallBroker(w.Node(name(1)), 20*time.Second))
		for _, n := range []int{2, 3} { // the first is in flight, and the second queued
			check(t, numbers.Publish(w.On(0), "a", n))
			settle()
		}
		check(t, w.Node(name(0)).Stop(t.Context()))
		pass(time.Minute)
		if got, _, err := slow.take(); slices.Contains(got, 3) || !errors.Is(err, pubsub.ErrLagged) {
			t.Errorf("got %v, error %v; want ErrLagged before 3", got, err)
		}
		expect(t, idle)
		expect(t, quick, 1, 2, 3)
	})
}

func TestFirstMessageOfANodeThatCrashes(t *testing.T) {
	fiveNodes(t, func(t *testing.T, w world) {
		in := subscribe(t, w.On(1), numbers, "a")
		subscribe(t, w.On(0), numbers, "other")
		w.Partition(name(0), name(1))
		check(t, numbers.Publish(w.On(0), "a", 1))
		settle()
		w.PowerOff(name(0))
		pass(5 * time.Minute)
		expectLag(t, in)
	})
}

func TestMessagesBeforeTheFirstConnection(t *testing.T) {
	fiveNodes(t, func(t *testing.T, w world) {
		missing, idle := subscribe(t, w.On(1), numbers, "a"), subscribe(t, w.On(1), numbers, "idle")
		w.Start(name(5))
		check(t, numbers.Publish(w.On(0), "old", 1))
		check(t, numbers.Publish(w.On(5), "a", 1))
		settle()
		later := subscribe(t, w.On(1), numbers, "a")
		old, current := subscribe(t, w.On(5), numbers, "old"), subscribe(t, w.On(5), numbers, "current")
		check(t, numbers.Publish(w.On(0), "current", 1))
		settle()
		w.connectAll(5)
		for _, topic := range []string{"a", "idle", "old"} {
			check(t, numbers.Publish(w.On(0), topic, 2))
		}
		pass(time.Minute)
		expectLag(t, missing)
		expectLag(t, current)
		for _, in := range []*inbox[int]{later, idle, old} { // they have missed nothing
			expect(t, in, 2)
		}
	})
}

func TestJoinOfABusyTopicIsNoLoss(t *testing.T) {
	fiveNodes(t, func(t *testing.T, w world) {
		stop := make(chan struct{})
		defer close(stop)
		go func() {
			for {
				select {
				case <-stop:
					return
				case <-time.After(100 * time.Microsecond):
					_ = numbers.Publish(w.On(0), "a", 1)
				}
			}
		}()
		w.Start(name(5))
		w.connectAll(5)
		inboxes := []*inbox[int]{subscribe(t, w.On(5), numbers, "a"), subscribe(t, w.On(1), numbers, "a")}
		settle()
		for _, in := range inboxes {
			if got, done, err := in.take(); len(got) == 0 || done {
				t.Errorf("got %d messages: %v", len(got), err)
			}
		}
	})
}

func TestSubscriptionThatANodeLearnsOfLate(t *testing.T) {
	fiveNodes(t, func(t *testing.T, w world) {
		subscribe(t, w.On(1), numbers, "other")
		check(t, numbers.Publish(w.On(0), "idle", 1))
		settle()
		w.Partition(name(0), name(1)) // the connection stalls, and stays open
		missing, idle := subscribe(t, w.On(1), numbers, "a"), subscribe(t, w.On(1), numbers, "idle")
		check(t, numbers.Publish(w.On(0), "a", 1))
		settle()
		w.HealAll()
		pass(time.Minute)
		expectLag(t, missing)
		expect(t, idle)
	})
}
