package front

import (
	"net/netip"
	"testing"
	"time"

	"kserver/cluster/api/quota"
	"kserver/cluster/configs"
	"kserver/netio"
)

// TestLimitsSpareNodeListeners: on the listeners of nodes, a limit applies only if it names the listener or the address.
func TestLimitsSpareNodeListeners(t *testing.T) {
	node, banned, now := netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("127.0.0.2"), time.Unix(1000, 0)
	n := &configs.Network{
		Listeners: []configs.Listener{{Name: "CLIENTS"}, {Name: "BROKERS"}}, Controller: []configs.Listener{{Name: "CONTROLLER"}},
		InterBroker: "BROKERS", ToController: "CONTROLLER", Security: map[string]configs.Security{"CONTROLLER": {}},
	}
	n.Connections.Max, n.Connections.Rate, n.Connections.MaxPerIP, n.Connections.PerIP = 2, 1, 1, map[netip.Addr]int{banned: 0}
	a := newAdmission(n, 10_000)
	a.clients.SetAddressRates(quota.AddressRates{Default: 1})
	for _, want := range []netio.Entrance{netio.Entered, netio.TooMany} {
		if e, _ := a.Enter("CLIENTS", node, now); e != want {
			t.Errorf("a client: %v, want %v", e, want)
		}
	}
	for _, listener := range []string{"BROKERS", "CONTROLLER"} {
		for i := range 50 {
			pause := a.Arrive(listener, now)
			if e, _ := a.Enter(listener, node, now); pause > 0 || e != netio.Entered && e != netio.EnteredOver {
				t.Fatalf("connection %d to %s: %v after %v", i, listener, e, pause)
			}
		}
		if e, _ := a.Enter(listener, banned, now); e != netio.TooMany {
			t.Errorf("a banned address on %s: %v", listener, e)
		}
	}
}
