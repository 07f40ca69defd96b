package configs

import (
	"fmt"
	"slices"
	"strings"

	"kserver/security/sasl"
)

// The names under which the https:// listeners of a service appear in Network.Security, and in keys
// such as listener.name.registry.ssl.keystore.location.
const (
	ConsoleListener  = "CONSOLE"
	RegistryListener = "REGISTRY"
	MetricsListener  = "METRICS"
)

const (
	consoleListeners  = "console.listeners"
	registryListeners = "schema.registry.listeners"
	metricsListeners  = "metrics.listeners"
	registryLogins    = "schema.registry.authentication.listeners"
)

// Console holds the addresses and host names of the web console.
type Console struct {
	Listeners []Listener // console.listeners; empty disables the console
	Hosts     []string   // console.hosts
}

// Registry holds the addresses of the schema registry, and how its clients authenticate.
type Registry struct {
	Listeners []Listener // schema.registry.listeners; empty disables the registry
	MaxBytes  int64      // schema.registry.max.bytes, whose default is lowered on a small machine
	LoadBytes int64      // the same, never lowered, so that existing schemas still load
	// Authentication names the entries of Network.Security whose credentials the registry accepts
	// (schema.registry.authentication.listeners).
	Authentication []string
	// Anonymous is true if the registry also serves clients without credentials.
	Anonymous bool
}

// HTTPS reports whether l is an https:// listener.
func (l Listener) HTTPS() bool { return l.Name == "HTTPS" }

// ClientAuth returns the listener's ssl.client.auth: required, requested or none.
func (s Security) ClientAuth() string {
	if s.TLS == nil || s.TLS.Certificates == nil {
		return "none"
	}
	return s.TLS.Certificates.ClientAuth
}

// open reports whether the listener serves clients without credentials.
func (s Security) open() bool { return s.SASL == nil && s.ClientAuth() != "required" }

// worksOverHTTP reports whether an HTTP client can present the credentials that the listener asks for.
func (s Security) worksOverHTTP(encrypted bool) bool {
	if s.SASL == nil {
		return encrypted && s.ClientAuth() != "none"
	}
	return (encrypted || s.ClientAuth() != "required") &&
		slices.ContainsFunc(s.SASL.Mechanisms, func(m Mechanism) bool { return m.Name != sasl.GSSAPI })
}

// buildHTTP reads the keys of the console and of the registry.
func (p *parser) buildHTTP(b *Broker) {
	taken := slices.Concat(b.Network.Listeners, b.Network.Controller, b.Metrics.Listeners)
	b.Console.Listeners = p.httpListeners(consoleListeners, "http://127.0.0.1:9080", taken)
	b.Console.Hosts = p.list("console.hosts")
	b.Registry.MaxBytes = p.long("schema.registry.max.bytes") // validation reads the schemas without a listener
	b.Registry.LoadBytes = b.Registry.MaxBytes
	if memory, _ := machineMemory(); p.values["schema.registry.max.bytes"].setting.Layer == FromDefault {
		b.Registry.MaxBytes = min(b.Registry.MaxBytes, memory/4)
	}
	listeners := p.httpListeners(registryListeners, "http://127.0.0.1:8081", append(taken, b.Console.Listeners...))
	switch {
	case len(listeners) == 0:
		if len(p.list(registryLogins)) > 0 {
			p.notices = append(p.notices, registryLogins+" has no effect: "+registryListeners+" is not set")
		}
	case !b.Roles.Broker: // not an error, so that all nodes can share one configuration
		p.notices = append(p.notices, registryListeners+" has no effect on a dedicated controller: the brokers serve the registry")
	default:
		b.Registry.Listeners = listeners
		if len(p.problems) == 0 {
			p.buildRegistryLogins(&b.Registry, &b.Network)
		}
	}
}

// buildRegistryLogins decides who may use the registry. By default it is open only if every client
// listener is: an open listener beside a protected one is usually meant for a private network.
func (p *parser) buildRegistryLogins(r *Registry, n *Network) {
	open := func(name string) bool { return n.Security[name].open() }
	if r.Authentication = upper(p.list(registryLogins)); len(r.Authentication) > 0 {
		r.Anonymous = slices.ContainsFunc(r.Authentication, open)
	} else {
		r.Authentication = names(n.Listeners)
		r.Anonymous = !slices.ContainsFunc(r.Authentication, func(name string) bool { return !open(name) })
	}
	for _, name := range r.Authentication {
		if !slices.Contains(names(n.Listeners), name) {
			p.fail(registryLogins, fmt.Sprintf("%s is not one of the broker's listeners", name), "choose from "+strings.Join(names(n.Listeners), ", "))
			return
		}
	}
	encrypted := slices.ContainsFunc(r.Listeners, Listener.HTTPS)
	if encrypted && n.Security[RegistryListener].ClientAuth() != "none" {
		r.Authentication = append(r.Authentication, RegistryListener)
	}
	if r.Anonymous || p.withoutSecrets {
		return
	}
	if !slices.ContainsFunc(r.Authentication, func(name string) bool { return n.Security[name].worksOverHTTP(encrypted) }) {
		p.fail(registryListeners, "no client could authenticate: the broker's listeners need Kerberos or a client certificate",
			"use https:// with client certificates, or enable PLAIN, SCRAM or OAUTHBEARER on a listener")
	}
	if i := slices.IndexFunc(r.Listeners, func(l Listener) bool { return !l.HTTPS() && !l.local() }); i >= 0 {
		p.notices = append(p.notices, fmt.Sprintf("%s: clients send their passwords and tokens to %s unencrypted: use https://",
			registryListeners, r.Listeners[i].Addr()))
	}
}

// httpListeners parses a list of HTTP listeners. They must not collide with
// the listeners in others.
func (p *parser) httpListeners(key, example string, others []Listener) (listeners []Listener) {
	for _, item := range p.list(key) {
		l, err := parseListeners([]string{item}, true)
		if err == nil && l[0].Name != "HTTP" && !l[0].HTTPS() {
			err = fmt.Errorf("%q does not begin with http:// or https://", item)
		}
		if err != nil {
			p.fail(key, err.Error(), "correct it, as in "+example)
			return nil
		}
		if i := slices.IndexFunc(others, l[0].collides); i >= 0 {
			p.fail(key, fmt.Sprintf("uses the same port as listener %s", others[i]), "choose another, as in "+example)
		}
		listeners = append(listeners, l...)
	}
	return listeners
}

// buildHTTPS adds the HTTP services to n.Security and to protocols, if they have an
// https:// listener. Their certificates are then loaded and replaced like those of any listener.
// They count as SASL_SSL, because the ssl.client.auth of the SSL listeners must not apply to them.
func (p *parser) buildHTTPS(b *Broker, protocols map[string]Protocol) {
	n, services := &b.Network, [][2]string{{MetricsListener, metricsListeners}}
	if b.Roles.Broker {
		services = append(services, [2]string{ConsoleListener, consoleListeners}, [2]string{RegistryListener, registryListeners})
	}
	for _, service := range services {
		name, key := service[0], service[1]
		if !slices.ContainsFunc(upper(p.list(key)), func(item string) bool { return strings.HasPrefix(item, "HTTPS://") }) {
			continue
		}
		prefix := listenerPrefix + strings.ToLower(name) + "."
		if _, taken := n.Security[name]; taken {
			p.fail(key, fmt.Sprintf("uses https://, whose settings %sssl.* also belong to listener %s", prefix, name), "rename that listener")
			continue
		}
		t := p.readTLS(name, SASLSSL)
		n.Security[name], protocols[name] = Security{Protocol: SASLSSL, TLS: t, HTTPS: true}, SASLSSL
		if t == nil || t.Certificates == nil {
			continue
		}
		if !t.Certificates.Keys.Given() {
			p.fail(key, "uses https:// but has no certificate", "set ssl.keystore.location, or "+prefix+"ssl.keystore.location for this service alone")
		}
		for _, own := range sortedKeys(p.values) {
			base, ok := strings.CutPrefix(own, prefix)
			switch forClients := strings.HasPrefix(base, "ssl.truststore.") || base == mappingRules || base == "ssl.crl.location"; {
			case !ok:
			case !strings.HasPrefix(base, "ssl."), base == mappingRules && name != RegistryListener:
				p.notices = append(p.notices, own+" has no effect: it does not apply to "+key)
			case forClients && t.Certificates.ClientAuth == "none":
				p.notices = append(p.notices, own+" has no effect: "+prefix+clientAuth+" is not required or requested")
			}
		}
	}
}
