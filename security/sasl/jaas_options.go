package sasl

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

const extensionPrefix = "extension_"

// obeyedOptions are the options that have an effect, by module. A name that ends with _ is a prefix.
var obeyedOptions = map[string][]string{
	Plain:  {"username", "password", "user_"},
	Scram:  {"username", "password", "tokenauth"},
	GSSAPI: {"keyTab", "principal", "serviceName"},
	OAuthBearer: {
		"clientId", "clientSecret", "scope", extensionPrefix,
		"unsecuredValidatorAllowableClockSkewMs", "unsecuredValidatorPrincipalClaimName", "unsecuredValidatorRequiredScope",
		"unsecuredValidatorScopeClaimName", "unsecuredLoginPrincipalClaimName", "unsecuredLoginLifetimeSeconds",
		"unsecuredLoginStringClaim_", "unsecuredLoginNumberClaim_", "unsecuredLoginListClaim_", "unsecuredLoginExtension_",
		"ssl.truststore.type", "ssl.truststore.location", "ssl.truststore.password", "ssl.truststore.certificates",
		"ssl.keystore.type", "ssl.keystore.location", "ssl.keystore.password", "ssl.keystore.key", "ssl.keystore.certificate.chain",
		"ssl.key.password", "ssl.protocol", "ssl.enabled.protocols", "ssl.cipher.suites", "ssl.endpoint.identification.algorithm",
	},
}

// kerberosFixed maps the Krb5LoginModule options that cannot be changed to the value that matches
// kserver's behavior.
var kerberosFixed = map[string]string{
	"useKeyTab": "true", "storeKey": "true", "doNotPrompt": "true", "isInitiator": "true",
	"useTicketCache": "false", "renewTGT": "false", "debug": "false", "refreshKrb5Config": "false",
}

// Unused returns a notice for each option without effect. A notice never includes the option's value.
func (j JAAS) Unused() (notices []string) {
	for _, option := range slices.Sorted(maps.Keys(j.Options)) {
		if reason := j.whyUnused(option); reason != "" {
			notices = append(notices, fmt.Sprintf("the option %s of the login module for %s has no effect: %s", option, j.Mechanism, reason))
		}
	}
	return notices
}

// whyUnused returns the reason why an option has no effect, or "" if it has an effect.
func (j JAAS) whyUnused(option string) string {
	if j.Mechanism == OAuthBearer && strings.HasPrefix(option, unsecuredLogin) && !j.asksForUnsecuredTokens() {
		return "with clientId, tokens come from the provider"
	}
	reason := "kserver does not know this option"
	for _, known := range obeyedOptions[j.Mechanism] {
		if option == known || strings.HasSuffix(known, "_") && strings.HasPrefix(option, known) {
			return ""
		}
		if strings.EqualFold(option, known) {
			reason = "did you mean " + known + "?"
		}
	}
	switch fixed, isFixed := kerberosFixed[option]; {
	case j.Mechanism == GSSAPI && !j.hasKeytab() && slices.Contains([]string{"useTicketCache", "ticketCache", "useKeyTab"}, option):
		return ""
	case j.Mechanism == GSSAPI && isFixed && strings.EqualFold(j.Options[option], fixed):
		return ""
	case j.Mechanism == GSSAPI && (option == "useTicketCache" || option == "ticketCache"):
		return "the keytab takes precedence"
	case j.Mechanism == GSSAPI && isFixed:
		return "kserver always uses the value " + fixed
	case j.Mechanism == Scram && strings.HasPrefix(option, "user_"):
		return "add SCRAM users with kserver user add"
	case j.Mechanism == OAuthBearer && option == "unsecuredLoginScopeClaimName":
		return "only the broker that checks a token reads its scope"
	case j.Mechanism == OAuthBearer && strings.HasPrefix(option, "oauth."):
		return "it belongs to Strimzi's library; set sasl.oauthbearer.*"
	}
	return reason
}

// withPrefix returns the options that begin with prefix, keyed by their name without the prefix.
func (j JAAS) withPrefix(prefix string) map[string]string {
	found := make(map[string]string)
	for option, value := range j.Options {
		if name, ok := strings.CutPrefix(option, prefix); ok {
			found[name] = value
		}
	}
	return found
}

// Users returns the users and passwords of a PLAIN module, from its user_NAME options.
func (j JAAS) Users() map[string]string { return j.withPrefix("user_") }

// DelegationToken reports whether username and password are the id and the HMAC of a delegation token.
func (j JAAS) DelegationToken() bool { return strings.EqualFold(j.Options["tokenauth"], "true") }
