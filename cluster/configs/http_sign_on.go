package configs

import (
	"slices"

	"kserver/security/certificates"
	"kserver/security/sasl"
)

const (
	consoleClientID     = "console.oidc.client.id"
	consoleClientSecret = "console.oidc.client.secret"
	consoleScope        = "console.oidc.scope"
)

// SignOn holds the console's client at an OpenID Connect provider.
type SignOn struct {
	ClientID, ClientSecret, Scope string // console.oidc.*
	// Issuer and TLS are those with which the console's listener checks tokens.
	Issuer string
	TLS    *certificates.Config
}

// signOnListeners returns those of the listeners through which the console can connect with a person's token.
func (p *parser) signOnListeners(n *Network, listeners []string) []string {
	listeners = slices.DeleteFunc(slices.Clone(listeners), func(name string) bool { return !n.Security[name].offers(sasl.OAuthBearer) })
	if len(listeners) == 0 {
		p.fail(consoleClientID, "single sign-on needs a listener that takes tokens, and the console has none",
			"add OAUTHBEARER to sasl.enabled.mechanisms of a client listener that "+consoleLogins+" allows, or remove this key")
	}
	return listeners
}

// buildSignOn returns the console's client at the provider whose tokens a listener accepts.
func (p *parser) buildSignOn(n *Network, listener string) *SignOn {
	tokens := n.Security[listener].oauth()
	const advice = "set sasl.oauthbearer.expected.issuer to the URL of the OpenID Connect provider"
	if tokens.Issuer == "" {
		p.fail(consoleClientID, "single sign-on needs an issuer, and listener "+listener+" has none", advice)
	} else if err := sasl.CheckLoginURL(tokens.Issuer); err != nil {
		p.fail(consoleClientID, "single sign-on cannot use the issuer of listener "+listener+": "+err.Error(), advice)
	}
	return &SignOn{
		Issuer: tokens.Issuer, TLS: tokens.Keys.TLS,
		ClientID: p.text(consoleClientID), ClientSecret: p.text(consoleClientSecret), Scope: p.text(consoleScope),
	}
}

// signsOn reports whether the console has single sign-on. Keys that have no effect get a notice.
func (p *parser) signsOn() bool {
	for _, pair := range [][2]string{
		{consoleClientID, consoleListeners}, {consoleClientSecret, consoleClientID}, {consoleScope, consoleClientID},
	} {
		if key, needed := pair[0], pair[1]; p.text(key) != "" && !p.isSet(needed) {
			p.notices = append(p.notices, key+" has no effect: "+needed+" is not set")
		}
	}
	return p.text(consoleClientID) != ""
}
