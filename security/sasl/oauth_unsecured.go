package sasl

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// unsecuredLogin begins the options with which Kafka's login module makes unsigned tokens, for tests and development (KIP-255).
const unsecuredLogin = "unsecuredLogin"

// MakesUnsecuredTokens reports whether a client from NewClient signs nothing, and merely claims who it is.
func MakesUnsecuredTokens(c Client) bool {
	t, _ := c.(tokenClient)
	_, unsecured := t.tokens.(*unsecuredTokens)
	return unsecured
}

// asksForUnsecuredTokens reports whether a module has options for unsigned tokens, and none for a provider.
func (j JAAS) asksForUnsecuredTokens() bool {
	return len(j.withPrefix(unsecuredLogin)) > 0 && j.Options["clientId"] == ""
}

// unsecuredTokens makes a new token for each login.
type unsecuredTokens struct {
	claims map[string]any
	life   time.Duration
}

func newUnsecuredClient(j JAAS) (Client, error) {
	seconds, err := strconv.ParseInt(cmp.Or(j.Options[unsecuredLogin+"LifetimeSeconds"], "3600"), 10, 32)
	if err != nil || seconds < 1 {
		return nil, errors.New(unsecuredLogin + "LifetimeSeconds must be a positive number")
	}
	claims := map[string]any{}
	for name, text := range j.withPrefix(unsecuredLogin + "StringClaim_") {
		claims[name] = text
	}
	for name, text := range j.withPrefix(unsecuredLogin + "NumberClaim_") {
		claims[name] = json.Number(text)
	}
	for name, text := range j.withPrefix(unsecuredLogin + "ListClaim_") { // the first character is the separator
		_, size := utf8.DecodeRuneInString(text)
		if claims[name] = []string{}; len(text) > size {
			claims[name] = strings.Split(text[size:], text[:size])
		}
	}
	principal := cmp.Or(strings.TrimSpace(j.Options[unsecuredLogin+"PrincipalClaimName"]), "sub")
	switch _, err := json.Marshal(claims); {
	case err != nil:
		return nil, errors.New("an option " + unsecuredLogin + "NumberClaim_ is not a number")
	case claims["iat"] != nil || claims["exp"] != nil:
		return nil, errors.New("the claims iat and exp cannot be set; use " + unsecuredLogin + "LifetimeSeconds")
	case j.Options[unsecuredLogin+"StringClaim_"+principal] == "":
		return nil, fmt.Errorf("%sStringClaim_%s is required for an unsigned token", unsecuredLogin, principal)
	}
	return tokenClient{&unsecuredTokens{claims, time.Duration(seconds) * time.Second}, j.withPrefix(unsecuredLogin + "Extension_"), nil}, nil
}

func (u *unsecuredTokens) get(context.Context) (string, error) {
	claims, now := maps.Clone(u.claims), time.Now()
	claims["iat"], claims["exp"] = now.Unix(), now.Add(u.life).Unix()
	payload, err := json.Marshal(claims)
	encode := base64.RawURLEncoding.EncodeToString
	return encode([]byte(`{"alg":"none"}`)) + "." + encode(payload) + ".", err
}

func (*unsecuredTokens) refused() {}

func (*unsecuredTokens) Release() {}

func (*unsecuredTokens) Renew(context.Context) error { return nil }
