// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/conformance"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
)

var (
	writeLogsSample = flag.String("write-logs-sample", "", "file to which TestBackupHasLogsAndUniqueValues writes its backup")
	pageKeys        = flag.Int("page-keys", 20_000, "TestPageTimes: the number of keys")
)

// TestBackupHasLogsAndUniqueValues restores a new backup, and a sample of the stored format.
func TestBackupHasLogsAndUniqueValues(t *testing.T) {
	needs.Time(t)
	logged, log := loggedKind()
	mail, _ := uniques()
	bySlug := place.IndexBy("slug", place.Desc(func(s *signup) string { return s.Slug }))
	kind := signups(mail, bySlug)
	var backup bytes.Buffer
	var first consumed
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		appendAll(t, c, logged.Of("a"), log, 0, 2)
		c.Pass(time.Second)
		first.failing.Store(true)
		appendAll(t, c, logged.Of("a"), log, 2, 1)
		appendAll(t, c, logged.Of("gone"), log, 0, 1)
		must(t, errors.Join(logged.Delete(c.On(0), "gone"), signUp(c.On(0), kind, "ann", "a@x", "a"), signUp(c.On(0), kind, "bob", "b@x", "b")))
		must(t, c.Service(0).DB.Backup(c.On(0), &backup))
	}, logged, kind, log.Consume("warehouse", first.add), servicetest.FewShards())
	if *writeLogsSample != "" {
		must(t, os.WriteFile(*writeLogsSample, backup.Bytes(), 0o644))
	}
	sample, err := os.ReadFile("../testdata/format-5-logs.backup")
	must(t, err)
	for name, backup := range map[string][]byte{"new": backup.Bytes(), "sample": sample} {
		var later consumed
		servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
			ctx := c.On(0)
			must(t, turnOf(ctx, logged.Of("a"), func(_ *fund, self *banyan.Self) error { return log.Append(self, 3) }))
			pass(5 * time.Second)
			rows, _, err := bySlug.Page(ctx, "", 1)
			if !slices.Equal(entriesOf(t, ctx, log, "a", place.Oldest), upTo(4)) || len(entriesOf(t, ctx, log, "gone", place.Oldest)) > 0 ||
				!slices.Equal(later.of("a"), []int{2, 3}) || len(later.of("gone")) != 1 || err != nil || rows[0].Key != "bob" ||
				!errors.Is(signUp(ctx, kind, "cy", "a@x", ""), place.ErrTaken) {
				t.Errorf("%s: consumed %v and %v; listed %v, %v", name, later.of("a"), later.of("gone"), rows, err)
			}
		}, restoring(backup), logged, kind, log.Consume("warehouse", later.add))
	}
}

func openNode(t *testing.T, parts ...any) *service.Embedded {
	args := append(conformance.NodeArgs(t), "-node", "scale@127.0.0.1", "-data", t.TempDir(), "-meet", t.TempDir(), "-log-level", "error")
	node, err := service.Open(t.Context(), "scale", args, parts...)
	must(t, err)
	t.Cleanup(func() { must(t, node.Close()) })
	return node
}

// medians runs operations in turns.
func medians(t *testing.T, rounds int, pause time.Duration, operations ...func() error) (list []time.Duration) {
	times := make([][]time.Duration, len(operations))
	for range rounds {
		for i, f := range operations {
			pass(pause)
			began := time.Now()
			must(t, f())
			times[i] = append(times[i], time.Since(began))
		}
	}
	for _, all := range times {
		slices.Sort(all)
		list = append(list, all[rounds/2])
	}
	return list
}

// TestLogTimes logs what appending and waking take on a real node.
func TestLogTimes(t *testing.T) {
	needs.Nightly(t)
	log := place.Log[int]("history")
	kind := place.Entities("logged", zeroState[fund], place.Transactional(), place.Shards(1), place.Idle(20*time.Millisecond), log)
	ctx := openNode(t, kind).Context(t.Context())
	write := func(key string, entries int) func() error {
		return func() error {
			return turnOf(ctx, kind.Of(key), func(f *fund, self *banyan.Self) (err error) {
				for i := 0; i < entries && err == nil; i++ {
					err = log.Append(self, i)
				}
				f.Cents++
				return err
			})
		}
	}
	must(t, write("short", 100)())
	for range 200 {
		must(t, write("long", 5000)())
	}
	pass(5 * time.Second)
	t.Log("a plain write, an append at 100 entries, and at 1,000,000:", medians(t, 1000, 0, write("plain", 0), write("short", 1), write("long", 1)))
	t.Log("the same for entities that sleep:", medians(t, 60, 30*time.Millisecond, write("plain", 0), write("short", 1), write("long", 1)))
	if page, _, err := log.Page(ctx, "long", "", 50, place.Newest); len(page) != 50 || err != nil {
		t.Error(len(page), err)
	}
}

// TestPageTimes logs what a page of 50 states takes on a real node, with the default number of shards.
func TestPageTimes(t *testing.T) {
	needs.Nightly(t)
	index := place.IndexBy("due", place.Asc(func(s *signup) string { return s.Slug }), place.Desc(func(s *signup) int64 { return s.Due }))
	kind := place.Entities("signup", zeroState[signup], place.Transactional(), place.Idle(time.Second), index)
	ctx := openNode(t, kind).Context(t.Context())
	var work sync.WaitGroup
	for first := range 512 {
		work.Go(func() {
			for i := first; i < *pageKeys; i += 512 {
				m := setSignup{State: signup{Mail: fmt.Sprint(i, "@example.com"), Slug: fmt.Sprint(i % 4), Due: int64(i) * 7919 % 100_003}}
				if _, err := banyan.Call(ctx, kind.Of(fmt.Sprint(i)), m, banyan.Timeout(time.Minute)); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	work.Wait()
	pass(5 * time.Second)
	cursor := ""
	t.Logf("a page among %d keys: %v", *pageKeys, medians(t, 50, 0, func() error {
		rows, next, err := index.Page(ctx, cursor, 50, "1")
		cursor = next
		if err == nil && len(rows) != 50 {
			err = fmt.Errorf("a page has %d rows", len(rows))
		}
		return err
	}))
}
