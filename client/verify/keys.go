package verify

import (
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"math"
)

// maxKeys limits the versions that one pass remembers. Each takes about 50 bytes.
const maxKeys = 1 << 20

// version is a record of a key. After the compared range, its side counts as both.
type version struct {
	offset           int64
	side             side
	expiredTombstone bool
}

// versions has one version for each hash of a key.
type versions map[uint64]version

// txn identifies an open transaction.
type txn struct {
	producer int64
	log      side
}

// keys follows each key from its first one-sided record on, if its hash is in [firstHash, lastHash]. It lowers lastHash to
// keep its size within the limit.
type keys struct {
	firstHash, lastHash uint64
	size, limit         int
	committed           versions         // the last committed record of each key
	pending             map[txn]versions // the last record of each key in each open transaction
}

func newKeys(firstHash uint64, limit int) *keys {
	return &keys{firstHash: firstHash, lastHash: math.MaxUint64, limit: limit, committed: versions{}, pending: map[txn]versions{}}
}

func hash(key []byte) uint64 {
	sum := sha256.Sum256(key)
	return binary.BigEndian.Uint64(sum[:])
}

func (k *keys) empty() bool { return k.size == 0 }

// add applies a record or marker. log is both in the compared range; after it, each log has its own transactions.
func (k *keys) add(r *record, v version, log side) {
	t := txn{r.batch.ProducerID(), log}
	if marker, ok := r.batch.TxnMarker(); ok {
		k.end(txn{t.producer, both}, marker.Commit, log)
		k.end(t, marker.Commit, log)
	}
	h := hash(r.Key)
	_, followed := k.committed[h]
	if r.batch.IsControl() || r.Key == nil || h < k.firstHash || h > k.lastHash || !followed && v.side == both {
		return
	}
	if r.batch.IsTransactional() {
		if k.pending[t] == nil {
			k.pending[t] = versions{}
		}
		k.raise(k.pending[t], h, v)
		v = version{offset: -1, side: both} // only follow the key
	}
	k.raise(k.committed, h, v)
	for k.size > k.limit && k.lastHash > k.firstHash {
		k.halve()
	}
}

// raise stores a version, unless a later one is stored.
func (k *keys) raise(in versions, h uint64, v version) {
	old, found := in[h]
	if !found {
		k.size++
	}
	if !found || v.offset > old.offset {
		in[h] = v
	}
}

// end applies a marker to the records that its log has. A log that lacks a record may also lack that record's own marker.
func (k *keys) end(t txn, commit bool, log side) {
	for h, v := range k.pending[t] {
		if log != both && v.side == log.other() {
			continue
		}
		if commit {
			k.raise(k.committed, h, v)
		}
		k.size--
		delete(k.pending[t], h)
	}
	if len(k.pending[t]) == 0 {
		delete(k.pending, t)
	}
}

// excuseOpen accepts the one-sided records of open transactions.
func (k *keys) excuseOpen() {
	for _, open := range k.pending {
		for h, v := range open {
			open[h] = version{offset: v.offset, side: both}
		}
	}
}

// halve leaves the upper half of the hashes to a later pass.
func (k *keys) halve() {
	k.lastHash = k.firstHash + (k.lastHash-k.firstHash)/2
	later := func(h uint64, _ version) bool { return h > k.lastHash }
	maps.DeleteFunc(k.committed, later)
	k.size = len(k.committed)
	for _, open := range k.pending {
		maps.DeleteFunc(open, later)
		k.size += len(open)
	}
}

// oneSided returns the one-sided records that no later record or abort marker explains.
func (k *keys) oneSided() versions {
	found := versions{}
	for h, v := range k.committed {
		if v.side != both {
			found[h] = v
		}
	}
	for _, open := range k.pending {
		for h, v := range open {
			if v.side != both {
				found[h] = version{offset: v.offset, side: v.side} // nothing expires in an open transaction
			}
		}
	}
	return found
}
