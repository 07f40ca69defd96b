package health

import (
	"slices"
	"strings"
	"testing"

	"kserver/protocol/operations"
)

// Broker 3 is down in every case.
func TestAdvice(t *testing.T) {
	state := func(id int32, s operations.NodeState) func(*Cluster) {
		return func(c *Cluster) { c.States = map[int32]operations.NodeState{id: s} }
	}
	racks := func(letters string) func(*Cluster) {
		return func(c *Cluster) {
			for i, rack := range letters {
				c.Brokers[i].Rack = string(rack)
			}
		}
	}
	wide, single := partition("123", "12", 2), partition("1", "1", 1)
	for _, test := range []struct {
		name    string
		cluster *Cluster
		change  func(*Cluster)
		want    string
	}{
		{"three nodes", cluster(3, wide), nil, ifDown(3, addBroker)},
		{"three nodes, two replicas", cluster(3, partition("13", "1", 1)), nil, ifDown(3)},
		{"a spare broker", cluster(4, wide), nil, ifDown(3)},
		{"the spare is in maintenance", cluster(4, wide), state(4, operations.InMaintenance),
			ifDown(3, "add a broker or put one back in service to take its replicas, and then ")},
		{"the spare is in a fourth rack", cluster(4, wide), racks("abcd"), ifDown(3)},
		{"it has no rack", cluster(4, wide), func(c *Cluster) { racks("abca")(c); c.Brokers[2].Rack = "" }, ifDown(3, addBroker)},
		{"three racks, two replicas", cluster(3, partition("13", "1", 1)), racks("abc"), ifDown(3)},
		{"the spare is in the same rack", cluster(4, wide), racks("abcc"), ifDown(3)},
		{"it is in another rack", cluster(4, wide), racks("abca"), ifDown(3, "add a broker in rack c to take its replicas, and then ")},
		{"the only replica", cluster(3, partition("3", "", 1)), nil, ifDown(3, revive)},
		{"maintenance", cluster(4, wide), state(3, operations.InMaintenance), "and then run `kserver cluster maintenance 3 off`"},
		{"no controller", cluster(4, wide), func(c *Cluster) { c.Controller = operations.NoController }, "broker 3 is down: start it"},
		{"more replicas", cluster(3, single), nil, "up and in service, run `kserver topic alter --all --replicas 3`"},
		{"the cluster shrinks", cluster(3, single), state(3, operations.Draining), ": run `kserver topic alter --all --replicas 2`"},
	} {
		kill(test.cluster, 3)
		if test.change != nil {
			test.change(test.cluster)
		}
		h := Evaluate(test.cluster).Health
		said := slices.Concat(h.Problems, h.Warnings)
		if !slices.ContainsFunc(said, func(s string) bool { return strings.HasSuffix(s, test.want) }) {
			t.Errorf("%s: nothing ends with %q in %q", test.name, test.want, said)
		}
	}
}
