package doctor

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/cluster/configs"
	"kserver/cluster/peer"
	"kserver/cluster/transport"
	"kserver/internal/health"
	"kserver/protocol/operations"
)

var slownessAdvice = map[health.Cause]string{
	health.Throttled:  "if that is not intended, raise the quota: kserver quota list",
	health.SlowBroker: "compare the brokers: kserver top --by broker",
	health.Skewed:     "find the busiest partitions: kserver top --by partition",
	health.ShortOfCPU: "raise or remove its CPU limit, give it more cores, or look for small batches: kserver top --batches",
}

// slowness asks the brokers, as this node would, why clients may find them slow. It has no finding unless this broker runs.
func slowness(ctx context.Context, brokers map[int32]kmsg.Requestor) (findings []Finding) {
	const check = "slowness"
	if len(brokers) == 0 {
		return nil
	}
	u, _ := client.CollectUsage(ctx, brokers, operations.DescribeUsage{View: operations.ViewBrokers}) // Unchecked has the errors
	for _, s := range u.Slowness() {
		findings = append(findings, Finding{Warning, check, s.Text, slownessAdvice[s.Cause]})
	}
	for _, clause := range u.Unchecked() {
		findings = append(findings, Finding{Warning, "not checked", clause, "see kserver cluster health"})
	}
	if len(findings) == 0 {
		return []Finding{ok(check, "no client waits long for its quota, and no broker stands out")}
	}
	return findings
}

// runningBrokers returns the brokers that this broker knows, or nil if it does not respond.
func runningBrokers(b *configs.Broker, p *transport.Preflight) map[int32]kmsg.Requestor {
	listener := b.Network.InterBroker
	at := slices.IndexFunc(b.Network.Advertised, func(l configs.Listener) bool { return l.Name == listener && l.Port > 0 })
	if !b.Roles.Broker || at < 0 {
		return nil
	}
	own := b.Network.Advertised[at]
	resp, err := p.Call(peer.Node{ID: b.NodeID, Host: own.Host, Port: int32(own.Port), Listener: listener},
		kmsg.NewPtrDescribeClusterRequest(), dialTimeout)
	if err != nil {
		return nil
	}
	brokers := make(map[int32]kmsg.Requestor)
	for _, n := range resp.(*kmsg.DescribeClusterResponse).Brokers {
		brokers[n.NodeID] = requestor{p, peer.Node{ID: n.NodeID, Host: n.Host, Port: n.Port, Listener: listener}}
	}
	return brokers
}

// requestor sends requests to one node.
type requestor struct {
	preflight *transport.Preflight
	to        peer.Node
}

// Request implements kmsg.Requestor.
func (r requestor) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	return r.preflight.Call(r.to, req, dialTimeout)
}
