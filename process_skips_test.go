// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"math/rand/v2"
	"slices"
	"testing"
)

type numbered[T any] struct{ N int }

// counting counts the messages that a matcher is shown.
type counting struct {
	Matcher
	seen *int
}

func (c counting) hasType(m any) bool { *c.seen++; return c.Matcher.hasType(m) }

func (c counting) match(m any) bool { *c.seen++; return c.Matcher.match(m) }

func sendToSelf(t *testing.T, self *Self, m any) {
	if err := Send(self, self.PID(), m); err != nil {
		t.Error(err)
	}
}

// An atom might be a record, and a late reply has the right type. Neither makes Receive scan the backlog again.
func TestReceiveSkipsABacklogBehindRejectedMessages(t *testing.T) {
	const backlog = 1000
	inPlainProcess(t, func(t *testing.T, self *Self) {
		sendToSelf(t, self, Atom("tick"))
		for i := range backlog {
			sendToSelf(t, self, numbered[string]{i})
			if i%300 == 0 {
				sendToSelf(t, self, numbered[int]{-1})
			}
		}
		seen := 0
		for i := range backlog {
			sendToSelf(t, self, numbered[int]{i})
			m, err := self.Receive(self, counting{When(func(r numbered[int]) bool { return r.N == i }), &seen})
			if m != (numbered[int]{i}) || err != nil {
				t.Errorf("got %v, %v", m, err)
			}
		}
		if seen > 20*backlog {
			t.Errorf("the matcher has seen %d messages", seen)
		}
	})
}

// messageType makes messages, and a matcher for those whose number is a multiple of another.
type messageType struct {
	make    func(int) any
	matcher func(divisor int) Matcher
}

func typeOfMessage[T any]() messageType {
	return messageType{
		func(n int) any { return numbered[T]{n} },
		func(divisor int) Matcher { return When(func(m numbered[T]) bool { return m.N%divisor == 0 }) },
	}
}

// There are more types, and more rejected messages, than the queue remembers.
func TestSkippingReceiveTakesTheOldestMatch(t *testing.T) {
	types := []messageType{
		typeOfMessage[int](), typeOfMessage[int8](), typeOfMessage[int16](), typeOfMessage[int32](),
		typeOfMessage[int64](), typeOfMessage[uint](), typeOfMessage[uint8](), typeOfMessage[uint16](),
		typeOfMessage[string](), typeOfMessage[bool](),
	}
	for seed := range uint64(30) {
		random := rand.New(rand.NewPCG(seed, 0))
		types := types[:2+random.IntN(len(types)-1)]
		inPlainProcess(t, func(t *testing.T, self *Self) {
			var model []any
			for n := range 2000 {
				var m any = Atom("tick")
				if random.IntN(200) > 0 {
					m = types[random.IntN(len(types))].make(n)
				}
				sendToSelf(t, self, m)
				model = append(model, m)
				for range random.IntN(3) {
					var match []Matcher
					for range 1 + random.IntN(3) {
						match = append(match, types[random.IntN(len(types))].matcher(1+random.IntN(int(seed)+1)))
					}
					want := slices.IndexFunc(model, func(m any) bool {
						return slices.ContainsFunc(match, func(f Matcher) bool { return f.match(m) })
					})
					if want < 0 {
						continue
					}
					if got, err := self.Receive(self, match...); got != model[want] || err != nil {
						t.Errorf("seed %d: got %#v, %v, want %#v", seed, got, err, model[want])
						return
					}
					model = slices.Delete(model, want, want+1)
				}
			}
		})
	}
}
