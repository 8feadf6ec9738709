// SPDX-License-Identifier: Apache-2.0

package observer_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/observer"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/sysmon"
)

type wallet struct{ Note string }

func newWallet(context.Context, *banyan.Self) (*wallet, error) { return &wallet{}, nil }

var (
	byLength = place.Index("length", func(w *wallet) (int, bool) { return len(w.Note), true })
	wallets  = place.Entities("wallet", newWallet, place.Transactional(), place.Shards(4), byLength)
	unsaved  = place.Entities("session", newWallet, place.Unsaved(), place.Shards(2))

	mailWorks atomic.Bool
	mailed    atomic.Int32
	mail      = place.Jobs("mail", func(context.Context, string) error {
		if !mailWorks.Load() {
			return errors.New("smtp <script>refused")
		}
		mailed.Add(1)
		return nil
	}, place.MaxAttempts(1))
)

type setNote struct{ Note string }

func (m setNote) Call(w *wallet, _ *banyan.Self) (bool, error) { w.Note = m.Note; return true, nil }

type later struct{ Text string }

func (later) Cast(*wallet, *banyan.Self) error { return nil }

type ring struct{ Text string }

func (ring) Cast(*wallet, *banyan.Self) error { return nil }

// fill stores a secret in each place that has a payload. Its job becomes a dead letter.
type fill struct{}

func (fill) Call(w *wallet, self *banyan.Self) (bool, error) {
	w.Note = "secret-state<script>"
	return true, errors.Join(
		place.Remind(self, "renew", time.Now().Add(time.Hour), ring{"secret-reminder<script>"}),
		place.Post(self, wallets.Of("bob"), later{"secret-post<script>"}, place.After(time.Hour)),
		mail.Add(self, "secret-job<script>", place.After(time.Hour)),
		mail.Add(self, "secret-letter<script>"))
}

type crash struct{}

func (crash) Call(*wallet, *banyan.Self) (bool, error) { panic("overdrawn <script>") }

func init() {
	banyan.RegisterCall[setNote]("")
	banyan.RegisterCall[fill]("")
	banyan.RegisterCall[crash]("")
	banyan.RegisterCast[later]("%later")
	place.RegisterReminder[ring]("ring")
}

// site is an observer on node 0 of a cluster that looks through node 1, so that all answers cross a connection.
type site struct {
	*servicetest.Cluster
	t *testing.T
	h http.Handler
}

func withSite(t *testing.T, f func(site)) {
	mailWorks.Store(false)
	mailed.Store(0)
	servicetest.Run(t, 2, func(c *servicetest.Cluster) { f(newSite(t, c)) }, wallets, unsaved)
}

func newSite(t *testing.T, c *servicetest.Cluster) site {
	n := c.Service(0).Node
	sysmon.Start(c.Service(1).Node) // records the actions
	o := observer.Options{Through: []banyan.Atom{c.Service(1).Node.Name()}}
	for _, role := range []observer.Role{observer.Viewer, observer.Inspector, observer.Operator} {
		o.Users = append(o.Users, observer.User{Name: "the " + role.String(), Secret: secretOf(role), Role: role})
	}
	return site{c, t, observer.New(n, o)}
}

func secretOf(role observer.Role) string { return "the password of " + role.String() }

func call[M banyan.Query[*wallet, bool]](s site, to *place.Entity[*wallet], m M) {
	s.t.Helper()
	if _, err := banyan.Call(s.On(0), to, m); err != nil {
		s.t.Error(err)
	}
}

func (s site) serve(role observer.Role, r *http.Request, code int) string {
	s.t.Helper()
	r.Header.Set("Authorization", "Bearer "+secretOf(role))
	w := httptest.NewRecorder()
	s.h.ServeHTTP(w, r)
	if w.Code != code {
		s.t.Errorf("%s %s as %s: status %d, want %d:\n%s", r.Method, r.URL, role, w.Code, code, w.Body)
	}
	if r.FormValue("format") == "" && strings.Contains(w.Body.String(), "<script>") {
		s.t.Errorf("%s has unescaped text:\n%s", r.URL, w.Body)
	}
	return w.Body.String()
}

func (s site) get(role observer.Role, path string, code int, want ...string) string {
	s.t.Helper()
	body := s.serve(role, httptest.NewRequest("GET", path, nil), code)
	for _, text := range want {
		if !strings.Contains(body, text) {
			s.t.Errorf("%s as %s lacks %q:\n%s", path, role, text, body)
		}
	}
	return body
}

func (s site) act(role observer.Role, do, id, fetchSite string, code int) {
	s.t.Helper()
	r := httptest.NewRequest("POST", "/act", strings.NewReader(url.Values{"do": {do}, "letter": {id}}.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("Sec-Fetch-Site", fetchSite)
	s.serve(role, r, code)
}

// links returns the targets of the links that have the given attribute just before href.
func links(body, attribute string) (list []string) {
	for _, m := range regexp.MustCompile(attribute+` href="([^"]*)"`).FindAllStringSubmatch(body, -1) {
		list = append(list, strings.TrimPrefix(html.UnescapeString(m[1]), ".")) // the site is at the root
	}
	return list
}

func TestEntityPagesByRole(t *testing.T) {
	withSite(t, func(s site) {
		call(s, wallets.Of("annika"), fill{})
		if _, err := banyan.Call(s.On(0), wallets.Of("annika"), crash{}); err == nil {
			t.Error("the entity did not crash")
		}
		s.Pass(5 * time.Second)
		const entity = "/entity?kind=wallet&key=annika"
		for _, c := range []struct {
			path            string
			common, secrets []string
		}{
			{entity, []string{"annika", "overdrawn", "renew", "wallet:bob", "mail"},
				[]string{"secret-state", "secret-reminder", "secret-post", "secret-job"}},
			{"/dead-letters?", []string{"wallet:annika", "smtp"}, []string{"secret-letter"}},
			{"/keys?kind=wallet", []string{"annika"}, nil},
		} {
			for _, format := range []string{"", "&live=1", "&format=json"} {
				path := c.path + format
				s.get(observer.Operator, path, 200, slices.Concat(c.common, c.secrets)...) // fills the cache
				if body := s.get(observer.Inspector, path, 200, c.common...); strings.Contains(body, "secret-") ||
					strings.Contains(body, "/act?") {
					t.Errorf("%s shows an inspector too much:\n%s", path, body)
				}
				s.get(observer.Viewer, path, 403)
			}
		}
		s.get(observer.Inspector, entity+"&format=json", 200, `"version": ""`, `"stored": true`, `"redacted": true`)
		s.get(observer.Operator, entity, 200, "{\n  &#34;", "Version")
		for _, path := range []string{"/rows?table=banyan_place_shards", "/rows?table=banyan_place_shards&format=json"} {
			s.get(observer.Operator, path, 200, "annika")
			s.get(observer.Inspector, path, 403, "operator role")
		}

		stop, stopped := make(chan struct{}), make(chan struct{})
		go func() {
			defer close(stopped)
			for {
				_, _ = banyan.Call(s.On(0), unsaved.Of("busybody<script>"), setNote{}) // the page shows whether it arrived
				select {
				case <-stop:
					return
				case <-time.After(20 * time.Millisecond):
				}
			}
		}()
		for _, path := range []string{"/entities", "/entities?format=json"} {
			s.get(observer.Inspector, path, 200, "busybody", "length", "n0@sim", "n1@sim")
			if body := s.get(observer.Viewer, path, 200, "wallet", "session"); strings.Contains(body, "busybody") {
				t.Errorf("%s shows a viewer a key:\n%s", path, body)
			}
		}
		close(stop)
		<-stopped
		s.get(observer.Viewer, "/entities", 200, ">Entities</a>", ">ready<", "1 post, job or reminder has failed")
	})
}

// Following the links reaches every key once, also when a page ends with a key that needs escaping.
func TestEntityKeysArePagedAndEscaped(t *testing.T) {
	withSite(t, func(s site) {
		odd := []string{"<script>", "a/b?c#d", "..", "żółć 日本", `"'&x=%41+`, " two\nlines "}
		all := slices.Clone(odd)
		for i := range 200 {
			all = append(all, fmt.Sprintf("k&#+/%03d", i))
		}
		for _, key := range all {
			call(s, wallets.Of(key), setNote{"of " + key})
		}
		slices.Sort(all)
		walk := func(prefix string) (keys []string, pages int) {
			for next := []string{"/keys?kind=wallet&prefix=" + url.QueryEscape(prefix)}; len(next) > 0 && pages < 5; pages++ {
				body := s.get(observer.Inspector, next[0], 200)
				for _, link := range links(body, `class="key"`) {
					key := httptest.NewRequest("GET", link, nil).FormValue("key")
					keys = append(keys, key)
					if slices.Contains(odd, key) {
						s.get(observer.Operator, link, 200, "Version")
					}
				}
				next = links(body, `rel="next"`)
			}
			return keys, pages
		}
		for prefix, pages := range map[string]int{"": 3, "k&#+/": 2, "k&#+/1": 1, "ż": 1, "<script>x": 1, "\xff": 1} {
			want := slices.DeleteFunc(slices.Clone(all), func(k string) bool { return !strings.HasPrefix(k, prefix) })
			if got, n := walk(prefix); !slices.Equal(got, want) || n != pages {
				t.Errorf("prefix %q: %d pages, want %d; keys %q, want %q", prefix, n, pages, got, want)
			}
		}
	})
}

func TestEntityWithoutState(t *testing.T) {
	withSite(t, func(s site) {
		call(s, unsaved.Of("s1"), setNote{})
		s.get(observer.Operator, "/entity?kind=wallet&key=nobody", 200, "No state is stored")
		s.get(observer.Operator, "/keys?kind=wallet", 200, "No keys are stored")
		s.get(observer.Operator, "/keys?kind=session", 200, "the kind is not saved", "Exact key")
		s.get(observer.Operator, "/entity?kind=session&key=s1", 200, "None: ", "the kind is not saved", "see the process")
		s.get(observer.Operator, "/keys?kind=%3Cscript%3E", 404, "Kind not found")
		s.get(observer.Operator, "/entity?kind=nope&key=a&format=json", 404, "Kind not found")
		s.get(observer.Operator, "/entity?kind=wallet", 404, "Invalid key")
		s.get(observer.Operator, "/entity?kind=wallet&key="+strings.Repeat("k", 201), 404, "Invalid key")

		call(s, wallets.Of("big"), setNote{strings.Repeat("日", 100_000)})
		body := s.get(observer.Operator, "/entity?kind=wallet&key=big", 200, "truncated")
		if len(body) > 80<<10 || strings.ContainsRune(body, '\ufffd') {
			t.Errorf("a large state makes a page of %d bytes, or is cut inside a character", len(body))
		}
	})
}

func TestRetryAndDiscardDeadLetters(t *testing.T) {
	withSite(t, func(s site) {
		ids := func() (list []string) {
			var page struct{ Letters []struct{ Letter string } }
			body := s.get(observer.Operator, "/dead-letters?format=json", 200)
			if err := json.Unmarshal([]byte(body), &page); err != nil {
				t.Error(err)
			}
			for _, l := range page.Letters {
				list = append(list, l.Letter)
			}
			return list
		}
		call(s, wallets.Of("a"), fill{})
		call(s, wallets.Of("b"), fill{})
		s.Pass(5 * time.Second)
		before := ids()
		if len(before) != 2 || before[0] == "" {
			t.Errorf("dead letters = %q, want 2", before)
			return
		}
		mailWorks.Store(true)
		confirm := links(s.get(observer.Operator, "/dead-letters", 200), `class="button small"`)[0]
		s.get(observer.Inspector, confirm, 403)
		s.get(observer.Operator, confirm, 200, "Retry the job mail?", `name="letter" value="`+before[0])
		s.act(observer.Inspector, "retry", before[0], "same-origin", 403)
		s.act(observer.Operator, "retry", before[0], "cross-site", 403)
		s.act(observer.Operator, "retry", "", "same-origin", 400)
		s.Pass(5 * time.Second)
		if len(ids()) != 2 || mailed.Load() != 0 {
			t.Error("a refused action took effect")
		}

		s.act(observer.Operator, "retry", before[0], "same-origin", 303)
		s.act(observer.Operator, "discard", before[1], "same-origin", 303)
		if left := ids(); len(left) != 0 {
			t.Errorf("dead letters = %q, want none", left)
		}
		s.Pass(10 * time.Second)
		if mailed.Load() != 1 {
			t.Errorf("the job ran %d times, want 1", mailed.Load())
		}
		s.act(observer.Operator, "retry", before[0], "same-origin", 409)
		s.get(observer.Operator, confirm, 404, "Dead letter not found")
		s.get(observer.Viewer, "/events", 200, "retry of dead letter", "discard of dead letter", "by the operator")
	})
}
