package control

import (
	"kserver/cluster/control/controller"
	"kserver/cluster/control/loader"
	"kserver/cluster/control/observer"
	"kserver/cluster/control/quorum"
	"kserver/cluster/control/takeover"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/engine"
	"kserver/internal/loglimit"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// Open opens the metadata log and creates the components, which are idle until Start. missingLog is
// the result of disks.MetadataDir.Missing.
func (p *Plane) Open(publisher Publisher, missingLog error) error {
	p.publisher, p.missingLog = publisher, missingLog
	log, err := p.openLog()
	if err != nil {
		return err
	}
	publishing := p.cfg.Executor()
	p.loader = loader.New(loader.Config{
		Publish: func(d *metadata.Delta, image *metadata.MetadataImage) error {
			p.detector.abandonFenced(d, image)
			return publisher.Publish(d, image)
		},
		Failed: p.cfg.Fail, StoredEnd: log.LogEndOffset(), Executor: publishing, Logger: p.cfg.Logger,
	})
	p.Access = newAccess(p.cfg, p.Quorum, p.loader, log)
	p.Stalls = &StallGuard{cfg: p.cfg, quorum: p.Quorum, loader: p.loader}
	p.Stalls.Watch(publishing.Post)
	p.checks = &setupChecks{cfg: p.cfg, quorum: p.Quorum}
	p.skew = &clockSkew{cfg: p.cfg, quorum: p.Quorum, alone: p.onlyNode, warnings: loglimit.Limiter[struct{}]{Interval: clockWarningInterval}}
	p.generations = &generations{cfg: p.cfg, quorum: p.Quorum, log: log}
	p.detector = &failureDetector{
		cfg: p.cfg, loader: p.loader, address: p.BrokerNode,
		unreachable: func(id int32, epoch int64) { p.controller.Unreachable(id, epoch) },
		suspects:    suspects{clock: p.cfg.Clock, image: p.Image, await: p.loader.Await},
	}
	p.detector.ports = &portProbes{
		connect: p.cfg.Peers.Connect, clock: p.cfg.Clock, unreachable: p.detector.unreachable, brokers: map[int32]*brokerPort{},
	}
	if p.cfg.Broker.Roles.Controller {
		err = p.openQuorum(log)
	} else {
		err = p.openObserver(log)
	}
	if err != nil {
		return err
	}
	err = p.openController()
	p.opened.Store(err == nil)
	return err
}

// openLog opens or creates the metadata log.
func (p *Plane) openLog() (*engine.Log, error) {
	settings, m := quorum.LogConfig(), &p.cfg.Broker.Quorum.Metadata
	settings.SegmentBytes, settings.SegmentMs = m.SegmentBytes, m.SegmentAge.Milliseconds()
	log, err := p.cfg.Logs.CreateMetadataLog(metadataPartition, metadata.MetadataTopicID, settings)
	if err != nil {
		return nil, err
	}
	return log, log.Load()
}

// openController creates the controller. On a broker-only node it is never active.
func (p *Plane) openController() (err error) {
	cfg := p.cfg.controllerConfig()
	if q := p.Quorum.raft; q != nil {
		cfg.Propose, cfg.Resign, cfg.InQuorum, cfg.Unconfirmed = q.Propose, q.Resign, p.Quorum.isMember, q.Unconfirmed
	} else {
		cfg.Propose, cfg.Resign = func(_ recordbatch.Batch, done func(error)) { done(quorum.ErrNotCommitted) }, func(int32) {}
	}
	cfg.Await, cfg.Blocked, cfg.HandOver = p.loader.Await, p.Stalls.appendsBlocked, p.Stalls.ResignController
	cfg.TakenOver = func() bool { return p.Quorum.raft.Status().TakeoverEpoch > 0 }
	p.background = p.cfg.Executor()
	cfg.Members, cfg.Background, cfg.Clocks = p.members, p.background, p.clocks
	cfg.LocalDirs, cfg.LocalStore, cfg.AskFeatures = p.cfg.Logs.PartitionDirs, p.cfg.Store, p.askFeatures
	cfg.LocalUnavailable = func() []metadata.PartitionID { return p.cfg.Replicas().Unavailable() }
	cfg.Serving = func() bool { return p.Unready() == "" }
	p.controller, err = controller.New(cfg)
	return err
}

// openQuorum opens the Raft quorum of a node with the controller role.
func (p *Plane) openQuorum(log *engine.Log) (err error) {
	p.Formation = newFormation(p.cfg, p.Quorum, log)
	p.Quorum.source = &observer.Source{
		Log: servedLog{observedLog{metadataLog{log, p}}}, Dir: metadataLogDir(log), FS: p.cfg.FS,
		Leadership: p.Quorum.leadership, Node: p.Quorum.voter, ClusterID: p.cfg.Logs.ClusterID, Clock: p.cfg.Clock,
		Generation: p.Quorum.generation,
		Damaged:    func(id metadata.SnapshotID, err error) { p.Quorum.raft.ReplaceSnapshot(id, err) },
	}
	cfg := quorum.Config{
		Self: p.cfg.self(log),
		Log:  metadataLog{log, p}, StatePath: quorumPath(log), FS: p.waitingFS(), Partitions: p.missingLog != nil,
		TailCut: log.TailCut(), Dedicated: !p.cfg.Broker.Roles.Broker,
		AutoJoin: p.cfg.Broker.Quorum.AutoJoin, Dir: metadataLogDir(log), Image: p.loader.Latest, Restored: p.restored,
		Snapshots: p.cfg.snapshotPolicy(), MaxMessageBytes: p.cfg.Broker.Network.MaxRequestBytes,
		Background: p.cfg.Executor(),

		Send: p.sendRaftMessage, Suggest: p.suggestChange, Changed: p.membersChanged,
		Committed: func(batch metadata.Committed) {
			p.checkClock(batch)
			p.Formation.noteFormed(batch)
			p.loader.Committed(batch)
			p.Quorum.source.Committed(batch.LastOffset + 1)
		},
		Leading: func(epoch int32) {
			p.controller.Lead(epoch, p.loader.Latest())
			p.controller.Heard(p.Quorum.raft.LastLeader())
			p.detector.probeAll() // the previous controller may have failed together with its broker
		},
		Following: func(int32, int32) {
			p.controller.Follow()
			p.Quorum.source.Changed()
		},
		Current: p.register,
		Failed:  p.cfg.Fail,
		Clock:   p.cfg.Clock, Executor: p.cfg.Executor(), Random: p.cfg.Random, Logger: p.cfg.Logger,
		LeaderTimeout: p.cfg.Broker.Quorum.ElectionTimeout, SyncAllowance: p.Stalls.syncAllowance,
	}
	p.cfg.findControllers(&cfg)
	p.announcer = takeover.NewAnnouncer(takeover.AnnouncerConfig{
		NodeID: p.cfg.Broker.NodeID, Cluster: p.cfg.Logs.ClusterID, Timeout: p.cfg.Broker.Quorum.RequestTimeout,
		Status: func() quorum.Status { return p.Quorum.raft.Status() }, Outbid: func(epoch int32) { p.Quorum.raft.Outbid(epoch) },
		Peers: p.cfg.Peers, Clock: p.cfg.Clock, Logger: p.cfg.Logger,
	})
	switch kafka, found, err := takeover.ReadKafkaState(p.cfg.FS, cfg.Dir); {
	case err != nil:
		return err
	case found:
		return p.openStandby(log, cfg, kafka)
	}
	if p.Quorum.raft, err = quorum.Open(cfg); err != nil || !guardsControllerListeners(p.cfg.Broker) {
		return err
	}
	stored, err := storedImage(p.Quorum.raft)
	p.Access.stored.Store(stored)
	p.Access.storedEpoch = p.Quorum.raft.Status().LogEpoch
	return err
}

// openObserver opens the observer through which a broker-only node fetches the metadata log.
func (p *Plane) openObserver(log *engine.Log) (err error) {
	if err := quorum.MarkCopy(p.cfg.FS, quorumPath(log)); err != nil {
		return err
	}
	if err := (metadataLog{log, p}).verify(); err != nil { // the observer reads it only after it has found the controllers
		return err
	}
	p.Quorum.observer, err = observer.Open(p.observerConfig(log))
	return err
}

func (p *Plane) observerConfig(log *engine.Log) observer.Config {
	q := &p.cfg.Broker.Quorum
	cfg := observer.Config{
		NodeID: p.cfg.Broker.NodeID, Log: observedLog{metadataLog{log, p}}, Dir: metadataLogDir(log), FS: p.waitingFS(),
		KnownCommitted: min(p.cfg.Logs.TrackedBrokerEpoch()+1, log.LogEndOffset()), // a broker epoch is the offset of its registration
		Found:          p.foundCluster,
		Committed: func(batch metadata.Committed) {
			p.checkClock(batch)
			p.loader.Committed(batch)
		},
		Restored: p.restored, Image: p.loader.Latest, Snapshots: p.cfg.snapshotPolicy(), Background: p.cfg.Executor(),
		Current: p.register, Failed: p.cfg.Fail,
		OtherGeneration: func(from peer.Node, own, theirs protocol.Generation) {
			p.generations.conflict(from.ID, from.Addr(), own, theirs, false)
		},
		Timeout: q.RequestTimeout, RetryPause: q.RetryBackoff,
		Peers: p.cfg.Peers, Clock: p.cfg.Clock, Executor: p.cfg.Executor(), Logger: p.cfg.Logger,
	}
	for _, v := range q.Voters {
		cfg.Voters = append(cfg.Voters, p.cfg.controllerNode(v.ID, v.Host, v.Port))
	}
	for i, a := range q.Bootstrap {
		cfg.Bootstrap = append(cfg.Bootstrap, p.cfg.controllerNode(int32(-1-i), a.Host, a.Port))
	}
	cfg.DirectoryID = p.cfg.directoryOf(log)
	return cfg
}

// restored replaces the metadata with the image from a snapshot.
func (p *Plane) restored(image *metadata.MetadataImage) {
	p.loader.Committed(metadata.Committed{
		BaseOffset: image.Version, LastOffset: image.Version, Records: metadata.Changes(p.loader.Latest(), image),
		KafkaVoters: image.KafkaVoters(),
	})
}

// foundCluster records the cluster id of the controllers. Kafka's metadata log does not contain it.
func (p *Plane) foundCluster(id string) error {
	if err := p.cfg.checkClusterID(id); err != nil {
		return err
	}
	at := p.loader.Latest().Version // the record takes no offset
	records := []metadata.Record{&metadata.QuorumRecord{ClusterID: id}}
	p.loader.Committed(metadata.Committed{BaseOffset: at, LastOffset: at, Records: records})
	return p.cfg.Logs.SetClusterID(id)
}

// checkClock uses the timestamp of a batch to detect clock skew, unless the batch was written before
// this node started.
func (p *Plane) checkClock(batch metadata.Committed) {
	if p.member.Load() != nil {
		p.skew.check(batch)
	}
}
