// SPDX-License-Identifier: Apache-2.0

package pubsub_test

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/pubsub"
)

type Message struct{ From, Text string }

type Viewer struct{ Device string }

var (
	chat    = pubsub.NewTopics[Message]("chat")
	viewers = pubsub.NewPresence[Viewer]("viewers")
)

func Example() {
	node, err := banyan.Start("shop@127.0.0.1")
	if err != nil {
		log.Fatal(err)
	}
	defer node.Stop(context.Background())
	ctx := node.Context(context.Background())

	sub, err := chat.Subscribe(ctx, "room1")
	if err != nil {
		log.Fatal(err)
	}
	defer sub.Close()
	if err := chat.Publish(ctx, "room1", Message{From: "ann", Text: "hello"}); err != nil {
		log.Fatal(err)
	}
	for msg, err := range sub.All() {
		fmt.Println(msg.From, msg.Text, err)
		break
	}
	// Output: ann hello <nil>
}

func ExamplePresence() {
	node, err := banyan.Start("shop@127.0.0.1")
	if err != nil {
		log.Fatal(err)
	}
	defer node.Stop(context.Background())
	ctx := node.Context(context.Background())

	leave, err := viewers.Join(ctx, "event1", "ann", Viewer{Device: "phone"})
	if err != nil {
		log.Fatal(err)
	}
	defer leave()
	fmt.Println(viewers.List(ctx, "event1"))
	for snapshot, err := range viewers.Watch(ctx, "event1") {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(snapshot.Len(), "watching")
		if snapshot.Len() == 0 {
			break
		}
		leave()
	}
	// Output:
	// [{ann shop@127.0.0.1 {phone}}] <nil>
	// 1 watching
	// 0 watching
}

// stream sends the messages of a room as server-sent events.
func stream(w http.ResponseWriter, r *http.Request) {
	sub, err := chat.Subscribe(r.Context(), r.PathValue("room"))
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	defer sub.Close()
	w.Header().Set("Content-Type", "text/event-stream")
	rc := http.NewResponseController(w)
	rc.Flush()
	for msg, err := range sub.All() {
		if err != nil {
			return // the browser reconnects
		}
		fmt.Fprintf(w, "data: %q\n\n", msg.Text)
		rc.Flush()
	}
}

// A service gives each request a context with the node. Other servers use Node.Context.
func ExampleTopics_Subscribe() {
	node, err := banyan.Start("shop@127.0.0.1")
	if err != nil {
		log.Fatal(err)
	}
	defer node.Stop(context.Background())
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.SetPathValue("room", "room1")
		stream(w, r.WithContext(node.Context(r.Context())))
	}))
	defer server.Close()

	resp, err := server.Client().Get(server.URL)
	if err != nil {
		log.Fatal(err)
	}
	defer resp.Body.Close()
	if err := chat.Publish(node.Context(context.Background()), "room1", Message{Text: "hello"}); err != nil {
		log.Fatal(err)
	}
	var text string
	if _, err := fmt.Fscanf(resp.Body, "data: %q", &text); err != nil {
		log.Fatal(err)
	}
	fmt.Println(text)
	// Output: hello
}
