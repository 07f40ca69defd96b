package txn

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/engine"
	"kserver/protocol"
)

// batchedAdd is the first version of AddPartitionsToTxn that brokers send, with several transactions.
const batchedAdd = 4

// AddPartitionsToTxn handles AddPartitionsToTxn v0-5. If one partition cannot be added, all partitions
// of that transaction fail.
func (c *Coordinator) AddPartitionsToTxn(req *kmsg.AddPartitionsToTxnRequest, reply func(*kmsg.AddPartitionsToTxnResponse)) {
	resp := kmsg.NewPtrAddPartitionsToTxnResponse()
	if req.Version < batchedAdd {
		a := Addition{TransactionalID: req.TransactionalID, ProducerID: req.ProducerID, ProducerEpoch: req.ProducerEpoch}
		for i := range req.Topics {
			a.Partitions = appendPartitions(a.Partitions, req.Topics[i].Topic, req.Topics[i].Partitions)
		}
		c.add(a, false, func(codes []protocol.ErrorCode) {
			for _, rt := range req.Topics {
				out := kmsg.AddPartitionsToTxnResponseTopic{Topic: rt.Topic}
				for i, p := range rt.Partitions {
					out.Partitions = append(out.Partitions, kmsg.AddPartitionsToTxnResponseTopicPartition{
						Partition: p, ErrorCode: int16(fencedBefore(req.Version, fencedVersion, codes[i])),
					})
				}
				resp.Topics, codes = append(resp.Topics, out), codes[len(rt.Partitions):]
			}
			reply(resp)
		})
		return
	}
	resp.Transactions = make([]kmsg.AddPartitionsToTxnResponseTransaction, len(req.Transactions))
	all := newGather(len(req.Transactions), func() { reply(resp) })
	for i := range req.Transactions {
		t, out := &req.Transactions[i], &resp.Transactions[i]
		out.TransactionalID = t.TransactionalID
		a := Addition{TransactionalID: t.TransactionalID, ProducerID: t.ProducerID, ProducerEpoch: t.ProducerEpoch, Broker: true}
		for j := range t.Topics {
			a.Partitions = appendPartitions(a.Partitions, t.Topics[j].Topic, t.Topics[j].Partitions)
		}
		c.add(a, t.VerifyOnly, func(codes []protocol.ErrorCode) {
			for _, rt := range t.Topics {
				topic := kmsg.AddPartitionsToTxnResponseTransactionTopic{Topic: rt.Topic}
				for j, p := range rt.Partitions {
					topic.Partitions = append(topic.Partitions, kmsg.AddPartitionsToTxnResponseTransactionTopicPartition{
						Partition: p, ErrorCode: int16(codes[j]),
					})
				}
				out.Topics, codes = append(out.Topics, topic), codes[len(rt.Partitions):]
			}
			all.done()
		})
	}
}

func appendPartitions(dst []engine.TopicPartition, topic string, partitions []int32) []engine.TopicPartition {
	for _, p := range partitions {
		dst = append(dst, engine.TopicPartition{Topic: topic, Partition: p})
	}
	return dst
}

// add handles one transaction of AddPartitionsToTxn, and replies with a code for each partition. Only
// brokers may name internal topics.
func (c *Coordinator) add(a Addition, verifyOnly bool, reply func([]protocol.ErrorCode)) {
	codes := make([]protocol.ErrorCode, len(a.Partitions))
	bad := false
	for i, tp := range a.Partitions {
		if !a.Broker && protocol.IsInternalTopic(tp.Topic) {
			codes[i], bad = protocol.TopicAuthorizationFailed, true
		} else if _, exists := c.cfg.Cluster.Leader(tp); !exists {
			codes[i], bad = protocol.UnknownTopicOrPartition, true
		}
	}
	switch {
	case bad:
		for i := range codes {
			if codes[i] == protocol.None {
				codes[i] = protocol.OperationNotAttempted
			}
		}
		reply(codes)
	case verifyOnly:
		c.Verify(a, reply)
	default:
		c.Add(a, func(code protocol.ErrorCode) {
			for i := range codes {
				codes[i] = code
			}
			reply(codes)
		})
	}
}

// AddOffsetsToTxn handles AddOffsetsToTxn v0-4: offsets is the partition of __consumer_offsets that holds the group.
func (c *Coordinator) AddOffsetsToTxn(req *kmsg.AddOffsetsToTxnRequest, offsets engine.TopicPartition, reply func(*kmsg.AddOffsetsToTxnResponse)) {
	a := Addition{
		TransactionalID: req.TransactionalID, ProducerID: req.ProducerID, ProducerEpoch: req.ProducerEpoch,
		Partitions: []engine.TopicPartition{offsets},
	}
	c.Add(a, func(code protocol.ErrorCode) {
		resp := kmsg.NewPtrAddOffsetsToTxnResponse()
		resp.ErrorCode = int16(fencedBefore(req.Version, fencedVersion, code))
		reply(resp)
	})
}
