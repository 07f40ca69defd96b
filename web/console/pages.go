package console

import (
	"bytes"
	"context"
	"embed"
	"html/template"
	"io/fs"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"kserver/client/command"
	"kserver/web"
)

// view makes what the template of a page shows.
type view func(v *visit) (any, error)

// page is an address that shows something.
type page struct {
	path     string // for GET, in the form of http.ServeMux
	template string // templates/NAME.html, "" if the view answers by itself
	section  string // path of the entry of the navigation that it belongs to
	show     view
}

// pages are all that can be looked at.
var pages = []page{
	{"/{$}", "overview", "/", showOverview},
	{"/topics", "topics", "/topics", showTopics},
	{"/topic", "topic", "/topics", showTopic},
	{"/topic/settings", "settings", "/topics", showTopicSettings},
	{"/groups", "groups", "/groups", showGroups},
	{"/group", "group", "/groups", showGroup},
	{"/brokers", "brokers", "/brokers", showBrokers},
	{"/node", "node", "/brokers", showNode},
	{"/broker/settings", "settings", "/brokers", showBrokerSettings},
	{"/messages", "messages", "/topics", showMessages},
	{"/messages/send", "send", "/topics", showSend},
	{"/message", "message", "/topics", showMessage},
	{"/message/key", "", "/topics", downloadMessage("key", ".key")},
	{"/message/value", "", "/topics", downloadMessage("value", ".value")},
	{"/message/json", "", "/topics", downloadMessage("json", ".json")},
	{"/transactions", "transactions", "/transactions", showTransactions},
	{"/users", "users", "/users", showUsers},
	{"/rules", "rules", "/users", showRules},
	{"/quotas", "quotas", "/users", showQuotas},
	{"/controllers", "controllers", "/brokers", showControllers},
	{"/features", "features", "/brokers", showFeatures},
}

// changes are the forms that change something, by the address that they are sent to.
var changes = map[string]func(v *visit) error{
	"/messages/send": sendMessage,
}

// sections are the entries of the navigation.
var sections = []link{
	{"/", "Overview"},
	{"/topics", "Topics"},
	{"/groups", "Groups"},
	{"/brokers", "Brokers"},
	{"/transactions", "Transactions"},
	{"/users", "Access"},
}

// link is an address with its name.
type link struct{ Path, Name string }

const (
	// viewTimeout bounds what a page asks the cluster for.
	viewTimeout = 15 * time.Second
	// maxFormBytes bounds a form.
	maxFormBytes = 2 << 20
)

//go:embed templates static
var files embed.FS

// handler answers the requests of browsers.
type handler struct {
	http.Handler
	cluster   web.Cluster
	clients   *web.Clients[*connection]
	sessions  *web.Sessions
	commands  command.Runner
	notices   notices
	history   *history // nil without a node
	templates map[string]*template.Template
	logger    *slog.Logger
}

func newHandler(cfg Config) *handler {
	h := &handler{
		cluster: cfg.Cluster, clients: web.NewClients(cfg.Cluster, clientID, newConnection), sessions: web.NewSessions(cookieName),
		commands: cfg.Commands, templates: parseTemplates(), history: newHistory(cfg.Node, cfg.Logger), logger: cfg.Logger,
	}
	mux := http.NewServeMux()
	static, err := fs.Sub(files, "static")
	if err != nil {
		panic(err) // the directory is part of the program
	}
	mux.Handle("GET /static/", http.StripPrefix("/static/", cached(http.FileServerFS(static))))
	for _, p := range pages {
		mux.HandleFunc("GET "+p.path, func(w http.ResponseWriter, r *http.Request) { h.serve(w, r, p.section, h.shows(p)) })
	}
	for _, f := range forms {
		mux.HandleFunc("GET "+f.path, func(w http.ResponseWriter, r *http.Request) { h.serve(w, r, f.section, f.show) })
		mux.HandleFunc("POST "+f.path, func(w http.ResponseWriter, r *http.Request) { h.serve(w, r, f.section, f.send) })
	}
	for path, change := range changes {
		mux.HandleFunc("POST "+path, func(w http.ResponseWriter, r *http.Request) { h.serve(w, r, "", change) })
	}
	mux.HandleFunc("GET "+loginPath, h.showLogin)
	mux.HandleFunc("POST "+loginPath, h.login)
	mux.HandleFunc("POST /logout", h.logout)
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		h.fail(&visit{Request: r, w: w, handler: h}, problem(http.StatusNotFound, "There is no such page."))
	})
	h.Handler = mux
	return h
}

func (h *handler) close() {
	h.history.close()
	h.clients.Close()
}

// cached lets browsers keep the files of this program for a while.
func cached(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "private, max-age=300")
		next.ServeHTTP(w, r)
	})
}

// visit is one request of a person.
type visit struct {
	*http.Request
	w       http.ResponseWriter
	handler *handler

	ctx     context.Context // ends after viewTimeout
	cluster *connection     // with the rights of who looks
	form    url.Values      // of the address or, in a change, of the form
	user    string          // "" where nobody logs in

	// Title is the page's name in the browser. The view sets it.
	Title string
	// Tabs are pages about the same thing. The view may set them.
	Tabs []link

	section string
}

// serve calls do with a visit of somebody who has logged in, where that is asked for.
func (h *handler) serve(w http.ResponseWriter, r *http.Request, section string, do func(v *visit) error) {
	user, ok := h.credentials(r)
	if !ok {
		h.redirectToLogin(w, r)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), viewTimeout)
	defer cancel()
	v := &visit{Request: r, w: w, handler: h, ctx: ctx, user: user.User, section: section}
	r.Body = http.MaxBytesReader(w, r.Body, maxFormBytes)
	if err := r.ParseForm(); err != nil {
		h.fail(v, problem(http.StatusBadRequest, "The form could not be read: %w.", err))
		return
	}
	v.form = r.Form
	cluster, release, err := h.clients.Acquire(ctx, user)
	if err != nil {
		h.fail(v, err)
		return
	}
	defer release()
	v.cluster = cluster
	if err := do(v); err != nil {
		h.fail(v, err)
	}
}

// shows makes a page out of its view and template.
func (h *handler) shows(p page) func(v *visit) error {
	return func(v *visit) error {
		data, err := p.show(v)
		if err != nil || p.template == "" {
			return err
		}
		return h.render(v, http.StatusOK, p.template, data)
	}
}

// fail shows an error.
func (h *handler) fail(v *visit, err error) {
	if h.logoutIfRejected(v, err) {
		return
	}
	f := explain(err)
	if f.status >= http.StatusInternalServerError {
		h.logger.Debug("a page of the console failed", "path", v.URL.Path, "err", err)
	}
	v.Title, v.Tabs = "Sorry", nil
	if err := h.render(v, f.status, "problem", f.message); err != nil {
		h.logger.Error("a page of the console cannot be made", "path", v.URL.Path, "err", err)
		http.Error(v.w, f.message, f.status)
	}
}

// layout is what layout.html shows around each page.
type layout struct {
	Title    string
	Sections []link
	Section  string
	Tabs     []link
	Here     string // path and query
	User     string
	Notice   string
	Data     any
}

// render answers with a page. It sends nothing if the template fails.
func (h *handler) render(v *visit, status int, name string, data any) error {
	var out bytes.Buffer
	l := layout{Title: v.Title, Sections: sections, Section: v.section, Tabs: v.Tabs, Here: v.URL.RequestURI(), User: v.user, Notice: h.notices.take(v.URL.Query().Get("notice")), Data: data}
	if err := h.templates[name].ExecuteTemplate(&out, "layout", l); err != nil {
		return err
	}
	v.w.Header().Set("Content-Type", "text/html; charset=utf-8")
	v.w.WriteHeader(status)
	if _, err := out.WriteTo(v.w); err != nil {
		h.logger.Debug("a browser left before its page was sent", "err", err)
	}
	return nil
}

// done ends a change: the browser goes to a page, which shows the sentence once.
func (v *visit) done(path, sentence string) error {
	at, err := url.Parse(path)
	if err != nil {
		return err
	}
	v.cluster.invalidate()
	query := at.Query()
	query.Set("notice", v.handler.notices.put(sentence))
	at.RawQuery = query.Encode()
	http.Redirect(v.w, v.Request, at.String(), http.StatusSeeOther)
	return nil
}

// parseTemplates reads each page together with the parts that all share.
func parseTemplates() map[string]*template.Template {
	parts := []string{"templates/layout.html", "templates/table.html", "templates/plot.html", "templates/payload.html"}
	shared := template.Must(template.New("").Funcs(functions).ParseFS(files, parts...))
	all, err := fs.Glob(files, "templates/*.html")
	if err != nil {
		panic(err)
	}
	templates := make(map[string]*template.Template, len(all))
	for _, path := range all {
		if slices.Contains(parts, path) {
			continue
		}
		name := strings.TrimSuffix(strings.TrimPrefix(path, "templates/"), ".html")
		templates[name] = template.Must(template.Must(shared.Clone()).ParseFS(files, path))
	}
	return templates
}
