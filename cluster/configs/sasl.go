package configs

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"kserver/security/sasl"
)

// SASL holds the SASL settings of a listener.
type SASL struct {
	Mechanisms      []Mechanism // sasl.enabled.mechanisms; at least one
	MaxMessageBytes int         // sasl.server.max.receive.size
}

// Mechanism holds the settings of one SASL mechanism.
type Mechanism struct {
	Name       string
	MaxSession time.Duration     // connections.max.reauth.ms; 0 means unlimited
	Passwords  map[string]string // for PLAIN, by user
	// Own is the SCRAM credential with which this node logs in to other nodes. This node also
	// accepts it while the metadata has no credential for that user, so that a new cluster can
	// start.
	Own      Credential
	OAuth    *OAuth    // for OAUTHBEARER
	Kerberos *Kerberos // for GSSAPI
}

// Credential is a user name and password. Both are "" if there is no credential.
type Credential struct{ User, Password string }

// Kerberos holds the settings for validating tickets and for mapping their principals to users.
type Kerberos struct {
	Keytab    string   // the file with the keys of Principal
	Principal string   // this node's service principal
	Rules     []string // sasl.kerberos.principal.to.local.rules
	Conf      string   // java.security.krb5.conf; "" for the default
}

// OAuth holds the settings for validating OAUTHBEARER tokens.
type OAuth struct {
	sasl.OAuthConfig
	// Keys configures the JWKS endpoint with the signing keys. Without a URL, tokens are unsigned.
	Keys sasl.KeysConfig
}

// mechanisms are the supported SASL mechanisms.
var mechanisms = []string{sasl.Plain, sasl.ScramSHA256, sasl.ScramSHA512, sasl.OAuthBearer, sasl.GSSAPI}

// buildLogins reads the SASL settings of this node's listeners, and of its logins to other nodes.
func (p *parser) buildLogins(b *Broker, toControllers string) {
	n := &b.Network
	for _, name := range sortedKeys(n.Security) {
		s, before := n.Security[name], len(p.problems)
		if !s.Protocol.SASL() {
			continue
		}
		if slices.ContainsFunc(slices.Concat(n.Listeners, n.Controller), func(l Listener) bool { return l.Name == name }) {
			s.SASL = p.buildSASL(name)
		}
		alone := b.Roles.Broker && b.Roles.Controller && len(b.Quorum.Voters) < 2 && len(b.Quorum.Others) == 0
		switch {
		case len(p.problems) > before, p.withoutSecrets:
		case name == toControllers:
			s.Login = p.buildLogin(name, "sasl.mechanism.controller.protocol", alone)
		case name == n.InterBroker:
			s.Login = p.buildLogin(name, "sasl.mechanism.inter.broker.protocol", alone)
		}
		n.Security[name] = s
	}
}

// buildLogin creates the SASL client for logging in to other nodes, with the mechanism that key
// names. If key is not set, it uses the first mechanism that has credentials: a user and password,
// tokens or a keytab. A single node needs no client.
func (p *parser) buildLogin(listener, key string, alone bool) sasl.Client {
	of := forListener(p.values, listener)
	names := []string{p.text(key)}
	if !p.isSet(key) {
		names = slices.Concat(of.list("sasl.enabled.mechanisms"), mechanisms)
	}
	var first error
	for _, name := range names {
		jaas, unreadable := p.jaas(listener, name)
		if jaas.section != nil && p.isSet(key) {
			jaas.JAAS = jaas.section.ClientModule(name)
		}
		client, err := sasl.NewClient(name, jaas.JAAS, of.forMechanism(name).text)
		// Many listeners that verify signatures still have these options, because Kafka's login module wants some.
		if err == nil && sasl.MakesUnsecuredTokens(client) && (!p.isSet(key) || of.forMechanism(name).text(keysURLKey) != "") {
			err = fmt.Errorf("sasl.oauthbearer.token.endpoint.url is required to get tokens; unsigned ones need %s=%s, and no %s",
				key, name, keysURLKey)
		}
		if err == nil {
			p.reportUnusedOptions(jaas)
			return client
		}
		first = cmp.Or(first, unreadable, err)
	}
	if !alone && len(p.problems) == 0 {
		p.fail(key, fmt.Sprintf("this node cannot authenticate to listener %s of other nodes: %s", listener, first), "set the credentials, such as username and password in "+of.prefixes[0]+"MECHANISM.sasl.jaas.config")
	}
	return nil
}

// buildSASL reads the SASL settings of a listener.
func (p *parser) buildSASL(listener string) *SASL {
	s := forListener(p.values, listener)
	out := &SASL{MaxMessageBytes: int(s.long("sasl.server.max.receive.size"))}
	for _, name := range s.list("sasl.enabled.mechanisms") {
		if !slices.Contains(mechanisms, name) {
			p.problem(s.value("sasl.enabled.mechanisms").setting, fmt.Sprintf("listener %s does not support the SASL mechanism %q", listener, name),
				"choose from "+strings.Join(mechanisms, ", "))
			continue
		}
		out.Mechanisms = append(out.Mechanisms, p.buildMechanism(listener, name))
	}
	return out
}

// handlerKey accepts, besides defaultHandlers, a class whose name ends in tokenHandler. Kafka needs
// that class to verify tokens; kserver has the same verification built in.
const (
	handlerKey   = "sasl.server.callback.handler.class"
	tokenHandler = ".OAuthBearerValidatorCallbackHandler"
)

// defaultHandlers are the classes that Kafka uses if handlerKey is not set.
var defaultHandlers = []string{
	"org.apache.kafka.common.security.plain.internals.PlainServerCallbackHandler",
	"org.apache.kafka.common.security.scram.internals.ScramServerCallbackHandler",
	"org.apache.kafka.common.security.authenticator.SaslServerCallbackHandler",
}

func (p *parser) buildMechanism(listener, name string) Mechanism {
	s := forListener(p.values, listener).forMechanism(name)
	m := Mechanism{Name: name, MaxSession: max(0, millis(s.long("connections.max.reauth.ms")))}
	before := len(p.problems)
	if class := s.text(handlerKey); class != "" && !strings.HasSuffix(class, tokenHandler) && !slices.Contains(defaultHandlers, class) {
		p.problem(s.value(handlerKey).setting, "names a Java class, and kserver cannot load one", "delete the key to authenticate users without that class")
	}
	if name == sasl.OAuthBearer {
		p.checkValidator(s)
	}
	if p.withoutSecrets {
		return m
	}
	jaas, err := p.jaas(listener, name)
	if err != nil {
		p.problem(jaas.setting, "cannot be used: "+err.Error(), "correct the file, or set "+s.prefixes[0]+jaasKey)
	}
	p.reportUnusedOptions(jaas)
	switch {
	case len(p.problems) > before:
	case name == sasl.Plain:
		if m.Passwords = jaas.Users(); len(m.Passwords) == 0 {
			p.problem(s.value("sasl.enabled.mechanisms").setting, fmt.Sprintf("listener %s has no PLAIN users", listener),
				"set "+s.prefixes[0]+`sasl.jaas.config to org.apache.kafka.common.security.plain.PlainLoginModule required user_NAME="PASSWORD";`)
		}
	case name == sasl.OAuthBearer:
		m.OAuth = p.buildOAuth(s, jaas)
		m.OAuth.GroupsClaim = s.text(GroupsClaim)
	case name == sasl.GSSAPI:
		m.Kerberos = p.buildKerberos(s, jaas.JAAS)
	case !jaas.DelegationToken():
		m.Own = Credential{jaas.Options["username"], jaas.Options["password"]}
	}
	return m
}

// checkValidator refuses a class that may check more than Kafka's own validators do.
func (p *parser) checkValidator(s scope) {
	const key = "sasl.oauthbearer.jwt.validator.class"
	switch strings.TrimPrefix(s.text(key), "org.apache.kafka.common.security.oauthbearer.") {
	case "", "DefaultJwtValidator", "BrokerJwtValidator", "ClientJwtValidator":
	default:
		p.problem(s.value(key).setting, "names a Java class that kserver cannot load, so tokens that it refuses would get in",
			"replace its checks with sasl.oauthbearer.expected.* and ACLs, and delete the key")
	}
}

// buildKerberos reads the keytab, the principal and the rules that map principals to users.
func (p *parser) buildKerberos(s scope, jaas sasl.JAAS) *Kerberos {
	const serviceKey, rulesKey = "sasl.kerberos.service.name", "sasl.kerberos.principal.to.local.rules"
	k := &Kerberos{Keytab: jaas.Options["keyTab"], Principal: jaas.Options["principal"], Rules: s.list(rulesKey), Conf: p.text(sasl.Krb5ConfKey)}
	if !strings.EqualFold(jaas.Options["useKeyTab"], "true") || k.Keytab == "" || k.Principal == "" {
		p.problem(s.value("sasl.enabled.mechanisms").setting, "GSSAPI needs a keytab to decrypt tickets", "set "+s.prefixes[0]+
			`sasl.jaas.config to com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true keyTab="FILE" principal="kafka/HOST@REALM";`)
	}
	service, other := s.text(serviceKey), jaas.Options["serviceName"]
	if service != "" && other != "" && service != other {
		p.problem(s.value(serviceKey).setting, fmt.Sprintf("differs from serviceName %q in sasl.jaas.config", other), "delete one of them")
	}
	if service = cmp.Or(service, other); service != "" && k.Principal != "" && !strings.HasPrefix(k.Principal, service+"/") {
		p.notices = append(p.notices, fmt.Sprintf("%s: clients with this service name cannot authenticate: the principal is %s", s.value(serviceKey).setting.Where, k.Principal))
	}
	if _, err := sasl.ParseKerberosRules(k.Rules, ""); err != nil {
		p.problem(s.value(rulesKey).setting, err.Error(), "separate rules by commas, and use no comma inside a rule")
	}
	return k
}

const keysURLKey = "sasl.oauthbearer.jwks.endpoint.url"

// buildOAuth reads the settings for validating tokens. Unsigned tokens are for tests, and are
// accepted only if the login module has one of Kafka's "unsecured" options.
func (p *parser) buildOAuth(s scope, jaas loginModule) *OAuth {
	o := &OAuth{Keys: sasl.KeysConfig{
		URL: s.text(keysURLKey), Refresh: millis(s.long("sasl.oauthbearer.jwks.endpoint.refresh.ms")),
		Backoff:    millis(s.long("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms")),
		BackoffMax: millis(s.long("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms")),
	}}
	const option, anyIssuerKey = "unsecuredValidator", "sasl.oauthbearer.allow.unverified.issuer"
	if o.Keys.URL != "" {
		var err error
		if o.Keys.TLS, err = jaas.ProviderTLS(); err != nil {
			p.problem(jaas.setting, err.Error(), "correct the ssl.* options of the login module")
		}
		for _, name := range sortedKeys(jaas.Options) {
			if strings.HasPrefix(name, option) {
				p.noticeOnce("%s: %s: the option %s has no effect: %s is set", jaas.setting.Where, jaas.setting.Key, name, keysURLKey)
			}
		}
		if err := sasl.CheckKeysURL(o.Keys.URL); err != nil {
			p.problem(s.value(keysURLKey).setting, err.Error(), "set the identity provider's JWKS URL, as in https://example.org/keys")
		}
		o.OAuthConfig = sasl.OAuthConfig{
			Audiences: s.list("sasl.oauthbearer.expected.audience"), Issuer: s.text("sasl.oauthbearer.expected.issuer"),
			ClockSkew:  time.Duration(s.long("sasl.oauthbearer.clock.skew.seconds")) * time.Second,
			ScopeClaim: s.text("sasl.oauthbearer.scope.claim.name"), SubClaim: s.text("sasl.oauthbearer.sub.claim.name"),
			AnyAudience: s.value("sasl.oauthbearer.allow.unverified.audience").parsed.(bool),
		}
		if len(o.Audiences) == 0 && !o.AnyAudience {
			p.notices = append(p.notices, s.value(keysURLKey).setting.Where+
				": sasl.oauthbearer.expected.audience is not set: tokens with an audience (aud) are rejected")
		}
		if o.Issuer == "" && !s.value(anyIssuerKey).parsed.(bool) {
			p.problem(s.value(keysURLKey).setting, "would admit the tokens of every issuer that signs with these keys, such as another tenant",
				"add sasl.oauthbearer.expected.issuer=ISSUER with the iss claim of your tokens, or else "+anyIssuerKey+"=true")
		}
		return o
	}
	allowed, secured := false, s.text(handlerKey) != ""
	for name := range jaas.Options {
		allowed = allowed || strings.HasPrefix(name, "unsecured")
	}
	if !allowed || secured {
		p.problem(s.value("sasl.enabled.mechanisms").setting, "OAUTHBEARER has no keys to verify tokens with",
			"set "+s.prefixes[0]+keysURLKey+" to the identity provider's JWKS URL, as in https://example.org/keys")
		return o
	}
	var skew int64
	if text := jaas.Options[option+"AllowableClockSkewMs"]; text != "" {
		n, problem := parse(Int, text)
		if problem != "" || n.(int64) < 0 {
			p.problem(jaas.setting, "has an invalid number in "+option+"AllowableClockSkewMs", "give a number of milliseconds")
			return o
		}
		skew = n.(int64)
	}
	p.notices = append(p.notices, jaas.setting.Where+": unsigned tokens are accepted: any client can authenticate as any user")
	o.OAuthConfig = sasl.OAuthConfig{
		ClockSkew: millis(skew), RequiredScope: strings.Fields(jaas.Options[option+"RequiredScope"]),
		ScopeClaim: jaas.Options[option+"ScopeClaimName"], SubClaim: jaas.Options[option+"PrincipalClaimName"],
	}
	return o
}

// ConfiguredUsers returns the users whose SCRAM passwords are in this node's settings. A password in the
// metadata replaces such a password.
func (n *Network) ConfiguredUsers() (users []string) {
	for _, s := range n.Security {
		if s.SASL == nil {
			continue
		}
		for _, m := range s.SASL.Mechanisms {
			if m.Own.User != "" && m.Own.Password != "" {
				users = append(users, m.Own.User)
			}
		}
	}
	slices.Sort(users)
	return slices.Compact(users)
}
