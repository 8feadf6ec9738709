// SPDX-License-Identifier: Apache-2.0

package launch

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	_ "embed"
	"errors"
	"fmt"
	"html/template"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/observer"
)

//go:embed job.html
var jobHTML string

var jobTemplate = template.Must(template.New("job").Funcs(template.FuncMap{"size": size}).Parse(jobHTML))

// servePage serves the observer, with one more page for the job, until stop is called.
func (l *launcher) servePage(guest *banyan.Node) (stop func(), err error) {
	listener, err := net.Listen("tcp", l.options.HTTP)
	if err != nil {
		return nil, fmt.Errorf(`the status page: %w: give another address with --http, or none with --http ""`, err)
	}
	url := "http://" + listener.Addr().String() + "/"
	token := rand.Text()
	if err := leaveKey(l.dir, url, token); err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	var nodes []banyan.Atom
	for i := range maxNodes {
		nodes = append(nodes, nodeName(i))
	}
	mux := http.NewServeMux()
	mux.Handle("/", observer.New(guest, observer.Options{
		Title:   "Banyan demo",
		Through: nodes,
		Users:   []observer.User{{Name: "the holder of the link", Secret: token, Role: observer.Operator}},
		Sheets:  []observer.Sheet{{Path: "job", Title: "The job", Show: l.showJob, Act: l.pressButton}},
	}))
	mux.Handle("POST /kill", l.actionHandler("kill", token))
	mux.Handle("POST /add", l.actionHandler("add", token))

	server := &http.Server{Handler: mux, ReadHeaderTimeout: 5 * time.Second, MaxHeaderBytes: 16 << 10}
	var serving sync.WaitGroup
	serving.Go(func() { l.stop(server.Serve(listener)) })
	l.say("status page   " + url + "job#secret=" + token)
	if l.options.Sick {
		l.say("six faults    to be found from " + url + "#secret=" + token)
	}
	return func() {
		server.Close()
		serving.Wait()
	}, nil
}

func (l *launcher) showJob(context.Context) (template.HTML, error) {
	var b strings.Builder
	err := jobTemplate.Execute(&b, l.snapshot())
	return template.HTML(b.String()), err
}

func (l *launcher) pressButton(_ context.Context, form func(string) string) (string, error) {
	return l.act(form("do"), form("node"))
}

func (l *launcher) act(action, node string) (string, error) {
	switch action {
	case "kill":
		return "", l.kill(nodeNumber(node), "the page")
	case "add":
		return l.add("request")
	}
	return "", fmt.Errorf("unknown action %q", action)
}

// actionHandler serves programs that have the token, such as "banyan demo add".
func (l *launcher) actionHandler(action, token string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		r.Body = http.MaxBytesReader(w, r.Body, 4<<10)
		if subtle.ConstantTimeCompare([]byte(r.PostFormValue("token")), []byte(token)) != 1 {
			http.Error(w, "the token belongs to another run: reload the page", http.StatusForbidden)
			return
		}
		result, err := l.act(action, r.PostFormValue("node"))
		if err != nil {
			http.Error(w, err.Error(), http.StatusConflict)
			return
		}
		fmt.Fprintln(w, result)
	}
}
