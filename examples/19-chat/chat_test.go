// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"

	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// browser does what page.html does.
type browser struct {
	t      *testing.T
	client *http.Client
	user   string
	posts  int
	leave  func()

	mu       sync.Mutex
	cursor   string
	messages map[string]string // by cursor
	draft    string
	online   int
	mentions int
	sockets  int
}

// join signs a user up, and stays connected to the lobby until leave is called.
func join(t *testing.T, c *servicetest.Cluster, user string) *browser {
	b := &browser{t: t, client: c.HTTPClient(), user: user, messages: map[string]string{}}
	b.post("/users/"+user+"/sign-up", SignUp{}, http.StatusOK)
	b.post("/users/"+user+"/join", Join{Room: "lobby"}, http.StatusOK)
	ctx, cancel := context.WithCancel(context.Background())
	var connecting sync.WaitGroup
	connecting.Go(func() {
		for ctx.Err() == nil {
			b.listen(ctx)
			select {
			case <-ctx.Done():
			case <-time.After(200 * time.Millisecond):
			}
		}
	})
	b.leave = func() {
		cancel()
		connecting.Wait()
	}
	c.Pass(time.Second)
	return b
}

func (b *browser) listen(ctx context.Context) {
	url := fmt.Sprintf("ws://chat/rooms/lobby/socket?user=%s&after=%s", b.user, b.cursor)
	conn, _, err := websocket.Dial(ctx, url, &websocket.DialOptions{HTTPClient: b.client})
	if err != nil {
		return
	}
	defer conn.CloseNow()
	b.mu.Lock()
	b.sockets++
	b.mu.Unlock()
	for {
		var f frame
		if wsjson.Read(ctx, conn, &f) != nil {
			return
		}
		b.receive(f)
	}
}

type frame struct {
	Message  *place.Logged[Message]
	Activity *Activity
	Online   *int
	Mentions []Mention
}

func (b *browser) receive(f frame) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch m := f.Message; {
	case f.Activity != nil:
		b.draft = f.Activity.Draft
	case f.Online != nil:
		b.online = *f.Online
	case m == nil:
		b.mentions = len(f.Mentions)
	case m.Cursor <= b.cursor:
		b.t.Errorf("%s got %+v after the cursor %s", b.user, *m, b.cursor)
	case m.Deletes != "":
		delete(b.messages, m.Deletes)
	case m.Replaces != "":
		b.messages[m.Replaces] = m.Entry.Text
	default:
		b.messages[m.Cursor] = m.Entry.Text
	}
	if f.Message != nil {
		b.cursor = f.Message.Cursor
	}
}

// post sends a command until it is decided, and returns the body of the response.
func (b *browser) post(path string, command any, status int) string {
	b.t.Helper()
	body, _ := json.Marshal(command) // strings cannot fail
	b.posts++
	for range 30 {
		r, _ := http.NewRequest("POST", "http://chat"+path, bytes.NewReader(body)) // the URL is valid
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("Idempotency-Key", fmt.Sprint(b.user, b.posts))
		if code, reply := b.do(r); code != 0 && code != http.StatusServiceUnavailable {
			if code != status {
				b.t.Errorf("%s %s: got %d %s, want %d", path, body, code, reply, status)
			}
			return reply
		}
		<-time.After(time.Second)
	}
	b.t.Errorf("%s %s: the service stays unavailable", path, body)
	return ""
}

func (b *browser) do(r *http.Request) (status int, body string) {
	response, err := b.client.Do(r)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	reply, _ := io.ReadAll(response.Body) // the caller checks it
	return response.StatusCode, strings.Trim(string(reply), "\"\n")
}

func (b *browser) say(text string) (cursor string) {
	b.t.Helper()
	return b.post("/rooms/lobby/say", Say{User: b.user, Text: text}, http.StatusOK)
}

func (b *browser) unread() string {
	r, _ := http.NewRequest("GET", "http://chat/users/"+b.user+"/unread", nil) // the URL is valid
	_, body := b.do(r)
	return body
}

func (b *browser) sees(want ...string) {
	b.t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	var got []string
	for _, cursor := range slices.Sorted(maps.Keys(b.messages)) {
		got = append(got, b.messages[cursor])
	}
	if !slices.Equal(got, want) {
		b.t.Errorf("%s sees %q, want %q", b.user, got, want)
	}
}

func shows[T comparable](b *browser, what string, field *T, want T) {
	b.t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	if *field != want {
		b.t.Errorf("%s: %s is %v, want %v", b.user, what, *field, want)
	}
}

func TestMessagesAreEditedAndErased(t *testing.T) {
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		ann, bob := join(t, c, "ann"), join(t, c, "bob")
		defer ann.leave()
		defer bob.leave()
		first := ann.say("helo @bob")
		regret := bob.say("oops")
		bob.say("pay with 4111 1111 1111 1111")
		bob.post("/rooms/lobby/edit", Edit{User: "bob", Cursor: first, Text: "mine"}, http.StatusForbidden)
		ann.post("/rooms/lobby/edit", Edit{User: "ann", Cursor: first, Text: "hello"}, http.StatusOK)
		bob.post("/rooms/lobby/edit", Edit{User: "bob", Cursor: regret}, http.StatusOK)
		bob.post("/rooms/lobby/edit", Edit{User: "bob", Cursor: regret, Text: "again"}, http.StatusNotFound)
		c.Pass(time.Second)
		ann.sees("hello", "pay with [card number]")
		shows(ann, "online", &ann.online, 2)
		shows(bob, "mentions", &bob.mentions, 1)

		ann.post("/rooms/lobby/mark-read", MarkRead{User: "ann"}, http.StatusOK)
		if got := ann.unread() + bob.unread(); got != `{"lobby":0}{"lobby":3}` {
			t.Errorf("the unread counts are %s", got)
		}

		bob.post("/users/bob/erase", Erase{}, http.StatusOK)
		bob.post("/users/bob/join", Join{Room: "lobby"}, http.StatusNotFound)
		c.Pass(5 * time.Second)
		ann.sees("hello")
		shows(ann, "online", &ann.online, 1)
		cy := join(t, c, "cy")
		defer cy.leave()
		cy.sees("hello")
	}, append(parts, servicetest.FewShards())...)
}

func TestPurgeContinuesAfterFailure(t *testing.T) {
	interrupted := place.Jobs("interrupted purge", func(ctx context.Context, firstMessage time.Time) error {
		if place.Attempt(ctx) > 1 {
			return purge(ctx, Departure{Room: "lobby", User: "bob", At: time.Now()})
		}
		return errors.Join(purge(ctx, Departure{Room: "lobby", User: "bob", At: firstMessage}), errors.New("outage"))
	})
	servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
		bob := join(t, c, "bob")
		defer bob.leave()
		bob.say("one")
		c.Pass(time.Second)
		firstMessage := time.Now()
		c.Pass(time.Second)
		bob.say("two")
		if err := interrupted.Enqueue(c.On(0), firstMessage); err != nil {
			t.Error(err)
		}
		c.Pass(5 * time.Second)
		bob.sees()
	}, append(parts, interrupted, servicetest.FewShards())...)
}

func TestAnswerStreamsAndCanBeStopped(t *testing.T) {
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		ann := join(t, c, "ann")
		defer ann.leave()
		ann.post("/rooms/lobby/ask", Ask{User: "ann", Text: "a b c d e f"}, http.StatusOK)
		c.Pass(700 * time.Millisecond)
		ann.post("/rooms/lobby/ask", Ask{User: "ann", Text: "too soon"}, http.StatusConflict)
		ann.post("/rooms/lobby/stop-answer", StopAnswer{User: "ann"}, http.StatusOK)
		c.Pass(5 * time.Second)
		shows(ann, "the draft", &ann.draft, "You asked: a ")

		ann.post("/rooms/lobby/ask", Ask{User: "ann", Text: "why?"}, http.StatusOK)
		c.Pass(5 * time.Second)
		ann.sees("a b c d e f", "why?", "You asked: why?")
	}, append(parts, servicetest.FewShards())...)
}

func TestNoGapThroughKillAndDeploy(t *testing.T) {
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		browsers := []*browser{join(t, c, "ann"), join(t, c, "bob"), join(t, c, "cy")}
		var said []string
		var talking sync.WaitGroup
		talking.Go(func() {
			for i := range 60 {
				said = append(said, fmt.Sprint(i))
				browsers[i%3].say(said[i])
				<-time.After(300 * time.Millisecond)
			}
		})
		c.Pass(time.Second)
		c.Kill(c.Where(rooms, "lobby"))
		for node := range 3 {
			if err := c.Restart(node); err != nil {
				t.Fatal(err)
			}
			c.Pass(2 * time.Second)
		}
		talking.Wait()
		c.Pass(5 * time.Second)
		for _, b := range browsers {
			b.leave()
			b.sees(said...)
			if b.sockets < 2 {
				t.Errorf("%s has never had to connect again", b.user)
			}
		}
	}, append(parts, servicetest.FewShards())...)
}

// TestPlumbingIsSmall checks the claim of README.md.
func TestPlumbingIsSmall(t *testing.T) {
	plumbing := linesOfCode(t, "main.go", "socket.go")
	rules := linesOfCode(t, "user.go", "room.go", "presence.go", "assistant.go", "erasure.go", "moderation.go")
	t.Logf("%d lines of plumbing, %d of rules", plumbing, rules)
	if 3*plumbing > rules {
		t.Error("the plumbing exceeds a third of the rules")
	}
}

// linesOfCode counts the lines after the imports that are neither blank nor a comment.
func linesOfCode(t *testing.T, files ...string) (n int) {
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		var file *ast.File
		file, err = parser.ParseFile(token.NewFileSet(), name, text, parser.ImportsOnly)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text[file.Decls[0].End():])) {
			line = strings.TrimSpace(line)
			if line != "" && !strings.HasPrefix(line, "//") {
				n++
			}
		}
	}
	return n
}
