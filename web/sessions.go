package web

import (
	"crypto/rand"
	"net/http"
	"strings"
	"sync"
	"time"
)

const (
	sessionIdleTimeout = 30 * time.Minute
	sessionMaxAge      = 12 * time.Hour
	// maxSessions limits the open sessions. At the limit, a login ends the least recently used session.
	maxSessions = 1000
)

// session is one login. The password stays in memory, because new connections need it.
type session struct {
	credentials   Credentials
	created, used time.Time
}

func (s *session) expired(now time.Time) bool {
	return now.Sub(s.used) > sessionIdleTimeout || now.Sub(s.created) > sessionMaxAge
}

// Sessions holds the open login sessions, in memory. A random cookie value identifies each session.
type Sessions struct {
	cookieName string

	mu   sync.Mutex
	open map[string]*session // by cookie value
}

// NewSessions returns an empty set of sessions that uses the named cookie.
func NewSessions(cookieName string) *Sessions {
	return &Sessions{cookieName: cookieName, open: make(map[string]*session)}
}

// Begin opens a session and sets its cookie. The caller must have verified the credentials. site is a
// URL of this server as the browser knows it, such as Origin returns.
func (s *Sessions) Begin(w http.ResponseWriter, site string, c Credentials) {
	http.SetCookie(w, s.cookie(site, s.add(c), 0))
}

// Find returns the credentials of the request's session, or false if it has none or the session has
// expired. If active is true, the request resets the idle timeout; background polling should not.
func (s *Sessions) Find(r *http.Request, active bool) (Credentials, bool) {
	cookie, err := r.Cookie(s.cookieName)
	if err != nil {
		return Credentials{}, false
	}
	return s.find(cookie.Value, active)
}

// End closes the request's session, if it has one, and deletes the cookie.
func (s *Sessions) End(w http.ResponseWriter, r *http.Request) {
	if cookie, err := r.Cookie(s.cookieName); err == nil {
		s.mu.Lock()
		delete(s.open, cookie.Value)
		s.mu.Unlock()
	}
	http.SetCookie(w, s.cookie(Origin(r), "", -1))
}

func (s *Sessions) cookie(site, value string, maxAge int) *http.Cookie {
	return &http.Cookie{
		Name: s.cookieName, Value: value, Path: "/", MaxAge: maxAge, HttpOnly: true,
		Secure: strings.HasPrefix(site, "https:"), SameSite: http.SameSiteStrictMode,
	}
}

// add stores a new session, and removes those that have expired.
func (s *Sessions) add(c Credentials) (key string) {
	key = rand.Text()
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	oldest := ""
	for k, other := range s.open {
		if other.expired(now) {
			delete(s.open, k)
		} else if oldest == "" || other.used.Before(s.open[oldest].used) {
			oldest = k
		}
	}
	if len(s.open) >= maxSessions {
		delete(s.open, oldest)
	}
	s.open[key] = &session{credentials: c, created: now, used: now}
	return key
}

func (s *Sessions) find(key string, active bool) (Credentials, bool) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	found := s.open[key]
	if found == nil {
		return Credentials{}, false
	}
	if found.expired(now) {
		delete(s.open, key)
		return Credentials{}, false
	}
	if active {
		found.used = now
	}
	return found.credentials, true
}
