// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

type signup struct {
	Mail, Slug string
	Due        int64
	Since      time.Time
}

// setSignup replaces the state.
type setSignup struct {
	State  signup
	Delete bool
}

func (m setSignup) Call(s *signup, self *banyan.Self) (bool, error) {
	*s = m.State
	if m.Delete {
		return true, place.Delete(self)
	}
	return true, nil
}

func init() { banyan.RegisterCall[setSignup]("%test_set_signup") }

func signups(opts ...place.Option) *place.Kind[*signup] {
	return place.Entities("signup", zeroState[signup], append([]place.Option{place.Transactional(), place.Shards(8)}, opts...)...)
}

func uniques() (mail, slug *place.UniqueIndex[string]) {
	return place.Unique("mail", func(s *signup) (string, bool) { return s.Mail, s.Mail != "" }),
		place.Unique("slug", func(s *signup) (string, bool) { return s.Slug, s.Slug != "" })
}

func signUp(ctx context.Context, kind *place.Kind[*signup], key, mail, slug string) error {
	_, err := banyan.Call(ctx, kind.Of(key), setSignup{State: signup{Mail: mail, Slug: slug}})
	return err
}

// claims returns how many rows of claims and releases the database has.
func claims(t *testing.T, c *servicetest.Cluster, node int) int {
	var backup bytes.Buffer
	must(t, c.Service(node).DB.Backup(c.On(node), &backup))
	return bytes.Count(backup.Bytes(), []byte("unique/signup")) + bytes.Count(backup.Bytes(), []byte("release\x00"))
}

func TestUniqueValues(t *testing.T) {
	mail, slug := uniques()
	kind := signups(mail, slug, place.ExpireAfter(time.Minute))
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		client := c.Dial("cli@sim")
		owner := func(value, want string) {
			t.Helper()
			if key, found, err := mail.Find(client, value); key != want || found != (want != "") || err != nil {
				t.Errorf("%s belongs to %q, %v; want %q", value, key, err, want)
			}
		}
		must(t, signUp(c.On(0), kind, "ann", "a@x", "a"))
		if err := signUp(c.On(1), kind, "bob", "b@x", "a"); !errors.Is(err, place.ErrTaken) || !strings.Contains(err.Error(), `"slug"`) {
			t.Error(err)
		}
		if _, found, _ := kind.Peek(c.On(0), "bob"); found {
			t.Error("the refused turn was stored")
		}
		must(t, signUp(c.On(2), kind, "cy", "b@x", "c")) // the refused turn has claimed it
		must(t, signUp(c.On(0), kind, "ann", "a2@x", "a"))
		owner("a@x", "")
		must(t, signUp(c.On(1), kind, "bob", "a@x", "b"))
		must(t, kind.Delete(c.On(0), "ann"))
		must(t, signUp(c.On(1), kind, "dee", "a2@x", "a"))
		owner("a@x", "bob")
		owner("a2@x", "dee")
		if _, err := nodeOf(c, 0).Set(c.On(0), "signup", "cy", []byte(`{"Mail":"a@x"}`), place.AnyVersion); !errors.Is(err, place.ErrInvalidState) {
			t.Error("an operator took a value:", err)
		}
		c.Pass(2 * time.Second)
		if n := claims(t, c, 0); n != 6 {
			t.Errorf("%d rows for 6 values", n)
		}
		c.Pass(70 * time.Second)
		owner("a@x", "")
		if n := claims(t, c, 0); n != 0 {
			t.Errorf("%d rows after all have expired", n)
		}
	}, kind)
}

func TestUniqueValuesSurviveEveryCrash(t *testing.T) {
	needs.Time(t)
	mail, slug := uniques()
	kind := signups(mail, slug)
	servicetest.EveryCrash(t, func(c *servicetest.Cluster) {
		_ = signUp(c.On(0), kind, "ann", "a@x", "a") // check allows for any outcome
		_ = signUp(c.On(0), kind, "ann", "b@x", "a")
	}, func(c *servicetest.Cluster) error {
		ann, _, err := kind.Peek(c.On(0), "ann")
		for _, value := range []string{"a@x", "b@x"} {
			got := signUp(c.On(0), kind, value, value, "")
			if taken := ann != nil && ann.Mail == value; taken && !errors.Is(got, place.ErrTaken) || !taken && got != nil {
				err = errors.Join(err, fmt.Errorf("ann is %+v, and taking %s returned %v", ann, value, got))
			}
		}
		return err
	}, kind)
}

func exported(t *testing.T, ctx context.Context, kind *place.Kind[*signup]) (rows []place.Row[signup], _ error) {
	var out bytes.Buffer
	if err := kind.Export(ctx, &out); err != nil {
		return nil, err
	}
	for line := range bytes.Lines(out.Bytes()) {
		var row place.Row[signup]
		if err := json.Unmarshal(line, &row); err != nil {
			t.Errorf("%s: %v", line, err)
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// TestCompetitionForUniqueValues looks for two owners in exports, which are of one moment.
func TestCompetitionForUniqueValues(t *testing.T) {
	needs.Time(t)
	const clients, values = 64, 100
	mail, slug := uniques()
	kind := signups(mail, slug)
	servicetest.Run(t, 5, func(c *servicetest.Cluster) {
		ctx := c.On(0)
		var stop atomic.Bool
		var won, refused, snapshots atomic.Int64
		var work sync.WaitGroup
		for client := range clients {
			work.Go(func() {
				for random := rand.New(rand.NewPCG(uint64(client), 1)); !stop.Load(); pass(time.Duration(random.IntN(1500)) * time.Millisecond) {
					m := setSignup{signup{Mail: fmt.Sprint(random.IntN(values)), Slug: fmt.Sprint(random.IntN(values))}, random.IntN(4) == 0}
					if _, err := banyan.Call(ctx, kind.Of(fmt.Sprint(random.IntN(clients))), m); err == nil {
						won.Add(1)
					} else if errors.Is(err, place.ErrTaken) {
						refused.Add(1)
					}
				}
			})
		}
		work.Go(func() {
			for ; !stop.Load(); pass(200 * time.Millisecond) {
				rows, err := exported(t, ctx, kind)
				owners := map[string]string{}
				for _, row := range rows {
					for _, value := range []string{"mail " + row.State.Mail, "slug " + row.State.Slug} {
						if other, ok := owners[value]; ok {
							t.Errorf("%s and %s have %s", other, row.Key, value)
						}
						owners[value] = row.Key
					}
				}
				if err == nil {
					snapshots.Add(1)
				}
			}
		})
		for node := 1; node < 5; node++ {
			c.Pass(2 * time.Second)
			if node%2 == 1 {
				c.Kill(node)
				must(t, c.Restart(node))
				continue
			}
			c.Sim.Isolate(fmt.Sprintf("n%d@sim", node))
			c.Pass(5 * time.Second)
			c.Sim.HealAll()
			_, _ = nodeOf(c, 0).Reshard(ctx, "signup", 16) // the second time it is done
		}
		stop.Store(true)
		work.Wait()
		t.Logf("%d turns won, %d were refused; %d snapshots", won.Load(), refused.Load(), snapshots.Load())
		if won.Load() < 200 || refused.Load() < 200 || snapshots.Load() < 50 {
			t.Error("too little has happened")
		}
		c.Pass(10 * time.Second)
		for key := range clients {
			must(t, kind.Delete(ctx, fmt.Sprint(key)))
		}
		c.Pass(11 * time.Minute)
		if n := claims(t, c, 0); n != 0 {
			t.Errorf("%d claims are left", n)
		}
		for v := range values {
			must(t, signUp(ctx, kind, fmt.Sprint("last", v), fmt.Sprint(v), fmt.Sprint(v)))
		}
	}, kind)
}

func TestUniqueIndexReportsDuplicates(t *testing.T) {
	mail, _ := uniques()
	before, after := signups(), signups(mail)
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		must(t, errors.Join(signUp(c.On(0), before, "ann", "a@x", ""), signUp(c.On(0), before, "bob", "a@x", ""), signUp(c.On(0), before, "cy", "c@x", "")))
		must(t, c.Update(0, after))
		list, err := operatorOf(c, 0).Duplicates(c.On(0), "signup")
		if err != nil || len(list) != 1 || list[0].Value != "a@x" || len(list[0].Keys) != 2 {
			t.Fatal(list, err)
		}
		must(t, signUp(c.On(0), after, list[0].Keys[1], "a@x", "other fields can change"))
		must(t, after.Delete(c.On(0), list[0].Keys[0]))
		for _, value := range []string{"a@x", "c@x"} {
			if err := signUp(c.On(0), after, "dee", value, ""); !errors.Is(err, place.ErrTaken) {
				t.Error(value, err)
			}
		}
		c.Pass(time.Second)
		if list, err := operatorOf(c, 0).Duplicates(c.On(0), "signup"); len(list) > 0 || err != nil {
			t.Error(list, err)
		}
	}, before)
}

func TestManyDuplicates(t *testing.T) {
	needs.Time(t)
	mail, _ := uniques()
	before, after := signups(), signups(mail)
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		for i := range 300 {
			must(t, signUp(c.On(0), before, fmt.Sprint(i), "n/a", ""))
		}
		must(t, c.Update(0, after))
		c.Pass(30 * time.Second)
		if list, err := operatorOf(c, 0).Duplicates(c.On(0), "signup"); err != nil || len(list) != 1 || len(list[0].Keys) != 300 {
			t.Fatal(len(list), err)
		}
		must(t, signUp(c.On(0), after, "7", "fixed@x", ""))
	}, before)
}

func TestPagesOfSeveralColumns(t *testing.T) {
	index := place.IndexBy("due", place.Desc(func(s *signup) string { return s.Slug }), place.Desc(func(s *signup) int64 { return s.Due }),
		place.Asc(func(s *signup) time.Time { return s.Since }), place.Where(func(s *signup) bool { return s.Due != 0 }))
	kind := signups(index)
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		random, slugs := rand.New(rand.NewPCG(1, 1)), []string{"", "a", "a\x00", "ab", "é"}
		var all []place.Row[*signup]
		for i := range 200 {
			s := signup{Slug: slugs[random.IntN(len(slugs))], Due: random.Int64N(7) - 3, Since: time.Unix(random.Int64N(3)-1, random.Int64N(2)).UTC()}
			_, err := banyan.Call(c.On(0), kind.Of(fmt.Sprint(i)), setSignup{State: s})
			must(t, err)
			if s.Due != 0 {
				all = append(all, place.Row[*signup]{Key: fmt.Sprint(i), State: &s})
			}
		}
		slices.SortFunc(all, func(a, b place.Row[*signup]) int {
			for _, order := range []int{strings.Compare(b.State.Slug, a.State.Slug), int(b.State.Due - a.State.Due), a.State.Since.Compare(b.State.Since)} {
				if order != 0 {
					return order
				}
			}
			return strings.Compare(a.Key, b.Key)
		})
		contexts := []context.Context{c.On(0), c.On(1), c.Dial("cli@sim")}
		for _, prefix := range [][]any{nil, {""}, {"a"}, {"a", -1}, {"none"}} {
			want := slices.DeleteFunc(slices.Clone(all), func(r place.Row[*signup]) bool {
				return len(prefix) > 0 && r.State.Slug != prefix[0] || len(prefix) > 1 && r.State.Due != -1
			})
			var got []place.Row[*signup]
			for cursor, more := "", true; more; more = cursor != "" {
				rows, next, err := index.Page(contexts[len(got)%3], cursor, 5, prefix...)
				must(t, err)
				got, cursor = append(got, rows...), next
			}
			if !slices.EqualFunc(got, want, func(a, b place.Row[*signup]) bool { return a.Key == b.Key && a.State.Due == b.State.Due }) {
				t.Errorf("prefix %q: got %v, want %v", prefix, got, want)
			}
		}
		_, cursor, _ := index.Page(c.On(0), "", 1, "a")
		for _, invalid := range []string{cursor, "AAAA", "?"} {
			if _, _, err := index.Page(contexts[2], invalid, 1, "ab"); !errors.Is(err, place.ErrInvalidPage) {
				t.Error(invalid, err)
			}
		}
		if _, _, err := index.Page(c.On(0), "", 1, 5); err == nil {
			t.Error("a prefix of the wrong type was taken")
		}
	}, kind)
}

// TestExportIsOfOneMoment has a writer that raises all keys in turn, so in any snapshot they differ by at most one, and
// fall with the key.
func TestExportIsOfOneMoment(t *testing.T) {
	kind := signups()
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		const keys = 40
		var stop atomic.Bool
		var writer sync.WaitGroup
		writer.Go(func() {
			for n := 0; !stop.Load(); n++ {
				state := signup{Due: int64(1 + n/keys), Slug: strings.Repeat("x", 30<<10)}
				if _, err := banyan.Call(c.On(1), kind.Of(fmt.Sprintf("%02d", n%keys)), setSignup{State: state}); err != nil {
					t.Error(err)
				}
			}
		})
		c.Pass(time.Second)
		for _, ctx := range []context.Context{c.On(0), c.Dial("cli@sim"), c.On(2)} {
			rows, err := exported(t, ctx, kind)
			slices.SortFunc(rows, func(a, b place.Row[signup]) int { return strings.Compare(a.Key, b.Key) })
			if err != nil || len(rows) != keys || rows[0].State.Due > rows[keys-1].State.Due+1 ||
				!slices.IsSortedFunc(rows, func(a, b place.Row[signup]) int { return int(b.State.Due - a.State.Due) }) {
				t.Errorf("%d rows that are not of one moment: %v", len(rows), err)
			}
		}
		stop.Store(true)
		writer.Wait()
	}, kind)
}
