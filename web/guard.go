package web

import (
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// contentPolicy allows a page to load resources only from this server, and forbids framing it.
const contentPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; " +
	"connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

// guard rejects requests that another site sends through a user's browser (CSRF and DNS rebinding),
// and sets the security headers of every response.
func guard(cfg Config, next http.Handler) http.Handler {
	refuse := cfg.Refuse
	if refuse == nil {
		refuse = func(w http.ResponseWriter, status int, message string) { http.Error(w, message, status) }
	}
	sameOrigin := http.NewCrossOriginProtection()
	sameOrigin.SetDenyHandler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		refuse(w, http.StatusForbidden, "A page of another site cannot make changes here.")
	}))
	next = sameOrigin.Handler(next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS != nil && cfg.Revoked != nil && cfg.Revoked(r.TLS) != nil {
			panic(http.ErrAbortHandler) // closes the connection
		}
		h := w.Header()
		h.Set("Content-Security-Policy", contentPolicy)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "same-origin")
		h.Set("Cross-Origin-Opener-Policy", "same-origin")
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("Cache-Control", "no-store")
		if fieldCount(r) > maxHeaderFields {
			r.Header, r.Trailer = http.Header{}, nil // the server keeps the request while it waits for the body
			refuse(w, http.StatusRequestHeaderFieldsTooLarge, "The request has too many header fields.")
			return
		}
		if (cfg.CheckHost == nil || cfg.CheckHost(r)) && !knownHost(r.Host, cfg.Hosts) {
			message := "The host name " + r.Host + " is not allowed. Use the IP address, or add the name to " + cfg.HostsKey + "."
			refuse(w, http.StatusMisdirectedRequest, message)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// FromBrowser reports whether a web page may have sent r. Browsers add Origin to every request that
// is not GET or HEAD, and a page cannot remove it. Reads are recognized only by the User-Agent.
func FromBrowser(r *http.Request) bool {
	return r.Header.Get("Origin") != "" || r.Header.Get("Sec-Fetch-Site") != "" || strings.HasPrefix(r.UserAgent(), "Mozilla/")
}

// Origin returns the scheme and host under which the sender of a POST knows this server. A browser says so
// itself, which is right also behind a proxy or tunnel, and guard has refused the POSTs of other sites.
func Origin(r *http.Request) string {
	switch origin := r.Header.Get("Origin"); {
	case strings.Contains(origin, "://"): // not "null"
		return origin
	case r.TLS != nil:
		return "https://" + r.Host
	}
	return "http://" + r.Host
}

// knownHost reports whether a Host header names this server. Another site can make its own name
// resolve to this server (DNS rebinding), and its pages would then count as same-origin. That is not
// possible with an IP address or localhost.
func knownHost(host string, known []string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	if _, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil {
		return true
	}
	return host == "localhost" || strings.HasSuffix(host, ".localhost") ||
		slices.ContainsFunc(known, func(name string) bool { return strings.EqualFold(name, host) })
}

// LocalPath returns target if it is a path on this server, and "/" otherwise, so that the result is
// safe to redirect to. The path is re-encoded, so that a browser cannot interpret it as a host name.
func LocalPath(target string) string {
	u, err := url.Parse(target)
	if err != nil || !strings.HasPrefix(target, "/") || strings.HasPrefix(target, "//") || strings.HasPrefix(u.Path, "//") {
		return "/"
	}
	return u.RequestURI()
}
