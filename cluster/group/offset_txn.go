package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/protocol"
)

// Versions of TxnOffsetCommit at which its behaviour changes.
const (
	txnCommitAbortable = 4 // TRANSACTION_ABORTABLE may be answered
	txnCommitEnlists   = 5 // it adds the offsets to the transaction: the client has not done so (KIP-890)
)

// Enlistment asks the coordinator of a transaction about a partition of __consumer_offsets.
type Enlistment struct {
	TransactionalID string
	ProducerID      int64
	ProducerEpoch   int16
	Partition       int32
	// VerifyOnly asks whether the partition belongs to the transaction. Else it is added.
	VerifyOnly bool
}

// enlisting is a producer whose coordinator is being asked. If its transactions have no epochs of their own, a marker
// that comes meanwhile ends what the answer is about: nothing would end a transaction that begins after it.
type enlisting struct {
	users int
	ended bool
}

// enlist takes note that the producer's coordinator is asked; enlisted ends that.
func (s *shard) enlist(producerID int64) *enlisting {
	e := s.enlisting[producerID]
	if e == nil {
		if s.enlisting == nil {
			s.enlisting = make(map[int64]*enlisting)
		}
		e = new(enlisting)
		s.enlisting[producerID] = e
	}
	e.users++
	return e
}

func (s *shard) enlisted(producerID int64, e *enlisting) {
	if e.users--; e.users == 0 && s.enlisting[producerID] == e {
		delete(s.enlisting, producerID)
	}
}

// endEnlisting follows a marker of the producer.
func (s *shard) endEnlisting(producerID int64) {
	if e := s.enlisting[producerID]; e != nil {
		e.ended = true
		delete(s.enlisting, producerID)
	}
}

// TxnOffsetCommit handles TxnOffsetCommit v0-5: the offsets wait for the end of the producer's transaction. The first
// ones of a transaction on a partition wait until its coordinator knows of that.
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
	var asked *enlisting
	c.do(partition, func(ev *coordinator.Event, s *shard) {
		if s.pending.open(req.ProducerID, req.ProducerEpoch) {
			commit(ev, s)
			return
		}
		asked = s.enlist(req.ProducerID)
	}, fail)
	if asked == nil {
		return
	}
	c.cfg.Enlist(Enlistment{
		TransactionalID: req.TransactionalID, ProducerID: req.ProducerID, ProducerEpoch: req.ProducerEpoch,
		Partition: partition, VerifyOnly: req.Version < txnCommitEnlists,
	}, func(code protocol.ErrorCode) {
		c.resume(partition, func(ev *coordinator.Event, s *shard) {
			s.enlisted(req.ProducerID, asked)
			if code == protocol.None && asked.ended && req.Version < txnCommitEnlists {
				code = protocol.TransactionAbortable
			}
			if code == protocol.None {
				commit(ev, s)
				return
			}
			ev.Answer(func(protocol.ErrorCode) { fail(enlistCode(code, req.Version)) })
		}, fail)
	})
}

// enlistCode turns the code of a transaction coordinator into one that clients of the version know here.
func enlistCode(code protocol.ErrorCode, version int16) protocol.ErrorCode {
	switch code {
	case protocol.ProducerFenced:
		return protocol.InvalidProducerEpoch
	case protocol.TransactionAbortable:
		if version < txnCommitAbortable {
			return protocol.InvalidTxnState
		}
	case protocol.ConcurrentTransactions, protocol.NetworkException, protocol.CoordinatorNotAvailable, protocol.NotCoordinator:
		// It is the other coordinator that cannot answer now: this one will be right again.
		return protocol.CoordinatorLoadInProgress
	}
	return code
}

// txnCommitResponse lays out the response to req, in the request's order, and lists the partitions that exist.
func (c *Coordinator) txnCommitResponse(req *kmsg.TxnOffsetCommitRequest) (*kmsg.TxnOffsetCommitResponse, []commitItem) {
	resp := kmsg.NewPtrTxnOffsetCommitResponse()
	resp.Topics = make([]kmsg.TxnOffsetCommitResponseTopic, len(req.Topics))
	var items []commitItem
	for i := range req.Topics {
		t, out := &req.Topics[i], &resp.Topics[i]
		out.Topic = t.Topic
		out.Partitions = make([]kmsg.TxnOffsetCommitResponseTopicPartition, len(t.Partitions))
		info, unknown := c.resolve(false, t.Topic, [16]byte{})
		for j, p := range t.Partitions {
			result := &out.Partitions[j]
			result.Partition = p.Partition
			if unknown != protocol.None || p.Partition < 0 || p.Partition >= info.Partitions {
				result.ErrorCode = int16(protocol.UnknownTopicOrPartition)
				continue
			}
			if c.metadataTooLarge(deref(p.Metadata)) {
				result.ErrorCode = int16(protocol.OffsetMetadataTooLarge)
			}
			items = append(items, commitItem{topic: info.Name, topicID: info.ID, code: &result.ErrorCode, from: &kmsg.OffsetCommitRequestTopicPartition{
				Partition: p.Partition, Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: p.Metadata,
			}})
		}
	}
	return resp, items
}

// commitTxnOffsets writes the items' offsets within the producer's transaction and sets their codes.
func (s *shard) commitTxnOffsets(ev *coordinator.Event, req *kmsg.TxnOffsetCommitRequest, items []commitItem) {
	s.checkTxnItems(ev, req, items)
	refuseTooMany(ev, req.Group, items)
	records := make([]coordinator.Record, 0, len(items))
	for _, it := range items {
		if *it.code != 0 {
			continue
		}
		records = append(records, offsetRecord(req.Group, it.topic, it.from.Partition, &committedOffset{
			offset: it.from.Offset, leaderEpoch: it.from.LeaderEpoch, metadata: deref(it.from.Metadata),
			commitMs: ev.NowMs(), expireMs: noTimestamp, topicID: it.topicID,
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

// checkTxnItems sets the codes of the items that the group does not accept. Clients before version 3 do not say who they
// are.
func (s *shard) checkTxnItems(ev *coordinator.Event, req *kmsg.TxnOffsetCommitRequest, items []commitItem) {
	c := committer{memberID: req.MemberID, instanceID: req.InstanceID, epoch: req.Generation, transactional: true, version: commitMemberEpoch}
	if c.anonymous() {
		return
	}
	s.checkItems(ev, req.Group, items, &c)
	for _, it := range items {
		switch protocol.ErrorCode(*it.code) {
		case protocol.GroupIDNotFound, protocol.StaleMemberEpoch:
			*it.code = int16(protocol.IllegalGeneration)
		}
	}
}

// Ending says how a producer's transaction ends.
type Ending struct {
	ProducerID       int64
	ProducerEpoch    int16
	Commit           bool
	CoordinatorEpoch int32 // of the transaction's coordinator
	Version          int16 // of transactions, by which the end was decided
}

// bumpingTransactions is the first version of transactions whose markers have a later epoch than their records.
const bumpingTransactions = 2

// EndTransaction writes the marker that ends a producer's transaction on a partition of __consumer_offsets: its offsets
// are committed, or gone. done is called once, when the marker is durable or refused.
func (c *Coordinator) EndTransaction(partition int32, e Ending, done func(protocol.ErrorCode)) {
	c.do(partition, func(ev *coordinator.Event, s *shard) {
		if e.Version >= bumpingTransactions && s.pending.open(e.ProducerID, e.ProducerEpoch) {
			// It is the marker of the transaction before (KIP-1228).
			ev.Answer(func(code protocol.ErrorCode) { done(either(code, protocol.InvalidProducerEpoch)) })
			return
		}
		err := ev.EndTransaction(e.ProducerID, e.ProducerEpoch, e.CoordinatorEpoch, e.Commit)
		ev.Answer(func(code protocol.ErrorCode) { done(either(code, coordinator.AppendError(err))) })
	}, done)
}

// either is the first of two codes that is an error.
func either(a, b protocol.ErrorCode) protocol.ErrorCode {
	if a != protocol.None {
		return a
	}
	return b
}
