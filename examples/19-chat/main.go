// SPDX-License-Identifier: Apache-2.0

// Chat is a chat service with live updates over WebSockets. It has no authentication. See README.md.
package main

import (
	_ "embed"
	"encoding/json"
	"net/http"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

var parts = []any{users, rooms, answers, purges, moderation, service.Provide(newModel), service.HTTP(routes)}

func main() { service.Main("chat", parts...) }

func init() {
	banyan.RegisterCall[SignUp]("%user_sign_up")
	banyan.RegisterCall[Join]("%user_join")
	banyan.RegisterCall[Erase]("%user_erase")
	banyan.RegisterCast[Mention]("%user_mention")
	banyan.RegisterCast[Enter]("%room_enter")
	banyan.RegisterCast[Leave]("%room_leave")
	banyan.RegisterCall[Say]("%room_say")
	banyan.RegisterCall[Edit]("%room_edit")
	banyan.RegisterCall[Typing]("%room_typing")
	banyan.RegisterCall[MarkRead]("%room_mark_read")
	banyan.RegisterCall[Unread]("%room_unread")
	banyan.RegisterCall[Purge]("%room_purge")
	banyan.RegisterCall[Redact]("%room_redact")
	banyan.RegisterCall[Ask]("%room_ask")
	banyan.RegisterCall[StopAnswer]("%room_stop_answer")
	banyan.RegisterCast[Answered]("%room_answered")
}

//go:embed page.html
var page []byte

func routes(*service.Service) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(page) })
	mux.Handle("POST /users/{key}/sign-up", command[SignUp](users))
	mux.Handle("POST /users/{key}/join", command[Join](users))
	mux.Handle("POST /users/{key}/erase", command[Erase](users))
	mux.Handle("GET /users/{key}/unread", service.Handle(func(r *http.Request) (map[string]int, error) {
		return unreadByRoom(r.Context(), r.PathValue("key"))
	}))
	mux.Handle("POST /rooms/{key}/say", command[Say](rooms))
	mux.Handle("POST /rooms/{key}/edit", command[Edit](rooms))
	mux.Handle("POST /rooms/{key}/typing", command[Typing](rooms))
	mux.Handle("POST /rooms/{key}/mark-read", command[MarkRead](rooms))
	mux.Handle("POST /rooms/{key}/ask", command[Ask](rooms))
	mux.Handle("POST /rooms/{key}/stop-answer", command[StopAnswer](rooms))
	mux.HandleFunc("GET /rooms/{key}/socket", socket)
	return mux
}

// command sends the body of a request, as a message M, to the entity in its path.
func command[M banyan.Query[S, R], S, R any](kind *place.Kind[S]) http.Handler {
	return service.Handle(func(r *http.Request) (reply R, err error) {
		var m M
		if err := json.NewDecoder(r.Body).Decode(&m); err != nil {
			return reply, err
		}
		return banyan.Call(r.Context(), kind.Of(r.PathValue("key")), m)
	})
}
