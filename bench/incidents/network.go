package main

import (
	"bytes"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"time"
)

// Node N has the address subnet+N in the network namespace nN. A bridge joins the nodes and the clients.
const (
	subnet   = "10.75.0."
	anyNode  = subnet + "0/28"
	anyone   = subnet + "0/24"
	clientIP = subnet + "100"
)

func (r *run) shell(format string, args ...any) {
	r.ok(execute(r.ctx, "sh", "-ec", fmt.Sprintf(format, args...)))
}

// createNetwork gives the nodes the congestion control that every kernel has. It decides how long the queue of a slow link gets.
func (r *run) createNetwork() {
	r.shell(`mkdir -p /run/netns
		mount -t tmpfs tmpfs /run/netns
		ip link set lo up
		ip link add bridge up type bridge
		ip address add %s/24 dev bridge`, clientIP)
	for _, n := range r.nodes {
		r.shell(`n=n%d
			ip netns add $n
			ip link add $n type veth peer name eth0 netns $n
			ip link set $n master bridge up
			ip -n $n address add %s/24 dev eth0
			ip -n $n link set eth0 up
			ip -n $n link set lo up
			echo reno | ip netns exec $n tee /proc/sys/net/ipv4/tcp_congestion_control`, n.Node, n.Host)
	}
	// Packets of the nodes pass the first hook, and those of the clients the second.
	r.shell(`nft 'table bridge faults {
			chain cuts { }
			chain nodes { type filter hook prerouting priority 0; jump cuts; }
			chain clients { type filter hook output priority 0; jump cuts; }
		}'`)
}

// between matches all packets between two addresses or networks. ARP still works, so the senders get no error, as behind a router.
func between(a, b string) []string {
	return []string{"ip saddr " + a + " ip daddr " + b, "ip saddr " + b + " ip daddr " + a}
}

// connections matches both directions of the connections from a client to a port of a server.
func connections(client, server string, port int) []string {
	both := between(client, server)
	return []string{fmt.Sprint(both[0], " tcp dport ", port), fmt.Sprint(both[1], " tcp sport ", port)}
}

// heartbeats matches a node's packets that begin with a BrokerHeartbeat request: 32 bits of length, then the API key 63.
func heartbeats(n *node) []string {
	return []string{fmt.Sprintf("ip saddr %s tcp dport %d @ih,32,16 63", n.Host, controllerPort)}
}

// cut drops the matching packets until heal is called.
func (r *run) cut(matches []string) {
	command := []string{"nft"}
	for _, m := range matches {
		command = append(command, "add rule bridge faults cuts "+m+" counter drop;")
	}
	r.ok(execute(r.ctx, command...))
	r.ledger.fault(time.Now())
}

var someDropped = regexp.MustCompile(`counter packets [1-9]`)

// heal ends a cut, if there is one. It fails the run if the cut had no effect.
func (r *run) heal() {
	rules, err := exec.CommandContext(r.ctx, "nft", "list chain bridge faults cuts").Output()
	if r.ok(err) && bytes.Contains(rules, []byte("drop")) && !someDropped.Match(rules) {
		r.cancel(errors.New("the cut dropped no packet"))
	}
	r.ok(execute(r.ctx, "nft", "flush chain bridge faults cuts"))
}

func (r *run) cutFor(d time.Duration, matches []string) {
	r.cut(matches)
	r.sleep(d)
	r.heal()
}

// limited calls f while a node can send only so many bytes per second.
func (r *run) limited(n *node, bytesPerSecond int, f func()) {
	r.shell("tc -n n%d qdisc add dev eth0 root tbf rate %dbps burst 64k latency 300ms", n.Node, bytesPerSecond)
	f()
	r.shell("tc -n n%d qdisc delete dev eth0 root", n.Node)
}
