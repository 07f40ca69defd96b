package sasl

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"kserver/security/certificates"
)

// TokenSource configures where a node gets the tokens with which it authenticates to other nodes.
type TokenSource struct {
	// URL is the provider's token endpoint (http or https), or a file that another program refreshes.
	URL string
	// ClientID, ClientSecret and Scope are for the provider (RFC 6749, section 4.4).
	ClientID, ClientSecret, Scope string
	// Extensions are sent to the broker with each token (KIP-342).
	Extensions map[string]string
	// TLS configures connections to the provider; nil trusts the system's CAs.
	TLS *certificates.Config
	// Now returns the current time. The default is time.Now.
	Now func() time.Time
}

// NewTokenClient makes the client's side of OAUTHBEARER.
func NewTokenClient(from TokenSource) (Client, error) {
	if from.URL == "" {
		return nil, errors.New("sasl.oauthbearer.token.endpoint.url is required to get tokens")
	}
	if err := CheckKeysURL(from.URL); err != nil {
		return nil, fmt.Errorf("sasl.oauthbearer.token.endpoint.url %w", err)
	}
	if from.Now == nil {
		from.Now = time.Now
	}
	if path, isFile := filePath(from.URL); isFile {
		return tokenClient{oauth.Oauth(func(context.Context) (oauth.Auth, error) {
			text, err := os.ReadFile(path)
			return oauth.Auth{Token: strings.TrimSpace(string(text)), Extensions: from.Extensions}, err
		})}, nil
	}
	if from.ClientID == "" || from.ClientSecret == "" {
		return nil, errors.New("sasl.oauthbearer.client.credentials.client.id and client.secret are required to get tokens")
	}
	return tokenClient{oauth.Oauth((&tokenCache{from: from}).get)}, nil
}

// tokenClient reports the server's reason for refusing a token, which the library drops.
type tokenClient struct{ Client }

func (c tokenClient) Authenticate(ctx context.Context, host string) (Session, []byte, error) {
	_, message, err := c.Client.Authenticate(ctx, host)
	return tokenSession{}, message, err
}

type tokenSession struct{}

// Challenge ends the login. The server's response is empty unless it refuses the token (RFC 7628, 3.2.2).
func (tokenSession) Challenge(response []byte) (done bool, next []byte, err error) {
	if len(response) > 0 {
		return false, nil, fmt.Errorf("the broker refused the token, and its log says why: %.200q", response)
	}
	return true, nil, nil
}

// filePath returns the path of a file:// address.
func filePath(address string) (path string, isFile bool) {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "file" {
		return "", false
	}
	return cmp.Or(u.Path, u.Opaque), true
}

// tokenCache caches a token from the provider, for use in several logins.
type tokenCache struct {
	from TokenSource

	mu            sync.Mutex // held during a request to the provider, so that concurrent logins share it
	token         string
	renew, expire time.Time
}

// get returns the token. After 80% of its lifetime it requests a new token, and keeps the old token if
// that fails.
func (p *tokenCache) get(ctx context.Context) (oauth.Auth, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.from.Now()
	if now.Before(p.renew) {
		return oauth.Auth{Token: p.token, Extensions: p.from.Extensions}, nil
	}
	token, life, err := p.from.requestToken(ctx)
	switch {
	case err == nil:
		p.token, p.renew, p.expire = token, now.Add(life*4/5), now.Add(life)
	case !now.Before(p.expire):
		return oauth.Auth{}, err
	}
	return oauth.Auth{Token: p.token, Extensions: p.from.Extensions}, nil
}

// requestToken requests a token with the client credentials grant. life is its lifetime, or 0 if the provider
// gives none.
func (s *TokenSource) requestToken(ctx context.Context) (token string, life time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, keysTimeout)
	defer cancel()
	form := url.Values{"grant_type": {"client_credentials"}}
	if s.Scope != "" {
		form.Set("scope", s.Scope)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.URL, strings.NewReader(form.Encode()))
	if err != nil {
		return "", 0, err
	}
	req.SetBasicAuth(s.ClientID, s.ClientSecret)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	req.Header.Set("Accept", "application/json")
	resp, err := providerClient(s.TLS).Do(req)
	if err != nil {
		return "", 0, err
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxKeysBytes))
	if err != nil {
		return "", 0, err
	}
	var response struct {
		Token   string  `json:"access_token"`
		Seconds float64 `json:"expires_in"`
		Error   string  `json:"error"`
	}
	wrong := json.Unmarshal(text, &response)
	switch {
	case resp.StatusCode != http.StatusOK:
		return "", 0, fmt.Errorf("%s responded with %s %s", s.URL, resp.Status, response.Error)
	case wrong != nil || response.Token == "":
		return "", 0, fmt.Errorf("the response from %s has no access_token", s.URL)
	}
	if life = time.Duration(response.Seconds * float64(time.Second)); life <= 0 {
		life = max(0, tokenExpiry(response.Token).Sub(s.Now()))
	}
	return response.Token, life, nil
}

// tokenExpiry returns the expiry time of a JWT (RFC 7519), or the zero time for other tokens.
func tokenExpiry(token string) time.Time {
	var claims struct {
		Expires float64 `json:"exp"`
	}
	if parts := strings.Split(token, "."); len(parts) == 3 {
		text, err := base64.RawURLEncoding.DecodeString(parts[1])
		if err == nil && json.Unmarshal(text, &claims) == nil && claims.Expires > 0 {
			return time.Unix(int64(claims.Expires), 0)
		}
	}
	return time.Time{}
}
