// SPDX-License-Identifier: Apache-2.0

package billing

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
)

// fakeProvider records each id once. It declines the accounts whose id begins with "poor", and fails for "offline".
type fakeProvider struct{ calls sync.Map }

func (p *fakeProvider) Charge(_ context.Context, id string, c Charge) (bool, error) {
	p.calls.Store(id, "charge "+c.Invoice)
	if c.Account == "offline" {
		return false, place.Permanent(errors.New("the provider is down"))
	}
	return !strings.HasPrefix(c.Account, "poor"), nil
}

func (p *fakeProvider) Mail(_ context.Context, id string, m Mail) error {
	p.calls.Store(id, m.To+": "+m.Text)
	return nil
}

func (p *fakeProvider) expect(want ...string) error {
	var got []string
	for _, call := range p.calls.Range {
		got = append(got, call.(string))
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		return fmt.Errorf("the provider got %q, want %q", got, want)
	}
	return nil
}

func (p *fakeProvider) parts() []any {
	return append(slices.Clone(Parts), service.Provide(func(context.Context, *service.Service) (Provider, error) { return p, nil }))
}

// send sends a request such as "GET /accounts/ann", and repeats it on the next node after a 503, as a client would.
func send(c *servicetest.Cluster, request, key, body string) (int, string) {
	method, path, _ := strings.Cut(request, " ")
	for attempt := 0; ; attempt++ {
		r := httptest.NewRequest(method, path, strings.NewReader(body))
		r.Header.Set("Idempotency-Key", key)
		w := c.Serve(attempt%3, r)
		if w.Code != http.StatusServiceUnavailable || attempt == 20 {
			return w.Code, strings.TrimSpace(w.Body.String())
		}
		c.Pass(time.Second)
	}
}

// expect returns an error unless the response has the status, and a body that contains want.
func expect(c *servicetest.Cluster, request, key, body string, status int, want string) error {
	if got, text := send(c, request, key, body); got != status || !strings.Contains(text, want) {
		return fmt.Errorf("%s: %d %s, want %d with %s", request, got, text, status, want)
	}
	return nil
}

func check(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Error(err)
	}
}

// expectList follows the cursors of a list to its end, and compares the text of its items.
func expectList[T any](c *servicetest.Cluster, path string, text func(T) string, want []string) error {
	var got []string
	for cursor := ""; ; {
		var p Page[T]
		status, body := send(c, "GET "+path+"cursor="+url.QueryEscape(cursor), "", "")
		if status != http.StatusOK || json.Unmarshal([]byte(body), &p) != nil || len(p.Items) > pageSize {
			return fmt.Errorf("%s: %d %s", path, status, body)
		}
		for _, item := range p.Items {
			got = append(got, text(item))
		}
		cursor = p.Next
		if cursor == "" {
			break
		}
	}
	if !slices.Equal(got, want) {
		return fmt.Errorf("%s has %q, want %q", path, got, want)
	}
	return nil
}

func expectHistory(c *servicetest.Cluster, id string, oldestFirst ...string) error {
	want := slices.Clone(oldestFirst)
	slices.Reverse(want)
	return expectList(c, "/accounts/"+id+"/history?", func(e place.Logged[string]) string { return e.Entry }, want)
}

func expectAccounts(c *servicetest.Cluster, status string, want ...string) error {
	return expectList(c, "/admin/accounts?status="+status+"&", func(r place.Row[Account]) string { return r.Key }, want)
}

func signUp(email, slug, plan string) string {
	return fmt.Sprintf(`{"email":"%s@example.test","slug":%q,"plan":%q}`, email, slug, plan)
}

// records returns a CSV file with n accounts, and their ids in order.
func records(n int) (file string, ids []string) {
	var b strings.Builder
	for i := range n {
		ids = append(ids, fmt.Sprintf("a%05d", i))
		fmt.Fprintf(&b, "%s,%[1]s@example.test,%[1]s,basic\n", ids[i])
	}
	return b.String(), ids
}

func TestSignUpAndErase(t *testing.T) {
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		check(t,
			expect(c, "PUT /accounts/ann", "", signUp("ann", "ann", "pro"), 200, "trial"),
			expect(c, "GET /accounts/ann", "", "", 200, "ann@example.test"),
			expect(c, "PUT /accounts/ann", "", signUp("ann", "ann", "pro"), 200, "trial"),
			expect(c, "PUT /accounts/ann", "", signUp("ann", "ann", "basic"), 409, "exists"),
			expect(c, "PUT /accounts/bob", "", signUp("ANN", "bob", "pro"), 409, "email"),
			expect(c, "PUT /accounts/bob", "", signUp("bob", "ann", "pro"), 409, "slug"),
			expect(c, "PUT /accounts/bob", "", signUp("bob", "bob", "gold"), 400, "plan"),
			expect(c, "PUT /accounts/bob", "", signUp("bob", "", "pro"), 400, "slug"),
			expect(c, "PUT /accounts/bob", "", "{x", 400, "body"),
			expect(c, "PUT /accounts/bob", "", "{", 400, "invalid"),
			expect(c, "GET /accounts/bob", "", "", 404, ""),
			expect(c, "POST /accounts/bob/usage", "", `{"units":1}`, 404, ""),
			expect(c, "POST /accounts/ann/usage", "", `{"units":-1}`, 400, "units"),
			expectHistory(c, "bob"),
			expectHistory(c, "ann", "signed up for pro"),
			expect(c, "PUT /accounts/cy", "", signUp("bob", "bob", "pro"), 200, ""), // the failed signups hold no value
			expect(c, "DELETE /accounts/ann", "", "", 200, "true"),
			expectHistory(c, "ann"),
			expect(c, "PUT /accounts/bob", "", signUp("ann", "ann", "pro"), 200, ""),
			expectAccounts(c, "trial", "bob", "cy"))
	}, append(Parts, servicetest.FewShards())...)
}

func TestImportPagesAndExport(t *testing.T) {
	needs.Time(t)
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		file, ids := records(2*pageSize + 1)
		check(t,
			expect(c, "PUT /admin/import", "", file, 200, `{"accounts":101,"rejected":{}}`),
			expect(c, "PUT /admin/import", "", file+"x,a00000@example.test,x,pro\n", 200, `{"accounts":101,"rejected":{"102":`),
			expect(c, "PUT /admin/import", "", ",y@example.test,y,pro\nz,z@example.test,z,gold\n", 200, `{"accounts":0,`),
			expect(c, "PUT /admin/import", "", "a,b\n", 422, "line 1"),
			expectAccounts(c, "trial", ids...),
			expect(c, "GET /admin/accounts?cursor=x", "", "", 400, ""),
			expect(c, "GET /accounts/a00000/history?cursor=x", "", "", 400, ""))
		if _, body := send(c, "GET /admin/export", "", ""); len(strings.Split(body, "\n")) != len(ids) {
			t.Errorf("the export does not have %d lines: %s", len(ids), body)
		}

		// Report usage until the rate limit refuses it. The history then has several pages.
		want := []string{"signed up for basic"}
		for i := 1; ; i++ {
			key, body := fmt.Sprint(i), fmt.Sprintf(`{"units":%d}`, i)
			want = append(want, fmt.Sprint("used ", i))
			if status, text := send(c, "POST /accounts/a00000/usage", key, body); status == http.StatusTooManyRequests && i > burst {
				c.Pass(time.Second)
				check(t, expect(c, "POST /accounts/a00000/usage", key, body, 200, ""))
				break
			} else if status != http.StatusOK || i > 5*burst {
				t.Fatalf("report %d: %d %s", i, status, text)
			}
		}
		check(t, expectHistory(c, "a00000", want...))
	}, append(Parts, servicetest.FewShards())...)
}

func TestThreeMonths(t *testing.T) {
	needs.Time(t)
	dir := t.TempDir()
	t.Setenv("BILLING_EXPORTS", dir)
	provider := &fakeProvider{}
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		for id, plan := range map[string]string{"ann": "pro", "offline": "basic", "poor": "pro"} {
			check(t, expect(c, "PUT /accounts/"+id, "", signUp(id, id, plan), 200, ""))
		}
		c.Pass(15 * day)
		check(t,
			expect(c, "POST /accounts/ann/usage", "k", `{"units":15}`, 200, "15"),
			expect(c, "POST /accounts/ann/usage", "k", `{"units":15}`, 200, "15"),
			expectAccounts(c, "past_due", "poor", "offline"))
		c.Pass(6 * day)
		check(t,
			expect(c, "POST /accounts/poor/usage", "", `{"units":1}`, 402, ""),
			expect(c, "POST /accounts/poor/webhook", "", `{"invoice":"poor.1","paid":true}`, 200, "active"),
			expect(c, "POST /accounts/poor/webhook", "", `{"invoice":"poor.1","paid":true}`, 200, "active"),
			expect(c, "DELETE /accounts/poor", "", "", 200, "true"))
		c.Kill(1)
		c.Restart(1)
		c.Pass(69 * day)
		check(t,
			expect(c, "GET /admin/revenue", "", "", 200, `{"cents":20030,"invoices":4}`),
			expectAccounts(c, "active", "ann"),
			expectAccounts(c, "suspended", "offline"),
			expectHistory(c, "ann", "signed up for pro", "invoice ann.1: 5000", "paid ann.1", "used 15",
				"invoice ann.2: 5030", "paid ann.2", "invoice ann.3: 5000", "paid ann.3"),
			expectHistory(c, "offline", "signed up for basic", "invoice offline.1: 1000",
				"declined offline.1", "declined offline.1", "suspended"),
			provider.expect("charge ann.1", "charge ann.2", "charge ann.3",
				"charge offline.1", "charge offline.1", "charge poor.1", "charge poor.1",
				"offline@example.test: account suspended", "offline@example.test: payment failed",
				"poor@example.test: account suspended", "poor@example.test: payment failed"))
	}, provider.parts()...)

	files, err := os.ReadDir(dir)
	if err != nil || len(files) != 90 {
		t.Fatalf("%d nightly exports, want 90; %v", len(files), err)
	}
	last, err := os.ReadFile(filepath.Join(dir, files[89].Name()))
	if err != nil || strings.Count(string(last), "\n") != 2 || !strings.Contains(string(last), "ann.3") {
		t.Errorf("the last export has %s, want ann with three invoices, and offline; %v", last, err)
	}
}

func TestBillingSurvivesEveryCrash(t *testing.T) {
	needs.Time(t)
	if os.Getenv("BANYAN_CRASH_RUNS") == "" && !needs.All() {
		t.Setenv("BANYAN_CRASH_RUNS", "4") // each step takes a second
	}
	t.Setenv("BILLING_TRIAL", "2s")
	provider := &fakeProvider{}
	servicetest.EveryCrash(t, func(c *servicetest.Cluster) {
		provider.calls.Clear()
		send(c, "PUT /accounts/ann", "", signUp("ann", "ann", "pro"))
		send(c, "PUT /accounts/bob", "", signUp("ann", "bob", "pro"))
		for i := 0; i < 60 && expect(c, "GET /accounts/ann", "", "", 200, `"paid":true`) != nil; i++ {
			c.Pass(time.Second)
		}
		send(c, "POST /accounts/ann/usage", "k", `{"units":15}`)
	}, func(c *servicetest.Cluster) error {
		return errors.Join(
			provider.expect("charge ann.1"),
			expectHistory(c, "ann", "signed up for pro", "invoice ann.1: 5000", "paid ann.1", "used 15"),
			expectHistory(c, "bob"),
			expectAccounts(c, "trial"),
			expectAccounts(c, "active", "ann"),
			expect(c, "PUT /accounts/cy", "", signUp("cy", "ann", "pro"), 409, "slug"),
			expect(c, "GET /admin/revenue", "", "", 200, `{"cents":5000,"invoices":1}`))
	}, append(provider.parts(), servicetest.FewShards())...)
}
