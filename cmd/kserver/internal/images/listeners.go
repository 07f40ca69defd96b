package images

import (
	"slices"
	"strings"

	"kserver/cluster/configs"
)

// deriveListeners opens the advertised ports if no listeners are given, as the Apache and Confluent
// images do. It also drops the default advertised address of kserver's image if that address does not
// match the listeners.
func (c *container) deriveListeners() {
	if !c.foreign {
		return
	}
	advertised := c.find("advertised.listeners")
	if !c.bitnami && strings.HasPrefix(advertised.Where, configs.KafkaEnvPrefix) && !strings.Contains(advertised.Value, "${") {
		if listeners := c.listenersFor(c.list(advertised.Key)); len(listeners) > 0 {
			c.derive("listeners", strings.Join(listeners, ","), advertised.Where)
		}
	}
	if c.bitnami || c.inCluster() || c.isSet("listeners") && !c.listensAsOwnImage() {
		c.dropDefault("advertised.listeners")
	}
}

// forOtherImage reports whether any of the keys that the Apache and Confluent images require is set.
func (c *container) forOtherImage() bool {
	return c.isSet("process.roles") || c.isSet("zookeeper.connect")
}

// listenersFor derives listeners from the advertised ones. It returns none if the default listener can
// serve the advertised address, behind a published port or a proxy: setting advertised.listeners alone
// must not expose a private node to the network.
func (c *container) listenersFor(advertised []string) (listeners []string) {
	host := "0.0.0.0"
	if len(advertised) == 1 && strings.HasPrefix(advertised[0], "PLAINTEXT://") && !c.forOtherImage() {
		if c.defaults != nil || !hasHost(advertised[0], "localhost", "127.0.0.1") {
			return nil
		}
		host = "127.0.0.1"
	}
	for _, l := range advertised {
		if name, address, ok := strings.Cut(l, "://"); ok {
			l = name + "://" + host + ":" + address[strings.LastIndex(address, ":")+1:]
		}
		listeners = append(listeners, l)
	}
	return listeners
}

// listensAsOwnImage reports whether the advertised address of kserver's image fits the listeners.
func (c *container) listensAsOwnImage() bool {
	if !slices.Equal(slices.DeleteFunc(c.listeners(), c.isControllerListener), []string{"PLAINTEXT"}) {
		return false
	}
	return !c.forOtherImage() || slices.ContainsFunc(c.list("listeners"), func(l string) bool {
		return hasHost(l, "", "0.0.0.0", "[::]") && strings.HasSuffix(l, ":9092")
	})
}

func hasHost(listener string, hosts ...string) bool {
	return slices.ContainsFunc(hosts, func(host string) bool { return strings.Contains(listener, "://"+host+":") })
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

// listenersWith returns the listeners that use one of the protocols. It considers the listeners that
// the node opens, and the controller listeners that it connects to as a broker.
func (c *container) listenersWith(protocols ...string) []string {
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
