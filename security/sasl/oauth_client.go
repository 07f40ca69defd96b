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

// TokenSource says where a node gets the tokens that it logs in with at others.
type TokenSource struct {
	// URL is the address of the provider's tokens, http or https, or a file that somebody else keeps fresh.
	URL string
	// ClientID, ClientSecret and Scope are for the provider (RFC 6749, section 4.4).
	ClientID, ClientSecret, Scope string
	// Extensions are sent to the broker with each token (KIP-342).
	Extensions map[string]string
	// TLS is for connections to the provider; nil trusts the system's authorities.
	TLS *certificates.Config
	// Now is the time; default time.Now.
	Now func() time.Time
}

// NewTokenClient makes the client's side of OAUTHBEARER.
func NewTokenClient(from TokenSource) (Client, error) {
	if from.URL == "" {
		return nil, errors.New("there is no sasl.oauthbearer.token.endpoint.url to get tokens from")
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
		return nil, errors.New("there are no sasl.oauthbearer.client.credentials.client.id and client.secret to get tokens with")
	}
	return tokenClient{oauth.Oauth((&provided{from: from}).get)}, nil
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

// provided is the token of a provider, which is good for several logins.
type provided struct {
	from TokenSource

	mu            sync.Mutex // held while the provider is asked: one request is enough for all
	token         string
	renew, expire time.Time
}

// get returns the token. After four fifths of its life it asks for a new one, and goes on with the old one if there is none.
func (p *provided) get(ctx context.Context) (oauth.Auth, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.from.Now()
	if now.Before(p.renew) {
		return oauth.Auth{Token: p.token, Extensions: p.from.Extensions}, nil
	}
	token, life, err := p.from.ask(ctx)
	switch {
	case err == nil:
		p.token, p.renew, p.expire = token, now.Add(life*4/5), now.Add(life)
	case !now.Before(p.expire):
		return oauth.Auth{}, err
	}
	return oauth.Auth{Token: p.token, Extensions: p.from.Extensions}, nil
}

// ask gets a token by the grant for clients. life is how long it is good, 0 when the provider does not say.
func (s *TokenSource) ask(ctx context.Context) (token string, life time.Duration, err error) {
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
	var answer struct {
		Token   string  `json:"access_token"`
		Seconds float64 `json:"expires_in"`
		Error   string  `json:"error"`
	}
	wrong := json.Unmarshal(text, &answer)
	switch {
	case resp.StatusCode != http.StatusOK:
		return "", 0, fmt.Errorf("%s answers %s %s", s.URL, resp.Status, answer.Error)
	case wrong != nil || answer.Token == "":
		return "", 0, fmt.Errorf("the answer of %s has no access_token", s.URL)
	}
	if life = time.Duration(answer.Seconds * float64(time.Second)); life <= 0 {
		life = max(0, tokenEnd(answer.Token).Sub(s.Now()))
	}
	return answer.Token, life, nil
}

// tokenEnd returns when a token in the form of RFC 7519 ends, the zero time for others.
func tokenEnd(token string) time.Time {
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
