package txnrouter

import (
	"encoding/binary"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/txn"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/engine"
	"kserver/protocol"
)

// Connection classes for requests to other brokers. They are separate so that markers that wait for
// followers do not delay producers.
const (
	addPartitionsClass = "transactions"
	markerClass        = "transaction-markers"
)

// Router connects this broker's transaction coordinator and partition leaders to the rest of the
// cluster. It implements txn.Cluster. Its fields are set once, before use.
type Router struct {
	NodeID int32
	// Image returns the metadata that requests see. Latest may be newer: a coordinator starts to work
	// while the image that elects it is still being published. Only Latest can prove that something
	// does not exist.
	Image, Latest func() *metadata.MetadataImage
	Peers         peer.Client
	// Nodes returns the address of a broker.
	Nodes func(id int32) (peer.Node, bool)
	// Timeout bounds a request to another broker.
	Timeout time.Duration
	// ProducerID allocates an unused producer id.
	ProducerID func(done func(id int64, err error))
	// Coordinator is this broker's transaction coordinator. Markers writes markers to the partitions
	// that this broker leads.
	Coordinator *txn.Coordinator
	Markers     *Markers

	attempts attempts
}

// FeatureLevel implements txn.Cluster.
func (rt *Router) FeatureLevel() int16 { return rt.Image().Features()[metadata.TransactionFeature] }

// Promoted implements txn.Cluster.
func (rt *Router) Promoted(p txn.Promotion) bool {
	return rt.Latest().CommitsRevision(p.Link) == p.Revision
}

// NewProducerID implements txn.Cluster.
func (rt *Router) NewProducerID(done func(int64, error)) { rt.ProducerID(done) }

// Leader implements txn.Cluster.
func (rt *Router) Leader(tp engine.TopicPartition) (broker int32, exists bool) {
	if p := partitionIn(rt.Image(), tp); p != nil {
		return p.Leader, true
	}
	return metadata.NoLeader, partitionIn(rt.Latest(), tp) != nil
}

// partitionIn finds a partition, nil if the image has none.
func partitionIn(image *metadata.MetadataImage, tp engine.TopicPartition) *metadata.Partition {
	t, ok := image.Topic(tp.Topic)
	if !ok || tp.Partition < 0 || int(tp.Partition) >= len(t.Partitions) {
		return nil
	}
	return t.Partitions[tp.Partition]
}

// WriteMarkers implements txn.Cluster.
func (rt *Router) WriteMarkers(broker int32, req *kmsg.WriteTxnMarkersRequest, done func(*kmsg.WriteTxnMarkersResponse, error)) {
	rt.attempts.stamp(req, rt.NodeID, broker, rt.Markers.Clock.Now())
	if broker == rt.NodeID {
		rt.Markers.Serve(req, func(resp *kmsg.WriteTxnMarkersResponse) { done(resp, nil) })
		return
	}
	for i := range req.Markers {
		for j := range req.Markers[i].Topics {
			rt.stampEpochs(&req.Markers[i].Topics[j])
		}
	}
	rt.send(broker, markerClass, req, func(resp kmsg.Response, err error) {
		if err != nil {
			rt.attempts.lose(broker)
			done(nil, err)
			return
		}
		done(resp.(*kmsg.WriteTxnMarkersResponse), nil)
	})
}

// stampEpochs adds the leader epochs of a topic's partitions to the request.
func (rt *Router) stampEpochs(t *kmsg.WriteTxnMarkersRequestMarkerTopic) {
	known, ok := rt.Image().Topic(t.Topic)
	if !ok {
		return
	}
	var epochs []byte
	for _, p := range t.Partitions {
		if int(p) >= len(known.Partitions) {
			return
		}
		epochs = binary.BigEndian.AppendUint32(epochs, uint32(known.Partitions[p].LeaderEpoch))
	}
	t.UnknownTags.Set(leaderEpochsTag, epochs)
}

func (rt *Router) send(broker int32, class string, req kmsg.Request, done func(kmsg.Response, error)) {
	node, ok := rt.Nodes(broker)
	if !ok {
		done(nil, peer.ErrUnreachable)
		return
	}
	rt.Peers.Send(node, class, req, rt.Timeout, done)
}

// AddPartitions asks the transaction coordinator to add partitions of this broker to the producer's
// transaction, or, with verifyOnly, to verify that they are part of it. done is called once, on any goroutine and possibly
// before AddPartitions returns, with a code for each partition.
func (rt *Router) AddPartitions(a txn.Addition, verifyOnly bool, done func([]protocol.ErrorCode)) {
	coordinator, code := rt.coordinatorOf(a.TransactionalID)
	switch {
	case code != protocol.None:
		done(each(a.Partitions, code))
	case coordinator != rt.NodeID:
		rt.addPartitionsAt(coordinator, a, verifyOnly, done)
	case verifyOnly:
		rt.Coordinator.Verify(a, done)
	default:
		rt.Coordinator.Add(a, func(code protocol.ErrorCode) { done(each(a.Partitions, code)) })
	}
}

// coordinatorOf finds the broker that coordinates a transactional id.
func (rt *Router) coordinatorOf(id string) (int32, protocol.ErrorCode) {
	t, ok := rt.Image().Topic(txn.TopicName)
	if !ok || len(t.Partitions) == 0 {
		return metadata.NoLeader, protocol.CoordinatorNotAvailable
	}
	leader := t.Partitions[protocol.CoordinatorPartition(id, int32(len(t.Partitions)))].Leader
	if leader == metadata.NoLeader {
		return leader, protocol.CoordinatorNotAvailable
	}
	return leader, protocol.None
}

func each(partitions []engine.TopicPartition, code protocol.ErrorCode) []protocol.ErrorCode {
	codes := make([]protocol.ErrorCode, len(partitions))
	for i := range codes {
		codes[i] = code
	}
	return codes
}

// addPartitionsAt is AddPartitions for a coordinator on another broker.
func (rt *Router) addPartitionsAt(coordinator int32, a txn.Addition, verifyOnly bool, done func([]protocol.ErrorCode)) {
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.Version = req.MaxVersion()
	t := kmsg.AddPartitionsToTxnRequestTransaction{
		TransactionalID: a.TransactionalID, ProducerID: a.ProducerID, ProducerEpoch: a.ProducerEpoch, VerifyOnly: verifyOnly,
	}
	for _, tp := range a.Partitions {
		if n := len(t.Topics); n == 0 || t.Topics[n-1].Topic != tp.Topic {
			t.Topics = append(t.Topics, kmsg.AddPartitionsToTxnRequestTransactionTopic{Topic: tp.Topic})
		}
		last := &t.Topics[len(t.Topics)-1]
		last.Partitions = append(last.Partitions, tp.Partition)
	}
	req.Transactions = append(req.Transactions, t)
	rt.send(coordinator, addPartitionsClass, req, func(resp kmsg.Response, err error) {
		if err != nil {
			done(each(a.Partitions, protocol.NetworkException))
			return
		}
		done(addPartitionsCodes(a.Partitions, resp.(*kmsg.AddPartitionsToTxnResponse)))
	})
}

// addPartitionsCodes returns the code of each partition in a response. A missing partition gets a retriable error.
func addPartitionsCodes(partitions []engine.TopicPartition, resp *kmsg.AddPartitionsToTxnResponse) []protocol.ErrorCode {
	if code := protocol.ErrorCode(resp.ErrorCode); code != protocol.None {
		return each(partitions, code)
	}
	found := make(map[engine.TopicPartition]protocol.ErrorCode, len(partitions))
	for i := range resp.Transactions {
		for _, t := range resp.Transactions[i].Topics {
			for _, p := range t.Partitions {
				found[engine.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = protocol.ErrorCode(p.ErrorCode)
			}
		}
	}
	codes := each(partitions, protocol.CoordinatorNotAvailable)
	for i, tp := range partitions {
		if code, ok := found[tp]; ok {
			codes[i] = code
		}
	}
	return codes
}
