package txn

import (
	"encoding/binary"

	"kserver/protocol"
)

// Flink commits its last transaction again whenever it restores a job. So that this works after a move, the promotion of a cluster
// link stores the source's last commit of each transactional id. The id gets a local producer id as usual, because the source's may
// be in use here. The source's only ever identifies the repeated EndTxn.

// ForeignCommit is the last transaction of a transactional id on another cluster, which has completed its commit.
type ForeignCommit struct {
	ID         string `json:"id"`
	ProducerID int64  `json:"producer_id"`
	// Epoch is the epoch that the other coordinator shows after the commit.
	Epoch int16 `json:"epoch"`
	// MayBump says that the other cluster has transaction version 2, with which a commit raises the epoch.
	MayBump   bool  `json:"may_bump,omitempty"`
	TimeoutMs int32 `json:"timeout_ms"`
	// Promotion must complete before the commit counts.
	Promotion Promotion `json:"promotion"`
}

// Promotion identifies one attempt to promote a link, by the revision that the attempt has given the link.
type Promotion struct {
	Link     [16]byte `json:"link"`
	Revision int64    `json:"revision"`
}

// promotionBytes is the size of an encoded Promotion.
const promotionBytes = 16 + 8

func (p Promotion) encode() []byte {
	return binary.BigEndian.AppendUint64(p.Link[:], uint64(p.Revision))
}

func decodePromotion(b []byte) Promotion {
	return Promotion{[16]byte(b), int64(binary.BigEndian.Uint64(b[16:]))}
}

// foreignCommit is the stored part of a ForeignCommit.
type foreignCommit struct {
	producer
	mayBump bool
	// promotion is zero in a record that 0.8.0 has stored. Such a commit counts without one.
	promotion Promotion
}

// foreignBytes is the size of an encoded foreignCommit, without its promotion.
const foreignBytes = 8 + 2 + 1

func (f *foreignCommit) encode() []byte {
	b := binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint64(nil, uint64(f.id)), uint16(f.epoch))
	if f.mayBump {
		return append(b, 1)
	}
	return append(b, 0)
}

func decodeForeign(b []byte) *foreignCommit {
	return &foreignCommit{producer: producer{int64(binary.BigEndian.Uint64(b)), int16(binary.BigEndian.Uint16(b[8:]))}, mayBump: b[10] != 0}
}

// StoreForeign stores a commit of another cluster, and leaves any local state of its transactional id as it is. A new id is refused with
// POLICY_VIOLATION from half of Config.MaxIDs on, so that it displaces no local one.
func (c *Coordinator) StoreForeign(f ForeignCommit, done func(protocol.ErrorCode)) {
	switch {
	case !validID(f.ID) || f.ProducerID < 0 || f.Epoch < 0 || f.Promotion == Promotion{}:
		done(protocol.InvalidRequest)
		return
	case c.cfg.Cluster.FeatureLevel() < versionRecords: // the record could not hold it
		done(protocol.UnsupportedVersion)
		return
	}
	c.decide(f.ID, noProducerID, func(t *transaction, freshID, nowMs int64) decision {
		if t == nil && c.metrics.IDs.Load() >= int64(c.cfg.MaxIDs/2) {
			return refused(protocol.PolicyViolation)
		}
		return storeForeign(t, f, freshID, nowMs)
	}, func(code protocol.ErrorCode, _ producer) { done(code) })
}

func storeForeign(t *transaction, f ForeignCommit, freshID, nowMs int64) decision {
	switch {
	case t != nil && t.state.preparing(): // another record would start its markers again
		return refused(protocol.ConcurrentTransactions)
	case t != nil && t.foreign.supersedes(f.Promotion): // a request that has been delayed
		return refused(protocol.ProducerFenced)
	case t == nil && (freshID == noProducerID || freshID == f.ProducerID):
		return anotherID
	case t == nil:
		t = newTransaction(freshID, f.TimeoutMs, nowMs)
	}
	next := *t
	next.foreign = &foreignCommit{producer{f.ProducerID, f.Epoch}, f.MayBump, f.Promotion}
	return decision{next: &next}
}

// supersedes reports whether f is from a later attempt to promote the same link.
func (f *foreignCommit) supersedes(p Promotion) bool {
	return f != nil && f.promotion.Link == p.Link && f.promotion.Revision > p.Revision
}

// counts reports whether the promotion of f has completed. Until then it may fail, and the producer may go on at the source.
func (f *foreignCommit) counts(cluster Cluster) bool {
	return f.promotion == Promotion{} || cluster.Promoted(f.promotion)
}

// isForeign reports whether p has the producer id of the other cluster. A local producer with the same id comes first.
func (t *transaction) isForeign(p producer) bool {
	return t != nil && t.foreign != nil && p.id == t.foreign.id &&
		p.id != t.producerID && p.id != t.previousProducerID && p.id != t.nextProducerID
}

// endAgain answers an EndTxn as the other cluster did when it was read. A later transaction is unknown here, and gets the error of an
// unknown producer: Flink takes PRODUCER_FENCED and INVALID_TXN_STATE for a lost transaction, and continues without its records.
func (f *foreignCommit) endAgain(p producer, commit bool, version int16) decision {
	committed := f.epoch
	if f.mayBump && version >= versionBumps {
		committed--
	}
	switch {
	case p.epoch > committed:
		return refused(protocol.InvalidProducerIDMapping)
	case p.epoch < committed:
		return refused(protocol.ProducerFenced)
	case !commit:
		return refused(protocol.InvalidTxnState)
	}
	return decision{producer: f.producer}
}
