package web

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// CookieName names a kind of cookie, of which each server on a host has its own.
//
// A browser sends a host's cookies to all of its ports, and keeps only one for each name. With SSH
// tunnels to two nodes, one server would replace the cookie of the other. So the full name ends with
// the scheme and the port that the browser uses. Nothing in the server could tell the two apart: they
// may have the same settings, and a random name would leave a cookie behind with each restart.
type CookieName string

// For returns an empty cookie for site, a URL of this server as the browser knows it, such as Origin returns.
func (n CookieName) For(site string) *http.Cookie {
	u, err := url.Parse(site)
	if err != nil { // no browser sends such an origin
		u = new(url.URL)
	}
	return &http.Cookie{Name: string(n) + "_" + u.Scheme + u.Port(), HttpOnly: true, Secure: u.Scheme == "https"}
}

// In returns the request's cookies of this kind, including those of other servers. The caller must
// recognize its own by the value, because behind a proxy a GET request does not tell the browser's port.
func (n CookieName) In(r *http.Request) []*http.Cookie {
	return slices.DeleteFunc(r.Cookies(), func(c *http.Cookie) bool { return !strings.HasPrefix(c.Name, string(n)+"_") })
}
