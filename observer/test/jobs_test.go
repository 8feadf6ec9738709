// SPDX-License-Identifier: Apache-2.0

package observer_test

import (
	"context"
	"html/template"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/observer"
)

func (s site) post(role observer.Role, form url.Values, fetchSite string, code int) string {
	s.t.Helper()
	r := httptest.NewRequest("POST", "/act", strings.NewReader(form.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("Sec-Fetch-Site", fetchSite)
	return s.serve(role, r, code)
}

// hiddenFields returns the form of a confirmation page.
func hiddenFields(body string) url.Values {
	form := url.Values{}
	if m := regexp.MustCompile(`action="\./act\?([^"]*)"`).FindStringSubmatch(body); m != nil {
		form, _ = url.ParseQuery(m[1]) // if it is invalid, the action fails
	}
	for _, m := range regexp.MustCompile(`type="hidden" name="(\w+)" value="([^"]*)"`).FindAllStringSubmatch(body, -1) {
		form.Set(m[1], m[2])
	}
	return form
}

func TestJobsPageByRole(t *testing.T) {
	withSite(t, func(s site) {
		call(s, wallets.Of("annika<script>"), fill{})
		s.Pass(5 * time.Second)
		for _, path := range []string{"/job-queues", "/job-queues?live=1", "/job-queues?format=json"} {
			s.get(observer.Operator, path, 200, "mail", "delayed", "wallet:bob", "annika", "secret-job", "secret-post")
			if body := s.get(observer.Inspector, path, 200, "annika"); strings.Contains(body, "secret-") || strings.Contains(body, "/act?") {
				t.Errorf("%s shows an inspector too much:\n%s", path, body)
			}
			if body := s.get(observer.Viewer, path, 200, "mail"); strings.Contains(body, "annika") || strings.Contains(body, "bob") {
				t.Errorf("%s shows a viewer a key:\n%s", path, body)
			}
		}
		if body := s.get(observer.Operator, "/job-queues?name=mail", 200, "secret-job"); strings.Contains(body, "secret-post") ||
			strings.Contains(body, "data-live") {
			t.Errorf("the filter is not applied, or the search is repeated:\n%s", body)
		}
		s.get(observer.Operator, "/job-queues?state=running", 200, "Nothing matches")
		s.get(observer.Operator, "/job-queues?error=%22%3E%3Cscript%3E", 200, "Nothing matches")
	})
}

func TestPauseAndResumeJobs(t *testing.T) {
	withSite(t, func(s site) {
		mailWorks.Store(true)
		call(s, wallets.Of("a"), fill{})
		s.Pass(5 * time.Second)
		s.get(observer.Operator, "/act?do=pause-jobs&job=%3Cscript%3E", 404, "Job type not found")
		form := hiddenFields(s.get(observer.Operator, "/act?do=pause-jobs&job=mail", 200, "Pause the jobs mail?"))
		s.post(observer.Inspector, form, "same-origin", 403)
		s.post(observer.Operator, form, "cross-site", 403)
		s.post(observer.Operator, url.Values{"do": {"pause-jobs"}, "job": {"fax"}}, "same-origin", 409)
		s.post(observer.Operator, form, "same-origin", 303)
		s.Pass(time.Second)
		call(s, wallets.Of("b"), fill{})
		s.Pass(10 * time.Second)
		s.get(observer.Viewer, "/job-queues?format=json", 200, `"paused": true`, `"waiting": 1`)

		resume := links(s.get(observer.Operator, "/job-queues", 200), `class="button small"`)[0]
		s.post(observer.Operator, hiddenFields(s.get(observer.Operator, resume, 200, "1 waiting")), "same-origin", 303)
		s.Pass(10 * time.Second)
		if mailed.Load() != 2 {
			t.Errorf("%d jobs ran, want 2", mailed.Load())
		}
		s.get(observer.Viewer, "/events", 200, "pause of job type", "resume of job type")
	})
}

func TestResolveDeadLettersByFilter(t *testing.T) {
	withSite(t, func(s site) {
		fail := func(keys ...string) {
			for _, key := range keys {
				call(s, wallets.Of(key), fill{})
			}
			s.Pass(5 * time.Second)
		}
		count := func(query string, want int) {
			t.Helper()
			if got := strings.Count(s.get(observer.Inspector, "/dead-letters?"+query, 200), "card letter"); got != want {
				t.Errorf("%d dead letters match %q, want %d", got, query, want)
			}
		}
		fail("annika", "annika", "bert")
		count("name=mail&from=wallet&error=SMTP", 3)
		count("error=%22%3E%3Cscript%3E", 0)
		confirm := links(s.get(observer.Operator, "/dead-letters?from=wallet:annika", 200), `class="button danger"`)[0]
		form := hiddenFields(s.get(observer.Operator, confirm, 200, "Discard 2 dead letters?"))
		s.post(observer.Inspector, form, "same-origin", 403)
		s.post(observer.Operator, form, "cross-site", 403)
		s.post(observer.Operator, url.Values{"do": {"discard-all"}, "until": form["until"], "error": {" "}}, "same-origin", 400)
		s.post(observer.Operator, url.Values{"do": {"discard-all"}, "name": {"mail"}}, "same-origin", 400)
		s.get(observer.Operator, "/act?do=discard-all", 404, "No filter")

		fail("annika") // after the confirmation, so it is kept
		count("", 4)
		s.post(observer.Operator, form, "same-origin", 303)
		count("from=wallet:annika", 1)
		count("", 2)

		mailWorks.Store(true)
		s.post(observer.Operator, hiddenFields(s.get(observer.Operator, "/act?do=retry-all", 200)), "same-origin", 303)
		s.Pass(10 * time.Second)
		if mailed.Load() != 2 {
			t.Errorf("%d jobs ran, want 2", mailed.Load())
		}
		s.get(observer.Operator, "/act?do=retry-all", 404, "No dead letters match")
		if body := s.get(observer.Viewer, "/events", 200, "discard of 2 dead letters by", "retry of 2"); strings.Contains(body, "annika") {
			t.Errorf("the events show a viewer a key:\n%s", body)
		}
	})
}

// Without a quorum, a transaction cannot read the dead letters, as in a cluster that is too busy.
func TestEntitiesPageCountsWithoutTheDatabase(t *testing.T) {
	withSite(t, func(s site) {
		call(s, wallets.Of("a"), fill{})
		s.Pass(10 * time.Second)
		if err := s.Service(1).DB.Close(); err != nil {
			t.Error(err)
		}
		s.get(observer.Viewer, "/entities", 200, "1 post, job or reminder has failed")
		s.get(observer.Inspector, "/dead-letters?name=mail", 200, "The list is incomplete")
	})
}

func TestSheetMayBeNamedJobs(t *testing.T) {
	show := func(context.Context) (template.HTML, error) { return "", nil }
	observer.New(banyantest.Node(t), observer.Options{Sheets: []observer.Sheet{{Path: "jobs", Show: show}}}) // must not panic
}
