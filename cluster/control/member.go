package control

import (
	"errors"
	"slices"

	"kserver/cluster/agreement"
	"kserver/cluster/configs"
	"kserver/cluster/control/membership"
	"kserver/cluster/metadata"
	"kserver/internal/version"
)

// newMember checks the log directories against the metadata and creates the Member that registers
// this broker and its directories.
func (p *Plane) newMember() (*membership.Member, error) {
	image := p.loader.Latest()
	if err := errors.Join(p.cfg.checkClusterID(image.ClusterID), p.checkFeatures(image)); err != nil {
		return nil, err
	}
	plan, err := p.publisher.CheckLogDirs(image)
	if err != nil {
		return nil, err
	}
	if err := agreement.CheckReplacement(image, p.cfg.Broker, plan.Register); err != nil {
		return nil, err
	}
	incarnation, err := metadata.NewUUID(p.cfg.Random)
	if err != nil {
		return nil, err
	}
	p.skew.incarnation = incarnation
	toController := *p.toController
	toController.Active = p.Stalls.heartbeatController
	logEnds := p.cfg.Executor() // a heartbeat must not wait for a disk
	session := &p.cfg.Broker.Session
	cfg := membership.Config{
		NodeID: p.cfg.Broker.NodeID, Incarnation: incarnation, Endpoints: p.cfg.Endpoints, ClusterID: p.cfg.Logs.ClusterID,
		Report: p.report, TrackedEpoch: p.cfg.Logs.TrackedBrokerEpoch(), LossesReported: p.cfg.Logs.SetBrokerEpoch,
		OfflineDirs: p.offlineDirs, CordonedDirs: p.cordonedDirs,
		Usage: &membership.UsageSampler{Measure: p.cfg.Usage, Executor: p.cfg.Executor(), Clock: p.cfg.Clock},
		LogEnds: func(questions []metadata.LogEnd, done func([]metadata.LogEnd)) {
			logEnds.Post(func() { done(p.cfg.Replicas().LogEnds(questions)) })
		},
		Slow:         func(s metadata.SlowSet) { p.cfg.Replicas().SetSlow(s) },
		Time:         p.skew.takeTime,
		Leaders:      p.cfg.Replicas(),
		AssumedLease: metadata.LongestLease(max(session.Timeout, 2*session.HeartbeatInterval), session.HeartbeatInterval),
		Declared:     declaredSettings(p.cfg.Broker, p.cfg.Live.PublicKey()),
		Controller:   &toController,
		Published:    func() int64 { return p.Image().Version },
		Fenced:       p.fenced,
		AwaitTopic:   p.loader.AwaitTopic,
		// An image that contains this registration has everything that was committed before this node
		// started.
		Registered: func(epoch int64) {
			p.loader.OpenAt(epoch)
			p.loader.Await(epoch, func(error) {
				p.ControllerAPIs() // ask before the first client needs the answer
				p.member.Load().Beat()
			})
		},
		Serving:           func() { close(p.serving) },
		Alone:             p.onlyNode,
		HeartbeatInterval: session.HeartbeatInterval,
		Clock:             p.cfg.Clock, Logger: p.cfg.Logger,
	}
	if p.cfg.Broker.Rack != "" {
		cfg.Rack = &p.cfg.Broker.Rack
	}
	cfg.LogDirs, cfg.MissingDirs, cfg.StartFenced = plan.Register, plan.MissingDirs, len(plan.Recreate) > 0
	// A sole broker is not fenced when it registers, so it would keep its old leader epochs. Those identify the records in
	// the object store too, which this start must not be taken for: its disk may be an old copy.
	newEpochs := p.cfg.Logs.CrashedUnsynced() || image.StoreID() != ""
	if _, known := image.Broker(cfg.NodeID); known && len(image.Brokers()) == 1 && newEpochs {
		cfg.StartFenced = true
	}
	if cfg.PreviousEpoch = -1; len(plan.MissingDirs)+len(plan.Recreate) == 0 {
		cfg.PreviousEpoch = p.cfg.Logs.PreviousBrokerEpoch()
	}
	for _, n := range p.cfg.Logs.SoleLeaders() {
		id := metadata.PartitionID{TopicID: metadata.UUID(n.TopicID), Index: n.Partition}
		note := metadata.SoleLeader{PartitionID: id, LeaderEpoch: n.LeaderEpoch, PartitionEpoch: n.PartitionEpoch}
		cfg.SoleLeaders = append(cfg.SoleLeaders, note)
	}
	return membership.New(cfg), nil
}

// fenced reports whether requests see this broker as fenced or not registered.
func (p *Plane) fenced() bool {
	own, ok := p.Image().Broker(p.cfg.Broker.NodeID)
	return !ok || own.Fenced
}

// onlyNode reports whether the cluster has no other controller and no other broker.
func (p *Plane) onlyNode() bool {
	other := func(o *metadata.Broker) bool { return o.ID != p.cfg.Broker.NodeID }
	return p.Quorum.soleVoter() && !slices.ContainsFunc(p.Image().Brokers(), other)
}

// offlineDirs returns the ids of the log directories that are offline.
func (p *Plane) offlineDirs() (out []metadata.UUID) {
	for _, d := range p.cfg.Logs.PartitionDirs() {
		if d.Err != nil {
			out = append(out, metadata.UUID(d.ID))
		}
	}
	return out
}

// cordonedDirs returns the ids of the log directories that get no new replicas.
func (p *Plane) cordonedDirs() (out []metadata.UUID) {
	for _, d := range p.cfg.Logs.PartitionDirs() {
		if d.Cordoned && d.Err == nil {
			out = append(out, metadata.UUID(d.ID))
		}
	}
	return out
}

// report describes this broker's replicas and disks for a heartbeat.
func (p *Plane) report() metadata.BrokerReport {
	replicas := p.cfg.Replicas()
	r := metadata.BrokerReport{
		Losses: p.publisher.Losses(), Damage: replicas.DamageReports(), OutOfSpace: replicas.OutOfSpace(), Stalled: p.Stalls.stalledDirs(),
		Timings: p.Stalls.timings(), Slow: replicas.Slow(), Contacts: replicas.Lease().Contacts().Report(), Logins: p.cfg.Logins(),
		TimeMs: p.cfg.Clock.Now().UnixMilli(), ShortOfCPU: p.cfg.ShortOfCPU != nil && p.cfg.ShortOfCPU(), Unavailable: replicas.Unavailable(),
	}
	if p.cfg.Store != nil {
		r.Store = p.cfg.Store()
	}
	for _, d := range p.cfg.Logs.PartitionDirs() {
		if d.Err == nil && d.Full {
			r.Full.IDs = append(r.Full.IDs, d.ID)
		}
	}
	return r
}

// BrokerEpoch returns the epoch of this broker's registration, or -1 before it has registered.
func (p *Plane) BrokerEpoch() int64 {
	if m := p.member.Load(); m != nil {
		return m.Epoch()
	}
	return -1
}

// NewProducerID allocates an unused producer id. It may be called once the broker is serving.
func (p *Plane) NewProducerID(done func(int64, error)) {
	m := p.member.Load()
	m.DropProducerIDsBelow(p.Image().FirstProducerID())
	m.NewProducerID(done)
}

// Heartbeat sends a heartbeat now, if this node has joined its cluster as a broker.
func (p *Plane) Heartbeat() {
	if m := p.member.Load(); m != nil {
		m.Beat()
	}
}

// BrokersChanged is called while an image with changed broker registrations is published. It sends a
// heartbeat afterwards in two cases: (1) a broker is in controlled shutdown, because the controller
// waits until all brokers have seen this; (2) another broker joins a sole voter, which must then
// resume its heartbeats. A starting broker also waits for the image that shows it unfenced.
func (p *Plane) BrokersChanged(image *metadata.MetadataImage) {
	shuttingDown := func(b *metadata.Broker) bool {
		return b.InControlledShutdown && !b.Fenced && b.ID != p.cfg.Broker.NodeID
	}
	if slices.ContainsFunc(image.Brokers(), shuttingDown) || p.Quorum.soleVoter() {
		p.loader.Await(image.Version, func(error) { p.Heartbeat() })
	}
	if m := p.member.Load(); m != nil && !closed(p.serving) {
		p.loader.Await(image.Version, func(error) { m.CheckServing() })
	}
}

// declaredSettings returns what a broker tells the controller about its settings.
func declaredSettings(b *configs.Broker, sealingKey *[32]byte) []metadata.FeatureRange {
	declared := slices.Concat(declaredReplication(b), metadata.DeclareRelease(version.Number),
		metadata.DeclareDefaults(b.StaticTopicDefaults()), metadata.DeclareDefaults(b.SharedSettings()))
	if b.Offsets.KeepsUsable {
		declared = append(declared, metadata.DeclareKeepsOffsets())
	}
	defaults, _ := configs.ResolveStored(b, "", nil)
	if defaults.Log.FlushMessages > 1 {
		declared = append(declared, metadata.DeclareCachesByDefault())
	}
	if b.Remote.URL != "" {
		declared = append(declared, metadata.DeclareStore())
		if b.Remote.AllTopics {
			declared = append(declared, metadata.DeclareTiersAllTopics())
		}
		if b.Remote.DefaultBackup {
			declared = append(declared, metadata.DeclareDefaultBackup())
		}
		if defaults.Log.Compact {
			declared = append(declared, metadata.DeclareCompactsByDefault())
		}
	}
	if sealingKey != nil {
		declared = append(declared, metadata.DeclareSealingKey(sealingKey))
	}
	if len(b.Registry.Listeners) > 0 {
		declared = append(declared, metadata.DeclareSchemaRegistry())
	}
	return declared
}
