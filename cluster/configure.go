package cluster

import (
	"fmt"

	"kserver/cluster/api/front"
	"kserver/cluster/configs"
	"kserver/cluster/metadata"
)

// configure applies the dynamic broker settings, except those of topics and groups.
func (n *Node) configure(now *configs.Broker) {
	if err := n.logs.SetCleanerConfig(now.Storage.Cleaner); err != nil {
		n.logger.Warn("ignoring invalid log cleaner settings", "err", err) // unexpected: they were validated
	}
	n.logs.SetProducerIDExpiration(now.Storage.ProducerIDExpiration)
	if n.configureDirs(&now.Storage) {
		n.control.Heartbeat() // tells the controller
	}
	n.replicas.Configure(&now.Replication)
	n.configureTiering(&now.Remote)
	n.env.Configure(&now.Network)
}

// configureDirs applies the dynamic settings of the log directories, and reports whether other directories
// are cordoned now.
func (n *Node) configureDirs(s *configs.Storage) bool {
	n.logs.SetMoveRate(s.MoveRate)
	return n.logs.SetCordoned(s.Cordoned)
}

// configureNetwork applies the dynamic settings of listeners and connections.
func (b *Broker) configureNetwork(n *configs.Network) {
	b.security.Configure(n)
	b.front.Configure(n)
}

// resumeSecurity gives a starting controller the dynamic key stores and trust stores in its own metadata log. It needs connections to
// get the current ones, and its files may name a CA that was removed.
func (b *Broker) resumeSecurity() {
	stored := b.control.Access.Credentials()
	if own := stored.Configs(metadata.BrokerResource(fmt.Sprint(b.cfg.Broker.NodeID))); len(own) > 0 {
		b.security.Resume(&b.live.With(stored.Configs(metadata.BrokerResource("")), own).Network)
	}
}

// diskLoad samples how busy the log directories are.
func (b *Broker) diskLoad() (out []front.DiskLoad) {
	for _, d := range b.logs.Dirs() {
		out = append(out, front.DiskLoad{
			Path: d.Path, Rounds: d.Commits.Took.Count(), Took: d.Commits.Took.Sum(), Running: d.Commits.Running,
		})
	}
	return out
}
