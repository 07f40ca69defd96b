package sim

import (
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	promises "kserver/internal/testkit/history"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

const (
	// txnTopic is the topic that transactions write to.
	txnTopic = "x"
	// txnTimeoutMs is the transaction timeout, after which the coordinator aborts a transaction.
	txnTimeoutMs = 8000
	// writesAtMost is the maximum number of values in one transaction.
	writesAtMost = 4
	// offsetTopic is the topic whose group offset a transaction commits.
	offsetTopic = topicName
)

// transactor runs one transaction after another. Each writes values to some partitions, may commit a
// group offset, and then commits or aborts. Sometimes the client dies in the middle and restarts with
// the same transactional id, while its last request may still be in flight.
type transactor struct {
	*client
	id    string // transactional id
	topic string // txnTopic or compactedTopic
	// old selects transaction version 1: the client adds each partition explicitly, and all its
	// transactions share one epoch. Such a client restarts when a response is lost, because the
	// request could still arrive after the transaction has ended.
	old      bool
	added    map[partition]bool // partitions added to the current transaction
	producer int64
	epoch    int16
	sequence map[partition]int32 // of the next value, since the epoch began
	number   int                 // number of the current transaction
	lives    int                 // restart count; responses to an earlier life are ignored
	txn      promises.Txn
	moves    bool // the transaction commits its own number as the group's offset
	// offset is the last offset known to be committed. The group may instead have an offset in maybe,
	// from a transaction with an unknown outcome.
	offset int64
	maybe  map[int64]bool
}

func (w *world) transact(topic string, old bool) *transactor {
	c := w.newClient("transactional producer")
	c.writes = true
	t := &transactor{client: c, id: transactionalID(w.transactors), topic: topic, old: old, maybe: map[int64]bool{}}
	w.transactors++
	t.begin()
	return t
}

// to sends a request to a coordinator. The request is built immediately, because the client may
// restart before the coordinator is found. After a restart, done is not called.
func (t *transactor) to(kind coordinator.KeyType, key string, request func() kmsg.Request, done func(kmsg.Response)) {
	life, req := t.lives, request()
	t.askCoordinator(kind, key, func() kmsg.Request { return req }, func(r kmsg.Response) {
		if t.lives == life {
			done(r)
		}
	})
}

// judge classifies an error code: the request succeeded (served), the transaction cannot continue
// (over), or the request can be retried (neither). Any other code fails the simulation.
func (t *transactor) judge(what string, code protocol.ErrorCode) (served, over bool) {
	t.w.note("client %d: %s of transaction %d: %s", t.client.id, what, t.number, code)
	switch code {
	case protocol.None:
		return true, false
	case protocol.RequestTimedOut, protocol.CoordinatorNotAvailable, protocol.NotCoordinator, protocol.CoordinatorLoadInProgress,
		protocol.ConcurrentTransactions, protocol.NotLeaderOrFollower, protocol.NotEnoughReplicasAfterAppend, protocol.NotEnoughReplicas,
		protocol.KafkaStorageError, protocol.FencedLeaderEpoch, protocol.UnknownTopicOrPartition:
		return false, false
	case protocol.InvalidProducerEpoch, protocol.ProducerFenced, protocol.TransactionAbortable:
		return false, true // it took longer than its timeout
	}
	t.w.failf("%s: %s of transaction %d is refused: %s", t.id, what, t.number, code)
	return false, false
}

// begin sends InitProducerId, which also ends any transaction that the previous life left open.
func (t *transactor) begin() {
	t.to(coordinator.KeyTransaction, t.id, func() kmsg.Request {
		req := kmsg.NewPtrInitProducerIDRequest()
		req.Version, req.TransactionalID, req.TransactionTimeoutMillis = 5, &t.id, txnTimeoutMs
		req.ProducerID, req.ProducerEpoch = -1, -1
		return req
	}, func(r kmsg.Response) {
		code := protocol.RequestTimedOut
		if r != nil {
			code = protocol.ErrorCode(r.(*kmsg.InitProducerIDResponse).ErrorCode)
		}
		if served, over := t.judge("begin", code); !served {
			if over {
				t.w.failf("%s: InitProducerId is fenced, although no other client uses this transactional id", t.id)
			}
			t.lose(coordinator.KeyTransaction, t.id)
			t.again(t.begin)
			return
		}
		t.is(r.(*kmsg.InitProducerIDResponse).ProducerID, r.(*kmsg.InitProducerIDResponse).ProducerEpoch)
		t.next()
	})
}

// is sets the producer id and epoch for the next transaction.
func (t *transactor) is(producer int64, epoch int16) {
	t.producer, t.epoch, t.sequence = producer, epoch, map[partition]int32{}
}

// next begins a transaction.
func (t *transactor) next() {
	if t.w.healing {
		t.checkOffset()
		return
	}
	t.number++
	t.txn = promises.Txn{Producer: t.id, Outcome: promises.Aborted} // until the client asks to commit
	t.moves, t.added = t.w.chance(0.5), map[partition]bool{}
	t.w.checks.moved[fmt.Sprint(t.id, "/", t.number)] = t.moves
	t.w.AfterFunc(t.w.upTo(t.w.pace), t.step)
}

// goOn takes the next step, sometimes after a pause that may exceed the transaction timeout. Such a
// pause is more likely in the last epoch of a producer id.
func (t *transactor) goOn() {
	const timeout = txnTimeoutMs * time.Millisecond
	switch {
	case t.w.healing:
		t.step()
	case t.epoch == math.MaxInt16-1 && t.w.chance(0.4):
		t.w.AfterFunc(timeout+t.w.upTo(timeout/2), t.step)
	case t.w.chance(t.w.slowTxns):
		t.w.AfterFunc(t.w.upTo(timeout*3/2), t.step)
	default:
		t.step()
	}
}

// giveUp ends a transaction that cannot go on. A client of version 2 may abort it and keep its producer id.
func (t *transactor) giveUp() {
	if t.old || t.w.chance(0.3) {
		t.die()
		return
	}
	t.end(false)
}

// draw returns a random next record. The key range of the compacted topic moves forward, so that a
// deleted key eventually stays deleted.
func (t *transactor) draw(text string) (to partition, key, value []byte) {
	if t.topic == txnTopic {
		return partition{t.topic, int32(t.w.rand.IntN(partitions))}, nil, []byte(text)
	}
	return partition{t.topic, 0}, fmt.Append(nil, t.number/3+t.w.rand.IntN(4)), pick(t.w, []byte(text), nil)
}

// step writes the next value, or ends the transaction.
func (t *transactor) step() {
	n := len(t.txn.Writes)
	if n > 0 && (n == writesAtMost || t.w.chance(0.3)) {
		if t.moves {
			t.moveOffset()
		} else {
			t.end(t.w.chance(0.8))
		}
		return
	}
	to, key, value := t.draw(fmt.Sprintf("%s/%d/%d", t.id, t.number, n))
	t.txn.Writes = append(t.txn.Writes, promises.Record{Partition: promises.Partition{Topic: to.topic, Index: to.index}, Offset: -1, Value: string(value)})
	producer := &recordbatch.Producer{ID: t.producer, Epoch: t.epoch, BaseSequence: t.sequence[to]}
	batch := t.w.batch(recordbatch.BuilderConfig{Transactional: true, Producer: producer}, key, value)
	t.sequence[to]++
	if t.old && !t.added[to] {
		t.add(to, func() { t.write(to, batch) })
	} else {
		t.write(to, batch)
	}
	if t.w.chance(0.02) {
		t.die()
	}
}

// add adds a partition to the transaction, and then calls then.
func (t *transactor) add(to partition, then func()) {
	t.to(coordinator.KeyTransaction, t.id, func() kmsg.Request {
		req := kmsg.NewPtrAddPartitionsToTxnRequest()
		req.Version, req.TransactionalID, req.ProducerID, req.ProducerEpoch = 3, t.id, t.producer, t.epoch
		topic := kmsg.NewAddPartitionsToTxnRequestTopic()
		topic.Topic, topic.Partitions = to.topic, []int32{to.index}
		req.Topics = append(req.Topics, topic)
		return req
	}, func(r kmsg.Response) {
		if r == nil {
			t.die()
			return
		}
		t.addedTo(to, protocol.ErrorCode(r.(*kmsg.AddPartitionsToTxnResponse).Topics[0].Partitions[0].ErrorCode), then, func() { t.add(to, then) })
	})
}

// addOffsets adds the group's offsets to the transaction, and then calls then.
func (t *transactor) addOffsets(then func()) {
	t.to(coordinator.KeyTransaction, t.id, func() kmsg.Request {
		req := kmsg.NewPtrAddOffsetsToTxnRequest()
		req.Version, req.TransactionalID, req.Group, req.ProducerID, req.ProducerEpoch = 3, t.id, t.id, t.producer, t.epoch
		return req
	}, func(r kmsg.Response) {
		if r == nil {
			t.die()
			return
		}
		t.addedTo(partition{}, protocol.ErrorCode(r.(*kmsg.AddOffsetsToTxnResponse).ErrorCode), then, func() { t.addOffsets(then) })
	})
}

// addedTo handles the response for add and addOffsets.
func (t *transactor) addedTo(to partition, code protocol.ErrorCode, then, again func()) {
	switch served, over := t.judge("addition", code); {
	case served:
		t.added[to] = true
		then()
	case over:
		t.die()
	default:
		t.lose(coordinator.KeyTransaction, t.id)
		t.retry(again)
	}
}

// write sends a batch until it is acknowledged.
func (t *transactor) write(to partition, batch recordbatch.Batch) {
	life := t.lives
	t.ask(to, func(leader) kmsg.Request {
		req := produceRequest(to, batch, &t.id)
		if t.old {
			req.Version = 11
		}
		return req
	}, func(r kmsg.Response) {
		if t.lives != life {
			return
		}
		if r == nil && t.old {
			t.die()
			return
		}
		code := protocol.RequestTimedOut
		if r != nil {
			p := &r.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
			code = protocol.ErrorCode(p.ErrorCode)
			t.txn.Writes[len(t.txn.Writes)-1].Offset = p.BaseOffset
		}
		switch served, over := t.judge("write", code); {
		case served:
			t.goOn()
		case over:
			t.giveUp()
		default:
			delete(t.leaders, to)
			t.txn.Writes[len(t.txn.Writes)-1].Offset = -1
			t.again(func() {
				if t.lives == life {
					t.write(to, batch)
				}
			})
		}
	})
}

// moveOffset commits the transaction's number as the group's offset, as part of the transaction.
func (t *transactor) moveOffset() {
	if t.old && !t.added[partition{}] {
		t.addOffsets(t.moveOffset)
		return
	}
	t.to(coordinator.KeyGroup, t.id, func() kmsg.Request {
		req := kmsg.NewPtrTxnOffsetCommitRequest()
		req.Version, req.TransactionalID, req.Group, req.ProducerID, req.ProducerEpoch = 5, t.id, t.id, t.producer, t.epoch
		req.Generation = -1
		if t.old {
			req.Version = 4
		}
		topic, p := kmsg.NewTxnOffsetCommitRequestTopic(), kmsg.NewTxnOffsetCommitRequestTopicPartition()
		topic.Topic, p.Offset = offsetTopic, int64(t.number)
		topic.Partitions = append(topic.Partitions, p)
		req.Topics = append(req.Topics, topic)
		return req
	}, func(r kmsg.Response) {
		if r == nil && t.old {
			t.die()
			return
		}
		code := protocol.RequestTimedOut
		if r != nil {
			code = protocol.ErrorCode(r.(*kmsg.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
		}
		switch served, over := t.judge("offset", code); {
		case served:
			t.end(t.w.chance(0.8))
		case over:
			t.giveUp()
		default:
			t.lose(coordinator.KeyGroup, t.id)
			t.retry(t.moveOffset)
		}
	})
	if t.w.chance(0.02) {
		t.die()
	}
}

// retry calls f a little later, unless the client has died meanwhile.
func (t *transactor) retry(f func()) {
	life := t.lives
	t.again(func() {
		if t.lives == life {
			f()
		}
	})
}

// end commits or aborts the transaction, and retries until the coordinator responds.
func (t *transactor) end(commit bool) {
	if commit && t.txn.CommitAsked == 0 {
		t.txn.CommitAsked, t.txn.Outcome = int64(t.w.elapsed()), promises.Unknown
	}
	t.to(coordinator.KeyTransaction, t.id, func() kmsg.Request {
		req := kmsg.NewPtrEndTxnRequest()
		req.Version, req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = 5, t.id, t.producer, t.epoch, commit
		if t.old {
			req.Version = 4
		}
		return req
	}, func(r kmsg.Response) {
		if r == nil && t.old {
			t.die()
			return
		}
		code := protocol.RequestTimedOut
		if r != nil {
			code = protocol.ErrorCode(r.(*kmsg.EndTxnResponse).ErrorCode)
		}
		switch served, over := t.judge("end", code); {
		case served:
			if !t.old {
				t.is(r.(*kmsg.EndTxnResponse).ProducerID, r.(*kmsg.EndTxnResponse).ProducerEpoch)
			}
			if commit {
				t.txn.Outcome = promises.Committed
				t.w.counts.Transactions++
			}
			t.over()
			t.next()
		case over:
			t.die()
		default:
			t.lose(coordinator.KeyTransaction, t.id)
			t.retry(func() { t.end(commit) })
		}
	})
	if t.w.chance(0.02) {
		t.die()
	}
}

// over records the transaction's outcome, as far as the client knows it.
func (t *transactor) over() {
	if t.topic == txnTopic {
		t.w.promises.Txns = append(t.w.promises.Txns, t.txn)
	}
	if t.moves {
		switch t.txn.Outcome {
		case promises.Committed:
			t.offset = int64(t.number)
			clear(t.maybe)
		case promises.Unknown:
			t.maybe[int64(t.number)] = true
		}
	}
}

// die abandons the transaction and the requests in flight, and restarts the client.
func (t *transactor) die() {
	t.lives++
	t.over()
	t.w.note("client %d starts again after transaction %d", t.client.id, t.number)
	t.again(t.begin)
}

// checkOffset compares the offset of the group with what was committed.
func (t *transactor) checkOffset() {
	t.to(coordinator.KeyGroup, t.id, func() kmsg.Request {
		req := kmsg.NewPtrOffsetFetchRequest()
		req.Version, req.Group, req.RequireStable = 7, t.id, true
		topic := kmsg.NewOffsetFetchRequestTopic()
		topic.Topic, topic.Partitions = offsetTopic, []int32{0}
		req.Topics = append(req.Topics, topic)
		return req
	}, func(r kmsg.Response) {
		if r == nil || r.(*kmsg.OffsetFetchResponse).ErrorCode != 0 || r.(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0].ErrorCode != 0 {
			t.lose(coordinator.KeyGroup, t.id)
			t.again(t.checkOffset) // also for UNSTABLE_OFFSET_COMMIT: the markers are in flight
			return
		}
		got := max(0, r.(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0].Offset)
		if _, deposed := t.w.deposed(t.coordinators[coordinated{coordinator.KeyGroup, t.id}], t.id); deposed && got < t.offset {
			// As in Kafka, a coordinator that has not learned of its successor may return stale offsets.
			t.lose(coordinator.KeyGroup, t.id)
			t.again(t.checkOffset)
			return
		}
		if got != t.offset && !t.maybe[got] {
			t.w.failf("%s: its group has offset %d, but the last committed offset is %d", t.id, got, t.offset)
		}
		t.idle = true
	})
}
