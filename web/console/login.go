package console

import (
	"context"
	"errors"
	"net/http"
	"net/url"

	"github.com/twmb/franz-go/pkg/kerr"

	"kserver/web"
)

const (
	loginPath  = "/login"
	cookieName = "kserver_console"
	// liveHeader marks a page's automatic refresh, which must not keep an unattended session open.
	liveHeader = "Kserver-Live"
	// maxLoginBytes limits the size of the login form.
	maxLoginBytes = 64 << 10
)

// loginRequired reports whether the console's listener authenticates users.
func (h *handler) loginRequired() bool { return h.cluster.Mechanism != "" }

// credentials returns the user of a request, or false if the user must log in first.
func (h *handler) credentials(r *http.Request) (web.Credentials, bool) {
	if !h.loginRequired() {
		return web.Credentials{}, true
	}
	return h.sessions.Find(r, r.Header.Get(liveHeader) == "")
}

// redirectToLogin redirects to the login form, which then returns to the requested page.
func (h *handler) redirectToLogin(w http.ResponseWriter, r *http.Request) {
	to := loginPath
	if r.Method == http.MethodGet && r.URL.Path != "/" {
		to += "?next=" + url.QueryEscape(r.URL.RequestURI())
	}
	http.Redirect(w, r, to, http.StatusSeeOther)
}

// loginForm is the data of login.html.
type loginForm struct{ Next, User, Problem string }

func (h *handler) showLogin(w http.ResponseWriter, r *http.Request) {
	h.renderLogin(w, r, http.StatusOK, loginForm{Next: r.URL.Query().Get("next")})
}

func (h *handler) renderLogin(w http.ResponseWriter, r *http.Request, status int, form loginForm) {
	if !h.loginRequired() {
		http.Redirect(w, r, "/", http.StatusSeeOther)
		return
	}
	v := &visit{Request: r, w: w, handler: h, Title: "Log in"}
	if err := h.render(v, status, "login", form); err != nil {
		h.logger.Error("cannot render the console's login page", "err", err)
	}
}

// login verifies the submitted credentials with the cluster and opens a session.
func (h *handler) login(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, maxLoginBytes)
	user := web.Credentials{User: r.PostFormValue("user"), Password: r.PostFormValue("password")}
	next := r.PostFormValue("next")
	if err := h.authenticate(r.Context(), user); err != nil {
		form := loginForm{Next: next, User: user.User, Problem: explain(err).message}
		if errors.Is(err, kerr.SaslAuthenticationFailed) {
			form.Problem = "Wrong user name or password."
		}
		h.renderLogin(w, r, http.StatusForbidden, form)
		return
	}
	h.sessions.Begin(w, user)
	http.Redirect(w, r, web.LocalPath(next), http.StatusSeeOther)
}

func (h *handler) authenticate(ctx context.Context, user web.Credentials) error {
	if user.User == "" {
		return problem(http.StatusForbidden, "Enter a user name.")
	}
	ctx, cancel := context.WithTimeout(ctx, viewTimeout)
	defer cancel()
	return h.clients.Authenticate(ctx, user)
}

func (h *handler) logout(w http.ResponseWriter, r *http.Request) {
	h.sessions.End(w, r)
	http.Redirect(w, r, loginPath, http.StatusSeeOther)
}

// logoutIfRejected logs the user out if err means that the cluster no longer accepts the password,
// and reports whether it did.
func (h *handler) logoutIfRejected(v *visit, err error) bool {
	if !h.loginRequired() || !errors.Is(err, kerr.SaslAuthenticationFailed) {
		return false
	}
	h.logout(v.w, v.Request)
	return true
}
