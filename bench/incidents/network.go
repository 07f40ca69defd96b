package main

import (
	"fmt"
	"time"

	"kserver/bench/internal/network"
	"kserver/bench/internal/program"
)

func (r *run) cut(packets network.Packets) {
	r.ok(network.Cut(r.ctx, packets))
	r.ledger.fault(time.Now())
}

func (r *run) heal() {
	_, err := network.Heal(r.ctx)
	r.ok(err)
}

func (r *run) cutFor(d time.Duration, packets network.Packets) {
	r.cut(packets)
	r.sleep(d)
	r.heal()
}

// limited calls f while a node can send only so many bytes per second.
func (r *run) limited(n *node, bytesPerSecond int, f func()) {
	qdisc := fmt.Sprintf("tc -n n%d qdisc", n.Node)
	r.ok(program.Run(r.ctx, "sh", "-c", fmt.Sprintf("%s add dev eth0 root tbf rate %dbps burst 64k latency 300ms", qdisc, bytesPerSecond)))
	f()
	r.ok(program.Run(r.ctx, "sh", "-c", qdisc+" delete dev eth0 root"))
}
