package front

import (
	"net/netip"
	"time"

	"kserver/cluster/api/quota"
	"kserver/cluster/configs"
	"kserver/netio"
)

// admission applies the connection quotas to new connections. It implements netio.Admission.
// Controller listeners have separate quotas, so that clients cannot lock brokers out of their
// controller.
type admission struct {
	clients, controllers *quota.Connections
	controllerListeners  []configs.Listener
}

func newAdmission(n *configs.Network, limits quota.ConnectionLimits) *admission {
	a := &admission{clients: quota.NewConnections(), controllers: quota.NewConnections(), controllerListeners: n.Controller}
	a.setLimits(limits)
	return a
}

func (a *admission) setLimits(l quota.ConnectionLimits) {
	a.clients.SetLimits(l)
	l.Protected = ""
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

// Enter implements netio.Admission.
func (a *admission) Enter(listener string, from netip.Addr, now time.Time) (netio.Entrance, time.Duration) {
	e, wait := a.quotas(listener).Enter(listener, from, now)
	return entrances[e], wait
}

// Leave implements netio.Admission.
func (a *admission) Leave(listener string, from netip.Addr) { a.quotas(listener).Leave(listener, from) }

var entrances = [...]netio.Entrance{
	quota.Entered: netio.Entered, quota.EnteredOver: netio.EnteredOver, quota.Full: netio.Full,
	quota.TooMany: netio.TooMany, quota.TooFast: netio.TooFast,
}

// connectionLimits returns the configured limits, with the total capped at the available file descriptors.
func connectionLimits(n *configs.Network, descriptors int) quota.ConnectionLimits {
	c := &n.Connections
	l := quota.ConnectionLimits{
		ListenerLimits: quota.ListenerLimits(c.ListenerLimits), MaxPerIP: c.MaxPerIP, PerIP: c.PerIP,
		Listeners: make(map[string]quota.ListenerLimits, len(c.Listeners)),
	}
	for name, own := range c.Listeners {
		l.Listeners[name] = quota.ListenerLimits(own)
	}
	l.Max = min(l.Max, descriptors)
	if len(n.Listeners) > 1 {
		l.Protected = n.InterBroker
	}
	return l
}
