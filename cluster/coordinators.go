package cluster

import (
	"cmp"
	"time"

	"kserver/cluster/configs"
	"kserver/cluster/control/membership"
	"kserver/cluster/coordinator/backend"
	"kserver/cluster/coordinator/group"
	"kserver/cluster/coordinator/group/streams"
	"kserver/cluster/coordinator/share"
	"kserver/cluster/coordinator/share/deadletter"
	"kserver/cluster/coordinator/share/state"
	"kserver/cluster/coordinator/txn"
	"kserver/cluster/coordinator/txnrouter"
	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/protocol"
)

// composeCoordinators creates the group, transaction and share coordinators.
func (n *Node) composeCoordinators() error {
	shares := &backend.Shares{Leaders: n.leaders(), Latest: n.control.LatestImage, Do: n.env.Do, Logger: n.logger}
	if err := n.composeGroups(shares); err != nil {
		return err
	}
	if err := n.composeTransactions(); err != nil {
		return err
	}
	return n.composeShares(shares)
}

// leaders returns the coordinators' way to the leaders of partitions.
func (n *Node) leaders() *backend.Leaders {
	return &backend.Leaders{
		NodeID: n.cfg.Broker.NodeID, Image: n.control.Image, Replicas: n.replicas, Peers: n.peers,
		Nodes: n.control.BrokerNode, Timeout: n.cfg.Broker.Network.AnswerTimeout / 2,
	}
}

// composeGroups creates the group coordinator.
func (n *Node) composeGroups(shares *backend.Shares) (err error) {
	storage := &backend.Storage{Replicas: n.replicas, Topic: group.TopicName, Do: n.env.Do}
	topics := backend.Topics{Image: n.control.Image}
	groups := n.cfg.groupConfig(storage, topics, n.wheel)
	groups.Mirroring, groups.Majority = topics.Mirroring, &n.majority
	groups.Admit = func(id string, topics []string, done func(*protocol.Error)) { n.links.Admit(id, topics, done) } // composed later
	groups.OffsetsRetention = func() time.Duration { return n.minimum.Load().OffsetsRetention(n.cfg.Broker.Offsets.Retention) }
	groups.KeepsUsableOffsets = func() bool { return n.minimum.Load().KeepsUsableOffsets(n.cfg.Broker.Offsets.KeepsUsable) }
	groups.LogStarts = shares.LogStarts
	groups.Clock, groups.Background, groups.AddToTxn = n.env.Clock, n.env.Disks, n.addOffsetsPartition
	groups.Times, groups.MaxWaiting = n.groupTimes, n.env.Limits.CoordinatorQueue
	groups.ShareMaxSize, groups.ShareStates = n.cfg.Broker.Shares.GroupSize, shares
	groups.Streams.Settings, groups.Streams.CreateTopic = n.streamsSettings, n.createStreamsTopic
	n.groups, err = group.New(groups)
	return err
}

// groupTimes returns the effective timeouts and intervals of a group with server-side assignment.
func (n *Node) groupTimes(kind group.Kind, id string) configs.GroupTimes {
	return n.live.Current().GroupTimes(string(kind), n.groupOverrides(id))
}

// streamsSettings returns the other effective settings of a streams group.
func (n *Node) streamsSettings(id string) configs.StreamsSettings {
	return n.live.Current().StreamsSettings(n.groupOverrides(id))
}

func (n *Node) groupOverrides(id string) map[string]string {
	return n.control.Image().Configs(metadata.ConfigResource{Type: metadata.ResourceGroup, Name: id})
}

// createStreamsTopic creates an internal topic of a Kafka Streams application, unless it exists.
func (n *Node) createStreamsTopic(t streams.InternalTopic, done func(error)) {
	topic := membership.Topic{Name: t.Name, Partitions: t.Partitions, ReplicationFactor: cmp.Or(t.ReplicationFactor, -1)}
	topic.Configs = make(map[string]string)
	for _, c := range t.Configs {
		topic.Configs[c.Key] = c.Value
	}
	n.control.CreateTopic(topic, done)
}

// composeTransactions creates the transaction coordinator, and the link between coordinators and partition
// leaders across brokers.
func (n *Node) composeTransactions() error {
	markers := &txnrouter.Markers{
		Replicas: n.replicas, Offsets: n.endOffsets, Do: n.env.Do, Clock: n.env.Clock, Timer: n.wheel,
		Timeout: n.cfg.Broker.Network.AnswerTimeout / 2, // so that the response is sent in time
	}
	n.txnRouter = &txnrouter.Router{
		NodeID: n.cfg.Broker.NodeID, Image: n.control.Image, Peers: n.peers, Nodes: n.control.BrokerNode,
		Timeout: n.cfg.Broker.Network.AnswerTimeout, ProducerID: n.control.NewProducerID, Markers: markers, Latest: n.control.LatestImage,
	}
	t := &n.cfg.Broker.Txns
	var err error
	n.txns, err = txn.New(txn.Config{
		Partitions: t.Partitions, MaxTimeout: t.MaxTimeout, IDExpiration: t.IDExpiration, AbortInterval: t.AbortInterval,
		ExpiryInterval: t.ExpiryInterval, AddWait: t.AddWait, MaxWaiting: n.env.Limits.CoordinatorQueue,
		Storage: &backend.Storage{Replicas: n.replicas, Topic: txn.TopicName, Do: n.env.Do}, Cluster: n.txnRouter,
		Timer: n.wheel, Clock: n.env.Clock, Majority: &n.majority, Background: n.env.Disks, Logger: n.logger,
	})
	n.txnRouter.Coordinator = n.txns
	hanging := &txnrouter.Hanging{
		Router: n.txnRouter, Replicas: n.replicas, Interval: t.AbortInterval, Timer: n.wheel, Do: n.env.Do, Logger: n.logger,
	}
	hanging.Start()
	return err
}

// endOffsets ends a producer's transaction on a partition of __consumer_offsets.
func (n *Node) endOffsets(partition int32, m txnrouter.Marker, done func(protocol.ErrorCode)) {
	n.groups.EndTransaction(partition, group.Ending(m), done)
}

// addOffsetsPartition asks the transaction coordinator to add a local partition of __consumer_offsets to
// a transaction, or to verify that it was added.
func (n *Node) addOffsetsPartition(e group.TxnPartition, done func(protocol.ErrorCode)) {
	n.txnRouter.AddPartitions(txn.Addition{
		TransactionalID: e.TransactionalID, ProducerID: e.ProducerID, ProducerEpoch: e.ProducerEpoch, Broker: true,
		Partitions: []engine.TopicPartition{{Topic: group.TopicName, Partition: e.Partition}},
	}, e.VerifyOnly, func(codes []protocol.ErrorCode) { done(codes[0]) })
}

// composeShares creates the share coordinator, and the manager that serves share group members on the
// partitions that this broker leads.
func (n *Node) composeShares(shares *backend.Shares) error {
	s := &n.cfg.Broker.Shares
	var err error
	n.shareStates, err = state.New(state.Config{
		UpdatesPerSnapshot: s.UpdatesPerSnapshot, PruneInterval: s.PruneInterval, ColdSnapshotInterval: s.ColdInterval,
		WriteTimeout: s.WriteTimeout, Loaders: s.Loaders, TopicPartitions: s.StatePartitions, MaxWaiting: n.env.Limits.CoordinatorQueue,
		Storage: &backend.Storage{Replicas: n.replicas, Topic: state.TopicName, Do: n.env.Do}, Prune: shares.Prune, Exists: shares.HasPartition,
		Timer: n.wheel, Clock: n.env.Clock, Background: n.env.Disks, Logger: n.logger,
	})
	if err != nil {
		return err
	}
	n.shareClient = &state.Client{
		Local: n.shareStates, Leader: shares.Coordinator, Peers: n.peers, Clock: n.env.Clock,
		EnsureTopic: func(done func(error)) { n.control.EnsureTopic(state.TopicName, done) },
	}
	shares.States = n.shareClient
	n.shares = share.NewManager(share.Config{
		Replicas: n.replicas, States: n.shareClient, Settings: n.shareSettings, DeadLetters: n.deadLetterWriter(),
		RestoredEnds: func(topic [16]byte) []int64 { return n.control.Image().RestoredEnds(topic) },
		MaxSessions:  func() int { return n.live.Current().Shares.Sessions },
		Do:           func(f func()) { n.env.Do(0, f) },
		Clock:        n.env.Clock,
	})
	return nil
}

// deadLetterWriter creates the writer of share groups' dead letters.
func (n *Node) deadLetterWriter() *deadletter.Writer {
	return &deadletter.Writer{
		NodeID: n.cfg.Broker.NodeID, Image: n.control.Image, Replicas: n.replicas, Peers: n.peers, Nodes: n.control.BrokerNode,
		Do: n.env.Do, Clock: n.env.Clock, Majority: &n.majority, Logger: n.logger,
		Settings: func(id string) configs.DeadLetters {
			return n.live.Current().ShareGroup(n.groupOverrides(id)).DeadLetters
		},
		TopicSettings: func(t *metadata.Topic) configs.Topic {
			settings, _ := configs.ResolveStored(n.live.Current(), t.Name, t.Configs)
			return settings
		},
		CreateTopic: func(name string, done func(error)) {
			n.control.CreateTopic(membership.Topic{
				Name: name, Partitions: -1, ReplicationFactor: -1,
				Configs: map[string]string{configs.AcceptsDeadLetters: "true", "message.timestamp.type": "CreateTime"},
			}, done)
		},
	}
}

// shareSettings returns the effective settings of a share group.
func (n *Node) shareSettings(id string) share.Settings {
	g := n.live.Current().ShareGroup(n.groupOverrides(id))
	return share.Settings{
		Deliveries: g.DeliveryCountLimit, Locks: g.MaxRecordLocks, Lock: g.RecordLockDuration, Renew: g.RenewAcknowledge,
		ReadCommitted: g.ReadCommitted, Begin: func(now time.Time) int64 { return shareBegin(&g, now) }, BeginIsDefault: !g.ResetIsSet,
		DeadLetters: g.DeadLetters.Topic != "" && n.control.Image().Features()[metadata.ShareFeature] >= metadata.DeadLetterShareVersion,
	}
}

// shareBegin returns the initial position of a share group, as a ListOffsets timestamp.
func shareBegin(g *configs.ShareGroup, now time.Time) int64 {
	switch {
	case g.Earliest:
		return protocol.EarliestTimestamp
	case g.Since > 0:
		return max(0, now.Add(-g.Since).UnixMilli())
	}
	return protocol.LatestTimestamp
}
