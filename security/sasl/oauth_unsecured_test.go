package sasl

import (
	"strings"
	"testing"
)

func unsecuredClient(t *testing.T, options string) (Client, error) {
	j, err := ParseJAAS("org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required " +
		strings.ReplaceAll(options, "@", unsecuredLogin) + ";")
	if err != nil {
		t.Fatal(err)
	}
	return NewClient(OAuthBearer, j, func(string) string { return "" })
}

func TestUnsecuredTokens(t *testing.T) {
	c, err := unsecuredClient(t, `@PrincipalClaimName="user" @StringClaim_user="alice" @ListClaim_scope="|read|write" @NumberClaim_n="1.5"`)
	if err != nil || !MakesUnsecuredTokens(c) {
		t.Fatal(c, err)
	}
	token, _ := c.(tokenClient).get(t.Context())
	who, err := NewUnsecuredVerifier(OAuthConfig{SubClaim: "user", RequiredScope: []string{"write"}}).Verify(token)
	if err != nil || who.User != "alice" {
		t.Errorf("%+v, %v", who, err)
	}
	for options, want := range map[string]string{
		`@StringClaim_user="alice"`:                    "StringClaim_sub is required",
		`@StringClaim_sub="a" @NumberClaim_n="x"`:      "not a number",
		`@StringClaim_sub="a" @NumberClaim_exp="1"`:    "cannot be set",
		`@StringClaim_sub="a" @LifetimeSeconds="soon"`: "positive number",
		`clientId="a" @StringClaim_sub="a"`:            "token.endpoint.url is required",
	} {
		if _, err := unsecuredClient(t, options); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", options, err, want)
		}
	}
}
