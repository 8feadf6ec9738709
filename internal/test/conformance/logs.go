// SPDX-License-Identifier: Apache-2.0

package conformance

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

// Club is a program with a log, a unique index and a paged index. It is not a part of the bank, whose stored samples
// have none of these.
type Club struct {
	Members *place.Kind[*Member]
	Visits  *place.KeyLog[Visit]
	Paused  atomic.Bool // makes the consumer of Visits fail

	byMail   *place.UniqueIndex[string]
	byVisits *place.PageIndex[*Member]

	mu       sync.Mutex
	consumed map[string][]place.Logged[Visit] // by key, without repeats
}

// Member is an entity.
type Member struct {
	Mail, City string
	Visits     int
}

// Visit is a call and an entry of the log. It sets the mail address and the city.
type Visit struct{ Mail, City, Note string }

// Call implements banyan.Query.
func (v Visit) Call(m *Member, self *banyan.Self) (int, error) {
	m.Mail, m.City, m.Visits = v.Mail, v.City, m.Visits+1
	return m.Visits, service.Use[*Club](self).Visits.Append(self, v)
}

func init() { banyan.RegisterCall[Visit]("%club_visit") }

// StartClub is Start for a cluster that also runs a club.
func StartClub(t *testing.T, b Backend, nodes int) (*Cluster, *Club) {
	t.Helper()
	club := &Club{Visits: place.Log[Visit]("visits"), consumed: map[string][]place.Logged[Visit]{},
		byMail: place.Unique("mail", func(m *Member) (string, bool) { return m.Mail, m.Mail != "" }),
		byVisits: place.IndexBy("visits", place.Asc(func(m *Member) string { return m.City }),
			place.Desc(func(m *Member) int { return m.Visits }))}
	club.Members = place.Entities("member", func(context.Context, *banyan.Self) (*Member, error) { return &Member{}, nil },
		place.Transactional(), place.Shards(2), club.Visits, club.byMail, club.byVisits)
	c := newCluster(t, b, nodes)
	c.extra = append(c.extra, club.Members, club.Visits.Consume("report", club.consume),
		service.Provide(func(context.Context, *service.Service) (*Club, error) { return club, nil }))
	c.StartAll()
	return c, club
}

func (c *Club) consume(_ context.Context, batch []place.Logged[Visit]) error {
	if c.Paused.Load() {
		return errors.New("the test has paused the consumer")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range batch { // an entry out of order is dropped, and so fails the test
		if list := c.consumed[e.Key]; len(list) == 0 || e.Cursor > list[len(list)-1].Cursor {
			c.consumed[e.Key] = append(list, e)
		}
	}
	return nil
}

// clubTest compares a club with the visits that it has acknowledged.
type clubTest struct {
	*Cluster
	*Club
	logs, ever [members][]Visit // since the last deletion, and all
	rounds     int
	followed   string // the last cursor that Follow has yielded
}

const members = 12

func testLogs(t *testing.T, b Backend) {
	c := &clubTest{}
	c.Cluster, c.Club = StartClub(t, b, 3)
	c.round(nil)
	c.verify()
	c.round(func() {
		c.Stop(0)
		c.StartAll()
	})
	c.verify()

	c.Paused.Store(true) // entries and deletions wait for the consumer through the split and the restart
	c.round(nil)
	c.round(func() {
		_, err := place.At(c.Nodes[0].Node.Name()).Reshard(c.On(0), "member", 8)
		Check(t, err)
	})
	c.verify()
	c.StopAll()
	c.StartAll()
	c.verify()
	c.Paused.Store(false)
	c.round(nil)
	c.verify()
}

func (c *clubTest) visit(node, member int, mail string) error {
	v := Visit{mail, city(member), fmt.Sprint(account(member), len(c.ever[member]))}
	_, err := banyan.Call(c.On(node), c.Members.Of(account(member)), v, place.Once(strconv.Itoa(c.rounds)+mail+v.Note))
	if err == nil {
		c.logs[member], c.ever[member] = append(c.logs[member], v), append(c.ever[member], v)
	}
	return err
}

// round deletes a member, runs an event, and has all members visit. A follower of member 0 is open meanwhile.
func (c *clubTest) round(event func()) {
	t := c.t
	c.rounds++
	Check(t, c.Members.Delete(c.On(0), account(c.rounds)))
	c.logs[c.rounds] = nil

	ctx, cancel := context.WithCancel(c.On(1))
	var follower sync.WaitGroup
	defer follower.Wait()
	defer cancel()
	entries, before := make(chan place.Logged[Visit], 16), len(c.logs[0])
	follow := c.Visits.Follow(ctx, account(0), c.followed)
	follower.Go(func() {
		defer close(entries)
		for e, err := range follow {
			if err == nil {
				entries <- e
			} else if !errors.Is(err, context.Canceled) {
				t.Error(err)
			}
		}
	})
	if event != nil {
		event()
	}

	// Each member takes its own address, which frees the prize of the last round. Then one of them wins it.
	Check(t, together(members, func(i int) error { return c.visit(i, i, account(i)) }))
	var winners atomic.Int64
	Check(t, together(members, func(i int) error {
		err := c.visit(i+1, i, "prize")
		if err == nil {
			winners.Add(1)
		} else if errors.Is(err, place.ErrTaken) {
			return nil
		}
		return err
	}))
	Check(t, equal("winners", winners.Load(), 1))
	for _, want := range c.logs[0][before:] {
		e := <-entries
		Check(t, equal("followed entry", e.Entry, want))
		c.followed = e.Cursor
	}
}

func (c *clubTest) verify() {
	t := c.t
	states := map[string]Member{}
	for i, log := range c.logs {
		last := log[len(log)-1]
		states[account(i)] = Member{last.Mail, last.City, len(log)}
	}
	Check(t, together(members, func(i int) error {
		mail := states[account(i)].Mail
		owner, _, err := c.byMail.Find(c.On(i), mail)
		_, kept, failed := c.byMail.Find(c.On(i), account(i))
		_, taken := banyan.Call(c.On(i), c.Members.Of("guest"), Visit{Mail: mail})
		return errors.Join(err, failed, equal("owner", owner, account(i)), equal("own address is taken", kept, mail == account(i)),
			equal(fmt.Sprint("ErrTaken is in ", taken), errors.Is(taken, place.ErrTaken), true),
			c.checkLog(i, place.Oldest), c.checkLog(i, place.Newest))
	}))
	c.checkPages(states)
	c.checkExport(states)
	if !c.Paused.Load() {
		Eventually(t, c.checkConsumed)
	}
}

func entriesOf(list []place.Logged[Visit]) (entries []Visit) {
	for _, e := range list {
		entries = append(entries, e.Entry)
	}
	return entries
}

func (c *clubTest) checkLog(member int, order place.Order) error {
	var got []Visit
	for node, cursor := 0, ""; node == 0 || cursor != ""; node++ {
		page, next, err := c.Visits.Page(c.On(node), account(member), cursor, 2, order)
		if err != nil {
			return err
		}
		got, cursor = append(got, entriesOf(page)...), next
	}
	if order == place.Newest {
		slices.Reverse(got)
	}
	return equal("log", fmt.Sprintf("%q", got), fmt.Sprintf("%q", c.logs[member]))
}

func (c *clubTest) checkConsumed() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	errs := []error{equal("consumed keys", len(c.consumed), members)}
	for i, want := range c.ever {
		errs = append(errs, equal("consumed", fmt.Sprintf("%q", entriesOf(c.consumed[account(i)])), fmt.Sprintf("%q", want)))
	}
	return errors.Join(errs...)
}

// checkPages reads each page through another node.
func (c *clubTest) checkPages(states map[string]Member) {
	want := slices.DeleteFunc(slices.Sorted(maps.Keys(states)), func(key string) bool { return states[key].City != city(1) })
	coldsort.Stable(want, func(a, b string) int { return states[b].Visits - states[a].Visits })
	var got []string
	for node, cursor := 0, ""; node == 0 || cursor != ""; node++ {
		rows, next, err := c.byVisits.Page(c.On(node), cursor, 2, city(1))
		Check(c.t, err)
		for _, row := range rows {
			Check(c.t, equal("listed state", *row.State, states[row.Key]))
			got = append(got, row.Key)
		}
		cursor = next
	}
	Check(c.t, equal("pages", fmt.Sprintf("%q", got), fmt.Sprintf("%q", want)))
}

func (c *clubTest) checkExport(states map[string]Member) {
	var out bytes.Buffer
	Check(c.t, c.Members.Export(c.On(2), &out))
	left := maps.Clone(states)
	for line := range bytes.Lines(out.Bytes()) {
		var row place.Row[Member]
		Check(c.t, json.Unmarshal(line, &row))
		if want, ok := left[row.Key]; !ok || row.State != want {
			c.t.Errorf("exported %s; want %+v", line, want)
		}
		delete(left, row.Key)
	}
	Check(c.t, equal("members that were not exported", len(left), 0))
}
