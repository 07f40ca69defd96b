package cluster

import (
	"runtime/debug"

	"kserver/cluster/metadata"
	"kserver/cluster/metrics"
)

// ErrMetricsListener is the error of New when an address of metrics.listeners cannot be opened.
var ErrMetricsListener = metrics.ErrListener

// openMetrics binds the addresses where metrics are read.
func (b *Broker) openMetrics(cfg *Config) (err error) {
	var addresses []string
	for _, l := range cfg.Broker.Metrics.Listeners {
		addresses = append(addresses, l.Addr())
	}
	b.endpoint, err = metrics.Open(addresses, b.readiness.conditions, cfg.Logger)
	return err
}

// serveMetrics lets them be read.
func (b *Broker) serveMetrics() {
	version := ""
	if info, ok := debug.ReadBuildInfo(); ok {
		version = info.Main.Version
	}
	b.lag = b.newGroupLag()
	h := b.requests
	b.endpoint.Serve(&metrics.Sources{
		NodeID: h.NodeID, ClusterID: h.ClusterID(), Version: version, Backend: b.Backend,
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

// Metrics are the URLs at which metrics are read.
func (b *Broker) Metrics() []string { return b.endpoint.URLs() }
