package cluster

import (
	"context"

	"kserver/cluster/configs"
	"kserver/cluster/metrics"
	"kserver/internal/lag"
	"kserver/internal/version"
	"kserver/protocol/operations"
)

// ErrMetricsListener is returned by New when an address in metrics.listeners cannot be bound.
var ErrMetricsListener = metrics.ErrListener

// openMetrics binds the addresses in metrics.listeners.
func (b *Broker) openMetrics(cfg *Config) (err error) {
	var addresses []metrics.Address
	for _, l := range cfg.Broker.Metrics.Listeners {
		a := metrics.Address{HostPort: l.Addr()}
		if l.HTTPS() {
			a.TLS = b.security.Server(configs.MetricsListener)
		}
		addresses = append(addresses, a)
	}
	r := &b.readiness
	checks := &metrics.Checks{NodeID: cfg.Broker.NodeID, Ready: r.conditions, InSync: r.inSyncConditions, Status: r.status}
	checks.Revoked = b.security.Certificates(configs.MetricsListener).CheckRevoked
	b.endpoint, err = metrics.Open(addresses, cfg.Broker.Metrics.Open, checks, b.scope, cfg.Logger)
	return err
}

// composeMetrics lists the components that the metrics endpoint and Stats read.
func (b *Broker) composeMetrics() {
	b.lag = metrics.NewGroupLag(metrics.GroupLagConfig{
		NodeID: b.cfg.Broker.NodeID, Groups: b.groups, Replicas: b.replicas, Image: b.control.Image,
		Peers: b.peers, Nodes: b.control.BrokerNode, Now: b.env.Clock.Now,
	})
	h := b.requests
	b.sources = &metrics.Sources{
		NodeID: h.Configs.NodeID, ClusterID: h.ClusterID(), Version: version.Number, Backend: b.Backend,
		InputBudget: b.cfg.Broker.Network.RequestMemoryBytes,
		Saturated:   b.front.Saturated, CPUShortage: b.front.CPUShortage, Limits: b.limitsUsed, Image: b.control.Image,
		Partitions: b.cfg.Broker.Metrics.Partitions, GroupLag: b.GroupLag, Scope: b.scope, Space: b.cfg.space,
		MinISR: b.control.MinISR, ActiveController: b.control.Leads, Status: b.readiness.status, Expiries: b.security.Expiries,
		Network: b.front.Stats, Busy: b.front.Busy, LongestTurns: b.front.LongestTurns,
		HandshakeFailures: b.front.HandshakeFailures, Closed: b.front.Closed, Logins: b.logins.Counts,
		Requests: &h.Metrics, Replicas: b.replicas, Sessions: h.Sessions, Logs: b.logs, Warmer: b.warm,
		Groups: b.groups, Transactions: b.txns, Shares: b.shares, Tiering: b.tieringMetrics(), Links: b.links.Stats,
		Schemas:    &metrics.Schemas{Store: b.schemaStore, Log: b.schemaLog, Validator: b.validator},
		Controller: b.control.Controller(), Metadata: b.control.Loader(), Quotas: b.quotas, Telemetry: b.telemetry,
	}
}

// Metrics returns the URLs of the metrics endpoint.
func (b *Broker) Metrics() []string { return b.endpoint.URLs() }

// GuardMetrics lets scrapers on other machines log in.
func (b *Broker) GuardMetrics(g metrics.Guard) { b.endpoint.SetGuard(g) }

// Stats returns the current statistics. Any goroutine may call it.
func (b *Broker) Stats() metrics.Stats { return b.sources.Stats() }

// History returns the last hour of the broker's metrics. Any goroutine may call it.
func (b *Broker) History() operations.History { return b.history.Read() }

// GroupLag computes the lag of the groups that this broker coordinates. It may be called between
// Start and Stop.
func (b *Broker) GroupLag(ctx context.Context, f func(*lag.GroupLag)) error {
	return b.lag.Each(ctx, f)
}
