package configs

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// buildListeners determines the listeners to open and the addresses to advertise.
func (p *parser) buildListeners(b *Broker) {
	n := &b.Network
	items := p.list("listeners")
	if !b.Roles.Broker && !p.isSet("listeners") {
		items = nil // the default value is a client listener
	}
	all, err := parseListeners(items, true)
	if err != nil {
		p.fail("listeners", err.Error(), "correct it, as in PLAINTEXT://127.0.0.1:9092")
		return
	}
	protocols, err := parseProtocolMap(p.text("listener.security.protocol.map"))
	if err != nil {
		p.fail("listener.security.protocol.map", err.Error(), "correct it, as in PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT")
		return
	}
	controllers := upper(p.list("controller.listener.names"))
	for _, l := range all {
		switch forControllers := slices.Contains(controllers, l.Name); {
		case forControllers && !b.Roles.Controller:
			p.fail("listeners", fmt.Sprintf("listener %s is in controller.listener.names, but this node is not a controller", l.Name), "delete it from one of the two")
		case forControllers:
			n.Controller = append(n.Controller, l)
		case !b.Roles.Broker:
			p.fail("listeners", fmt.Sprintf("listener %s is for clients, but this node is not a broker", l.Name), "delete it, or name it in controller.listener.names")
		default:
			if _, mapped := protocols[l.Name]; !mapped {
				p.fail("listeners", fmt.Sprintf("listener %s has no security protocol", l.Name),
					fmt.Sprintf("add %s:PLAINTEXT to listener.security.protocol.map, or name it in controller.listener.names", l.Name))
				continue
			}
			n.Listeners = append(n.Listeners, l)
		}
	}
	p.ownControllerListener(b, controllers)
	// Other nodes reach this controller on the first listener in controller.listener.names.
	slices.SortStableFunc(n.Controller, func(a, b Listener) int {
		return slices.Index(controllers, a.Name) - slices.Index(controllers, b.Name)
	})
	if len(n.Controller) > 0 {
		n.ControllerAddress = p.controllerAddress(n.Controller[0])
	}
	defer p.buildSecurity(b, controllers, protocols)
	defer p.findOthers(b)
	if !b.Roles.Broker {
		return
	}
	if len(n.Listeners) == 0 {
		if len(p.problems) == 0 {
			p.fail("listeners", "has no listener for clients", "add one, as in PLAINTEXT://127.0.0.1:9092")
		}
		return
	}
	p.buildAdvertised(n, all, controllers)
	p.buildInterBroker(n, protocols)
}

// ownControllerListener adds a controller listener if other nodes need one and listeners has none.
// It uses this node's port in controller.quorum.voters, on all interfaces.
func (p *parser) ownControllerListener(b *Broker, names []string) {
	n, voters := &b.Network, b.Quorum.Voters
	if !b.Roles.Controller || len(n.Controller) > 0 || b.Roles.Broker && len(voters) < 2 || len(p.problems) > 0 {
		return
	}
	i := slices.IndexFunc(voters, func(v Voter) bool { return v.ID == b.NodeID })
	if i < 0 {
		p.fail("listeners", "has no controller listener for brokers to connect to", "add one, as in CONTROLLER://:9093")
		return
	}
	l := Listener{Name: names[0], Port: int(voters[i].Port)}
	if other := slices.IndexFunc(n.Listeners, func(o Listener) bool { return o.Port == l.Port }); other >= 0 {
		p.fail("controller.quorum.voters", fmt.Sprintf("has port %d for this node, but listener %s uses the same port", l.Port, n.Listeners[other].Name),
			"use a separate port for the controller on all nodes")
		return
	}
	n.Controller = []Listener{l}
}

// controllerAddress returns the advertised address of a controller listener.
func (p *parser) controllerAddress(l Listener) Listener {
	advertised, err := parseListeners(p.list("advertised.listeners"), false)
	if at := slices.IndexFunc(advertised, func(o Listener) bool { return o.Name == l.Name }); err == nil && at >= 0 {
		return advertised[at]
	}
	return p.reachable("listeners", l)
}

// reachable replaces a wildcard host with the machine's host name, as Kafka does.
func (p *parser) reachable(key string, l Listener) Listener {
	if l.everywhere() {
		host, err := hostname()
		if err != nil {
			p.fail(key, "this machine's host name cannot be read: "+err.Error(), "set advertised.listeners to an address that others can reach")
		}
		l.Host = host
	}
	return l
}

// buildAdvertised fills n.Advertised from advertised.listeners, or from the listeners.
func (p *parser) buildAdvertised(n *Network, all []Listener, controllers []string) {
	advertise := func(key string, l Listener) { n.Advertised = append(n.Advertised, p.reachable(key, l)) }
	if !p.isSet("advertised.listeners") {
		for _, l := range n.Listeners {
			advertise("listeners", l)
		}
		return
	}
	advertised, err := parseListeners(p.list("advertised.listeners"), false)
	if err != nil {
		p.fail("advertised.listeners", err.Error(), "correct it, as in PLAINTEXT://broker.example.org:9092")
		return
	}
	for _, l := range advertised {
		switch {
		case !slices.ContainsFunc(all, func(other Listener) bool { return other.Name == l.Name }):
			p.fail("advertised.listeners", fmt.Sprintf("listener %s is not defined in listeners", l.Name), "use the names of listeners: "+strings.Join(names(all), ", "))
		case l.Host == "0.0.0.0" || l.Host == "::":
			p.fail("advertised.listeners", fmt.Sprintf("clients cannot connect to %s", l.Host), "name an address or host name they can reach")
		case slices.Contains(controllers, l.Name):
		default:
			advertise("advertised.listeners", l)
			if !p.isSet("listeners") && !l.local() {
				p.notices = append(p.notices, fmt.Sprintf("advertised.listeners sends clients to %s, but the default listeners=%s accepts only local connections: set listeners to PLAINTEXT://:9092", l.Addr(), n.Listeners[0]))
			}
		}
	}
	if len(n.Advertised) == 0 && len(p.problems) == 0 {
		p.fail("advertised.listeners", "names no listener for clients", "delete it, or name one of "+strings.Join(names(n.Listeners), ", "))
	}
}

// buildInterBroker fills n.InterBroker.
func (p *parser) buildInterBroker(n *Network, protocols map[string]Protocol) {
	name := strings.ToUpper(p.text("inter.broker.listener.name"))
	switch {
	case name != "" && p.isSet("security.inter.broker.protocol"):
		p.fail("security.inter.broker.protocol", "is set together with inter.broker.listener.name", "delete one of them")
	case name != "":
		if !slices.Contains(names(n.Listeners), name) {
			p.fail("inter.broker.listener.name", "is not one of the broker's listeners",
				"use one of "+strings.Join(names(n.Listeners), ", "))
		}
		n.InterBroker = name
	default:
		protocol, err := parseProtocol(p.text("security.inter.broker.protocol"))
		if err != nil {
			panic("configs: security.inter.broker.protocol: " + err.Error())
		}
		i := slices.IndexFunc(n.Listeners, func(l Listener) bool { return protocols[l.Name] == protocol })
		if i < 0 && p.isSet("security.inter.broker.protocol") {
			p.fail("security.inter.broker.protocol", "no listener uses this protocol", "delete it, or add such a listener")
			return
		}
		n.InterBroker = n.Listeners[max(i, 0)].Name
	}
}

// buildMetrics reads the keys of the metrics endpoint and of client telemetry.
func (p *parser) buildMetrics(m *Metrics, n *Network) {
	m.TelemetryMaxBytes = int(p.long("telemetry.max.bytes"))
	if m.ProfilesSocket = p.text("profiles.socket"); m.ProfilesSocket != "" && !filepath.IsAbs(m.ProfilesSocket) {
		p.fail("profiles.socket", "is not an absolute path", "use a path such as /var/lib/kserver/profiles.sock") // @name has no permissions
	}
	m.Partitions = p.boolean("metrics.partitions")
	m.Listeners = p.httpListeners(metricsListeners, "http://127.0.0.1:9404", n.Listeners)
}

func names(listeners []Listener) []string {
	var out []string
	for _, l := range listeners {
		out = append(out, l.Name)
	}
	return out
}

func upper(items []string) []string {
	out := make([]string, len(items))
	for i, item := range items {
		out[i] = strings.ToUpper(item)
	}
	return out
}
