package configs

import (
	"fmt"
	"slices"
	"strings"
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
)

// Console holds the addresses and host names of the web console, and how its users authenticate.
type Console struct {
	Listeners []Listener // console.listeners; empty disables the console
	Hosts     []string   // console.hosts
	// Via is the client listener through which the console connects, as its user. Mechanism is the SASL mechanism, or "" without a login.
	Via, Mechanism string
	SignOn         *SignOn // nil without single sign-on
}

// Registry holds the addresses of the schema registry, and how its clients authenticate.
type Registry struct {
	Listeners []Listener // schema.registry.listeners; empty disables the registry
	MaxBytes  int64      // schema.registry.max.bytes, whose default is lowered on a small machine
	LoadBytes int64      // the same, never lowered, so that existing schemas still load
	Logins    Logins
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

// buildHTTP reads the keys of the console and of the registry, and decides who may use them and the metrics.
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
	case b.Roles.Broker:
		b.Registry.Listeners = listeners
	case len(b.Console.Listeners) > 0:
		p.fail(consoleListeners, "a dedicated controller has no console", "set this key on a broker")
	case len(listeners) > 0: // not an error, so that all nodes can share one configuration
		p.notices = append(p.notices, registryListeners+" has no effect on a dedicated controller: the brokers serve the registry")
	}
	if len(p.problems) == 0 && !p.withoutSecrets {
		p.buildConsoleLogins(b)
		p.buildRegistryLogins(b)
		p.buildMetricsLogins(b)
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
			case !strings.HasPrefix(base, "ssl."), base == mappingRules && name == ConsoleListener:
				p.notices = append(p.notices, own+" has no effect: it does not apply to "+key)
			case forClients && t.Certificates.ClientAuth == "none":
				p.notices = append(p.notices, own+" has no effect: "+prefix+clientAuth+" is not required or requested")
			}
		}
	}
}
