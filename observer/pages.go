// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"bytes"
	"context"
	"embed"
	"errors"
	"fmt"
	"html"
	"html/template"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

//go:embed files
var files embed.FS

// page is an address of the observer.
type page struct {
	path  string // below the prefix; "" is the overview
	menu  string // what it is called in the menu; "" if it is not there
	needs Role
	// load asks for what the page shows. Its template is that of the path.
	load  func(context.Context, *Observer, url.Values, visitor) (any, error)
	sheet *Sheet
}

// pages are the built-in pages. menuLayout orders those in the menu.
var pages = []page{
	{path: "", menu: "Overview", load: loadOverview},
	{path: "map", menu: "Network", load: loadMap},
	{path: "load", menu: "Load", load: loadLoad},
	{path: "tree", menu: "Supervision", load: loadTree},
	{path: "processes", menu: "Processes", load: loadProcesses},
	{path: "rosters", menu: "Rosters", load: loadRosters},
	{path: "tables", menu: "Tables", load: loadTables},
	{path: "database", menu: "Database", load: loadDatabase},
	{path: "entities", menu: "Entities", load: loadEntities},
	{path: jobsPath, menu: "Jobs", load: loadJobs},
	{path: runsPath, menu: "Workflows", needs: Inspector, load: loadRuns},
	{path: "latency", menu: "Latency", load: loadLatency},
	{path: "groups", menu: "Names", load: loadGroups},
	{path: "events", menu: "Alarms", load: loadEvents},
	{path: "logs", menu: "Logs", needs: Inspector, load: loadLogs},
	{path: "node", load: loadNode},
	{path: "process", load: loadProcess},
	{path: "roster", load: loadRoster},
	{path: "table", needs: Inspector, load: loadTable},
	{path: "rows", needs: Inspector, load: loadRows},
	{path: "keys", needs: Inspector, load: loadKeys},
	{path: "entity", needs: Inspector, load: loadEntity},
	{path: "dead-letters", needs: Inspector, load: loadDeadLetters},
	{path: runPath, needs: Inspector, load: loadRun},
	{path: "profile", needs: Inspector, load: loadProfile},
	{path: "act", needs: Operator, load: loadAct},
}

// templates are one set for each page: what all share, and its own. Every program of package boot links them, and few
// show a page.
var templates = sync.OnceValue(func() map[string]*template.Template {
	shared := template.Must(template.New("").Funcs(functions).ParseFS(files, "files/layout.html", "files/parts.html"))
	all := map[string]*template.Template{"sheet": template.Must(template.Must(shared.Clone()).ParseFS(files, "files/sheet.html"))}
	for _, p := range pages {
		name := p.template()
		all[name] = template.Must(template.Must(shared.Clone()).ParseFS(files, "files/"+name+".html"))
	}
	return all
})

func (p page) template() string {
	switch {
	case p.sheet != nil:
		return "sheet"
	case p.path == "":
		return "overview"
	}
	return p.path
}

// every is how often a page that somebody looks at is made anew.
const every = 2 * time.Second

// patience is how long a page waits for the cluster.
const patience = 4 * time.Second

func (o *Observer) routes() {
	list := pages
	for _, s := range o.opts.Sheets {
		p := page{path: s.Path, menu: s.Title, sheet: &s, load: func(ctx context.Context, _ *Observer, _ url.Values, _ visitor) (any, error) { return s.Show(ctx) }}
		list = slices.Insert(slices.Clone(list), 1, p) // behind the overview
	}
	o.served = list
	for _, p := range list {
		at := "GET /" + p.path
		if p.path == "" {
			at += "{$}" // and nothing below it
		}
		o.mux.Handle(at, compress(o.guard(p.needs, o.show(p))))
	}
	action := func(h http.Handler) http.Handler { return refuseCrossOrigin(o.fromOriginOfLogin, h) }
	o.mux.Handle("POST /act", action(o.guard(Operator, o.act)))
	o.mux.Handle("POST /profile", action(o.guard(Inspector, o.profile)))
	o.mux.Handle("POST /login", http.MaxBytesHandler(refuseCrossOrigin(o.postsSecret, http.HandlerFunc(o.login)), maxLogin))
	if o.hasLogin() { // two words, so that it does not collide with the path of a Sheet
		o.mux.Handle("POST /log-out", action(http.HandlerFunc(o.logOut)))
		o.mux.HandleFunc("GET /log-in", func(w http.ResponseWriter, _ *http.Request) {
			o.write(w, http.StatusOK, frame{Title: "Log in", Body: "<h1>Log in</h1>", Login: true})
		})
	}
	for _, s := range o.opts.Sheets {
		if s.Act != nil {
			o.mux.Handle("POST /"+s.Path, action(o.guard(Operator, func(w http.ResponseWriter, r *http.Request, v visitor) { o.sheetAct(w, r, s, v) })))
		}
	}
	o.mux.Handle("GET /files/", compress(http.HandlerFunc(serveFile)))
}

// serveFile gives the style and the script.
func serveFile(w http.ResponseWriter, r *http.Request) {
	name := strings.TrimPrefix(r.URL.Path, "/files/")
	kind := map[string]string{"observer.css": "text/css; charset=utf-8", "observer.js": "text/javascript; charset=utf-8", "icon.svg": "image/svg+xml"}[name]
	if kind == "" {
		http.NotFound(w, r)
		return
	}
	w.Header().Set("Cache-Control", "max-age=300")
	w.Header().Set("Content-Type", kind)
	b, _ := files.ReadFile("files/" + name) // it is embedded
	_, _ = w.Write(b)                       // who looks may have gone
}

// guard lets in who may.
func (o *Observer) guard(needs Role, h func(http.ResponseWriter, *http.Request, visitor)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		v, why := o.who(r)
		switch {
		case v.role == Nobody:
			o.refuse(w, r, why)
		case v.role < needs:
			why := fmt.Sprintf("This requires the role %s, and yours is %s. %s", needs, v.role, o.roleRemedy())
			o.problem(w, v, http.StatusForbidden, trouble{What: "Permission denied", Why: why})
		default:
			h(w, o.attribute(r, v), v)
		}
	})
}

// noPage is the path of a frame in which no entry of the menu is marked.
const noPage = "/"

// frame is what the layout needs.
type frame struct {
	Title, Cluster, Prefix string
	Menu                   []menuGroup
	Path                   string
	Who                    visitor
	Live                   time.Duration // see page.pause
	Body                   template.HTML
	Login                  bool
	Remedy                 string // see roleRemedy
	HasLogin               bool
	CanLogOut              bool
	Next                   string // the page to show after a login
}

// Menu entries for the template.
func (p page) Link() string  { return p.path }
func (p page) Label() string { return p.menu }

// Name and Role are for the template.
func (v visitor) Name() string { return v.name }
func (v visitor) Role() string { return v.role.String() }

// May says whether somebody has a role, by its name.
func (v visitor) May(role string) bool {
	return v.role >= map[string]Role{"inspect": Inspector, "act": Operator}[role]
}

func (o *Observer) show(p page) func(http.ResponseWriter, *http.Request, visitor) {
	return func(w http.ResponseWriter, r *http.Request, v visitor) {
		o.refreshFeatures()
		q := r.URL.Query()
		switch {
		case q.Get("format") == "json" && p.sheet == nil:
			o.json(w, r, p, v)
		case q.Get("live") == "1": // an open page asks for its part that changes
			body, title, code := o.body(r.Context(), p, q, v)
			w.Header().Set("Content-Type", "text/html; charset=utf-8")
			w.Header().Set("Banyan-Title", url.PathEscape(title+" · "+o.opts.Title))
			w.WriteHeader(code)
			_, _ = io.WriteString(w, string(body)) // who looks may have gone
		default:
			body, title, code := o.body(ops.AtOnce(r.Context()), p, q, v)
			o.write(w, code, frame{Title: title, Menu: o.menuOf(o.served, v.role), Path: p.path, Who: v, Live: p.pause(q), Body: body})
		}
	}
}

// pause is how long an open page waits before it asks again; 0 if it stays as it is. It asks, and is not sent a stream:
// proxies and middleware hold streams back, and a server that shuts down waits for them.
func (p page) pause(q url.Values) time.Duration {
	switch {
	case p.sheet != nil:
		return every / 4
	case p.path == "act", p.path == "table", p.path == "rows", q.Has("stack"):
		return 0
	case p.path == "keys", p.path == "entity", p.path == "entities" && q.Has("hot"): // too expensive to repeat
		return 0
	case p.path == jobsPath && searches(filterOf(q.Get)): // likewise
		return 0
	case p.path == "dead-letters", p.path == runsPath: // reading them involves all groups
		return 0
	}
	return every
}

// write sends a whole page.
func (o *Observer) write(w http.ResponseWriter, code int, f frame) {
	f.Cluster, f.Prefix = o.opts.Title, linkBase
	f.Remedy = o.roleRemedy()
	f.CanLogOut = o.hasLogin()
	f.HasLogin = o.hasLogin() && o.secret == ""
	var b bytes.Buffer
	if err := templates()["overview"].ExecuteTemplate(&b, "layout", f); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(code)
	_, _ = w.Write(b.Bytes()) // who looks may have gone
}

// body makes the part of a page that changes.
func (o *Observer) body(ctx context.Context, p page, q url.Values, v visitor) (body template.HTML, title string, code int) {
	m := o.load(ctx, p, q, v, func(data any, err error) made {
		code, name := http.StatusOK, "main"
		if err != nil {
			data, code = troubleOf(err)
			name = "trouble"
		}
		return p.render(input{Prefix: linkBase, Data: data, Who: v, Query: q, Menu: p.menu, Remedy: o.roleRemedy()}, name, code)
	})
	return m.body, m.title, m.code
}

// load asks for what a page shows and has it rendered, or takes that from somebody who has just looked at the same.
func (o *Observer) load(ctx context.Context, p page, q url.Values, v visitor, render func(any, error) made) made {
	age := fresh
	if p.sheet != nil {
		age, q = freshSheet, nil // it gets no parameters
	}
	return o.pages.get(ctx, p.path, p.audience(v)+" "+q.Encode(), age, func() made {
		ctx, cancel := context.WithTimeout(o.node.Context(context.WithoutCancel(ctx)), patience)
		defer cancel()
		if err := o.checkNodes(ctx, q.Get); err != nil {
			return render(nil, err)
		}
		data, err := p.load(ctx, o, q, v)
		return render(data, o.explainSilence(ctx, err, q.Get))
	})
}

// render makes a page of what was asked for. name is main, or trouble.
func (p page) render(in input, name string, code int) made {
	var b, title bytes.Buffer
	t := templates()[p.template()]
	if err := t.ExecuteTemplate(&b, name, in); err != nil {
		return made{body: template.HTML(template.HTMLEscapeString("Cannot render this page: " + err.Error())), title: "Page error", code: http.StatusInternalServerError}
	}
	titled := "title"
	if name != "main" {
		titled = name + " title"
	}
	if err := t.ExecuteTemplate(&title, titled, in); err != nil {
		title.WriteString(p.menu)
	}
	return made{body: template.HTML(b.String()), title: html.UnescapeString(strings.TrimSpace(title.String())), code: code}
}

// input is what a page's template gets.
type input struct {
	Prefix string
	Data   any
	Who    visitor
	Query  url.Values
	Menu   string
	Remedy string // see roleRemedy
}

// trouble is a page that cannot be shown.
type trouble struct {
	What, Why, Link, Text string
	Others                []banyan.Atom // nodes for which the same page can be shown
}

// Error lets a page give it.
func (t trouble) Error() string { return t.What + ": " + t.Why }

// troubleOf is what a page says of an error, and its status.
func troubleOf(err error) (t trouble, code int) {
	switch {
	case errors.Is(err, ops.ErrNoProcess):
		return trouble{What: "This process has exited", Why: "Its supervisor may have restarted it: search for its name in the process list."}, http.StatusNotFound
	case errors.As(err, &t) && t.What == placeRowsDenied:
		return t, http.StatusForbidden
	case errors.As(err, &t) && (t.What == runsNotReady || t.What == nodeIsDown):
		return t, http.StatusServiceUnavailable
	case errors.As(err, &t):
		return t, http.StatusNotFound
	}
	return trouble{What: "Cannot show this page", Why: reason(err)}, http.StatusBadGateway
}

func reason(err error) string {
	switch {
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, banyan.ErrTimeout):
		return "The request timed out. The node may be busy or unreachable."
	case errors.Is(err, ops.ErrCannotTell):
		return "The node runs another version, or was started without boot, service or cluster.Start."
	case errors.Is(err, banyan.ErrNotUnderstood):
		return "A node runs another version: " + err.Error()
	}
	return err.Error()
}

func (o *Observer) json(w http.ResponseWriter, r *http.Request, p page, v visitor) {
	m := o.load(r.Context(), p, r.URL.Query(), v, func(data any, err error) made {
		if err != nil {
			_, code := troubleOf(err)
			return jsonError(code, reason(err))
		}
		b, err := ops.JSON(data)
		if err != nil {
			return jsonError(http.StatusInternalServerError, err.Error())
		}
		return made{body: template.HTML(b), code: http.StatusOK}
	})
	if m.why != "" {
		m = jsonError(m.code, m.why)
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(m.code)
	_, _ = io.WriteString(w, string(m.body)+"\n") // who looks may have gone
}

func jsonError(code int, why string) made {
	b, _ := ops.JSON(struct{ Error string }{why}) // it is made of text
	return made{body: template.HTML(b), code: code}
}

// refuse asks for a secret, unless the program authenticates.
func (o *Observer) refuse(w http.ResponseWriter, r *http.Request, why string) {
	in := input{Data: trouble{What: "Access denied", Why: why}}
	var b bytes.Buffer
	_ = templates()["sheet"].ExecuteTemplate(&b, "trouble", in) // it is made of text
	next := r.PostForm.Get("next")                              // after an incorrect secret; the body of another request is not read
	if r.Method == http.MethodGet {
		next = strings.TrimPrefix(r.URL.Path, "/") + "?" + r.URL.RawQuery
	}
	o.write(w, http.StatusForbidden,
		frame{Title: "Access denied", Body: template.HTML(b.String()), Login: o.hasLogin(), Next: o.ownPage(next)})
}

// problem shows an error as a page.
func (o *Observer) problem(w http.ResponseWriter, v visitor, code int, t trouble) {
	var b bytes.Buffer
	_ = templates()["sheet"].ExecuteTemplate(&b, "trouble", input{Prefix: linkBase, Data: t}) // it is made of text
	login := code == http.StatusForbidden && o.hasLogin() && o.secret == ""
	o.write(w, code, frame{Title: t.What, Who: v, Body: template.HTML(b.String()), Menu: o.menuOf(o.served, v.role), Path: noPage, Login: login})
}
