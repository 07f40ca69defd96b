package sim

import (
	"cmp"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// producer sends values one at a time to one partition. It is either idempotent with acks=all, or not
// idempotent with acks=1.
type producer struct {
	*client
	to       partition
	all      bool
	producer int64 // producer id, -1 until it has one
	number   int
	first    int32 // first sequence number
	// pace replaces world.pace unless it is 0.
	pace    time.Duration
	stopped bool
	early   bool              // it has begun while its partition was a mirror
	acked   []acknowledgement // with acks=1
}

func (w *world) produce(to partition, all bool) *producer {
	p := &producer{client: w.newClient("producer"), to: to, all: all, producer: -1}
	p.writes = true
	if w.shape.NearLimits {
		p.first = math.MaxInt32 - w.rand.Int32N(20)
	}
	if all {
		p.begin()
	} else {
		p.next()
	}
	return p
}

// begin gets a producer id.
func (p *producer) begin() {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.Version, req.ProducerID, req.ProducerEpoch = 4, -1, -1
	p.send(p.anyNode(), req, func(r kmsg.Response) {
		if r == nil || r.(*kmsg.InitProducerIDResponse).ErrorCode != 0 {
			p.again(p.begin)
			return
		}
		p.producer = r.(*kmsg.InitProducerIDResponse).ProducerID
		p.w.history.producerID(p.producer)
		p.next()
	})
}

// next sends the next value.
func (p *producer) next() {
	if p.w.healing || p.stopped {
		p.idle = true
		return
	}
	p.number++
	p.w.AfterFunc(p.w.upTo(cmp.Or(p.pace, p.w.pace)), p.sendValue)
}

func (p *producer) sendValue() {
	value := fmt.Sprintf("%d/%d", p.id, p.number)
	cfg := recordbatch.BuilderConfig{}
	if p.all {
		cfg.Producer = &recordbatch.Producer{ID: p.producer, BaseSequence: recordbatch.AddSequence(p.first, int32(p.number-1))}
	}
	req := produceRequest(p.to, p.w.batch(cfg, nil, []byte(value)), nil)
	if !p.all {
		req.Acks = 1
	}
	var node, replacedIn int32
	p.ask(p.to, func(l leader) kmsg.Request {
		node, replacedIn = l.node, p.w.replacedIn(p.to, l.node)
		return req
	}, func(r kmsg.Response) {
		before := len(p.acked)
		if p.answered(value, r); len(p.acked) > before && replacedIn >= 0 && replacedIn == p.w.replacedIn(p.to, node) {
			p.w.failf("%s: node %d acknowledges %s, which was sent when another node led in epoch %d", p.to, node, value, replacedIn)
		}
	})
}

// answered handles the response for a value. An idempotent producer retries until the value is
// acknowledged.
func (p *producer) answered(value string, r kmsg.Response) {
	code := protocol.RequestTimedOut
	var offset int64
	moved := false
	if r != nil {
		a := r.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
		code, offset = protocol.ErrorCode(a.ErrorCode), a.BaseOffset
		moved = code == protocol.NotLeaderOrFollower && p.follow(p.to, leader{a.CurrentLeader.LeaderID, a.CurrentLeader.LeaderEpoch})
	}
	p.w.note("client %d: %s to %s: %s at %d", p.id, value, p.to, code, offset)
	switch code {
	case protocol.None:
		if p.all {
			p.w.history.ack(p.to, offset, value)
		} else {
			p.acked = append(p.acked, acknowledgement{offset, value})
		}
		p.next()
		return
	case protocol.RequestTimedOut, protocol.NotLeaderOrFollower, protocol.NotEnoughReplicasAfterAppend, protocol.KafkaStorageError,
		protocol.FencedLeaderEpoch, protocol.UnknownTopicOrPartition, protocol.NotEnoughReplicas:
		if !moved {
			delete(p.leaders, p.to)
		}
	default:
		if code != protocol.PolicyViolation || !p.early {
			p.w.failf("%s: %s is refused: %s", p.to, value, code)
		}
		delete(p.leaders, p.to)
	}
	if !p.all {
		p.next() // the value may or may not have been written
		return
	}
	if moved {
		p.sendValue()
		return
	}
	p.again(p.sendValue)
}

// batch builds a batch of one record.
func (w *world) batch(cfg recordbatch.BuilderConfig, key, value []byte) recordbatch.Batch {
	cfg.PartitionLeaderEpoch = -1
	b := recordbatch.NewBuilder(cfg)
	b.Append(w.Now().UnixMilli(), key, value)
	batch, err := b.Build()
	if err != nil {
		w.failf("%w", err)
	}
	return batch
}

// produceRequest builds an acks=all request for a batch. transactionalID is nil outside a transaction.
func produceRequest(to partition, batch recordbatch.Batch, transactionalID *string) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis, req.TransactionID = 12, -1, 1000, transactionalID
	t := kmsg.NewProduceRequestTopic()
	t.Topic = to.topic
	p := kmsg.NewProduceRequestTopicPartition()
	p.Partition, p.Records = to.index, batch
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	return req
}
