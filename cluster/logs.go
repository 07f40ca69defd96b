package cluster

import (
	"cmp"
	"fmt"

	"kserver/cluster/adopt"
	"kserver/cluster/api/handlers"
	"kserver/engine"
	"kserver/protocol"
)

// openLogs opens the log directories.
func (n *Node) openLogs() (err error) {
	cfg := n.cfg.engineConfig(n.env.Warm)
	cfg.MaxOpenFiles = cmp.Or(n.env.Descriptors.IdleSegments, cfg.MaxOpenFiles)
	// Appends alone must not stop any read.
	cfg.MaxJournaledFiles = n.env.Descriptors.openTo(handlers.ColdRead) / 2
	if n.cfg.Broker.Roles.Controller { // a broker-only node keeps a copy of the controllers' log, as in Kafka
		b := n.cfg.Broker
		if err := adopt.CheckStart(n.cfg.fs(), b.Storage.AllDirs(), b.JoinsCluster() || b.Quorum.Takeover); err != nil {
			return err
		}
	}
	if err := n.cfg.metadataDir().Check(); err != nil {
		return err
	}
	// A scrub interval of 0 means continuous scrubbing in the broker settings, but the engine treats 0
	// as its default.
	cfg.ScrubInterval = n.cfg.Broker.Scrub.Interval
	if cfg.ScrubInterval == 0 {
		cfg.ScrubInterval = 1
	}
	cfg.ScrubBytesPerSecond = float64(n.cfg.Broker.Scrub.BytesPerSecond)
	cfg.Clock, cfg.Random, cfg.Background, cfg.Yield = n.env.Clock, n.env.Random, n.env.Disks, n.env.Yield
	cfg.Majority = &n.majority
	if n.env.Scope != nil {
		cfg.Go = n.env.Scope.Go
	}
	cfg.SlowDevice, cfg.NoTail = n.env.SlowDevice, n.env.NoTail
	opened := make(chan struct{})
	defer close(opened)
	cfg.OnOffline = func(dir string, err error) {
		<-opened
		n.dirFailed(dir, err)
	}
	cfg.StallTimeout = n.cfg.Broker.Storage.StallTimeout
	cfg.WritersPerDir = n.cfg.Broker.Network.Workers / 4
	cfg.OnStalled = func() {
		if n.composed.Load() {
			n.control.Stalls.OnStalled()
		}
	}
	cfg.OnDamage = func() {
		if n.composed.Load() { // otherwise the first heartbeat reports the damage
			n.control.OnDamage()
		}
	}
	cfg.Needed = func() bool { return n.composed.Load() && n.control.Stalls.Needed() }
	cfg.JoinsCluster = n.cfg.Broker.JoinsCluster()
	n.failed = make(chan error, 1)
	if n.logs, err = engine.OpenLogManager(cfg); err == nil {
		n.configureDirs(&n.cfg.Broker.Storage)
	}
	return err
}

// dirFailed handles the failure of a log directory. As in Kafka, the broker stops if the directory
// holds the metadata log or was the last one online. Otherwise only its partitions go offline.
func (n *Node) dirFailed(dir string, err error) {
	log, ok := n.logs.Log(engine.TopicPartition{Topic: protocol.ClusterMetadataTopic})
	fatal := ok && log.Dir() == dir
	online := 0
	for _, d := range n.logs.PartitionDirs() {
		if d.Err == nil {
			online++
		}
	}
	if !fatal && online > 0 {
		n.logger.Error("log directory failed: its partitions are offline until the broker restarts", "dir", dir, "online", online)
		if n.composed.Load() { // otherwise the first heartbeat reports the failure
			n.control.Heartbeat() // send a heartbeat now, so that other brokers take over
		}
		return
	}
	n.fail(fmt.Errorf("the broker cannot continue without its log directory: %w", err))
}
