package cluster

import (
	"runtime/debug"

	"kserver/cluster/metadata"
	"kserver/cluster/metrics"
)

// ErrMetricsListener is returned by New when an address in metrics.listeners cannot be bound.
var ErrMetricsListener = metrics.ErrListener

// openMetrics binds the addresses in metrics.listeners.
func (b *Broker) openMetrics(cfg *Config) (err error) {
	var addresses []string
	for _, l := range cfg.Broker.Metrics.Listeners {
		addresses = append(addresses, l.Addr())
	}
	b.endpoint, err = metrics.Open(addresses, b.readiness.conditions, cfg.Logger)
	return err
}

// serveMetrics connects the metrics endpoint to the components of the broker.
func (b *Broker) serveMetrics() {
	version := ""
	if info, ok := debug.ReadBuildInfo(); ok {
		version = info.Main.Version
	}
	b.lag = b.newGroupLag()
	h := b.requests
	b.endpoint.Serve(&metrics.Sources{
		NodeID: h.Configs.NodeID, ClusterID: h.ClusterID(), Version: version, Backend: b.Backend,
		InputBudget: b.cfg.Broker.Network.RequestMemoryBytes,
		Saturated:   b.front.Saturated,
		Partitions:  b.cfg.Broker.Metrics.Partitions, GroupLag: b.GroupLag, Space: b.cfg.space,
		MinISR:           func(t *metadata.Topic) int { return b.minISR(b.image(), t) },
		ActiveController: func() bool { _, here, _ := b.activeController(); return here },
		Network:          b.front.Stats, Busy: b.front.Busy, LongestTurns: b.front.LongestTurns,
		HandshakeFailures: b.front.HandshakeFailures, Closed: b.front.Closed, Logins: b.logins.Counts, Requests: &h.Metrics, Replicas: b.replicas, Sessions: h.Sessions, Logs: b.logs, Warmer: b.warm,
		Groups: b.groups, Transactions: b.txns, Shares: b.shares, Controller: b.control.controller, Metadata: b.control.follower, Quotas: b.quotas, Telemetry: b.telemetry,
	})
}

// Metrics returns the URLs of the metrics endpoint.
func (b *Broker) Metrics() []string { return b.endpoint.URLs() }
