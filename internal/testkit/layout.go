package testkit

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"kserver/internal/testkit/testport"
)

// The values of process.roles.
const (
	Broker     = "broker"
	Controller = "controller"
	Combined   = "broker,controller"
)

// OpenACLs are the keys and values of an authorizer that allows access to resources without ACLs.
var OpenACLs = []string{
	"authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found", "true",
}

// AllCombined returns the roles of n nodes that are both broker and controller.
func AllCombined(n int) []string { return slices.Repeat([]string{Combined}, n) }

// Layout describes a cluster with a static voter list. Its nodes keep their addresses and directories over restarts.
type Layout struct {
	Nodes    []Place // by node.id - 1
	Listener string  // the name of the listener for clients; PLAINTEXT if empty
}

// Place is where a node runs. It has an address only for the roles that it has.
type Place struct{ Roles, Dir, BrokerAddress, ControllerAddress string }

// NewLayout reserves addresses and a directory for one node with each of roles.
func NewLayout(t testing.TB, roles ...string) (l Layout) {
	t.Helper()
	for _, role := range roles {
		p := Place{Roles: role, Dir: t.TempDir()}
		if role != Controller {
			p.BrokerAddress = testport.Address(t)
		}
		if role != Broker {
			p.ControllerAddress = testport.Address(t)
		}
		l.Nodes = append(l.Nodes, p)
	}
	return l
}

// Voters returns the value of controller.quorum.voters.
func (l Layout) Voters() string {
	var voters []string
	for i, p := range l.Nodes {
		if p.ControllerAddress != "" {
			voters = append(voters, fmt.Sprint(i+1, "@", p.ControllerAddress))
		}
	}
	return strings.Join(voters, ",")
}

// Settings returns the settings of a node, followed by more.
func (l Layout) Settings(id int, more ...string) []string {
	p := l.Nodes[id-1]
	var listeners []string
	if p.BrokerAddress != "" {
		listeners = append(listeners, cmp.Or(l.Listener, "PLAINTEXT")+"://"+p.BrokerAddress)
	}
	if p.ControllerAddress != "" {
		listeners = append(listeners, "CONTROLLER://"+p.ControllerAddress)
	}
	return slices.Concat([]string{
		"node.id", fmt.Sprint(id), "process.roles", p.Roles, "listeners", strings.Join(listeners, ","), "log.dirs", p.Dir,
		"controller.quorum.voters", l.Voters(), "num.network.threads", "1",
	}, more)
}

// Alone returns the settings of a single node with a free port and a new directory, followed by more. Its groups rebalance without delay.
func Alone(t testing.TB, more ...string) []string {
	own := []string{"listeners", "PLAINTEXT://127.0.0.1:0", "log.dirs", t.TempDir(), "group.initial.rebalance.delay.ms", "0"}
	return append(own, more...)
}

// Pairs converts settings with a function such as configs.FlagSetting.
func Pairs[S any](convert func(key, value string) S, settings []string) (list []S) {
	for pair := range slices.Chunk(settings, 2) {
		list = append(list, convert(pair[0], pair[1]))
	}
	return list
}

// Flags converts settings to command line arguments.
func Flags(settings []string) []string {
	return slices.Concat(Pairs(func(key, value string) []string { return []string{"--" + key, value} }, settings)...)
}
