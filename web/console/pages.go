package console

import (
	"bytes"
	"cmp"
	"context"
	"embed"
	"fmt"
	"html/template"
	"io/fs"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"kserver/client/command"
	"kserver/security/sso"
	"kserver/web"
)

// view returns the data for a page's template.
type view func(v *visit) (any, error)

// page is a route for GET requests.
type page struct {
	path     string // pattern for http.ServeMux
	template string // templates/NAME.html, or "" if the view writes the response itself
	section  string // path of the navigation entry that the page belongs to
	show     view
}

// pages lists all read-only pages.
var pages = []page{
	{"/{$}", "overview", "/", live(showOverview)},
	{"/health", "health", "/health", live(showHealth)},
	{"/health/stop", "stop", "/health", showStop},
	{"/moves", "moves", "/health", live(showMoves)},
	{"/links", "links", "/", live(showLinks)},
	{"/topics", "topics", "/topics", live(showTopics)},
	{"/topic", "topic", "/topics", live(showTopic)},
	{"/topic/settings", "settings", "/topics", showTopicSettings},
	{"/groups", "groups", "/groups", live(showGroups)},
	{"/group", "group", "/groups", live(showGroup)},
	{"/top", "top", "/top", live(showTop)},
	{"/top/brokers", "top_brokers", "/top", live(showTopBrokers)},
	{"/top/partitions", "top_partitions", "/top", live(showTopPartitions)},
	{"/top/batches", "top_batches", "/top", live(showTopBatches)},
	{"/top/past", "top_past", "/top", live(showTopPast)},
	{"/brokers", "brokers", "/brokers", live(showBrokers)},
	{"/cluster/metrics", "metrics", "/brokers", live(showMetrics)},
	{"/node", "node", "/brokers", live(showNode)},
	{"/broker/settings", "settings", "/brokers", showBrokerSettings},
	{"/messages", "messages", "/topics", showMessages},
	{"/messages/send", "send", "/topics", showSend},
	{"/message", "message", "/topics", showMessage},
	{"/message/key", "", "/topics", downloadMessage("key", ".key")},
	{"/message/value", "", "/topics", downloadMessage("value", ".value")},
	{"/message/json", "", "/topics", downloadMessage("json", ".json")},
	{schemasPath, "schemas", schemasPath, showSubjects},
	{"/schema", "schema", schemasPath, showSubject},
	{"/transactions", "transactions", "/transactions", live(showTransactions)},
	{"/users", "users", "/users", showUsers},
	{"/rules", "rules", "/users", showACLs},
	{"/quotas", "quotas", "/users", showQuotas},
	{"/controllers", "controllers", "/brokers", live(showControllers)},
	{"/features", "features", "/brokers", showFeatures},
}

// live marks a page that static/live.js keeps current.
func live(show view) view {
	return func(v *visit) (any, error) {
		data, err := show(v)
		v.live = err == nil
		return data, err
	}
}

// changes holds the POST handlers that are not in forms, by path.
var changes = map[string]func(v *visit) error{
	"/messages/send": sendMessage,
	"/message":       sendAgain,
}

// sections are the entries of the navigation.
var sections = []link{
	{"/", "Overview"},
	{"/health", "Health"},
	{"/topics", "Topics"},
	{schemasPath, "Schemas"},
	{"/groups", "Groups"},
	{"/top", "Load"},
	{"/brokers", "Brokers"},
	{"/transactions", "Transactions"},
	{"/users", "Access"},
}

// link is a URL with its label.
type link struct{ Path, Name string }

const (
	// viewTimeout limits the time that a page spends on requests to the cluster.
	viewTimeout = 15 * time.Second
	// maxFormBytes limits the size of a submitted form.
	maxFormBytes = 2 << 20
)

//go:embed templates static
var files embed.FS

// handler routes and serves the console's requests.
type handler struct {
	http.Handler
	cluster    web.Cluster
	clients    *web.Clients[*connection]
	sessions   *web.Sessions
	provider   *sso.Provider // nil without single sign-on
	commands   command.Runner
	notices    notices
	submitted  submissions
	gate       Gate
	schemas    Schemas     // nil without a registry
	node       Node        // nil outside a broker
	lagHistory *lagHistory // nil without a node
	templates  map[string]*template.Template
	logger     *slog.Logger
	// comparing has an element while a page compares schemas, which can take 100 MiB.
	comparing chan struct{}
}

func newHandler(cfg Config) *handler {
	h := &handler{
		cluster: cfg.Cluster, clients: web.NewClients(cfg.Cluster, clientID, newConnection), sessions: web.NewSessions(cookieName),
		commands: cfg.Commands, templates: parseTemplates(), logger: cfg.Logger,
		node: cfg.Node, lagHistory: newLagHistory(cfg.Node, cfg.Logger), gate: cmp.Or[Gate](cfg.Gate, noGate{}), schemas: cfg.Schemas,
		comparing: make(chan struct{}, 1),
	}
	mux := http.NewServeMux()
	static, err := fs.Sub(files, "static")
	if err != nil {
		panic(err) // the directory is part of the program
	}
	mux.Handle("GET /static/", http.StripPrefix("/static/", cached(http.FileServerFS(static))))
	for _, p := range pages {
		mux.HandleFunc("GET "+p.path, func(w http.ResponseWriter, r *http.Request) { h.serve(w, r, p.section, h.pageHandler(p)) })
	}
	for _, f := range forms {
		mux.HandleFunc("GET "+f.path, func(w http.ResponseWriter, r *http.Request) { h.serve(w, r, f.section, f.show) })
		mux.HandleFunc("POST "+f.path, func(w http.ResponseWriter, r *http.Request) { h.serve(w, r, f.section, h.submitted.once(f.send)) })
	}
	for path, change := range changes {
		mux.HandleFunc("POST "+path, func(w http.ResponseWriter, r *http.Request) { h.serve(w, r, "", h.submitted.once(change)) })
	}
	mux.HandleFunc("GET "+loginPath, h.showLogin)
	mux.HandleFunc("POST "+loginPath, h.login)
	mux.HandleFunc("POST /logout", h.logout)
	if cfg.SignOn != nil {
		h.provider = sso.NewProvider(*cfg.SignOn)
		mux.HandleFunc("POST "+signOnPath, h.beginSignOn)
		mux.HandleFunc("GET "+callbackPath, h.finishSignOn)
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		h.fail(&visit{Request: r, w: w, handler: h}, problem(http.StatusNotFound, "There is no such page."))
	})
	h.Handler = mux
	return h
}

func (h *handler) close() {
	h.lagHistory.close()
	h.clients.Close()
}

// cached lets browsers cache static files for five minutes.
func cached(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "private, max-age=300")
		next.ServeHTTP(w, r)
	})
}

// visit is one HTTP request, with its user's connection to the cluster.
type visit struct {
	*http.Request
	w       http.ResponseWriter
	handler *handler

	ctx     context.Context // ends after viewTimeout
	cluster *connection     // has the user's permissions
	form    url.Values      // the URL's query and, for POST, the submitted form
	user    string          // "" if there is no login
	caller  web.Caller

	// Title is the page title. The view sets it.
	Title string
	// Tabs links to related pages. The view may set it.
	Tabs []link

	section string
	live    bool
	// probe is set if the view could not read everything. It is a cheap page that lacks something for as long.
	probe      string
	download   bool        // the response is a file, unless it is an error
	submission *submission // nil for GET
}

// serve authenticates a request, parses its form, and calls do with the visit.
func (h *handler) serve(w http.ResponseWriter, r *http.Request, section string, do func(v *visit) error) {
	user, caller, err := h.credentials(r)
	if err != nil {
		h.askForLogin(w, r, err)
		return
	}
	ctx := r.Context()
	if r.Method == http.MethodPost { // a second click abandons the first request, which must not leave a change half made
		ctx = context.WithoutCancel(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, viewTimeout)
	defer cancel()
	v := &visit{Request: r, w: w, handler: h, ctx: ctx, caller: caller, section: section}
	if h.loginRequired() {
		v.user = strings.TrimPrefix(caller.Principal, userPrefix)
	}
	r.Body = http.MaxBytesReader(w, r.Body, maxFormBytes)
	if err := r.ParseForm(); err != nil {
		h.fail(v, problem(http.StatusBadRequest, "The form could not be read: %w.", err))
		return
	}
	v.form = r.Form
	cluster, release, err := h.clients.Acquire(ctx, user, h.gate.Origin(caller))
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

// pageHandler returns a function that runs a page's view and renders its template.
func (h *handler) pageHandler(p page) func(v *visit) error {
	return func(v *visit) error {
		v.download = p.template == ""
		data, err := p.show(v)
		if err != nil || v.download {
			return err
		}
		return h.render(v, http.StatusOK, p.template, data)
	}
}

// fail renders an error page.
func (h *handler) fail(v *visit, err error) {
	if h.logoutIfRejected(v, err) {
		return
	}
	f := explain(err)
	v.auditDenial(f)
	if f.status >= http.StatusInternalServerError {
		h.logger.Debug("console request failed", "path", v.URL.Path, "err", err)
	}
	v.Title = "Error"
	if f.status != http.StatusForbidden { // else the user may be allowed to see the other tabs
		v.Tabs = nil
	}
	if err := h.render(v, f.status, "problem", f.message); err != nil {
		h.logger.Error("cannot render a console page", "path", v.URL.Path, "err", err)
		http.Error(v.w, f.message, f.status)
	}
}

// layout is the data of layout.html, which wraps every page.
type layout struct {
	Title    string
	Sections []link
	Section  string
	Tabs     []link
	Here     string // path and query
	User     string
	Notice   string
	Node     string // the node that serves the console, or "" if the visitor may not know it
	Live     bool
	Failed   bool   // the page shows an error that may pass, and static/live.js loads it again then
	Probe    string // see visit
	Outage   string
	Data     any
}

// render responds with a page. It sends nothing if the template fails.
func (h *handler) render(v *visit, status int, name string, data any) error {
	var out bytes.Buffer
	l := layout{
		Title: v.Title, Sections: h.offered(sections), Section: v.section, Tabs: h.offered(v.Tabs), Here: v.URL.RequestURI(), User: v.user,
		Notice: h.notices.take(v.URL.Query().Get("notice")), Live: v.live, Probe: v.probe, Data: data,
	}
	if v.Method == http.MethodGet && v.cluster != nil && v.form.Has(unsentParameter) {
		l.Notice = unsentNotice
	}
	if v.live {
		l.Outage = v.outage(v.cluster.bulkWait())
	} else if status != http.StatusOK {
		l.Outage = v.outage(confirmTimeout)
		l.Failed = v.repeatable() && (v.mayPass(status) || l.Outage != "")
	}
	if h.node != nil && v.cluster != nil {
		l.Node = fmt.Sprint("node ", h.node.History().Broker)
	}
	if err := h.templates[name].ExecuteTemplate(&out, "layout", l); err != nil {
		return err
	}
	v.w.Header().Set("Content-Type", "text/html; charset=utf-8")
	v.w.WriteHeader(status)
	if _, err := out.WriteTo(v.w); err != nil {
		h.logger.Debug("console cannot send a page", "err", err)
	}
	return nil
}

// repeatable reports whether the browser may send the request again without being asked.
func (v *visit) repeatable() bool { return v.Method == http.MethodGet && !v.download }

// mayPass reports whether an error with this status can end while the request stays the same. What the cluster does not have
// may be on a broker that is down.
func (v *visit) mayPass(status int) bool {
	return status >= http.StatusInternalServerError || (status == http.StatusNotFound && v.cluster != nil)
}

// offered removes the links to schemas if there is no registry.
func (h *handler) offered(links []link) []link {
	return slices.DeleteFunc(slices.Clone(links), func(l link) bool { return h.schemas == nil && strings.HasPrefix(l.Path, schemasPath) })
}

// done completes a change: it redirects to path, where the notice is shown once.
func (v *visit) done(path, notice string) error {
	v.submission.path, v.submission.notice = path, notice
	v.cluster.invalidate()
	return v.redirect(path, notice)
}

func (v *visit) redirect(path, notice string) error {
	at, err := url.Parse(path)
	if err != nil {
		return err
	}
	query := at.Query()
	query.Set("notice", v.handler.notices.put(notice))
	at.RawQuery = query.Encode()
	http.Redirect(v.w, v.Request, at.String(), http.StatusSeeOther)
	return nil
}

// parseTemplates parses each page's template together with the shared templates.
func parseTemplates() map[string]*template.Template {
	parts := []string{
		"templates/layout.html", "templates/table.html", "templates/plot.html", "templates/payload.html", "templates/status.html",
		"templates/load.html",
	}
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
