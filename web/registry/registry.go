package registry

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"runtime"
	"runtime/debug"
	"sync/atomic"
	"time"

	"kserver/internal/loglimit"
	"kserver/schema/catalog"
	"kserver/schema/store"
	"kserver/web"
)

// requestTimeout limits the time that a request waits for its login, the log and a parser.
const requestTimeout = 20 * time.Second

// Config configures the handler.
type Config struct {
	Store  *store.Store
	Access web.Access
	Logger *slog.Logger
	// ClusterID and Version are reported under /v1/metadata. ClusterID may be nil.
	ClusterID func() string
	Version   string
}

type server struct {
	Config
	bodies bodyBudget
	// unread counts the memory of the responses that are being sent.
	unread atomic.Int64
	// parsers has an element for each request that is decoding its body or parsing schemas. It
	// leaves half of the cores to the broker.
	parsers chan struct{}
	shares  parserShares
	// failures limits the log lines about failed requests, by error code.
	failures loglimit.Limiter[int]
}

// New returns the handler of the API. Do not put it behind an http.ServeMux, which rewrites paths.
func New(cfg Config) http.Handler {
	return &server{Config: cfg, parsers: make(chan struct{}, max(2, runtime.GOMAXPROCS(0)/2))}
}

func (s *server) ServeHTTP(w http.ResponseWriter, hr *http.Request) {
	ctx, cancel := context.WithTimeout(hr.Context(), requestTimeout)
	defer cancel()
	w.Header().Set("Content-Type", contentType(hr.Header.Get("Accept")))
	r := &request{server: s, ctx: ctx}
	defer func() { r.release(r.held) }()
	result, err := r.serve(w, hr)
	switch {
	case err != nil:
		r.auditDenial(err)
		s.refuse(w, explain(err))
	case result == nil:
		w.WriteHeader(http.StatusNoContent)
	default:
		r.respond(w, result)
	}
}

// serve returns the body of the response. It only sets headers on w.
func (r *request) serve(w http.ResponseWriter, hr *http.Request) (result any, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			r.Logger.Error("schema registry request panicked", "path", hr.URL.Path, "err", cause, "stack", string(debug.Stack()))
			err = errors.New("internal error: see the log of the broker")
		}
	}()
	if r.caller, err = r.Access.Login(r.ctx, hr); err != nil {
		return nil, err
	}
	if err := r.match(w, hr); err != nil {
		return nil, err
	}
	if err := r.parseQuery(hr.URL.RawQuery); err != nil {
		return nil, err
	}
	if err := r.authorize(r.subject); err != nil {
		return nil, err
	}
	if r.route.decode != nil {
		body, release, err := r.bodies.read(hr, r.route.maxBody)
		defer release()
		if err != nil {
			return nil, err
		}
		if err := r.withParser(func() error { return r.route.decode(r, body) }); err != nil {
			return nil, err
		}
	}
	switch {
	case r.route.fixed != nil:
		return r.route.fixed(r), nil
	case r.route.plan != nil:
		return r.change()
	}
	return r.view()
}

func (r *request) view() (result any, err error) {
	view := r.Store.View
	if r.route.known {
		view = r.Store.ViewKnown
	}
	err = view(r.ctx, func(c *catalog.Catalog) error {
		return r.handle(c, func() (err error) {
			result, err = r.route.view(r, c)
			return err
		})
	})
	return result, err
}

func (r *request) change() (result any, err error) {
	err = r.Store.Change(r.ctx, func(c *catalog.Catalog) (records []catalog.Record, err error) {
		err = r.handle(c, func() (err error) {
			result, records, err = r.route.plan(r, c)
			return err
		})
		r.planned = r.planned || len(records) > 0
		return records, err
	})
	r.auditChange(r.planned, err)
	return result, err
}

// handle runs the route's handler on c, once the caller is authorized for all that the request names.
func (r *request) handle(c *catalog.Catalog, handler func() error) error {
	if r.route.aliased {
		r.subject = c.Alias(r.named)
	}
	if err := r.authorizeIn(c); err != nil {
		return err
	}
	// A change is planned again in the store's write turn, so only one at a time, and must not hold up the others there.
	if r.route.decode == nil && r.format == "" || r.planned {
		return handler()
	}
	return r.withParser(handler)
}
