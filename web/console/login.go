package console

import (
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

const (
	loginPath  = "/login"
	cookieName = "kserver_console"
	// liveHeader marks what a page asks for by itself: nobody may sit before it any more.
	liveHeader = "Kserver-Live"
	// sessionIdle ends a session that is not used, sessionLife any.
	sessionIdle = 30 * time.Minute
	sessionLife = 12 * time.Hour
	// loginAge is how long a session is served before its password is tried again.
	loginAge = 2 * time.Second
	// maxSessions bounds the sessions; with more, the one that was unused for longest ends.
	maxSessions = 1000
)

// session is a person who has logged in. The password stays in memory, because new connections need it.
type session struct {
	login
	began, used time.Time
}

// sessions are those that are open, by the value of their cookie.
type sessions struct {
	mu   sync.Mutex
	open map[string]*session
}

func (s *sessions) begin(l login) (key string) {
	key = rand.Text()
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == nil {
		s.open = make(map[string]*session)
	}
	oldest := ""
	for k, other := range s.open {
		if other.over(now) {
			delete(s.open, k)
		} else if oldest == "" || other.used.Before(s.open[oldest].used) {
			oldest = k
		}
	}
	if len(s.open) >= maxSessions {
		delete(s.open, oldest)
	}
	s.open[key] = &session{login: l, began: now, used: now}
	return key
}

func (s *session) over(now time.Time) bool {
	return now.Sub(s.used) > sessionIdle || now.Sub(s.began) > sessionLife
}

// find returns who a session is of. used keeps it from ending for want of use.
func (s *sessions) find(key string, used bool) (login, bool) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	found := s.open[key]
	if found == nil {
		return login{}, false
	}
	if found.over(now) {
		delete(s.open, key)
		return login{}, false
	}
	if used {
		found.used = now
	}
	return found.login, true
}

func (s *sessions) end(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, key)
}

// who returns the login of a request. Where nobody logs in, everybody is known.
func (h *handler) who(r *http.Request) (login, bool) {
	if h.clients.to.Login == "" {
		return login{}, true
	}
	cookie, err := r.Cookie(cookieName)
	if err != nil {
		return login{}, false
	}
	return h.sessions.find(cookie.Value, r.Header.Get(liveHeader) == "")
}

// sendToLogin asks for user and password, and comes back to the page that was asked for.
func (h *handler) sendToLogin(w http.ResponseWriter, r *http.Request) {
	to := loginPath
	if r.Method == http.MethodGet && r.URL.Path != "/" {
		to += "?next=" + url.QueryEscape(r.URL.RequestURI())
	}
	http.Redirect(w, r, to, http.StatusSeeOther)
}

// loginForm is what the form of the login shows.
type loginForm struct{ Next, User, Problem string }

func (h *handler) askLogin(w http.ResponseWriter, r *http.Request) {
	h.showLogin(w, r, http.StatusOK, loginForm{Next: r.URL.Query().Get("next")})
}

func (h *handler) showLogin(w http.ResponseWriter, r *http.Request, status int, form loginForm) {
	if h.clients.to.Login == "" {
		http.Redirect(w, r, "/", http.StatusSeeOther)
		return
	}
	v := &visit{Request: r, w: w, handler: h, Title: "Log in"}
	if err := h.render(v, status, "login", form); err != nil {
		h.logger.Error("the login of the console cannot be shown", "err", err)
	}
}

// login tries user and password at the cluster.
func (h *handler) login(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, maxHeaderBytes)
	l := login{r.PostFormValue("user"), r.PostFormValue("password")}
	next := r.PostFormValue("next")
	if err := h.tryLogin(r.Context(), l); err != nil {
		form := loginForm{Next: next, User: l.user, Problem: explain(err).message}
		if errors.Is(err, kerr.SaslAuthenticationFailed) {
			form.Problem = "The cluster does not know this user with this password."
		}
		h.showLogin(w, r, http.StatusForbidden, form)
		return
	}
	http.SetCookie(w, &http.Cookie{Name: cookieName, Value: h.sessions.begin(l), Path: "/", HttpOnly: true, SameSite: http.SameSiteStrictMode})
	http.Redirect(w, r, ownPage(next), http.StatusSeeOther)
}

// ownPage returns next if it is a path on this server, and the start page otherwise. The path is
// encoded again, so that a browser cannot read a host name into it.
func ownPage(next string) string {
	u, err := url.Parse(next)
	if err != nil || !strings.HasPrefix(next, "/") || strings.HasPrefix(next, "//") || strings.HasPrefix(u.Path, "//") {
		return "/"
	}
	return u.RequestURI()
}

func (h *handler) tryLogin(ctx context.Context, l login) error {
	if l.user == "" {
		return problem(http.StatusForbidden, "Give the name of a user.")
	}
	ctx, cancel := context.WithTimeout(ctx, viewTimeout)
	defer cancel()
	return h.clients.authenticate(ctx, l)
}

// checkLogin fails if the cluster has stopped accepting the password of a session. The broker keeps
// serving connections that have already authenticated, so pages alone would not notice.
func (h *handler) checkLogin(ctx context.Context, l login, c *connection) error {
	if h.clients.to.Login == "" {
		return nil
	}
	_, err := c.authenticated.get(ctx, loginAge, gatherTimeout, func(ctx context.Context) (struct{}, error) {
		return struct{}{}, h.clients.authenticate(ctx, l)
	})
	return err
}

func (h *handler) logout(w http.ResponseWriter, r *http.Request) {
	if cookie, err := r.Cookie(cookieName); err == nil {
		h.sessions.end(cookie.Value)
	}
	http.SetCookie(w, &http.Cookie{Name: cookieName, Path: "/", MaxAge: -1, HttpOnly: true, SameSite: http.SameSiteStrictMode})
	http.Redirect(w, r, loginPath, http.StatusSeeOther)
}

// endSession ends the session of a user whom the cluster knows no longer, and asks for another login.
func (h *handler) endSession(v *visit, err error) bool {
	if h.clients.to.Login == "" || !errors.Is(err, kerr.SaslAuthenticationFailed) {
		return false
	}
	h.logout(v.w, v.Request)
	return true
}
