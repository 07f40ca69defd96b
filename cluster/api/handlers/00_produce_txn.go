package handlers

import (
	"kserver/cluster/coordinator/txn"
	"kserver/engine"
	"kserver/engine/producer"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// A batch that starts a transaction on a partition waits until the transaction coordinator knows of
// the partition. Otherwise no marker would ever end the transaction there (KIP-890). Up to version 11
// the client adds the partition to the transaction, and the broker only verifies that; from version
// 12 the broker adds it. Later batches of the transaction need no check.
//
//	loop: ErrTxnNotVerified -> worker: addPartitionsToTxn -> any goroutine: the coordinator's answer -> worker: append -> loop

// Versions at which Produce changes for transactions.
const (
	produceAbortable      = 11 // the response may contain TRANSACTION_ABORTABLE
	produceAddsPartitions = 12 // the broker adds partitions to the transaction
)

// position is the position of a partition in a request.
type position struct{ topic, partition int }

// txnStart is a partition on which the request starts a transaction.
type txnStart struct {
	guard *producer.TxnGuard
	err   *protocol.Error // from the coordinator; nil if the partition belongs to the transaction
}

// txnOptions sets the transaction checks of an append. Up to version 11 only, the append must guard
// against a marker that arrives after the coordinator's response. Newer clients use a new epoch for
// each transaction: a batch that follows its own transaction's marker is rejected by its epoch, and
// the previous transaction's marker may legitimately still be in flight.
func (d *delayedProduce) txnOptions(where position, o *engine.AppendOptions) {
	e := d.txnStarts[where]
	if d.req.Version >= produceAddsPartitions {
		o.CheckTxn = e == nil
		return
	}
	o.CheckTxn = d.b.Live.Current().Txns.Verify
	if e != nil {
		o.TxnGuard = e.guard
	}
}

// addPartitionsToTxn asks the coordinator to add or verify all remaining partitions on which the
// request starts a transaction, and then resumes the appends. It may block on the disk.
func (d *delayedProduce) addPartitionsToTxn() {
	a := txn.Addition{TransactionalID: string(d.req.TransactionID), ProducerID: recordbatch.NoProducerID, Broker: true}
	var places []position
	several := false
	d.txnStarts = make(map[position]*txnStart)
	for i := max(len(d.resp.Topics)-1, 0); i < len(d.req.Topics); i++ {
		rt := &d.req.Topics[i]
		topic, err := d.topic(rt)
		if err != nil {
			continue // the append reports the error
		}
		first := 0
		if i < len(d.resp.Topics) {
			first = len(d.resp.Topics[i].Partitions)
		}
		for j := first; j < len(rt.Partitions); j++ {
			p, err := topic.Partition(rt.Partitions[j].Index)
			if err != nil || !p.Leadership().IsLeader {
				continue
			}
			batch, _, berr := recordbatch.Next(rt.Partitions[j].Records)
			if berr != nil || !batch.IsTransactional() {
				continue
			}
			guard, gerr := p.Log().GuardTxn(batch)
			if gerr != nil || guard == nil {
				continue
			}
			several = several || len(places) > 0 && (a.ProducerID != batch.ProducerID() || a.ProducerEpoch != batch.ProducerEpoch())
			a.ProducerID, a.ProducerEpoch = batch.ProducerID(), batch.ProducerEpoch()
			a.Partitions = append(a.Partitions, p.TopicPartition())
			places = append(places, position{i, j})
			d.txnStarts[position{i, j}] = &txnStart{guard: guard}
		}
	}
	record := func(codes []protocol.ErrorCode) {
		for i, where := range places {
			d.txnStarts[where].err = addPartitionsError(codes[i], d.req.Version)
		}
		d.resume()
	}
	switch {
	case len(places) == 0:
		d.resume()
	case several:
		for _, where := range places {
			d.txnStarts[where].err = errSeveralProducers
		}
		d.resume()
	default:
		d.b.TxnRouter.AddPartitions(a, d.req.Version < produceAddsPartitions, record)
	}
}

var (
	errSeveralProducers = protocol.Errorf(protocol.InvalidProducerIDMapping, "Transactional records contained more than one producer ID")
	errNotInTransaction = protocol.Errorf(protocol.InvalidTxnState, "Partition was not added to the transaction")
	// errNoTransactionalID is for transactional records in a request that names no transactional id.
	errNoTransactionalID = protocol.Errorf(protocol.TransactionalIDAuthorizationFailed,
		"%s", protocol.TransactionalIDAuthorizationFailed.Message())
)

// addPartitionsError maps a coordinator's error code to one that producers of the given version understand,
// and that is retriable if a retry can help.
func addPartitionsError(code protocol.ErrorCode, version int16) *protocol.Error {
	switch code {
	case protocol.None:
		return nil
	case protocol.ProducerFenced:
		code = protocol.InvalidProducerEpoch
	case protocol.InvalidTxnState, protocol.ClusterAuthorizationFailed:
		return errNotInTransaction
	case protocol.TransactionAbortable:
		if version < produceAbortable {
			return errNotInTransaction
		}
	case protocol.ConcurrentTransactions:
		if version < produceAddsPartitions {
			return errUnverified(code)
		}
	case protocol.NetworkException, protocol.CoordinatorLoadInProgress, protocol.CoordinatorNotAvailable, protocol.NotCoordinator,
		protocol.OperationNotAttempted:
		return errUnverified(code)
	}
	return &protocol.Error{Code: code}
}

// errUnverified returns an error that makes a producer retry without refreshing its metadata.
func errUnverified(code protocol.ErrorCode) *protocol.Error {
	return protocol.Errorf(protocol.NotEnoughReplicas,
		"Unable to verify the partition has been added to the transaction. Underlying error: %s", code)
}

// transactional reports whether the records of a partition belong to a transaction.
func transactional(records []byte) bool {
	batch, _, err := recordbatch.Next(records)
	return err == nil && batch.IsTransactional()
}
