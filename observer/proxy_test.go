// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
)

func TestBehindProxy(t *testing.T) {
	n, pid := node(t)
	o := New(n, Options{Local: Operator})
	// It removes its path, replaces the host, and passes on the token of its own login.
	proxy := httptest.NewServer(http.StripPrefix("/banyan", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Host = "upstream:9464"
		r.Header.Set("Authorization", "Bearer the token of the proxy")
		o.ServeHTTP(w, r)
	})))
	defer proxy.Close()
	jar, _ := cookiejar.New(nil) // it never fails
	browser := &http.Client{Jar: jar}
	defer browser.CloseIdleConnections()
	home, _ := url.Parse(proxy.URL + "/banyan/") // it is valid
	send := func(method, link, origin string, form url.Values, want int) string {
		t.Helper()
		to, err := home.Parse(link)
		if err != nil {
			t.Fatal(err)
		}
		r, _ := http.NewRequest(method, to.String(), strings.NewReader(form.Encode())) // it is valid
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.Header.Set("Origin", origin)
		w, err := browser.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer w.Body.Close()
		body, err := io.ReadAll(w.Body)
		if err != nil || w.StatusCode != want {
			t.Fatalf("%s %s from %q: got %d, want %d: %v\n%s", method, to, origin, w.StatusCode, want, err, body)
		}
		return string(body)
	}

	form := regexp.MustCompile(`action="([^"]*)"`).FindStringSubmatch(send("GET", "", "", nil, http.StatusForbidden))
	page := send("POST", form[1], proxy.URL, url.Values{"secret": {o.Secret()}}, http.StatusOK)
	for _, link := range regexp.MustCompile(`<(?:li><a|link|script|img) [^>]*?(?:href|src)="([^"]*)"`).FindAllStringSubmatch(page, -1) {
		send("GET", link[1], "", nil, http.StatusOK)
	}
	if cookies := jar.Cookies(home.JoinPath("../shop/")); len(cookies) > 0 {
		t.Error("another application of the host gets the session")
	}
	kill := url.Values{"pid": {pid.String()}, "do": {"kill"}}
	send("POST", "act", "http://other.test", kill, http.StatusForbidden)
	send("POST", "act", "null", kill, http.StatusForbidden)
	if page := send("POST", "act", proxy.URL, kill, http.StatusNotFound); !strings.Contains(page, "has exited") {
		t.Errorf("the action does not lead to the page of its process:\n%s", page)
	}
}

func TestLoginChecksTheBrowsersOrigin(t *testing.T) {
	n, _ := node(t)
	o := New(n, Options{})
	form := url.Values{"secret": {o.Secret()}}
	if w := request(o, "POST", "/login", there, form, "Sec-Fetch-Site", "cross-site"); w.Code != http.StatusForbidden {
		t.Errorf("from another site: %d", w.Code)
	}
	w := request(o, "POST", "/login", there, form, "Sec-Fetch-Site", "same-origin", "Origin", "https://ops.test")
	if cookies := w.Result().Cookies(); len(cookies) != 1 || !cookies[0].Secure {
		t.Errorf("behind a proxy that terminates TLS, the cookies are %v", cookies)
	}
}
