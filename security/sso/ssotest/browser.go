package ssotest

import (
	"net/http"
	"net/http/cookiejar"
	"strings"
)

// Browser returns a client with its own cookies, which follows the header Refresh like a redirect.
func Browser() *http.Client {
	jar, _ := cookiejar.New(nil) // it never fails
	return &http.Client{Jar: jar, Transport: refresher{&http.Transport{DisableKeepAlives: true}}}
}

type refresher struct{ next http.RoundTripper }

func (t refresher) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := t.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if _, to, ok := strings.Cut(resp.Header.Get("Refresh"), "url="); ok {
		resp.StatusCode = http.StatusSeeOther
		resp.Header.Set("Location", to)
	}
	return resp, nil
}
