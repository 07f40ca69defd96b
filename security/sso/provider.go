package sso

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"kserver/security/certificates"
	"kserver/security/sasl"
)

// requestTimeout limits one request to the provider.
const requestTimeout = 10 * time.Second

// Config names a provider, and a client that is registered there.
type Config struct {
	// Issuer is the provider's URL, as in the iss claim of its tokens. It must pass sasl.CheckLoginURL.
	Issuer string
	// ClientSecret is empty for a public client.
	ClientID, ClientSecret string
	// Scope has the scopes to request besides openid, separated by spaces.
	Scope string
	// TLS configures connections to the provider; nil trusts the system's CAs.
	TLS *certificates.Config
}

// Provider is an OpenID Connect provider, as one client sees it.
type Provider struct {
	cfg        Config
	http       *http.Client
	discovered atomic.Pointer[endpoints] // nil until a discovery has succeeded
}

// endpoints is the result of a discovery.
type endpoints struct {
	oauth    oauth2.Config
	idTokens *oidc.IDTokenVerifier
	logout   string // "" if the provider has no such page
}

// NewProvider does not contact the provider, which may be down.
func NewProvider(cfg Config) *Provider {
	client := sasl.ProviderClient(cfg.TLS)
	client.Timeout = requestTimeout
	// A redirect could take a refresh token to an address that sasl.CheckLoginURL has not seen.
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &Provider{cfg: cfg, http: client}
}

// Issuer returns the provider's URL.
func (p *Provider) Issuer() string { return p.cfg.Issuer }

// context makes the libraries use the provider's HTTP client.
func (p *Provider) context(ctx context.Context) context.Context {
	return oidc.ClientContext(ctx, p.http)
}

// discover returns the provider's endpoints. It asks for them until it has succeeded once.
func (p *Provider) discover(ctx context.Context) (*endpoints, error) {
	if known := p.discovered.Load(); known != nil {
		return known, nil
	}
	found, err := oidc.NewProvider(p.context(ctx), p.cfg.Issuer)
	if err != nil {
		return nil, p.Errorf("is not available: %v", err)
	}
	var more struct {
		Keys   string `json:"jwks_uri"`
		Logout string `json:"end_session_endpoint"`
	}
	if err := found.Claims(&more); err != nil {
		return nil, p.Errorf("has an invalid configuration: %v", err)
	}
	at := found.Endpoint()
	for _, address := range []string{at.AuthURL, at.DeviceAuthURL, at.TokenURL, more.Keys, more.Logout} {
		if err := sasl.CheckLoginURL(cmp.Or(address, p.cfg.Issuer)); err != nil {
			return nil, p.Errorf("has an unsafe endpoint: %v", err)
		}
	}
	// Without a style, the library would send each refused code or refresh token a second time.
	at.AuthStyle = oauth2.AuthStyleInHeader
	if p.cfg.ClientSecret == "" {
		at.AuthStyle = oauth2.AuthStyleInParams
	}
	scopes := strings.Fields(p.cfg.Scope)
	if !slices.Contains(scopes, oidc.ScopeOpenID) {
		scopes = append(scopes, oidc.ScopeOpenID)
	}
	e := &endpoints{
		oauth:    oauth2.Config{ClientID: p.cfg.ClientID, ClientSecret: p.cfg.ClientSecret, Endpoint: at, Scopes: scopes},
		idTokens: found.Verifier(&oidc.Config{ClientID: p.cfg.ClientID}),
		logout:   more.Logout,
	}
	p.discovered.Store(e)
	return e, nil
}

// Errorf returns an error that names the provider, followed by the formatted text. That text may come from
// the provider, so it is shortened and loses its control characters. The error wraps no other, because callers
// would take a network error for one of a broker.
func (p *Provider) Errorf(format string, args ...any) error {
	words := strings.FieldsFunc(fmt.Sprintf(format, args...), func(r rune) bool { return !unicode.IsPrint(r) })
	return fmt.Errorf("the identity provider %s %.400s", p.cfg.Issuer, strings.Join(words, " "))
}
