package sasl

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// OAuthConfig holds the requirements that tokens must meet.
type OAuthConfig struct {
	// Audiences are the accepted audiences; a signed token must name at least one of them. If the list
	// is empty, only tokens without an audience are accepted, or all tokens if AnyAudience is set.
	Audiences   []string
	AnyAudience bool
	// Issuer is the required issuer; "" accepts any issuer.
	Issuer string
	// ClockSkew is the maximum allowed difference between the issuer's clock and this machine's clock.
	ClockSkew time.Duration
	// ScopeClaim and SubClaim are the names of the claims with the scope and the user; default "scope" and "sub".
	ScopeClaim, SubClaim string
	// GroupsClaim is the name or the dotted path of the claim with the groups. If it is "", no token has groups.
	GroupsClaim string
	// RequiredScope must be in the token's scope.
	RequiredScope []string
	// Now returns the current time. The default is time.Now.
	Now func() time.Time
}

// verifier reads tokens in the form of a JWT (RFC 7519).
type verifier struct {
	OAuthConfig
	// payload checks the token's signature and returns its claims.
	payload func(token string) ([]byte, error)
}

// NewVerifier returns a verifier that accepts tokens signed with one of the keys.
func NewVerifier(c OAuthConfig, keys *Keys) TokenVerifier { return newVerifier(c, keys.open) }

// NewUnsecuredVerifier accepts unsigned tokens, as Kafka does for tests and development. Any client
// can then claim any identity.
func NewUnsecuredVerifier(c OAuthConfig) TokenVerifier {
	v := newVerifier(c, openUnsecured)
	v.AnyAudience = true
	return v
}

func newVerifier(c OAuthConfig, payload func(string) ([]byte, error)) *verifier {
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.ScopeClaim == "" {
		c.ScopeClaim = "scope"
	}
	if c.SubClaim == "" {
		c.SubClaim = "sub"
	}
	return &verifier{OAuthConfig: c, payload: payload}
}

// Verify implements TokenVerifier.
func (v *verifier) Verify(token string) (Identity, error) {
	payload, err := v.payload(token)
	if err != nil {
		return Identity{}, err
	}
	var claims map[string]json.RawMessage
	if err := json.Unmarshal(payload, &claims); err != nil {
		return Identity{}, errors.New("the claims are not a JSON object")
	}
	var user string
	if json.Unmarshal(claims[v.SubClaim], &user) != nil || strings.TrimSpace(user) == "" {
		return Identity{}, fmt.Errorf("the claim %s does not contain a user name", v.SubClaim)
	}
	expires, err := v.checkTimes(claims)
	if err != nil {
		return Identity{}, err
	}
	if v.Issuer != "" {
		var issuer string
		if json.Unmarshal(claims["iss"], &issuer) != nil || issuer != v.Issuer {
			return Identity{}, fmt.Errorf("the issuer is %q, not %q", issuer, v.Issuer)
		}
	}
	if err := v.checkAudience(claims["aud"]); err != nil {
		return Identity{}, err
	}
	scope, err := texts(claims[v.ScopeClaim])
	if err != nil {
		return Identity{}, fmt.Errorf("the claim %s is neither a string nor a list of strings", v.ScopeClaim)
	}
	scope = strings.Fields(strings.Join(scope, " "))
	for _, s := range v.RequiredScope {
		if !slices.Contains(scope, s) {
			return Identity{}, fmt.Errorf("the scope %q does not include %q", scope, s)
		}
	}
	who := Identity{User: strings.TrimSpace(user), Expires: expires}
	if v.GroupsClaim != "" {
		who.Groups, err = groupsIn(claims, v.GroupsClaim)
		if err != nil {
			return Identity{}, RefusePublicly("the groups of %s are unknown, because the claim %s %v", who.User, v.GroupsClaim, err)
		}
	}
	return who, nil
}

// checkAudience refuses a token that was issued for another service (RFC 7519, section 4.1.3).
func (v *verifier) checkAudience(claim json.RawMessage) error {
	audiences, err := texts(claim)
	switch {
	case err != nil:
		return errors.New("the claim aud is neither a string nor a list of strings")
	case len(v.Audiences) == 0 && (claim == nil || v.AnyAudience):
		return nil
	case len(v.Audiences) == 0:
		return fmt.Errorf("the token is for the audience %q, and sasl.oauthbearer.expected.audience is not set", audiences)
	case !slices.ContainsFunc(audiences, func(a string) bool { return slices.Contains(v.Audiences, a) }):
		return fmt.Errorf("the audience %q is not one of %q", audiences, v.Audiences)
	}
	return nil
}

// checkTimes validates the token's time claims and returns its expiry time.
func (v *verifier) checkTimes(claims map[string]json.RawMessage) (expires time.Time, err error) {
	times := make(map[string]time.Time, 3)
	for _, name := range []string{"exp", "iat", "nbf"} {
		var seconds float64
		switch raw, ok := claims[name]; {
		case !ok:
		case json.Unmarshal(raw, &seconds) != nil || seconds < 0 || seconds > math.MaxInt32*1000:
			return expires, fmt.Errorf("the claim %s is not a timestamp", name)
		default:
			times[name] = time.UnixMilli(int64(seconds * 1000))
		}
	}
	now := v.Now()
	expires = times["exp"]
	switch {
	case expires.IsZero():
		return expires, errors.New("the token has no expiry time: the claim exp is missing")
	case !now.Add(-v.ClockSkew).Before(expires):
		return expires, fmt.Errorf("the token expired at %s", expires.UTC().Format(time.RFC3339))
	case times["nbf"].After(now.Add(v.ClockSkew)) || times["iat"].After(now.Add(v.ClockSkew)):
		return expires, errors.New("the token is not valid yet")
	}
	return expires, nil
}

// texts parses a claim that is a string or a list of strings. A missing claim is empty.
func texts(raw json.RawMessage) (out []string, err error) {
	var one string
	switch {
	case raw == nil:
		return nil, nil
	case json.Unmarshal(raw, &one) == nil:
		return []string{one}, nil
	}
	return out, json.Unmarshal(raw, &out)
}

// openUnsecured reads a token without a signature (RFC 7519, section 6).
func openUnsecured(token string) ([]byte, error) {
	parts := strings.Split(token, ".")
	if len(parts) != 3 || parts[2] != "" {
		return nil, errors.New("the token does not have the form header.claims. of an unsigned JWT")
	}
	var header struct{ Alg string }
	if raw, err := base64.RawURLEncoding.DecodeString(parts[0]); err != nil || json.Unmarshal(raw, &header) != nil || header.Alg != "none" {
		return nil, errors.New(`the algorithm in the token's header is not "none"`)
	}
	return base64.RawURLEncoding.DecodeString(parts[1])
}

// signatures lists the accepted signature algorithms: only asymmetric ones.
var signatures = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA,
}

// open checks a token's signature and returns its claims.
func (k *Keys) open(token string) ([]byte, error) {
	signed, err := jose.ParseSignedCompact(token, signatures)
	if err != nil {
		return nil, fmt.Errorf("the token is not a signed JWT: %w", err)
	}
	return k.verify(signed)
}
