// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/statem"
	"github.com/banyan-go/banyan/workflow"
)

type (
	subscriber struct {
		Name, Email, City string
		Notes             place.Map[string, string]
		Greetings         int
	}
	// greet is only for a subscriber that exists.
	greet      struct{ Text string }
	greetCall  struct{}
	echoCall   struct{ Text string }
	wakeMember struct{ Text string }
)

func init() {
	banyan.RegisterCall[handle[subscriber]]("%handle")
	banyan.RegisterCast[greet]("%subscriber_greet")
	banyan.RegisterCall[greetCall]("%subscriber_greet_call")
	banyan.RegisterCall[echoCall]("%subscriber_echo")
	place.RegisterReminder[wakeMember]("%subscriber_wake")
}

func (greet) IfExists() bool { return true }

func (greet) Cast(s *subscriber, _ *banyan.Self) error {
	s.Greetings++
	return nil
}

func (greetCall) IfExists() bool { return true }

func (greetCall) Call(s *subscriber, _ *banyan.Self) (int, error) {
	s.Greetings++
	return s.Greetings, nil
}

func (m echoCall) Call(s *subscriber, _ *banyan.Self) (string, error) {
	s.Greetings++
	return m.Text, nil
}

func (wakeMember) Cast(s *subscriber, _ *banyan.Self) error {
	s.Greetings++
	return nil
}

func TestLateMessageDoesNotRecreateEntity(t *testing.T) {
	needs.Time(t)
	reminding := func(_ context.Context, self *banyan.Self) (*subscriber, error) {
		return &subscriber{Name: "new"}, place.Remind(self, "welcome", time.Now().Add(time.Hour), wakeMember{})
	}
	for name, subscribers := range map[string]*place.Kind[*subscriber]{
		"transactional":          place.Entities("subscriber", zeroState[subscriber], place.Transactional()),
		"saved":                  place.Entities("subscriber", zeroState[subscriber], place.Saved()),
		"constructor's reminder": place.Entities("subscriber", reminding, place.Transactional()),
	} {
		t.Run(name, func(t *testing.T) {
			slow := place.Jobs("slow", func(ctx context.Context, _ string) error {
				pass(10 * time.Second)
				return place.Reply(ctx, greet{})
			})
			servicetest.Run(t, 3, func(c *servicetest.Cluster) {
				ctx := c.On(0)
				for _, key := range []string{"stays", "leaves"} {
					must(t, turnOf(ctx, subscribers.Of(key), func(s *subscriber, self *banyan.Self) error {
						s.Name = key
						return slow.Add(self, "")
					}))
				}
				must(t, subscribers.Delete(ctx, "leaves"))
				for key, want := range map[string]error{"stays": nil, "leaves": place.ErrNoEntity, "never": place.ErrNoEntity} {
					to := subscribers.Of(key)
					inTurn(t, c, funds.Of("a"), func(self *banyan.Self) error { return place.Post(self, to, greet{}) })
					must(t, banyan.Cast(ctx, to, greet{}))
					for node := range 3 {
						if _, err := banyan.Call(c.On(node), to, greetCall{}, place.Once("greet")); !errors.Is(err, want) {
							t.Errorf("a call to %q returned %v, want %v", key, err, want)
						}
					}
				}
				c.Pass(time.Minute)
				if s, _, err := subscribers.Peek(ctx, "stays"); err != nil || s.Greetings != 4 {
					t.Errorf("got %+v, %v, want a reply, a post, a cast and a call", s, err)
				}
				c.Pass(2 * time.Hour)
				for key, err := range nodeOf(c, 0).Keys(ctx, "subscriber", "", "") {
					if key != "stays" {
						t.Errorf("got the key %q, %v", key, err)
					}
				}
				if letters := lettersBySender(t, ctx); len(letters) > 0 {
					t.Errorf("got the dead letters %+v", letters)
				}
			}, subscribers, funds, slow)
		})
	}
}

type (
	signUpMachine struct {
		statem.Machine[string] `place:"-"`
		Steps                  int
	}
	beginSignUp   struct{}
	confirmSignUp struct{}
)

func (beginSignUp) Call(s *signUpMachine, _ *banyan.Self) (bool, error) {
	s.Steps++
	statem.Insert(s, confirmSignUp{})
	return true, nil
}

func (confirmSignUp) IfExists() bool { return true }

func (confirmSignUp) Cast(s *signUpMachine, _ *banyan.Self) error {
	s.Steps++
	return nil
}

func TestEntityExistsInTheTurnThatCreatesIt(t *testing.T) {
	banyan.RegisterCall[beginSignUp]("%machine_sign_up")
	banyan.RegisterCast[confirmSignUp]("%machine_confirm")
	machines := place.Entities("machine", func(context.Context, *banyan.Self) (*signUpMachine, error) {
		return &signUpMachine{Machine: statem.In("new")}, nil
	}, place.Transactional())
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		_, err := banyan.Call(c.On(0), machines.Of("a"), beginSignUp{})
		must(t, err)
		c.Pass(time.Second)
		if s, found, err := machines.Peek(c.On(0), "a"); !found || s.Steps != 2 {
			t.Errorf("got %+v, %v, want both steps", s, err)
		}
	}, machines)
}

// TestErasureFollowsTheManual puts a text into each place that docs/backups.md lists, and checks when it leaves.
func TestErasureFollowsTheManual(t *testing.T) {
	needs.Time(t)
	const key = "<key>"
	history := place.Log[string]("history")
	subscribers := place.Entities("subscriber", zeroState[subscriber], place.Transactional(), place.Shards(1), history,
		place.Unique("email", func(s *subscriber) (string, bool) { return s.Email, s.Email != "" }),
		place.Index("city", func(s *subscriber) (string, bool) { return s.City, true }))
	mail := place.Jobs("mail", func(_ context.Context, text string) error {
		if text == "<dead letter>" {
			return place.Permanent(errors.New("no such address"))
		}
		return nil
	})
	welcome := workflow.Define("welcome", func(*workflow.Run, string) (bool, error) { return true, nil })
	var sink pickySink
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		ctx, operator := c.On(0), nodeOf(c, 0)
		left := map[string]bool{}
		for _, text := range []string{key, "<state>", "<unique>", "<index>", "<map>", "<reminder>", "<entry>", "<receipt>",
			"<delayed job>", "<named job>", "<dead letter>", "<run>"} {
			left[text] = true
		}
		expectGone := func(step string, texts ...string) {
			t.Helper()
			c.Pass(time.Minute)
			for _, text := range texts {
				left[text] = false
			}
			rows := backUp(t, c)
			for _, text := range slices.Sorted(maps.Keys(left)) {
				if stored := bytes.Contains(rows, []byte(text)); stored != left[text] {
					t.Errorf("after %s: %s is stored: %v", step, text, stored)
				}
			}
		}

		must(t, operator.PauseJobs(ctx, "consumer/sink"))
		c.Pass(10 * time.Second)
		must(t, turnOf(ctx, subscribers.Of(key), func(s *subscriber, self *banyan.Self) error {
			s.Name, s.Email, s.City = "<state>", "<unique>", "<index>"
			s.Notes.Set("note", "<map>")
			return errors.Join(
				place.Remind(self, "wake", time.Now().Add(1000*time.Hour), wakeMember{"<reminder>"}),
				history.Append(self, "<entry>"),
				mail.Add(self, "<delayed job>", place.After(3*time.Hour)),
				mail.Add(self, "<named job>", place.After(1000*time.Hour), place.Named("renewal")),
				mail.Add(self, "<dead letter>"),
				welcome.Start(self, "run", "<run>"))
		}))
		_, err := banyan.Call(ctx, subscribers.Of(key), echoCall{"<receipt>"}, place.Once("echo"))
		must(t, err)
		expectGone("the writes")

		must(t, turnOf(ctx, subscribers.Of(key), func(_ *subscriber, self *banyan.Self) error {
			return errors.Join(place.Cancel(self, "renewal"), place.Delete(self))
		}))
		expectGone("the deletion", "<state>", "<unique>", "<index>", "<map>", "<reminder>", "<named job>")

		must(t, operator.ResumeJobs(ctx, "consumer/sink"))
		expectGone("the consumer has caught up", "<entry>")

		must(t, operator.DiscardDeadLetter(ctx, lettersBySender(t, ctx)["subscriber:"+key].ID))
		expectGone("the discard", "<dead letter>")

		must(t, welcome.Of("run").Delete(ctx))
		expectGone("the deletion of the run", "<run>")

		c.Pass(3 * time.Hour)
		expectGone("the last job", "<delayed job>", key)

		c.Pass(24 * time.Hour)
		expectGone("a day", "<receipt>")
	}, subscribers, mail, welcome, history.Consume("sink", sink.load), servicetest.FewShards())
}
