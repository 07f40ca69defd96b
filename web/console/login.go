package console

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"

	"github.com/twmb/franz-go/pkg/kerr"

	"kserver/security/sso"
	"kserver/web"
)

const (
	userPrefix = "User:"
	loginPath  = "/login"
	cookieName = "kserver_console"
	// liveHeader marks a page's automatic refresh, which must not keep an unattended session open.
	liveHeader = "Kserver-Live"
	// maxLoginBytes limits the size of the login form.
	maxLoginBytes = 64 << 10
)

// loginRequired reports whether the console's listener authenticates users.
func (h *handler) loginRequired() bool { return h.cluster.Mechanism != "" }

// callerOf returns the sender of a request, who has logged in as user, or "".
func callerOf(r *http.Request, user string) web.Caller {
	return web.Caller{Principal: userPrefix + cmp.Or(user, "ANONYMOUS"), Address: web.Address(r)}
}

// credentials returns the user of a request: from its session, or else from its Authorization header.
//
// Errors: web.ErrUnauthenticated, web.ErrBusy, and those of signedOn.
func (h *handler) credentials(r *http.Request) (web.Credentials, web.Caller, error) {
	if !h.loginRequired() {
		return web.Credentials{}, callerOf(r, ""), nil
	}
	if user, ok := h.sessions.Find(r, r.Header.Get(liveHeader) == ""); ok {
		if session, ok := user.Source.(*tokenSession); ok {
			return h.signedOn(r, session)
		}
		caller := callerOf(r, user.User)
		caller.Mechanism = user.Mechanism
		return user, caller, nil
	}
	user := web.HeaderCredentials(r)
	if user == (web.Credentials{}) {
		return user, web.Caller{}, web.ErrUnauthenticated
	}
	caller, err := h.gate.Verify(r.Context(), r, user)
	user.Mechanism = caller.Mechanism
	return user, caller, err
}

// askForLogin responds to a request for which credentials failed. It redirects to the login form,
// which then returns to the requested page or the submitted form. That is also right for a wrong
// Authorization header, which may be meant for a proxy. The console never sends a Basic challenge: a
// browser would then repeat the password by itself, also after a logout. If the token of a session has
// failed, the form is shown at once, with the reason.
func (h *handler) askForLogin(w http.ResponseWriter, r *http.Request, err error) {
	if errors.Is(err, web.ErrBusy) {
		h.fail(&visit{Request: r, w: w, handler: h}, err)
		return
	}
	form := loginForm{Next: pageAfterLogin(r), Unsent: r.Method == http.MethodPost}
	if f, ok := errors.AsType[*failure](err); ok {
		if errors.Is(f, sso.ErrLoggedOut) {
			h.sessions.End(w, r)
		}
		form.Problem = f.message
		h.renderLogin(w, r, f.status, form)
		return
	}
	http.Redirect(w, r, form.address(), http.StatusSeeOther)
}

// loginForm is the data of login.html.
type loginForm struct {
	Next, User, Problem string
	// Unsent reports that a submitted form was turned away, before it changed anything.
	Unsent bool
	// renderLogin sets the ways to log in. Issuer is "" without single sign-on.
	Issuer    string
	Passwords bool
}

// address returns the URL at which showLogin shows the form.
func (f loginForm) address() string {
	if f.Next == "" {
		return loginPath
	}
	address := loginPath + "?next=" + url.QueryEscape(f.Next)
	if f.Unsent {
		address += "&unsent"
	}
	return address
}

func (h *handler) showLogin(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	h.renderLogin(w, r, http.StatusOK, loginForm{Next: query.Get("next"), Unsent: query.Has("unsent")})
}

func (h *handler) renderLogin(w http.ResponseWriter, r *http.Request, status int, form loginForm) {
	if !h.loginRequired() {
		http.Redirect(w, r, "/", http.StatusSeeOther)
		return
	}
	v := &visit{Request: r, w: w, handler: h, Title: "Log in"}
	form.Passwords = h.cluster.Mechanism != web.TokenMechanism
	if h.provider != nil {
		form.Issuer = h.provider.Issuer()
	} else if !form.Passwords {
		w.Header().Set("WWW-Authenticate", "Bearer")
		h.fail(v, problem(http.StatusUnauthorized,
			"This cluster accepts only OAuth tokens. Set console.oidc.client.id, or send a token in the header Authorization: Bearer."))
		return
	}
	if err := h.render(v, status, "login", form); err != nil {
		h.logger.Error("cannot render the console's login page", "err", err)
	}
}

// login verifies the submitted credentials with the cluster and opens a session.
func (h *handler) login(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, maxLoginBytes)
	user := web.Credentials{User: r.PostFormValue("user"), Password: r.PostFormValue("password")}
	next := r.PostFormValue("next")
	if err := h.authenticate(r, &user); err != nil {
		form := loginForm{Next: next, User: user.User, Problem: explain(err).message}
		if errors.Is(err, kerr.SaslAuthenticationFailed) || errors.Is(err, web.ErrUnauthenticated) {
			form.Problem = "Wrong user name or password."
		}
		h.renderLogin(w, r, http.StatusForbidden, form)
		return
	}
	h.sessions.Begin(w, web.Origin(r), user)
	http.Redirect(w, r, web.LocalPath(next), http.StatusSeeOther)
}

// authenticate checks a password, and sets the mechanism with which it is valid.
func (h *handler) authenticate(r *http.Request, user *web.Credentials) error {
	if user.User == "" {
		return problem(http.StatusForbidden, "Enter a user name.")
	}
	ctx, cancel := context.WithTimeout(r.Context(), viewTimeout)
	defer cancel()
	caller, err := h.gate.Verify(ctx, r, *user)
	if err != nil {
		return err
	}
	user.Mechanism = caller.Mechanism
	return h.clients.Authenticate(ctx, *user)
}

// logout ends the session, and then that at the provider, which would otherwise let the next person in without a password.
func (h *handler) logout(w http.ResponseWriter, r *http.Request) {
	user, _ := h.sessions.Find(r, false)
	h.sessions.End(w, r)
	if session, ok := user.Source.(*tokenSession); ok {
		if page := h.provider.LogoutPage(*session.token.Load(), web.Origin(r)+callbackPath); page != "" {
			h.forward(w, r, page)
			return
		}
	}
	http.Redirect(w, r, loginPath, http.StatusSeeOther)
}

// logoutIfRejected logs the user out if err means that the cluster no longer accepts the password,
// and reports whether it did.
func (h *handler) logoutIfRejected(v *visit, err error) bool {
	if !h.loginRequired() || !errors.Is(err, kerr.SaslAuthenticationFailed) {
		return false
	}
	if v.Method == http.MethodPost && v.cluster != nil { // the change has begun, so the user must see its error
		return false
	}
	h.sessions.End(v.w, v.Request)
	h.askForLogin(v.w, v.Request, web.ErrUnauthenticated)
	return true
}
