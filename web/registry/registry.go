package registry

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"runtime/debug"
	"time"

	"kserver/internal/loglimit"
	"kserver/schema/catalog"
	"kserver/schema/store"
	"kserver/web"
)

// requestTimeout limits the time that a request waits for its login, the log and a slot.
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
	limits *limits
	// failures limits the log lines about failed requests, by error code.
	failures loglimit.Limiter[int]
}

// New returns the handler of the API. Do not put it behind an http.ServeMux, which rewrites paths.
func New(cfg Config) http.Handler {
	return &server{Config: cfg, limits: newLimits()}
}

func (s *server) ServeHTTP(w http.ResponseWriter, hr *http.Request) {
	ctx, cancel := context.WithTimeout(hr.Context(), requestTimeout)
	defer cancel()
	w.Header().Set("Content-Type", contentType(hr.Header.Get("Accept")))
	r := &request{server: s, ctx: ctx, agent: hr.UserAgent()}
	defer func() {
		if r.share != nil {
			r.leave()
		}
	}()
	err := r.serve(w, hr)
	r.input = input{} // a slow client must not keep it in memory
	if err != nil {
		r.auditDenial(err)
		r.refuse(w, explain(err))
	} else {
		r.respond(hr.Context(), w)
	}
}

// serve prepares r.response. It only sets headers on w.
func (r *request) serve(w http.ResponseWriter, hr *http.Request) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			r.Logger.Error("schema registry request panicked", "path", hr.URL.Path, "err", cause, "stack", string(debug.Stack()))
			err = errors.New("internal error: see the log of the broker")
		}
	}()
	if r.caller, err = r.Access.Login(r.ctx, hr); err != nil {
		return err
	}
	r.join()
	if err := r.match(w, hr); err != nil {
		return err
	}
	if err := r.parseQuery(hr.URL.RawQuery); err != nil {
		return err
	}
	if err := r.authorize(r.subject); err != nil {
		return err
	}
	if r.route.decode != nil {
		if err := r.decodeBody(hr); err != nil {
			return err
		}
	}
	switch {
	case r.route.fixed != nil:
		return r.prepare(r.route.fixed(r), nil)
	case r.route.plan != nil:
		return r.change()
	}
	return r.view()
}

func (r *request) view() error {
	view := r.Store.View
	if r.route.known {
		view = r.Store.ViewKnown
	}
	return view(r.ctx, func(c *catalog.Catalog) error {
		r.freed = r.Store.Freed()
		return r.handle(c, func() error {
			result, err := r.route.view(r, c)
			if err != nil {
				return err
			}
			return r.prepare(result, nil)
		})
	})
}

func (r *request) change() error {
	err := r.Store.Change(r.ctx, func(c *catalog.Catalog) (planned []catalog.Record, _ error) {
		err := r.handle(c, func() error {
			result, records, err := r.route.plan(r, c)
			if err == nil {
				err = r.prepare(result, records)
			}
			if err == nil {
				planned = records
			}
			return err
		})
		r.planned = r.planned || len(planned) > 0
		return planned, err
	})
	r.auditChange(r.planned, err)
	return err
}

// handle runs the route's handler on c, once the caller is authorized for all that the request names.
func (r *request) handle(c *catalog.Catalog, handler func() error) error {
	run := func() error {
		if r.route.aliased {
			r.subject = c.Alias(r.named)
		}
		if err := r.authorizeIn(c); err != nil {
			return err
		}
		return handler()
	}
	switch {
	case r.planned:
		// A change is planned again in the store's write turn, so only one at a time, and must not hold up the others there.
		return run()
	case r.route.decode != nil || r.format != "":
		return r.inSlot(parsing, run)
	}
	return r.inSlot(reading, run)
}
