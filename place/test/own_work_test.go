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
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

type courierLog struct{ Got []string }

// courierNote has no method IfExists.
type courierNote struct{ Text string }

func init() {
	banyan.RegisterCall[handle[courierLog]]("%handle")
	place.RegisterReminder[courierNote]("%courier_note")
}

func (m courierNote) Cast(l *courierLog, _ *banyan.Self) error {
	l.Got = append(l.Got, m.Text)
	return nil
}

// ownWork is a kind whose work comes back to it after a minute.
type ownWork struct {
	kind *place.Kind[*courierLog]
	job  *place.Job[string]
}

func newOwnWork(mode place.Option) ownWork {
	job := place.Jobs("errand", func(ctx context.Context, text string) error {
		if text == "failure" {
			return place.Permanent(errDeclined)
		}
		return place.Reply(ctx, courierNote{text})
	}, place.OnFailure(func(text string, _ error) courierNote { return courierNote{text} }))
	return ownWork{place.Entities("courier", zeroState[courierLog], mode, place.Shards(1)), job}
}

// begin adds the work for three keys, without changing their states. Only "stays" is not deleted.
func (w ownWork) begin(t *testing.T, c *servicetest.Cluster) {
	t.Helper()
	later := place.After(time.Minute)
	for _, key := range []string{"stays", "deleted", "deletes itself"} {
		must(t, turnOf(c.On(0), w.kind.Of(key), func(_ *courierLog, self *banyan.Self) error {
			err := errors.Join(w.job.Add(self, "reply", later), w.job.Add(self, "failure", later),
				place.Post(self, w.kind.Of(key), courierNote{"post"}, later))
			if key == "deletes itself" {
				err = errors.Join(err, place.Delete(self))
			}
			return err
		}))
	}
	must(t, w.kind.Delete(c.On(0), "deleted"))
}

func (w ownWork) finish(t *testing.T, c *servicetest.Cluster) {
	t.Helper()
	if n, err := w.kind.Prune(c.On(0)); n != 0 || err != nil {
		t.Errorf("Prune deleted %d entities: %v", n, err)
	}
	c.Pass(2 * time.Minute)
	expectNotes(t, c, w.kind, "stays", "failure", "post", "reply")
	expectNotes(t, c, w.kind, "deleted")
	expectNotes(t, c, w.kind, "deletes itself")
	expectAnchors(t, c, 0)
	if letters := allDeadLetters(t, c); len(letters) > 0 {
		t.Errorf("got the dead letters %+v", letters)
	}
}

// expectNotes checks the sorted notes of a key. Without any, the key must not be stored.
func expectNotes(t *testing.T, c *servicetest.Cluster, kind *place.Kind[*courierLog], key string, want ...string) {
	t.Helper()
	l, found, err := kind.Peek(c.On(0), key)
	must(t, err)
	if found != (len(want) > 0) || found && !slices.Equal(slices.Sorted(slices.Values(l.Got)), want) {
		t.Errorf("%s: got %+v, want %q", key, l, want)
	}
}

func TestOwnWorkDoesNotRecreateEntity(t *testing.T) {
	for _, mode := range []place.Option{place.Transactional(), place.Saved()} {
		w := newOwnWork(mode)
		servicetest.Run(t, 1, func(c *servicetest.Cluster) {
			w.begin(t, c)
			w.finish(t, c)
		}, w.kind, w.job, servicetest.FewShards())
	}
}

var writeOwnWorkSample = flag.String("write-own-work-sample", "", "file to which TestBackupHasOwnWork writes its backup")

// TestBackupHasOwnWork restores samples of the stored formats. The first has records, and the second has anchors.
func TestBackupHasOwnWork(t *testing.T) {
	w := newOwnWork(place.Transactional())
	if *writeOwnWorkSample != "" {
		servicetest.Run(t, 1, func(c *servicetest.Cluster) {
			var backup bytes.Buffer
			w.begin(t, c)
			must(t, c.Service(0).DB.Backup(c.On(0), &backup))
			must(t, os.WriteFile(*writeOwnWorkSample, backup.Bytes(), 0o644))
		}, w.kind, w.job, servicetest.FewShards())
	}
	for _, name := range []string{"format-5-own-work.backup", "format-5-anchors.backup"} {
		sample, err := os.ReadFile("../testdata/" + name)
		must(t, err)
		servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
			must(t, nodeOf(c, 0).ResumeJobs(c.On(0), place.AllWork))
			w.finish(t, c)
		}, restoring(sample), w.kind, w.job, servicetest.FewShards())
	}
}

func TestConstructorsWorkWaitsForFirstWrite(t *testing.T) {
	for _, mode := range []place.Option{place.Transactional(), place.Saved()} {
		var ran events
		welcome := ran.job("welcome")
		kind := place.Entities("courier", func(_ context.Context, self *banyan.Self) (*courierLog, error) {
			return &courierLog{}, errors.Join(
				welcome.Add(self, "job", place.Named("welcome"), place.After(time.Minute)),
				place.Post(self, funds.Of("bank"), creditCent{}),
				place.RemindEvery(self, "tick", time.Hour, courierNote{"tick"}))
		}, mode, place.Shards(1))
		servicetest.Run(t, 2, func(c *servicetest.Cluster) {
			ann := kind.Of("ann")
			read := func() { must(t, turnOf(c.On(0), ann, func(*courierLog, *banyan.Self) error { return nil })) }
			read()
			err := turnOf(c.On(0), ann, func(l *courierLog, self *banyan.Self) error {
				l.Got = []string{"refused"}
				return errors.Join(place.Cancel(self, "tick"), place.RemindEvery(self, "invalid", 0, courierNote{}))
			})
			if err == nil {
				t.Fatal("the turn has committed")
			}
			c.Pass(90 * time.Minute)
			expectNotes(t, c, kind, "ann")
			expectCents(t, c.On(0), "bank", 0)

			must(t, turnOf(c.On(0), ann, courierNote{"write"}.Cast))
			c.Pass(30 * time.Second)
			ran.expect(t)
			for node := range 2 {
				c.Move(kind, "ann", node)
				read()
				c.Pass(35 * time.Minute)
			}
			expectNotes(t, c, kind, "ann", "tick", "write")
			expectCents(t, c.On(0), "bank", 1)
			ran.expect(t, "job")

			must(t, kind.Delete(c.On(0), "ann"))
			read()
			c.Pass(time.Minute)
			expectNotes(t, c, kind, "ann")
			expectCents(t, c.On(0), "bank", 1)
		}, kind, funds, welcome, servicetest.FewShards())
	}
}

func TestConstructorOfSingletonAddsItsJobOnce(t *testing.T) {
	var ran events
	job := ran.job("setup")
	single := place.Singleton("courier", func(_ context.Context, self *banyan.Self) (*courierLog, error) {
		return &courierLog{}, job.Add(self, "job")
	}, place.Transactional())
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		c.Pass(10 * time.Second)
		c.Kill(0)
		must(t, c.Restart(0))
		must(t, turnOf(c.On(0), single, func(*courierLog, *banyan.Self) error { return nil }))
		c.Pass(time.Minute)
		ran.expect(t, "job")
	}, single, job, servicetest.FewShards())
}

func TestConstructorReplacesWhatItCancels(t *testing.T) {
	var ran events
	job := ran.job("expire")
	kind := place.Entities("courier", func(_ context.Context, self *banyan.Self) (*courierLog, error) {
		return &courierLog{}, errors.Join(place.Cancel(self, "expire"), job.Add(self, "job", place.Named("expire"), place.After(time.Hour)))
	}, place.Shards(1))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, place.Post(c.On(0), kind.Of("k"), courierNote{"created"}))
		c.Pass(time.Second)
		must(t, c.Restart(0))
		must(t, turnOf(c.On(0), kind.Of("k"), func(*courierLog, *banyan.Self) error { return nil }))
		c.Pass(2 * time.Hour)
		ran.expect(t, "job")
	}, kind, job, servicetest.FewShards())
}

func TestJobThatAHandlerNamesForItsTypeCanBeCanceled(t *testing.T) {
	var ran events
	job := ran.job("expire")
	kind := place.Entities("courier", zeroState[courierLog], place.Shards(1))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, turnOf(c.On(0), kind.Of("k"), func(_ *courierLog, self *banyan.Self) error {
			return errors.Join(job.Enqueue(self.Context(), "canceled", place.Named("order"), place.After(time.Minute)),
				job.Enqueue(self.Context(), "keyed", place.Once("key")))
		}))
		must(t, job.Cancel(c.On(0), "order"))
		c.Pass(2 * time.Minute)
		ran.expect(t, "keyed")
	}, kind, job, servicetest.FewShards())
}

func TestWorkForAJobTypeCommitsWithTheTurn(t *testing.T) {
	var ran events
	job := ran.job("expire")
	kind := place.Entities("courier", zeroState[courierLog], place.Shards(1))
	later := place.After(time.Minute)
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		for _, result := range []error{errDeclined, nil, nil} {
			id := fmt.Sprint(result)
			must(t, job.Enqueue(c.On(0), "outside "+id, place.Named("outside "+id), later))
			began := time.Now()
			err := turnOf(c.On(0), kind.Of("k"), func(_ *courierLog, self *banyan.Self) error {
				ctx := self.Context()
				must(t, job.Enqueue(ctx, "named "+id, place.Named(id), later))
				must(t, job.Enqueue(ctx, "option "+id, place.Once("option "+id), later))
				must(t, job.EnqueueOnce(ctx, place.Once(id), "once "+id, later))
				must(t, job.EnqueueOnce(self, place.Once("self "+id), "self "+id, later))
				must(t, job.Cancel(ctx, "outside "+id))
				return result
			})
			if !errors.Is(err, result) || time.Since(began) >= 2*time.Second { // in virtual time
				t.Fatalf("got %v after %v, want %v before the wait for the desk times out", err, time.Since(began), result)
			}
		}
		must(t, job.EnqueueOnce(c.On(1), place.Once("<nil>"), "once <nil>", later))
		c.Pass(2 * time.Minute)
		want := []string{"named <nil>", "once <nil>", "option <nil>", "outside " + errDeclined.Error(), "self <nil>"}
		if got := slices.Sorted(slices.Values(ran.all())); !slices.Equal(got, want) {
			t.Errorf("got the jobs %q, want %q", got, want)
		}
	}, kind, job, servicetest.FewShards())
}

func TestTimerThatWasReplacedInAFailedTurnCanBeStopped(t *testing.T) {
	kind := place.Entities("courier", zeroState[courierLog], place.Shards(1))
	var timer *banyan.Timer // as in an unsaved field
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		for _, text := range []string{"first", "fails", "fails", "last"} {
			_ = turnOf(c.On(0), kind.Of("k"), func(_ *courierLog, self *banyan.Self) error {
				if timer != nil {
					timer.Stop()
				}
				timer = banyan.CastAfter[*courierLog](self, 10*time.Second, courierNote{text})
				if text == "fails" {
					return errDeclined
				}
				return nil
			})
		}
		c.Pass(time.Minute)
		expectNotes(t, c, kind, "k", "last")
	}, kind, servicetest.FewShards())
}
