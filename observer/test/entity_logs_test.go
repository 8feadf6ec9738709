// SPDX-License-Identifier: Apache-2.0

package observer_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/observer"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

var (
	history = place.Log[string]("history")
	ledgers = place.Entities("ledger", newWallet, place.Transactional(), place.Shards(2), history)
)

type record struct{ Entries []string }

func (m record) Call(_ *wallet, self *banyan.Self) (_ bool, err error) {
	for _, e := range m.Entries {
		err = errors.Join(err, history.Append(self, e))
	}
	return true, err
}

func init() { banyan.RegisterCall[record]("") }

func TestEntityPageShowsLogs(t *testing.T) {
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		s := newSite(t, c)
		const page = "/entity?kind=ledger&key=a%26b"
		s.get(observer.Operator, page, 200, "There are no entries")
		var entries []string
		for i := range 25 {
			entries = append(entries, fmt.Sprintf("secret-%02d<script>", i))
		}
		call(s, ledgers.Of("a&b"), record{append(entries, strings.Repeat("é", 5000))})
		s.Pass(5 * time.Second)

		body := s.get(observer.Operator, page, 200, "secret-24", "secret-06", "Truncated")
		if strings.Contains(body, `\u003c`) {
			t.Errorf("an entry is not shown as it is stored:\n%s", body)
		}
		if strings.Contains(body, "secret-05") || strings.Index(body, "secret-24") > strings.Index(body, "secret-06") {
			t.Errorf("want the latest 20 entries, newest first:\n%s", body)
		}
		older, _, _ := strings.Cut(links(body, `rel="next"`)[0], "#")
		body = s.get(observer.Operator, older, 200, "secret-05", "secret-00", "Latest entries")
		if strings.Contains(body, "secret-06") || strings.Contains(body, "Older entries") {
			t.Errorf("want only the oldest 6 entries:\n%s", body)
		}
		for _, path := range []string{page, page + "&format=json", older, older + "&format=json"} {
			if body := s.get(observer.Inspector, path, 200, "history"); strings.Contains(body, "secret-") {
				t.Errorf("%s shows an inspector an entry:\n%s", path, body)
			}
			s.get(observer.Viewer, path, 403)
		}
		s.get(observer.Operator, page+"&log=history&before=%3Cscript%3E", 200, "It could not be read", "Latest entries")
	}, ledgers)
}

func TestLaggingConsumer(t *testing.T) {
	var works atomic.Bool
	audit := history.Consume("audit", func(context.Context, []place.Logged[string]) error {
		if !works.Load() {
			return errors.New("refused <script>")
		}
		return nil
	})
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		s := newSite(t, c)
		call(s, ledgers.Of("a"), record{[]string{"x"}})
		s.Pass(6 * time.Minute)
		s.get(observer.Inspector, "/entities", 200, "audit", ">failing<", "6 min behind", "refused")
		for _, path := range []string{"/entities", "/entities?format=json"} {
			if body := s.get(observer.Viewer, path, 200, "audit"); strings.Contains(body, "refused") {
				t.Errorf("%s shows a viewer the error:\n%s", path, body)
			}
		}
		works.Store(true)
		s.Pass(2 * time.Minute)
		s.get(observer.Viewer, "/entities", 200, "up to date")
	}, ledgers, audit)
}

func TestKeysPageShowsDuplicates(t *testing.T) {
	byNote := place.Unique("note", func(w *wallet) (string, bool) { return w.Note, true })
	before := place.Entities("member", newWallet, place.Transactional(), place.Shards(2))
	after := place.Entities("member", newWallet, place.Transactional(), place.Shards(2), byNote)
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		for _, key := range []string{"ann<script>", "bob"} {
			call(site{c, t, nil}, before.Of(key), setNote{"secret-value<script>"})
		}
		if err := errors.Join(c.Update(0, after), c.Update(1, after)); err != nil {
			t.Fatal(err)
		}
		c.Pass(time.Minute)
		s := newSite(t, c)
		for _, path := range []string{"/keys?kind=member", "/keys?kind=member&format=json"} {
			s.get(observer.Operator, path, 200, "uplicates", "secret-value")
			if body := s.get(observer.Inspector, path, 200, "note"); strings.Contains(body, "secret-") {
				t.Errorf("%s shows an inspector a value:\n%s", path, body)
			}
		}
	}, before)
}
