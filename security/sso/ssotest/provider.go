// Package ssotest has an OpenID Connect provider for tests, on the loopback interface. It logs everyone in at once,
// with the claims that the test has set. Like a strict provider, it demands PKCE, and accepts each code and each
// refresh token once.
package ssotest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"golang.org/x/oauth2"
)

// Audience is the default audience of the access tokens.
const Audience = "kafka"

// Claims are claims of a token, by name.
type Claims = map[string]any

// State is what a test can change and observe.
type State struct {
	// Access and ID add to the claims of the next tokens, or replace them. The default subject is ann.
	Access, ID Claims
	// Life is the lifetime of the next tokens, in whole seconds. The default is an hour.
	Life time.Duration
	// Secret is the secret that clients must send, or "".
	Secret string
	// Down makes all requests fail with status 503. With Hung, they get no response.
	Down, Hung bool
	// Refreshes and Logouts count the requests that have succeeded.
	Refreshes, Logouts int
}

// Provider is a running provider. All methods are safe for concurrent use.
type Provider struct {
	// URL is the issuer.
	URL string

	t   testing.TB
	key jose.JSONWebKey

	mu    sync.Mutex // held while a request is served
	state State
	// grants has the request that began a login, by each of its unused codes and refresh tokens.
	grants map[string]url.Values
}

// New starts a provider, which runs until the test ends.
func New(t testing.TB) *Provider {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	p := &Provider{
		t: t, key: jose.JSONWebKey{Key: key, KeyID: "key", Algorithm: string(jose.ES256), Use: "sig"},
		state: State{Access: Claims{}, ID: Claims{}, Life: time.Hour}, grants: map[string]url.Values{},
	}
	server := httptest.NewUnstartedServer(http.HandlerFunc(p.serve))
	p.URL = "http://" + server.Listener.Addr().String()
	server.Start()
	t.Cleanup(server.Close)
	return p
}

// Settings returns the alternating keys and values with which a broker's OAUTHBEARER listeners accept the tokens.
func (p *Provider) Settings() []string {
	return []string{
		"sasl.oauthbearer.jwks.endpoint.url", p.URL + "/keys", "sasl.oauthbearer.expected.issuer", p.URL,
		"sasl.oauthbearer.expected.audience", Audience,
	}
}

// Change changes the provider's behaviour.
func (p *Provider) Change(change func(*State)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change(&p.state)
}

// State returns the current state. Its maps must not be used.
func (p *Provider) State() (now State) {
	p.Change(func(s *State) { now = *s })
	return now
}

// EndSessions makes all refresh tokens invalid.
func (p *Provider) EndSessions() { p.Change(func(*State) { clear(p.grants) }) }

// Token returns an access token with these further claims, without a login.
func (p *Provider) Token(claims Claims) (token string) {
	p.Change(func(s *State) { token = p.sign(s.Access, claims) })
	return token
}

func (p *Provider) sign(changes ...Claims) string {
	claims := Claims{"iss": p.URL, "sub": "ann", "aud": Audience, "exp": time.Now().Add(p.state.Life).Unix(), "jti": rand.Text()}
	for _, more := range changes {
		maps.Copy(claims, more)
	}
	var token string
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: p.key}, nil)
	if err == nil {
		token, err = jwt.Signed(signer).Claims(claims).Serialize()
	}
	if err != nil {
		p.t.Error(err)
	}
	return token
}

func (p *Provider) serve(w http.ResponseWriter, r *http.Request) {
	if err := r.ParseForm(); err != nil || p.State().Down {
		http.Error(w, "down\x1b[2J", http.StatusServiceUnavailable)
		return
	}
	if p.State().Hung {
		<-r.Context().Done()
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch r.URL.Path {
	case "/.well-known/openid-configuration":
		respond(w, http.StatusOK, Claims{
			"issuer": p.URL, "jwks_uri": p.URL + "/keys", "id_token_signing_alg_values_supported": []string{p.key.Algorithm},
			"authorization_endpoint": p.URL + "/authorize", "device_authorization_endpoint": p.URL + "/device",
			"token_endpoint": p.URL + "/token", "end_session_endpoint": p.URL + "/logout",
		})
	case "/keys":
		respond(w, http.StatusOK, Claims{"keys": []jose.JSONWebKey{p.key.Public()}})
	case "/authorize":
		back := url.Values{"code": {p.grant(r.Form)}, "state": {r.Form.Get("state")}}
		http.Redirect(w, r, r.Form.Get("redirect_uri")+"?"+back.Encode(), http.StatusFound)
	case "/device":
		respond(w, http.StatusOK, Claims{
			"device_code": p.grant(r.Form), "user_code": "CODE\x1b[2J", "verification_uri": p.URL + "/confirm", "interval": 1,
		})
	case "/token":
		p.issue(w, r)
	case "/logout":
		if r.Form.Get("id_token_hint") != "" {
			p.state.Logouts++
		}
		http.Redirect(w, r, r.Form.Get("post_logout_redirect_uri"), http.StatusFound)
	default:
		http.NotFound(w, r)
	}
}

// grant returns a new code or refresh token for a login.
func (p *Provider) grant(login url.Values) string {
	code := rand.Text()
	p.grants[code] = login
	return code
}

func (p *Provider) issue(w http.ResponseWriter, r *http.Request) {
	form := r.PostForm
	code := form.Get("code") + form.Get("device_code") + form.Get("refresh_token")
	login, known := p.grants[code]
	delete(p.grants, code)
	refreshes := form.Has("refresh_token")
	proven := oauth2.S256ChallengeFromVerifier(form.Get("code_verifier")) == login.Get("code_challenge") &&
		form.Get("redirect_uri") == login.Get("redirect_uri")
	switch _, secret, _ := r.BasicAuth(); {
	case secret != p.state.Secret:
		respond(w, http.StatusUnauthorized, Claims{"error": "invalid_client"})
	case !known, !refreshes && !proven:
		respond(w, http.StatusBadRequest, Claims{"error": "invalid_grant"})
	default:
		if refreshes {
			p.state.Refreshes++
		}
		respond(w, http.StatusOK, Claims{
			"token_type": "Bearer", "expires_in": int(p.state.Life.Seconds()), "access_token": p.sign(p.state.Access),
			"id_token":      p.sign(Claims{"aud": login.Get("client_id"), "nonce": login.Get("nonce")}, p.state.ID),
			"refresh_token": p.grant(login),
		})
	}
}

func respond(w http.ResponseWriter, status int, body Claims) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // the client may have gone
}
