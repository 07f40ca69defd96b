package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/protocol"
)

// Versions of TxnOffsetCommit at which its behaviour changes.
const (
	txnCommitAbortable     = 4 // the client understands TRANSACTION_ABORTABLE
	txnCommitAddsPartition = 5 // the broker, not the client, adds the partition to the transaction (KIP-890)
	txnCommitTopicIDs      = 6 // also the error codes of OffsetCommit for an unknown group and a stale epoch (KIP-1319)
)

// TxnPartition is a request to the transaction coordinator to add a partition of __consumer_offsets
// to a transaction, or to verify that it was added.
type TxnPartition struct {
	TransactionalID string
	ProducerID      int64
	ProducerEpoch   int16
	Partition       int32
	// VerifyOnly only checks that the partition is in the transaction, without adding it.
	VerifyOnly bool
}

// pendingVerification tracks a producer's in-flight Config.AddToTxn calls. If the producer's epoch is not
// bumped per transaction, a marker that arrives in the meantime invalidates the verification: a
// write after the marker would start a hanging transaction.
type pendingVerification struct {
	users int
	ended bool
}

// beginVerification registers an AddToTxn call for the producer. endVerification unregisters it.
func (s *shard) beginVerification(producerID int64) *pendingVerification {
	e := s.verifications[producerID]
	if e == nil {
		if s.verifications == nil {
			s.verifications = make(map[int64]*pendingVerification)
		}
		e = new(pendingVerification)
		s.verifications[producerID] = e
	}
	e.users++
	return e
}

func (s *shard) endVerification(producerID int64, e *pendingVerification) {
	if e.users--; e.users == 0 && s.verifications[producerID] == e {
		delete(s.verifications, producerID)
	}
}

// invalidateVerifications marks the producer's in-flight verifications as outdated by a transaction marker.
func (s *shard) invalidateVerifications(producerID int64) {
	if e := s.verifications[producerID]; e != nil {
		e.ended = true
		delete(s.verifications, producerID)
	}
}

// TxnOffsetCommit handles TxnOffsetCommit v0-6. The offsets stay pending until the producer's
// transaction ends. A transaction's first commit on a partition waits until the transaction
// coordinator has added or verified the partition.
func (c *Coordinator) TxnOffsetCommit(req *kmsg.TxnOffsetCommitRequest, reply func(*kmsg.TxnOffsetCommitResponse)) {
	resp, items := c.txnCommitResponse(req)
	if len(items) == 0 {
		reply(resp)
		return
	}
	fail := func(code protocol.ErrorCode) {
		setCodes(items, code)
		reply(resp)
	}
	if !validName(req.Group) {
		fail(protocol.InvalidGroupID)
		return
	}
	partition := c.PartitionFor(req.Group)
	commit := func(ev *coordinator.Event, s *shard) {
		s.commitTxnOffsets(ev, req, items)
		ev.Answer(func(code protocol.ErrorCode) {
			if code != protocol.None {
				setCodes(items, code)
			}
			reply(resp)
		})
	}
	var asked *pendingVerification
	c.do(partition, func(ev *coordinator.Event, s *shard) {
		if s.pending.open(req.ProducerID, req.ProducerEpoch) {
			commit(ev, s)
			return
		}
		asked = s.beginVerification(req.ProducerID)
	}, fail)
	if asked == nil {
		return
	}
	c.cfg.AddToTxn(TxnPartition{
		TransactionalID: req.TransactionalID, ProducerID: req.ProducerID, ProducerEpoch: req.ProducerEpoch,
		Partition: partition, VerifyOnly: req.Version < txnCommitAddsPartition,
	}, func(code protocol.ErrorCode) {
		c.resume(partition, func(ev *coordinator.Event, s *shard) {
			s.endVerification(req.ProducerID, asked)
			if code == protocol.None && asked.ended && req.Version < txnCommitAddsPartition {
				code = protocol.TransactionAbortable
			}
			if code == protocol.None {
				commit(ev, s)
				return
			}
			ev.Answer(func(protocol.ErrorCode) { fail(txnCommitErrorCode(code, req.Version)) })
		}, fail)
	})
}

// txnCommitErrorCode maps a transaction coordinator's error to a code that clients of this TxnOffsetCommit
// version understand.
func txnCommitErrorCode(code protocol.ErrorCode, version int16) protocol.ErrorCode {
	switch code {
	case protocol.ProducerFenced:
		return protocol.InvalidProducerEpoch
	case protocol.TransactionAbortable:
		if version < txnCommitAbortable {
			return protocol.InvalidTxnState
		}
	case protocol.ConcurrentTransactions, protocol.NetworkException, protocol.CoordinatorNotAvailable, protocol.NotCoordinator:
		// The transaction coordinator is unavailable, not the group coordinator: the client should
		// retry here.
		return protocol.CoordinatorLoadInProgress
	}
	return code
}

// txnCommitResponse builds the response in the request's order, and returns an item for each
// partition that exists.
func (c *Coordinator) txnCommitResponse(req *kmsg.TxnOffsetCommitRequest) (*kmsg.TxnOffsetCommitResponse, []commitItem) {
	resp := kmsg.NewPtrTxnOffsetCommitResponse()
	resp.Topics = make([]kmsg.TxnOffsetCommitResponseTopic, len(req.Topics))
	var items []commitItem
	for i := range req.Topics {
		t, out := &req.Topics[i], &resp.Topics[i]
		out.Topic, out.TopicID = t.Topic, t.TopicID
		out.Partitions = make([]kmsg.TxnOffsetCommitResponseTopicPartition, len(t.Partitions))
		info, unknown := c.resolve(req.Version >= txnCommitTopicIDs, t.Topic, t.TopicID)
		for j, p := range t.Partitions {
			result := &out.Partitions[j]
			result.Partition = p.Partition
			if unknown != protocol.None || p.Partition < 0 || p.Partition >= info.Partitions {
				result.ErrorCode = int16(firstError(unknown, protocol.UnknownTopicOrPartition))
				continue
			}
			if c.metadataTooLarge(deref(p.Metadata)) {
				result.ErrorCode = int16(protocol.OffsetMetadataTooLarge)
			}
			from := &kmsg.OffsetCommitRequestTopicPartition{
				Partition: p.Partition, Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: p.Metadata,
			}
			items = append(items, commitItem{topic: info.Name, topicID: info.ID, count: info.Partitions, from: from, code: &result.ErrorCode})
		}
	}
	return resp, items
}

// commitTxnOffsets writes the items' offsets within the producer's transaction and sets their codes.
func (s *shard) commitTxnOffsets(ev *coordinator.Event, req *kmsg.TxnOffsetCommitRequest, items []commitItem) {
	s.checkTxnItems(ev, req, items)
	refuseTooMany(ev, req.Group, items)
	records, added := make([]coordinator.Record, 0, len(items)), newPartitions{s: s, id: req.Group}
	for _, it := range items {
		if *it.code != 0 {
			continue
		}
		records = append(records, offsetRecord(req.Group, it.topic, it.from.Partition, &committedOffset{
			offset: it.from.Offset, leaderEpoch: it.from.LeaderEpoch, metadata: deref(it.from.Metadata),
			commitMs: ev.NowMs(), expireMs: noTimestamp, topicID: it.topicID, accounted: added.toNote(it, noTimestamp),
		}))
	}
	if len(records) == 0 {
		return
	}
	if err := ev.WriteTransactional(req.ProducerID, req.ProducerEpoch, records...); err != nil {
		setCodes(items, coordinator.AppendError(err))
		return
	}
	s.metrics.OffsetCommits.Add(int64(len(records)))
}

// checkTxnItems sets the error codes of the items if the group rejects the commit. Requests before
// v3 do not identify the member and are not checked.
func (s *shard) checkTxnItems(ev *coordinator.Event, req *kmsg.TxnOffsetCommitRequest, items []commitItem) {
	c := committer{memberID: req.MemberID, instanceID: req.InstanceID, epoch: req.Generation, transactional: true, version: commitMemberEpoch}
	if c.anonymous() {
		if err := s.admitCommit(req.Group, items); err != nil {
			setCodes(items, protocol.CodeOf(err))
		}
		return
	}
	s.checkItems(ev, req.Group, items, &c)
	if req.Version >= txnCommitTopicIDs {
		return
	}
	for _, it := range items {
		switch protocol.ErrorCode(*it.code) {
		case protocol.GroupIDNotFound, protocol.StaleMemberEpoch:
			*it.code = int16(protocol.IllegalGeneration)
		}
	}
}

// Ending describes the marker that ends a producer's transaction.
type Ending struct {
	ProducerID       int64
	ProducerEpoch    int16
	Commit           bool
	CoordinatorEpoch int32 // of the transaction's coordinator
	Version          int16 // transaction version under which the transaction ended
}

// bumpingTransactions is the first transaction version whose markers have a higher producer epoch
// than their records.
const bumpingTransactions = 2

// EndTransaction writes the marker that ends a producer's transaction on a partition of
// __consumer_offsets. The pending offsets are committed or discarded. done is called once, when the
// marker is durable or has failed.
func (c *Coordinator) EndTransaction(partition int32, e Ending, done func(protocol.ErrorCode)) {
	c.do(partition, func(ev *coordinator.Event, s *shard) {
		if e.Version >= bumpingTransactions && s.pending.open(e.ProducerID, e.ProducerEpoch) {
			// This is a late marker of the previous transaction (KIP-1228).
			ev.Answer(func(code protocol.ErrorCode) { done(firstError(code, protocol.InvalidProducerEpoch)) })
			return
		}
		err := ev.EndTransaction(e.ProducerID, e.ProducerEpoch, e.CoordinatorEpoch, e.Commit)
		ev.Answer(func(code protocol.ErrorCode) { done(firstError(code, coordinator.AppendError(err))) })
	}, done)
}

// firstError returns a if it is an error, and b otherwise.
func firstError(a, b protocol.ErrorCode) protocol.ErrorCode {
	if a != protocol.None {
		return a
	}
	return b
}
