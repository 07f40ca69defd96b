package images

import (
	"slices"
	"strings"

	"kserver/cluster/configs"
)

// deriveListeners opens the advertised ports on all interfaces if no listeners are given, as the Apache and Confluent images do.
// It also drops the advertised address of kserver's image where that does not fit.
func (c *container) deriveListeners() {
	if !c.foreign {
		return
	}
	advertised := c.find("advertised.listeners")
	if !c.bitnami && strings.HasPrefix(advertised.Where, configs.KafkaEnvPrefix) && !strings.Contains(advertised.Value, "${") {
		listeners := c.list(advertised.Key)
		for i, l := range listeners {
			if name, address, ok := strings.Cut(l, "://"); ok {
				listeners[i] = name + "://0.0.0.0:" + address[strings.LastIndex(address, ":")+1:]
			}
		}
		c.derive("listeners", strings.Join(listeners, ","), advertised.Where)
	}
	forClients := slices.DeleteFunc(c.listeners(), c.isControllerListener)
	if c.bitnami || c.inCluster() || c.isSet("listeners") && !slices.Equal(forClients, []string{"PLAINTEXT"}) {
		c.dropDefault("advertised.listeners")
	}
}

// listeners returns the names of the listeners that the node opens, in upper case.
func (c *container) listeners() (names []string) {
	for _, l := range c.list("listeners") {
		name, _, _ := strings.Cut(l, "://")
		names = append(names, strings.ToUpper(name))
	}
	return names
}

func (c *container) controllerListeners() []string {
	if !c.isSet("controller.listener.names") {
		return []string{"CONTROLLER"}
	}
	return split(strings.ToUpper(c.value("controller.listener.names")), ",")
}

func (c *container) isControllerListener(name string) bool {
	return slices.Contains(c.controllerListeners(), name)
}

// protocol returns the security protocol of a listener. Without an entry in the map, that is its name.
func (c *container) protocol(listener string) string {
	for _, entry := range c.list("listener.security.protocol.map") {
		if name, protocol, _ := strings.Cut(strings.ToUpper(entry), ":"); name == listener {
			return protocol
		}
	}
	return listener
}

// speaking returns the listeners of some protocols that the node opens, or connects to as a broker.
func (c *container) speaking(protocols ...string) []string {
	names := slices.Compact(slices.Sorted(slices.Values(append(c.listeners(), c.controllerListeners()...))))
	return slices.DeleteFunc(names, func(name string) bool { return !slices.Contains(protocols, c.protocol(name)) })
}

// inCluster reports whether the settings name other nodes.
func (c *container) inCluster() bool {
	roles := c.list("process.roles")
	return len(roles) == 1 || len(c.list("controller.quorum.voters")) > 1 || len(c.list("controller.quorum.bootstrap.servers")) > 1
}

// listenerKey returns the key that sets something for one listener, or for one of its mechanisms.
func listenerKey(parts ...string) string {
	return strings.ToLower("listener.name." + strings.Join(parts, "."))
}
