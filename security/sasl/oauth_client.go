package sasl

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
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
}

// NewTokenClient makes the client's side of OAUTHBEARER.
func NewTokenClient(from TokenSource) (Client, error) {
	if from.URL == "" {
		return nil, errors.New("sasl.oauthbearer.token.endpoint.url is required to get tokens")
	}
	if err := CheckKeysURL(from.URL); err != nil {
		return nil, fmt.Errorf("sasl.oauthbearer.token.endpoint.url %w", err)
	}
	if path, isFile := filePath(from.URL); isFile {
		return tokenClient{&tokenFile{path: path}, from.Extensions, nil}, nil
	}
	if from.ClientID == "" || from.ClientSecret == "" {
		return nil, errors.New("sasl.oauthbearer.client.credentials.client.id and client.secret are required to get tokens")
	}
	return tokenClient{newTokenCache(from.requestToken), from.Extensions, from.TLS}, nil
}

// NewBearerClient makes the client's side of OAUTHBEARER for tokens that the caller supplies, one for each login.
// j has the extensions, or is empty.
func NewBearerClient(j JAAS, token func(context.Context) (string, error)) Client {
	return tokenClient{tokens: tokenFunc(token), extensions: j.withPrefix(extensionPrefix)}
}

// tokens supplies the tokens of a tokenClient.
type tokens interface {
	Renewer
	get(context.Context) (string, error)
	// refused notes that a broker has refused the token.
	refused()
}

// tokenClient is a Client, and also its Session, which has no state. Unlike the library's session, it reports the server's refusal.
type tokenClient struct {
	tokens
	extensions map[string]string
	tls        *certificates.Config
}

func (tokenClient) Name() string { return OAuthBearer }

func (c tokenClient) Authenticate(ctx context.Context, host string) (Session, []byte, error) {
	token, err := c.get(ctx)
	if err != nil {
		return nil, nil, err
	}
	_, message, err := oauth.Auth{Token: token, Extensions: c.extensions}.AsMechanism().Authenticate(ctx, host)
	return c, message, err
}

// Challenge ends the login. The server's response is empty unless it refuses the token (RFC 7628, 3.2.2).
func (c tokenClient) Challenge(response []byte) (done bool, next []byte, err error) {
	if len(response) > 0 {
		c.refused()
		if reason := DescribeTokenError(response); reason != "" {
			return false, nil, fmt.Errorf("the broker refused the token: %.500q", reason)
		}
		return false, nil, fmt.Errorf("the broker refused the token, and its log says why: %.200q", response)
	}
	return true, nil, nil
}

// CurrentToken returns the token that a client has now, without waiting for a provider. It is "" for another mechanism.
func CurrentToken(c Client) (string, error) {
	t, ok := c.(tokenClient)
	if !ok {
		return "", nil
	}
	if cache, ok := t.tokens.(*tokenCache); ok {
		return cache.current()
	}
	return t.get(context.Background())
}

// tokenFunc returns tokens, and renews them itself.
type tokenFunc func(context.Context) (string, error)

func (f tokenFunc) get(ctx context.Context) (string, error) { return f(ctx) }
func (tokenFunc) refused()                                  {}
func (tokenFunc) Release()                                  {}
func (tokenFunc) Renew(context.Context) error               { return nil }

// tokenFile is a file with a token, which another program renews.
type tokenFile struct{ path string }

func (f *tokenFile) get(context.Context) (string, error) {
	text, err := os.ReadFile(f.path)
	return strings.TrimSpace(string(text)), err
}

func (*tokenFile) refused() {}

func (*tokenFile) Release() {}

func (f *tokenFile) Renew(ctx context.Context) error {
	token, err := f.get(ctx)
	if expiry := tokenExpiry(token); !expiry.IsZero() && time.Now().After(expiry) {
		return fmt.Errorf("the token in %s has expired", f.path)
	}
	return err
}

// filePath returns the path of a file:// address.
func filePath(address string) (path string, isFile bool) {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "file" {
		return "", false
	}
	return cmp.Or(u.Path, u.Opaque), true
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
	resp, err := ProviderClient(s.TLS).Do(req)
	if err != nil {
		return "", 0, err
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxKeysBytes))
	if err != nil {
		return "", 0, err
	}
	var response struct {
		Token   string `json:"access_token"`
		Seconds any    `json:"expires_in"` // Entra ID sends a string
		Error   string `json:"error"`
	}
	wrong := json.Unmarshal(text, &response)
	switch {
	case resp.StatusCode != http.StatusOK:
		return "", 0, badResponse(resp, "%s responded with %s %s", s.URL, resp.Status, response.Error)
	case response.Token == "" && wrong != nil:
		return "", 0, badResponse(resp, "the response from %s is not a JSON object with an access_token", s.URL)
	case response.Token == "":
		return "", 0, badResponse(resp, "the response from %s has no access_token", s.URL)
	}
	if seconds, err := strconv.ParseFloat(fmt.Sprint(response.Seconds), 64); err == nil && seconds > 0 {
		return response.Token, time.Duration(min(seconds, math.MaxInt32) * float64(time.Second)), nil
	}
	return response.Token, max(0, time.Until(tokenExpiry(response.Token))), nil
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
