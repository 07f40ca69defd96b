package console

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"kserver/security/sso"
	"kserver/web"
)

const (
	signOnPath = "/login/provider"
	// callbackPath is the only address that the provider needs to know. It leads there after a logout too.
	callbackPath  = "/login/callback"
	attemptCookie = web.CookieName("kserver_login")
	// attemptTimeout is how long a person has for the provider's pages.
	attemptTimeout = 15 * time.Minute
	// maxNextBytes keeps the attempt within the 4 KiB that browsers allow for a cookie.
	maxNextBytes = 1500
)

// attempt is a login in progress. It is kept in the browser's cookie, so a visitor takes no memory of the
// console. It needs no signature: a visitor who changes it spoils only that visitor's own login.
type attempt struct {
	sso.Attempt
	Next string
}

func (a attempt) cookie(maxAge int) *http.Cookie {
	text, _ := json.Marshal(a) // it has only strings
	cookie := attemptCookie.For(a.Callback)
	cookie.Value, cookie.Path, cookie.MaxAge = base64.RawURLEncoding.EncodeToString(text), callbackPath, maxAge
	cookie.SameSite = http.SameSiteLaxMode // the callback comes from the provider's site
	return cookie
}

// attemptOf returns the browser's login in progress to which the callback r belongs, or false.
func attemptOf(r *http.Request) (attempt, bool) {
	query := r.URL.Query()
	for _, cookie := range attemptCookie.In(r) {
		var a attempt
		text, err := base64.RawURLEncoding.DecodeString(cookie.Value)
		if err == nil && json.Unmarshal(text, &a) == nil && a.Matches(query) {
			return a, true
		}
	}
	return attempt{}, false
}

// beginSignOn sends the browser to the provider. It is a POST, so that no other site can start a login, and
// so that the browser says under which URL it knows the console. The provider checks that URL.
func (h *handler) beginSignOn(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, maxLoginBytes)
	next := r.PostFormValue("next")
	if len(next) > maxNextBytes {
		next = ""
	}
	begun, page, err := h.provider.Begin(r.Context(), web.Origin(r)+callbackPath)
	if err != nil {
		h.renderLogin(w, r, http.StatusServiceUnavailable, loginForm{Next: next, Problem: providerFailure(err).message})
		return
	}
	http.SetCookie(w, attempt{begun, next}.cookie(int(attemptTimeout.Seconds())))
	h.forward(w, r, page)
}

// finishSignOn serves the provider's callback, and opens a session.
func (h *handler) finishSignOn(w http.ResponseWriter, r *http.Request) {
	if r.URL.RawQuery == "" { // after a logout
		http.Redirect(w, r, loginPath, http.StatusSeeOther)
		return
	}
	a, ok := attemptOf(r)
	if !ok { // the cookie stays, so that a forged callback cannot cancel a login
		form := loginForm{Problem: "This login has expired, or began in another browser or tab. Log in again."}
		h.renderLogin(w, r, http.StatusForbidden, form)
		return
	}
	http.SetCookie(w, a.cookie(-1))
	user, err := h.redeem(r, a)
	if err != nil {
		h.renderLogin(w, r, http.StatusForbidden, loginForm{Next: a.Next, Problem: explain(err).message})
		return
	}
	h.sessions.Begin(w, a.Callback, user)
	h.forward(w, r, web.LocalPath(a.Next))
}

// redeem gets the token of a callback, and checks that the broker accepts it.
func (h *handler) redeem(r *http.Request, a attempt) (web.Credentials, error) {
	token, err := h.provider.Finish(r.Context(), a.Attempt, r.URL.Query())
	if err != nil {
		return web.Credentials{}, providerFailure(err)
	}
	_, err = h.verifyToken(r, token.Access)
	return web.Credentials{Source: newTokenSession(h.provider, token)}, err
}

// signedOn returns the credentials and the caller of a session, both from its current token.
//
// Errors: web.ErrBusy, or a failure, which wraps sso.ErrLoggedOut if the session cannot go on.
func (h *handler) signedOn(r *http.Request, s *tokenSession) (web.Credentials, web.Caller, error) {
	token, err := s.renewed(r.Context())
	if err != nil {
		return web.Credentials{}, web.Caller{}, providerFailure(err)
	}
	caller, err := h.verifyToken(r, token)
	return web.Credentials{Token: token, Source: s}, caller, err
}

// providerFailure words an error of package sso for a page.
func providerFailure(err error) *failure {
	f := &failure{status: http.StatusServiceUnavailable, message: sentence(err.Error()), cause: err}
	if errors.Is(err, sso.ErrLoggedOut) {
		f.status = http.StatusForbidden
	}
	return f
}

// verifyToken asks the broker whose token it is.
func (h *handler) verifyToken(r *http.Request, token string) (web.Caller, error) {
	caller, err := h.gate.Verify(r.Context(), r, web.Credentials{Token: token})
	if errors.Is(err, web.ErrUnauthenticated) {
		message := "The broker refuses your token from " + h.provider.Issuer() + " (" + err.Error() + "). Its log says why."
		err = &failure{status: http.StatusForbidden, message: message, cause: sso.ErrLoggedOut}
	}
	return caller, err
}

// forward leads to a URL through a page, where a redirect would not work. The policy form-action 'self' forbids
// the redirect of a form to the provider. And a browser withholds the session's cookie, which is SameSite=Strict,
// from all redirects that began at the provider.
func (h *handler) forward(w http.ResponseWriter, r *http.Request, to string) {
	w.Header().Set("Refresh", "0; url="+to)
	if err := h.render(&visit{Request: r, w: w, handler: h, Title: "One moment"}, http.StatusOK, "forward", to); err != nil {
		h.logger.Error("cannot render a console page", "path", r.URL.Path, "err", err)
	}
}
