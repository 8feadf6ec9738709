// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/sysmon"
)

var writeUniqueSample = flag.String("write-unique-sample", "", "file to which TestBackupHasUniqueFunctions writes its backup")

func exactMail(s *signup) (string, bool) { return s.Mail, s.Mail != "" }
func lowerMail(s *signup) (string, bool) { return strings.ToLower(s.Mail), s.Mail != "" }

// sameMail is exactMail in another build.
func sameMail(s *signup) (string, bool) { return s.Mail, len(s.Mail) > 0 }

func wantError(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("got %v, want %v", err, want)
	}
}

func wantOwner(t *testing.T, ctx context.Context, index *place.UniqueIndex[string], value, want string) {
	t.Helper()
	if key, _, err := index.Find(ctx, value); key != want || err != nil {
		t.Errorf("%s belongs to %q, %v; want %q", value, key, err, want)
	}
}

// keyOn returns a key whose shard is on a node, and is not that of another key.
func keyOn(c *servicetest.Cluster, kind *place.Kind[*signup], node int, apart string) string {
	for i := 0; ; i++ {
		if key := fmt.Sprint("on", node, "-", i); kind.ShardOf(key) != kind.ShardOf(apart) {
			c.Move(kind, key, node)
			return key
		}
	}
}

func TestUniqueValuesWaitForAllNodes(t *testing.T) {
	for name, earlier := range map[string][]place.Option{
		"added":         nil,
		"from an index": {place.Index("mail", exactMail)},
		"renamed":       {place.Unique("address", exactMail)},
	} {
		t.Run(name, func(t *testing.T) {
			mail := place.Unique("mail", exactMail)
			before, after := signups(earlier...), signups(mail)
			servicetest.Run(t, 3, func(c *servicetest.Cluster) {
				must(t, signUp(c.On(0), before, "ann", "a@x", ""))
				must(t, c.Update(0, after))
				c.Move(before, "ann", 1)
				bob := keyOn(c, after, 0, "ann")
				wantError(t, signUp(c.On(0), after, bob, "a@x", ""), place.ErrIndexIncomplete)
				_, err := nodeOf(c, 0).Set(c.On(0), "signup", bob, []byte(`{"Mail":"a@x"}`), place.AnyVersion)
				wantError(t, err, place.ErrIndexIncomplete)
				must(t, signUp(c.On(0), after, bob, "", "a turn that takes no value"))

				must(t, c.Update(1, after))
				must(t, c.Update(2, after))
				wantError(t, signUp(c.On(0), after, bob, "a@x", ""), place.ErrTaken)
				must(t, signUp(c.On(0), after, bob, "b@x", ""))
			}, before)
		})
	}
}

// The node with the old name has seen its index complete, and must notice that it no longer is.
func TestRenameStopsTheOldBuildToo(t *testing.T) {
	before, after := signups(place.Unique("address", exactMail)), signups(place.Unique("mail", exactMail))
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		bob := keyOn(c, before, 1, "ann")
		must(t, signUp(c.On(1), before, "ann", "a@x", ""))
		must(t, signUp(c.On(1), before, bob, "b@x", ""))
		must(t, c.Update(0, after))
		c.Move(after, "ann", 0)
		c.Move(before, bob, 1)
		c.Pass(time.Second)
		// Indexing has left the claim of the old name, on which the other build relies.
		wantError(t, signUp(c.On(1), before, bob, "a@x", ""), place.ErrTaken)
		must(t, signUp(c.On(0), after, "ann", "a@x", "a write drops that claim"))
		c.Pass(time.Second)
		wantError(t, signUp(c.On(1), before, bob, "a@x", ""), place.ErrIndexIncomplete)
	}, before)
}

func TestRenameWithAllNodesStopped(t *testing.T) {
	var resume chan struct{} // made in the bubble, so that time passes while the backfill waits
	slowMail := func(s *signup) (string, bool) {
		if s.Slug == "stalls the backfill" {
			<-resume
		}
		return exactMail(s)
	}
	before, after := signups(place.Unique("address", exactMail)), signups(place.Unique("mail", slowMail))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		resume = make(chan struct{})
		must(t, signUp(c.On(0), before, "ann", "a@x", "stalls the backfill"))
		must(t, c.Update(0, after))
		wantError(t, signUp(c.On(0), after, "bob", "a@x", ""), place.ErrIndexIncomplete)
		close(resume)
		c.Pass(10 * time.Second) // the backfill has backed off
		wantError(t, signUp(c.On(0), after, "bob", "a@x", ""), place.ErrTaken)
	}, before)
}

func TestUniqueIndexAcrossRollback(t *testing.T) {
	for _, shards := range []int{8, 16} {
		t.Run(fmt.Sprint(shards, " shards"), func(t *testing.T) {
			mail := place.Unique("mail", exactMail)
			with, without := signups(mail), signups()
			servicetest.Run(t, 3, func(c *servicetest.Cluster) {
				must(t, signUp(c.On(0), with, "ann", "a@x", ""))
				if shards > 8 {
					_, err := nodeOf(c, 0).Reshard(c.On(0), "signup", shards)
					must(t, err)
					c.Pass(30 * time.Second)
				}
				wantOwner(t, c.On(0), mail, "new@x", "")

				must(t, c.Update(2, without))
				c.Move(without, "ann", 2)
				bob := keyOn(c, with, 0, "ann")
				must(t, signUp(c.On(2), without, "ann", "new@x", ""))
				_, _, err := mail.Find(c.On(0), "new@x")
				wantError(t, err, place.ErrIndexIncomplete)
				wantError(t, signUp(c.On(0), with, bob, "new@x", ""), place.ErrIndexIncomplete)

				must(t, c.Update(2, with))
				wantOwner(t, c.On(0), mail, "new@x", "ann")
				wantOwner(t, c.On(0), mail, "a@x", "")
				wantError(t, signUp(c.On(0), with, bob, "new@x", ""), place.ErrTaken)
				must(t, signUp(c.On(0), with, bob, "a@x", ""))
			}, with)
		})
	}
}

// alarmsOn starts the alarms of a service on a node. The result lets time pass, and returns those of a kind.
func alarmsOn(c *servicetest.Cluster, node int, kind sysmon.Kind) (after func(time.Duration) []sysmon.Alarm) {
	s := c.Service(node)
	m := sysmon.Start(s.Node)
	ctx, cancel := context.WithCancel(c.On(node))
	s.Node.AtStop(func(context.Context) { cancel() })
	go friend.Of[service.Service]().Watch(ctx, s, m)
	return func(d time.Duration) []sysmon.Alarm {
		c.Pass(d)
		return slices.DeleteFunc(m.Alarms(), func(a sysmon.Alarm) bool { return a.Kind != kind })
	}
}

func TestDuplicatesRaiseAlarm(t *testing.T) {
	before, after := signups(), signups(place.Unique("mail", exactMail))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, signUp(c.On(0), before, "ann", "a@x", ""))
		must(t, signUp(c.On(0), before, "bob", "a@x", ""))
		var alarmsAfter func(time.Duration) []sysmon.Alarm
		for _, when := range []string{"the update", "a restart"} {
			must(t, c.Update(0, after))
			alarmsAfter = alarmsOn(c, 0, "duplicate values")
			got := alarmsAfter(time.Minute)
			if len(got) != 1 || got[0].On != "signup/mail" || !strings.Contains(got[0].Advice, "banyan entity duplicates signup") {
				t.Errorf("alarms after %s: %+v", when, got)
			}
		}
		must(t, signUp(c.On(0), after, "bob", "b@x", ""))
		if got := alarmsAfter(2 * time.Minute); len(got) > 0 {
			t.Errorf("alarms after the fix: %+v", got)
		}
	}, before)
}

func TestCorrectingStatesCompletesUniqueIndex(t *testing.T) {
	before, after := signups(), signups(place.Unique("mail", exactMail))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		tooLong := strings.Repeat("x", 600)
		must(t, signUp(c.On(0), before, "ann", tooLong, ""))
		must(t, signUp(c.On(0), before, "bob", tooLong, ""))
		must(t, c.Update(0, after))
		alarmsAfter := alarmsOn(c, 0, "unique index is incomplete")
		wantError(t, signUp(c.On(0), after, "cy", "c@x", ""), place.ErrIndexIncomplete)
		if got := alarmsAfter(6 * time.Minute); len(got) != 1 {
			t.Errorf("alarms: %+v", got)
		}
		must(t, signUp(c.On(0), after, "ann", "a@x", ""))
		_, err := nodeOf(c, 0).Set(c.On(0), "signup", "bob", []byte(`{"Mail":"b@x"}`), place.AnyVersion)
		must(t, err)
		if got := alarmsAfter(3 * time.Minute); len(got) > 0 {
			t.Errorf("alarms after the fix: %+v", got)
		}
		must(t, signUp(c.On(0), after, "cy", "c@x", ""))
	}, before)
}

func TestChangedUniqueFunctionIsRefused(t *testing.T) {
	exact := signups(place.Unique("mail", exactMail))
	lower := signups(place.Unique("mail", lowerMail))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, signUp(c.On(0), exact, "ann", "Ann@x", ""))
		var findings []placehook.Finding
		_, err := friend.Of[place.Placer]().CheckStates(c.On(0), c.Service(0).DB, []place.Placed{lower},
			func(f placehook.Finding) { findings = append(findings, f) })
		if err != nil || len(findings) != 1 || findings[0].Key != "ann" || findings[0].Warning {
			t.Errorf("findings: %+v, %v", findings, err)
		}
		for range 2 { // a refused build is not recorded
			if err := c.Update(0, lower); err == nil || !strings.Contains(err.Error(), "give the index a new name") {
				t.Error(err)
			}
		}
		must(t, c.Update(0, signups(place.Unique("mail", sameMail))))
		must(t, c.Update(0, signups(place.Unique("mail_lower", lowerMail))))
	}, exact)
}

func TestChangedUniqueFunctionThatWasMissed(t *testing.T) {
	exact := signups(place.Unique("mail", exactMail))
	lower := signups(place.Unique("mail", lowerMail))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, c.Update(0, lower)) // no state shows the change yet
		must(t, c.Update(0, exact))
		must(t, signUp(c.On(0), exact, "ann", "Ann@x", ""))
		must(t, signUp(c.On(0), exact, "bob", "ann@x", ""))
		must(t, c.Update(0, lower)) // a build that has run can always start again

		must(t, signUp(c.On(0), lower, "ann", "Ann@x", "other fields can change"))
		if list, err := operatorOf(c, 0).Duplicates(c.On(0), "signup"); err != nil || len(list) != 1 || len(list[0].Keys) != 2 {
			t.Error(list, err)
		}
		must(t, signUp(c.On(0), lower, "cy", "c@x", ""))
		wantError(t, signUp(c.On(0), lower, "cy", "ANN@x", ""), place.ErrTaken)
	}, exact)
}

// TestBackupHasUniqueFunctions restores a sample of the stored format, and finds the recorded function by the refusal
// of another.
func TestBackupHasUniqueFunctions(t *testing.T) {
	mail := place.Unique("mail", exactMail)
	exact := signups(mail)
	if *writeUniqueSample != "" {
		servicetest.Run(t, 1, func(c *servicetest.Cluster) {
			must(t, signUp(c.On(0), exact, "ann", "Ann@x", ""))
			var backup bytes.Buffer
			must(t, c.Service(0).DB.Backup(c.On(0), &backup))
			must(t, os.WriteFile(*writeUniqueSample, backup.Bytes(), 0o644))
		}, exact)
	}
	sample, err := os.ReadFile("../testdata/format-5-unique.backup")
	must(t, err)
	withShop(t, 1, func(s *shop) {
		err := s.Update(0, signups(place.Unique("mail", lowerMail)))
		if err == nil || !strings.Contains(err.Error(), "give the index a new name") {
			t.Error(err)
		}
	}, restoring(sample), signups())
	servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
		ctx := c.On(0)
		wantOwner(t, ctx, mail, "Ann@x", "ann")
		_, err := banyan.Call(ctx, exact.Of("bob"), setSignup{State: signup{Mail: "Ann@x"}})
		wantError(t, err, place.ErrTaken)
	}, restoring(sample), exact)
}
