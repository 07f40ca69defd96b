package network

import "fmt"

// Packets are the packets that match any of these expressions of nftables.
type Packets []string

// From matches all that a node sends, including ARP.
func From(node int) Packets { return Packets{fmt.Sprint("iifname n", node)} }

// To matches all that a node receives, including ARP.
func To(node int) Packets { return Packets{fmt.Sprint("oifname n", node)} }

// WithNodes matches all that a node exchanges with other nodes, including ARP.
func WithNodes(node int) Packets {
	return Packets{From(node)[0] + ` oifname "n*"`, To(node)[0] + ` iifname "n*"`}
}

// Between matches all packets between two addresses or networks. ARP still works, so the senders get no error, as behind a router.
func Between(a, b string) Packets {
	return Packets{"ip saddr " + a + " ip daddr " + b, "ip saddr " + b + " ip daddr " + a}
}

// Connections matches both directions of the connections from any node to a port of a server.
func Connections(server string, port int) Packets { return connections(AnyNode, server, port) }

// WithControllers matches a node's connections to other controllers, and the connections to its own controller.
func WithControllers(host string) Packets {
	return append(connections(host, AnyNode, ControllerPort), Connections(host, ControllerPort)...)
}

func connections(client, server string, port int) Packets {
	both := Between(client, server)
	return Packets{fmt.Sprint(both[0], " tcp dport ", port), fmt.Sprint(both[1], " tcp sport ", port)}
}

// Heartbeats matches a node's packets that begin with a BrokerHeartbeat request: 32 bits of length, then the API key 63.
func Heartbeats(host string) Packets {
	return Packets{fmt.Sprintf("ip saddr %s tcp dport %d @ih,32,16 63", host, ControllerPort)}
}
