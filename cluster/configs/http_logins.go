package configs

import (
	"fmt"
	"slices"
	"strings"

	"kserver/protocol"
	"kserver/security/acl"
	"kserver/security/sasl"
)

const (
	consoleLogins  = "console.authentication.listeners"
	registryLogins = "schema.registry.authentication.listeners"
	// AnonymousMetrics is the key that opens the metrics to everyone.
	AnonymousMetrics = "metrics.allow.anonymous"
)

// Logins says who may use an HTTP service.
type Logins struct {
	// Listeners names the entries of Network.Security whose credentials the service accepts.
	Listeners []string
	// Anonymous is true if the service also serves clients without credentials.
	Anonymous bool
}

// open reports whether the listener serves clients without credentials.
func (s Security) open() bool { return s.SASL == nil && s.ClientAuth() != "required" }

// offers reports whether the listener has a SASL mechanism. A listener without SASL has only "".
func (s Security) offers(mechanism string) bool {
	if s.SASL == nil {
		return mechanism == ""
	}
	return slices.ContainsFunc(s.SASL.Mechanisms, func(m Mechanism) bool { return m.Name == mechanism })
}

// worksOverHTTP reports whether an HTTP client can present the credentials that the listener asks for.
func (s Security) worksOverHTTP(encrypted bool) bool {
	if s.SASL == nil {
		return encrypted && s.ClientAuth() != "none"
	}
	return (encrypted || s.ClientAuth() != "required") &&
		slices.ContainsFunc(s.SASL.Mechanisms, func(m Mechanism) bool { return m.Name != sasl.GSSAPI })
}

// defaultLogins is the rule of all HTTP services: none is a way around the logins of the clients. A service accepts the credentials of
// every listener, and is open only if they all are. An open listener beside a protected one is usually meant for the nodes, and makes
// User:ANONYMOUS a super user.
func defaultLogins(b *Broker) Logins {
	n := &b.Network
	l := Logins{Listeners: names(n.Listeners), Anonymous: true}
	if !b.Roles.Broker { // it cannot see the listeners of the brokers, so its authorizer stands for their logins
		l = Logins{Listeners: names(n.Controller), Anonymous: b.Authorizer == nil}
	}
	for _, name := range l.Listeners {
		l.Anonymous = l.Anonymous && n.Security[name].open()
	}
	return l
}

// chosenLogins is like defaultLogins, unless key names listeners. The service is then open if one of those is.
func (p *parser) chosenLogins(b *Broker, key string) Logins {
	chosen, all := upper(p.list(key)), names(b.Network.Listeners)
	if len(chosen) == 0 {
		return defaultLogins(b)
	}
	l := Logins{Listeners: chosen}
	for _, name := range chosen {
		if !slices.Contains(all, name) {
			p.fail(key, name+" is not one of the broker's listeners", "choose from "+strings.Join(all, ", "))
		}
		l.Anonymous = l.Anonymous || b.Network.Security[name].open()
	}
	return l
}

// addOwn adds the client certificates of a service that has its own ssl.client.auth.
func (l *Logins) addOwn(n *Network, service string) {
	if s := n.Security[service]; s.HTTPS && s.ClientAuth() != "none" {
		l.Listeners = append(l.Listeners, service)
	}
}

// Possible reports whether any client could use a service at these addresses.
func (l Logins) Possible(n *Network, addresses []Listener) bool {
	encrypted := slices.ContainsFunc(addresses, Listener.HTTPS)
	return l.Anonymous || slices.ContainsFunc(l.Listeners, func(name string) bool { return n.Security[name].worksOverHTTP(encrypted) })
}

// orOpen returns the advice to open a service with key, or "" if there is no open listener to name.
func orOpen(n *Network, key string) string {
	i := slices.IndexFunc(n.Listeners, func(l Listener) bool { return n.Security[l.Name].open() })
	if i < 0 {
		return ""
	}
	return fmt.Sprintf("; or, to give everyone who can reach it the permissions of User:ANONYMOUS, add %s=%s", key, n.Listeners[i].Name)
}

// serves reports whether a service has addresses. If it has none, its other key gets a notice.
func (p *parser) serves(listenersKey, key string) bool {
	serves := len(p.list(listenersKey)) > 0
	if !serves && len(p.list(key)) > 0 {
		p.notices = append(p.notices, key+" has no effect: "+listenersKey+" is not set")
	}
	return serves
}

// tellUnencrypted adds a notice if credentials would cross the network in plain text.
func (p *parser) tellUnencrypted(key string, addresses []Listener) {
	if i := slices.IndexFunc(addresses, func(l Listener) bool { return !l.HTTPS() && !l.local() }); i >= 0 {
		p.notices = append(p.notices, fmt.Sprintf("%s: clients send their passwords and tokens to %s unencrypted: use https://",
			key, addresses[i].Addr()))
	}
}

// buildConsoleLogins chooses the listener through which the console connects. It prefers passwords, and takes tokens last.
func (p *parser) buildConsoleLogins(b *Broker) {
	signsOn := p.signsOn()
	if !p.serves(consoleListeners, consoleLogins) {
		return
	}
	n, logins := &b.Network, p.chosenLogins(b, consoleLogins)
	if signsOn {
		logins.Listeners = p.signOnListeners(n, logins.Listeners)
		if len(logins.Listeners) == 0 {
			return
		}
	}
	for _, wanted := range [][]string{{sasl.ScramSHA512, sasl.ScramSHA256, sasl.Plain}, {""}, {sasl.OAuthBearer}} {
		for _, name := range logins.Listeners {
			s := n.Security[name]
			i := slices.IndexFunc(wanted, s.offers)
			switch {
			case i < 0, s.open() && !logins.Anonymous:
			case s.ClientAuth() == "required": // the console has no key of the user, and must not use the broker's
			default:
				if b.Console.Via, b.Console.Mechanism = name, wanted[i]; !s.open() {
					p.tellUnencrypted(consoleListeners, b.Console.Listeners)
				}
				if signsOn {
					b.Console.SignOn = p.buildSignOn(n, name)
				}
				return
			}
		}
	}
	p.fail(consoleListeners, "no user could log in: the listeners need Kerberos or a client certificate, which the console cannot pass on",
		"remove this key, or add a listener with SCRAM, PLAIN or OAUTHBEARER and without ssl.client.auth=required"+orOpen(n, consoleLogins))
}

func (p *parser) buildRegistryLogins(b *Broker) {
	if !p.serves(registryListeners, registryLogins) || !b.Roles.Broker {
		return
	}
	n, r := &b.Network, &b.Registry
	r.Logins = p.chosenLogins(b, registryLogins)
	r.Logins.addOwn(n, RegistryListener)
	if !r.Logins.Possible(n, r.Listeners) {
		p.fail(registryListeners, "no client could authenticate: the broker's listeners need Kerberos or a client certificate",
			"use https:// with client certificates, or enable PLAIN, SCRAM or OAUTHBEARER on a listener"+orOpen(n, registryLogins))
	} else if !r.Logins.Anonymous {
		p.tellUnencrypted(registryListeners, r.Listeners)
	}
}

// buildMetricsLogins refuses no settings, because the health checks have the same addresses and need no login.
func (p *parser) buildMetricsLogins(b *Broker) {
	n, m := &b.Network, &b.Metrics
	m.Logins = defaultLogins(b)
	m.Logins.addOwn(n, MetricsListener)
	anonymous := acl.Requester{Type: protocol.Anonymous.Type, Name: protocol.Anonymous.Name}
	permitted := b.Authorizer == nil || b.Authorizer.IsSuperUser(&anonymous)
	m.Open = p.boolean(AnonymousMetrics) || m.Logins.Anonymous && permitted
	switch {
	case !m.Guarded():
	case !m.Logins.Possible(n, m.Listeners):
		p.notices = append(p.notices, metricsListeners+": scrapes from other machines are refused, because none could log in: "+
			MetricsLoginAdvice)
	case !m.Logins.Anonymous && !slices.ContainsFunc(m.Listeners, Listener.HTTPS): // beside https://, http:// is for the health checks
		p.tellUnencrypted(metricsListeners, m.Listeners)
	}
}

// MetricsLoginAdvice says what to do if no scraper could log in.
const MetricsLoginAdvice = "use https:// with listener.name.metrics.ssl.client.auth=requested, or add " + AnonymousMetrics + "=true"

// Guarded reports whether other machines can connect to the metrics, and need a permission to read them.
func (m *Metrics) Guarded() bool {
	return !m.Open && slices.ContainsFunc(m.Listeners, func(l Listener) bool { return !l.local() })
}
