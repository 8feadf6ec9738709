// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
)

func TestLoginLeadsToTheLinkedPage(t *testing.T) {
	n, _ := node(t)
	h := New(n, Options{Prefix: "/see"})
	const field = `name="next" value="processes?q=till"`
	if body := request(h, "GET", "/see/processes?q=till", here, nil).Body.String(); !strings.Contains(body, field) {
		t.Errorf("the login lacks the page:\n%s", body)
	}
	wrong := url.Values{"secret": {"wrong"}, "next": {"processes?q=till"}}
	if body := request(h, "POST", "/see/login", here, wrong).Body.String(); !strings.Contains(body, field) {
		t.Errorf("an incorrect secret has lost the page:\n%s", body)
	}
	for next, want := range map[string]string{
		"processes?q=till": "./processes?q=till", "": "./", "//example.test/": "./", "../other": "./", "tree?%zz": "./",
	} {
		w := request(h, "POST", "/see/login", here, url.Values{"secret": {h.Secret()}, "next": {next}})
		if got := w.Header().Get("Location"); got != want {
			t.Errorf("a login for %q leads to %q, want %q", next, got, want)
		}
	}
}

func TestLogOut(t *testing.T) {
	n, _ := node(t)
	h := New(n, Options{})
	given := request(h, "POST", "/login", here, url.Values{"secret": {h.Secret()}}).Result().Cookies()[0]
	cookie := given.Name + "=" + given.Value
	request(h, "POST", "/log-out", here, nil, "Cookie", cookie, "Sec-Fetch-Site", "cross-site")
	if body := request(h, "GET", "/tree", here, nil, "Cookie", cookie).Body.String(); !strings.Contains(body, "Log out") {
		t.Fatalf("another site has ended the session, or the button is missing:\n%s", body)
	}
	request(h, "POST", "/log-out", here, nil, "Cookie", cookie, "Sec-Fetch-Site", "same-origin")
	if code := request(h, "GET", "/tree", here, nil, "Cookie", cookie).Code; code != http.StatusForbidden {
		t.Errorf("the old cookie gets status %d", code)
	}
}
