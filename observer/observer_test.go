// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"context"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/supervisor"
)

type secretive struct{ Password string }

// node is one with a supervised process.
func node(t *testing.T) (*banyan.Node, banyan.PID) {
	t.Helper()
	n := banyantest.Node(t)
	_, err := supervisor.New("shop", supervisor.OneForOne, supervisor.Worker("till", func(context.Context, *banyan.Self) (*secretive, error) {
		return &secretive{"swordfish"}, nil
	}, supervisor.With(banyan.Name("till")))).Start(n)
	if err != nil {
		t.Fatal(err)
	}
	pid, _ := n.Whereis("till")
	return n, pid
}

// request asks a handler from an address.
func request(h http.Handler, method, path, from string, form url.Values, header ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, "http://127.0.0.1:4040"+path, strings.NewReader(form.Encode()))
	r.RemoteAddr = from
	if from == withLink {
		r.Header.Set("Authorization", "Bearer "+h.(interface{ Secret() string }).Secret())
	}
	if method == "POST" {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	for i := 0; i < len(header); i += 2 {
		if header[i] == "Host" {
			r.Host = header[i+1]
		}
		r.Header.Set(header[i], header[i+1])
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

const (
	withLink = "127.0.0.1:1235" // a client that sends the observer's own secret
	here     = "127.0.0.1:1234"
	there    = "192.0.2.7:1234"
)

func TestEveryPage(t *testing.T) {
	n, pid := node(t)
	h := New(n, Options{Prefix: "/see", Local: Operator})
	for _, p := range pages {
		path := "/see/" + p.path
		switch p.path {
		case "node":
			path += "?name=" + string(n.Name())
		case "process", "act":
			path += "?do=kill&pid=" + url.QueryEscape(pid.String())
		case "roster", "table", "rows", "entities", "keys", "entity", "dead-letters", jobsPath, runsPath, runPath:
			continue // there is none
		}
		if w := request(h, "GET", path, withLink, nil); w.Code != http.StatusOK || strings.Contains(w.Body.String(), "Cannot show") {
			t.Errorf("%s: %d\n%s", path, w.Code, w.Body)
		}
	}
	for path, want := range map[string]string{"/see/process?pid=7": "Invalid pid", "/see/node?name=x": "Node not found", "/see/table?node=&name=x": "Table not found"} {
		if w := request(h, "GET", path, withLink, nil); w.Code != http.StatusNotFound || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s: %d\n%s", path, w.Code, w.Body)
		}
	}
}

// Each role sees and does what it may, and nobody else comes in.
func TestRoles(t *testing.T) {
	n, pid := node(t)
	users := []User{{"Vi", "viewer's secret 1", Viewer}, {"Ines", "inspector's secret 1", Inspector}, {"Olga", "operator's secret 1", Operator}}
	open, closed := New(n, Options{}), New(n, Options{Users: users})
	process := "/process?pid=" + url.QueryEscape(pid.String())
	kill := url.Values{"pid": {pid.String()}, "do": {"kill"}}
	for _, c := range []struct {
		what         string
		h            http.Handler
		method, path string
		from         string
		header       []string
		code         int
		has, hasNot  string
	}{
		{"with the link", open, "GET", process, withLink, nil, 200, "till", "swordfish"},
		{"with the link, from elsewhere", open, "GET", process, there, []string{"Authorization", "Bearer " + open.Secret()}, 200, "till", "swordfish"},
		{"from here", open, "GET", process, here, nil, 403, "banyan observer", "till"},
		{"from elsewhere", open, "GET", process, there, nil, 403, "banyan observer", open.Secret()},
		{"with another observer's link", open, "GET", process, here, []string{"Authorization", "Bearer " + New(n, Options{}).Secret()}, 403, "restarts", "till"},
		{"with an empty secret", closed, "GET", process, withLink, nil, 403, "Your secret", "till"},
		{"the holder of the link kills", open, "POST", "/act", withLink, nil, 403, "requires the role operator", ""},
		{"without a secret", closed, "GET", process, here, nil, 403, "Your secret", "till"},
		{"with a wrong one", closed, "GET", process, there, []string{"Authorization", "Bearer nothing"}, 403, "Your secret", "till"},
		{"a viewer", closed, "GET", process, there, []string{"Authorization", "Bearer " + users[0].Secret}, 200, "requires the inspector role", "swordfish"},
		{"an inspector", closed, "GET", process, there, []string{"Authorization", "Bearer " + users[1].Secret}, 200, "swordfish", "do=kill"},
		{"an inspector kills", closed, "POST", "/act", there, []string{"Authorization", "Bearer " + users[1].Secret}, 403, "requires the role", ""},
		{"an operator", closed, "GET", process, there, []string{"Authorization", "Bearer " + users[2].Secret}, 200, "do=kill", ""},
		{"a foreign page", closed, "POST", "/act", there, []string{"Authorization", "Bearer " + users[2].Secret, "Sec-Fetch-Site", "cross-site"}, 403, "", ""},
		{"an operator kills", closed, "POST", "/act", there, []string{"Authorization", "Bearer " + users[2].Secret}, 303, "", ""},
	} {
		w := request(c.h, c.method, c.path, c.from, kill, c.header...)
		body := w.Body.String()
		if w.Code != c.code || !strings.Contains(body, c.has) || c.hasNot != "" && strings.Contains(body, c.hasNot) {
			t.Errorf("%s: %d, want %d, with %q and without %q:\n%s", c.what, w.Code, c.code, c.has, c.hasNot, body)
		}
	}
	if now, ok := n.Whereis("till"); !ok || now == pid {
		t.Errorf("the process is %v, it was %v", now, pid)
	}
	w := request(closed, "POST", "/login", there, url.Values{"secret": {users[0].Secret}})
	if w.Code != http.StatusSeeOther || len(w.Result().Cookies()) != 1 {
		t.Fatalf("log-in: %d", w.Code)
	}
	c := w.Result().Cookies()[0]
	if w := request(closed, "GET", "/", there, nil, "Cookie", c.Name+"="+c.Value); w.Code != http.StatusOK || !c.HttpOnly {
		t.Errorf("with the cookie: %d", w.Code)
	}
}

func TestServer(t *testing.T) {
	n, _ := node(t)
	s, err := Start(n, "127.0.0.1:0", Options{})
	if err != nil {
		t.Fatal(err)
	}
	jar, _ := cookiejar.New(nil) // it never fails
	browser := &http.Client{Jar: jar}
	login, err := browser.PostForm(s.URL()+"login", url.Values{"secret": {strings.TrimPrefix(s.Link(), s.URL()+"#secret=")}})
	if err != nil {
		t.Fatal(err)
	}
	login.Body.Close()
	r, err := browser.Get(s.URL() + "?live=1")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	part, err := io.ReadAll(r.Body)
	if err != nil || !strings.HasPrefix(string(part), "\n<h1") || !strings.HasPrefix(r.Header.Get("Banyan-Title"), "Overview") {
		t.Errorf("%q, %v, %v", part, err, r.Header)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}
