package cluster

import (
	"kserver/cluster/coordinator/group"
	"kserver/cluster/coordinator/txn"
	"kserver/cluster/coordinator/txnlink"
	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/protocol"
)

// transactions creates the transaction coordinator, and the link between coordinators and partition
// leaders across brokers.
func (b *Node) transactions() error {
	markers := &txnlink.Markers{
		Replicas: b.replicas, Offsets: b.endOffsets, Do: b.env.Do, Clock: b.env.Clock, Timer: b.wheel,
		Timeout: b.cfg.Broker.Network.AnswerTimeout / 2, // so that the response is sent in time
	}
	b.txnLink = &txnlink.Link{
		NodeID: b.cfg.Broker.NodeID, Image: b.image, Peers: b.peers, Nodes: b.brokerNode, Timeout: b.cfg.Broker.Network.AnswerTimeout,
		ProducerID: b.newProducerID, Markers: markers, Latest: b.latestImage,
	}
	t := &b.cfg.Broker.Txns
	var err error
	b.txns, err = txn.New(txn.Config{
		Partitions: t.Partitions, MaxTimeout: t.MaxTimeout, IDExpiration: t.IDExpiration, AbortInterval: t.AbortInterval,
		ExpiryInterval: t.ExpiryInterval, AddWait: t.AddWait, MaxWaiting: b.env.Limits.CoordinatorQueue,
		Storage: &topicStorage{replicas: b.replicas, topic: txn.TopicName}, Cluster: b.txnLink,
		Timer: b.wheel, Clock: b.env.Clock, Background: b.env.Disks, Logger: b.logger,
	})
	b.txnLink.Coordinator = b.txns
	hanging := &txnlink.Hanging{Link: b.txnLink, Replicas: b.replicas, Interval: t.AbortInterval, Timer: b.wheel, Do: b.env.Do, Logger: b.logger}
	hanging.Start()
	return err
}

// latestImage is the metadata as of all committed records, including those that are not published yet.
func (b *Node) latestImage() *metadata.MetadataImage { return b.control.follower.Latest() }

func (b *Node) newProducerID(done func(int64, error)) { b.control.member.Load().NewProducerID(done) }

// endOffsets ends a producer's transaction on a partition of __consumer_offsets.
func (b *Node) endOffsets(partition int32, m txnlink.Marker, done func(protocol.ErrorCode)) {
	b.groups.EndTransaction(partition, group.Ending(m), done)
}

// enlistOffsets asks the transaction coordinator to add a local partition of __consumer_offsets to
// a transaction, or to verify that it was added.
func (b *Node) enlistOffsets(e group.Enlistment, done func(protocol.ErrorCode)) {
	b.txnLink.Enlist(txn.Addition{
		TransactionalID: e.TransactionalID, ProducerID: e.ProducerID, ProducerEpoch: e.ProducerEpoch, Broker: true,
		Partitions: []engine.TopicPartition{{Topic: group.TopicName, Partition: e.Partition}},
	}, e.VerifyOnly, func(codes []protocol.ErrorCode) { done(codes[0]) })
}
