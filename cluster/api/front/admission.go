package front

import (
	"net/netip"
	"slices"
	"time"

	"kserver/cluster/api/quota"
	"kserver/cluster/configs"
	"kserver/netio"
)

// admission applies the connection quotas and the descriptor limit to new connections. It implements
// netio.Admission. Controller listeners have separate quotas, so that clients cannot lock brokers out
// of their controller.
type admission struct {
	clients, controllers *quota.Connections
	controllerListeners  []configs.Listener
	hasClients           bool           // the node has a broker listener
	descriptors          listenerShares // netio serializes its calls
}

func newAdmission(n *configs.Network, descriptors int) *admission {
	a := &admission{
		clients: quota.NewConnections(), controllers: quota.NewConnections(), controllerListeners: n.Controller,
		descriptors: newListenerShares(descriptors, len(n.Listeners)+len(n.Controller), nodeListeners(n)), hasClients: len(n.Listeners) > 0,
	}
	a.setLimits(connectionLimits(n))
	return a
}

// nodeListeners returns the names of the listeners that other nodes use.
func nodeListeners(n *configs.Network) (names []string) {
	for _, l := range n.Controller {
		names = append(names, l.Name)
	}
	if _, inCluster := n.Security[n.ToController]; inCluster && n.InterBroker != "" {
		names = append(names, n.InterBroker)
	}
	return names
}

func (a *admission) setLimits(l quota.ConnectionLimits) {
	a.clients.SetLimits(l)
	l.Protected = ""
	if a.hasClients { // the limits of the whole node are meant for them
		l.Max, l.Rate = quota.NoLimit, quota.NoLimit
	}
	a.controllers.SetLimits(l)
}

// quotas returns the connection quotas that apply to a listener.
func (a *admission) quotas(listener string) *quota.Connections {
	for i := range a.controllerListeners {
		if a.controllerListeners[i].Name == listener {
			return a.controllers
		}
	}
	return a.clients
}

// Arrive implements netio.Admission.
func (a *admission) Arrive(listener string, now time.Time) time.Duration {
	return a.quotas(listener).Arrive(listener, now)
}

// Enter implements netio.Admission. A listener that other nodes use replaces its idle connections
// when it has no descriptor left, so that a client that leaks connections there cannot keep them out.
func (a *admission) Enter(listener string, from netip.Addr, now time.Time) (netio.Entrance, time.Duration) {
	if a.descriptors.full(listener) {
		return netio.Full, 0
	}
	e, wait := a.quotas(listener).Enter(listener, from, now)
	if e == quota.Entered || e == quota.EnteredOver {
		if spare := a.descriptors.acquire(listener); spare {
			return netio.Crowded, 0
		}
	}
	return entrances[e], wait
}

// Leave implements netio.Admission.
func (a *admission) Leave(listener string, from netip.Addr) {
	a.descriptors.release(listener)
	a.quotas(listener).Leave(listener, from)
}

var entrances = [...]netio.Entrance{
	quota.Entered: netio.Entered, quota.EnteredOver: netio.EnteredOver, quota.Full: netio.Full,
	quota.TooMany: netio.TooMany, quota.TooFast: netio.TooFast,
}

// connectionLimits returns the configured limits.
func connectionLimits(n *configs.Network) quota.ConnectionLimits {
	c := &n.Connections
	l := quota.ConnectionLimits{
		ListenerLimits: quota.ListenerLimits(c.ListenerLimits), MaxPerIP: c.MaxPerIP, PerIP: c.PerIP,
		Listeners: make(map[string]quota.ListenerLimits, len(c.Listeners)),
	}
	for name, own := range c.Listeners {
		l.Listeners[name] = quota.ListenerLimits(own)
	}
	if len(n.Listeners) > 1 {
		l.Protected = n.InterBroker
	}
	// A broker's only listener is also that of its clients.
	l.ForNodes = slices.DeleteFunc(nodeListeners(n), func(name string) bool { return name == n.InterBroker && len(n.Listeners) == 1 })
	return l
}
