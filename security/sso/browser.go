package sso

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"net/url"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

// Attempt is a browser's login in progress. Only that browser may have it.
type Attempt struct {
	// Callback is the URL to which the provider sends the browser back.
	Callback string
	// State ties the callback to the attempt, Verifier the code (PKCE), and Nonce the ID token.
	State, Verifier, Nonce string
}

// Begin starts a login, and returns the URL of the provider's page for it.
func (p *Provider) Begin(ctx context.Context, callback string) (_ Attempt, page string, _ error) {
	e, err := p.discover(ctx)
	if err != nil {
		return Attempt{}, "", err
	}
	a := Attempt{Callback: callback, State: rand.Text(), Verifier: oauth2.GenerateVerifier(), Nonce: rand.Text()}
	return a, e.oauth.AuthCodeURL(a.State, a.redirect(), oauth2.S256ChallengeOption(a.Verifier), oidc.Nonce(a.Nonce)), nil
}

func (a Attempt) redirect() oauth2.AuthCodeOption {
	return oauth2.SetAuthURLParam("redirect_uri", a.Callback)
}

// Matches reports whether a callback with this query belongs to the attempt.
func (a Attempt) Matches(query url.Values) bool {
	return a.State != "" && subtle.ConstantTimeCompare([]byte(a.State), []byte(query.Get("state"))) == 1
}

// Finish exchanges the code of a callback that Matches the attempt. The provider accepts each code once.
func (p *Provider) Finish(ctx context.Context, a Attempt, query url.Values) (Token, error) {
	if query.Has("error") {
		return Token{}, p.Errorf("refused the login: %s %s", query.Get("error"), query.Get("error_description"))
	}
	e, err := p.discover(ctx)
	if err != nil {
		return Token{}, err
	}
	issued, err := e.oauth.Exchange(p.context(ctx), query.Get("code"), a.redirect(), oauth2.VerifierOption(a.Verifier))
	if err != nil {
		return Token{}, p.Errorf("did not complete the login: %v", err)
	}
	token := newToken(issued)
	// The library fetches keys on a goroutine that cannot be cancelled. Waiting for it leaves none behind.
	id, err := e.idTokens.Verify(context.WithoutCancel(ctx), token.ID)
	switch {
	case err != nil:
		return Token{}, p.Errorf("sent an invalid ID token: %v", err)
	case id.Nonce != a.Nonce:
		return Token{}, p.Errorf("sent the ID token of another login")
	}
	return token, nil
}

// LogoutPage returns the URL of the page that ends the token's session at the provider and then leads to back.
// It returns "" if there is none. The token must come from Finish, or from its renewal.
func (p *Provider) LogoutPage(t Token, back string) string {
	page, err := url.Parse(p.discovered.Load().logout)
	if err != nil || page.Host == "" {
		return ""
	}
	query := page.Query()
	query.Set("client_id", p.cfg.ClientID)
	query.Set("id_token_hint", t.ID)
	query.Set("post_logout_redirect_uri", back)
	page.RawQuery = query.Encode()
	return page.String()
}
