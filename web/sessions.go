package web

import (
	"crypto/rand"
	"net/http"
	"slices"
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
	cookieName CookieName

	mu   sync.Mutex
	open map[string]*session // by cookie value
}

// NewSessions returns an empty set of sessions that uses the named cookie.
func NewSessions(cookieName CookieName) *Sessions {
	return &Sessions{cookieName: cookieName, open: make(map[string]*session)}
}

// Begin opens a session and sets its cookie. The caller must have verified the credentials. site is a
// URL of this server as the browser knows it, such as Origin returns.
func (s *Sessions) Begin(w http.ResponseWriter, site string, c Credentials) {
	cookie := s.cookie(site)
	cookie.Value = s.add(c)
	http.SetCookie(w, cookie)
}

// Find returns the credentials of the request's session, or false if it has none or the session has
// expired. If active is true, the request resets the idle timeout; background polling should not.
func (s *Sessions) Find(r *http.Request, active bool) (Credentials, bool) {
	own := s.ownCookies(r)
	if len(own) == 0 {
		return Credentials{}, false
	}
	return s.find(own[0].Value, active)
}

// End closes the request's sessions, and deletes their cookies.
func (s *Sessions) End(w http.ResponseWriter, r *http.Request) {
	for _, own := range s.ownCookies(r) {
		s.mu.Lock()
		delete(s.open, own.Value)
		s.mu.Unlock()
		deletion := s.cookie(Origin(r))
		deletion.Name, deletion.MaxAge = own.Name, -1
		http.SetCookie(w, deletion)
	}
}

func (s *Sessions) cookie(site string) *http.Cookie {
	cookie := s.cookieName.For(site)
	cookie.Path, cookie.SameSite = "/", http.SameSiteStrictMode
	return cookie
}

// ownCookies returns the request's cookies that name a session of this server, the latest login first.
// There are several if the user has logged in through several ports.
func (s *Sessions) ownCookies(r *http.Request) []*http.Cookie {
	cookies := s.cookieName.In(r)
	s.mu.Lock()
	defer s.mu.Unlock()
	cookies = slices.DeleteFunc(cookies, func(c *http.Cookie) bool { return s.open[c.Value] == nil })
	slices.SortFunc(cookies, func(a, b *http.Cookie) int { return s.open[b.Value].created.Compare(s.open[a.Value].created) })
	return cookies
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
