// Package network gives each node of a cluster its own network namespace, and drops chosen packets. A bridge joins the nodes and the
// clients. Node N has the namespace nN, and a port of that name on the bridge.
//
// A program first starts a copy of itself with Isolated. When the copy exits, the kernel removes its network and its mounts, and kills
// its processes.
package network

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strconv"

	"kserver/bench/internal/program"
)

// The addresses. Host and Enter have the placeholder of package launch.
const (
	subnet  = "10.75.0."
	Host    = subnet + "{node}"
	AnyNode = subnet + "0/28"
	Anyone  = subnet + "0/24"
	Enter   = "nsenter --net=/run/netns/n{node} " // precedes the command of a node

	BrokerPort     = 9092
	ControllerPort = BrokerPort + 1
)

// Check returns an error if this machine cannot create the network.
func Check(ctx context.Context) error {
	if err := program.Run(ctx, "unshare", "--net", "sh", "-ec", "ip link; tc qdisc; nft add table bridge faults"); err != nil {
		return fmt.Errorf("the network faults need root, iproute2 and nftables: %w", err)
	}
	return nil
}

// Isolated runs a copy of this program in new network, mount and process namespaces.
func Isolated(ctx context.Context, args ...string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "unshare", "--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc", self)
	cmd.Args, cmd.Stdout, cmd.Stderr = append(cmd.Args, args...), os.Stdout, os.Stderr
	return cmd.Run()
}

// Create builds the network, in the copy that Isolated has started. The nodes get the congestion control that every kernel has, because it
// decides how long the queue of a slow link gets.
func Create(ctx context.Context, nodes int) error {
	if os.Getpid() != 1 {
		return errors.New("changing the network and the mounts needs separate namespaces")
	}
	return program.Run(ctx, "sh", "-ec", `mkdir -p /run/netns
		mount -t tmpfs tmpfs /run/netns
		ip link set lo up
		ip link add bridge up type bridge
		ip address add ${1}100/24 dev bridge
		for i in $(seq $2); do
			ip netns add n$i
			ip link add n$i type veth peer name eth0 netns n$i
			ip link set n$i master bridge up
			ip -n n$i address add $1$i/24 dev eth0
			ip -n n$i link set eth0 up
			ip -n n$i link set lo up
			echo reno | ip netns exec n$i tee /proc/sys/net/ipv4/tcp_congestion_control
		done
		nft 'table bridge faults {
			chain cuts { }
			chain between_nodes { type filter hook forward priority 0; jump cuts; }
			chain to_clients { type filter hook input priority 0; jump cuts; }
			chain from_clients { type filter hook output priority 0; jump cuts; }
		}'`, "sh", subnet, strconv.Itoa(nodes))
}

// Cut drops the matching packets until Heal is called.
func Cut(ctx context.Context, packets Packets) error {
	command := []string{"nft"}
	for _, match := range packets {
		command = append(command, "add rule bridge faults cuts "+match+" counter drop;")
	}
	return program.Run(ctx, command...)
}

var counter = regexp.MustCompile(`counter packets (\d+)`)

// Heal ends a cut, if there is one, and returns the number of packets that it dropped. A cut without effect is an error.
func Heal(ctx context.Context) (dropped int, err error) {
	rules, err := exec.CommandContext(ctx, "nft", "list chain bridge faults cuts").Output()
	if err != nil {
		return 0, fmt.Errorf("list the cuts: %w", err)
	}
	counters := counter.FindAllSubmatch(rules, -1)
	for _, c := range counters {
		n, _ := strconv.Atoi(string(c[1])) // only digits match
		dropped += n
	}
	if len(counters) > 0 && dropped == 0 {
		return 0, errors.New("the cut dropped no packet")
	}
	return dropped, program.Run(ctx, "nft", "flush chain bridge faults cuts")
}
