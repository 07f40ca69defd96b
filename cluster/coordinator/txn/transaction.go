package txn

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"kserver/engine"
	"kserver/internal/planted"
)

// TopicName is the internal topic that holds the state of transactional ids.
const TopicName = "__transaction_state"

// State is the state of a transactional id. The numbers are the values stored in the records.
type State int8

// The states that are stored. Kafka's Dead and PrepareEpochFence exist in its memory only.
const (
	Empty          State = 0 // has a producer and no transaction yet
	Ongoing        State = 1 // partitions have been added to the transaction
	PrepareCommit  State = 2 // the commit is decided, but some partitions have no marker yet
	PrepareAbort   State = 3 // the abort is decided, but some partitions have no marker yet
	CompleteCommit State = 4
	CompleteAbort  State = 5
)

var stateNames = [...]string{"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort"}

// String is Kafka's name of the state, as ListTransactions shows it.
func (s State) String() string {
	if s < 0 || int(s) >= len(stateNames) {
		return "State" + strconv.Itoa(int(s))
	}
	return stateNames[s]
}

// preparing reports whether markers are being written.
func (s State) preparing() bool { return s == PrepareCommit || s == PrepareAbort }

// The values for "no producer id" and "no epoch".
const (
	noProducerID = -1
	noEpoch      = -1
)

// lastClientEpoch is the highest epoch that a producer gets; fencingEpoch is reserved for fencing it.
// No transaction begins in fencingEpoch, but a log from an earlier kserver version may contain one.
const (
	lastClientEpoch = fencingEpoch - 1
	fencingEpoch    = math.MaxInt16
)

// Levels of the transaction.version feature.
const (
	versionRecords = 1 // records of __transaction_state with tagged fields
	versionBumps   = 2 // each transaction has an epoch of its own (KIP-890)
)

// transaction is the stored state of a transactional id. A transition makes a copy; the value in the
// shard is never changed in place.
type transaction struct {
	producerID int64
	// previousProducerID is the producer id before the last transition. It identifies the retry of a
	// request that arrived when the epochs were exhausted.
	previousProducerID int64
	// nextProducerID replaces producerID once the markers are written. It is -1 unless the epochs are
	// exhausted.
	nextProducerID int64
	epoch          int16
	// lastEpoch is the same producer's previous epoch. It is -1 if the previous epoch belonged to
	// another producer, which must stay fenced.
	lastEpoch int16
	// version is the transaction version that the client used last.
	version   int16
	state     State
	timeoutMs int32
	// owner is a hash of the user that last sent InitProducerId, or 0 if none has or that is not known.
	// It decides which ids expire early.
	owner uint32
	// foreign is the id's last commit on the cluster from which it has moved here, or nil.
	foreign *foreignCommit
	// partitions lists the partitions of the transaction, sorted.
	partitions []engine.TopicPartition
	startMs    int64 // start time of the transaction, -1 in Empty
	updateMs   int64 // time of the last transition
}

// newTransaction returns the first state of a transactional id.
func newTransaction(producerID int64, timeoutMs int32, nowMs int64) *transaction {
	return &transaction{
		producerID: producerID, previousProducerID: noProducerID, nextProducerID: noProducerID, lastEpoch: noEpoch,
		timeoutMs: timeoutMs, startMs: noTime, updateMs: nowMs,
	}
}

// to returns a copy of t in another state.
func (t *transaction) to(state State, nowMs int64) *transaction {
	next := *t
	next.previousProducerID = t.producerID
	next.state, next.updateMs = state, nowMs
	return &next
}

// isNextProducerID reports whether id is the next producer id: the producer already has it, but markers are
// still being written with the old id.
func (t *transaction) isNextProducerID(id int64) bool {
	return t != nil && t.state.preparing() && t.nextProducerID != noProducerID && id == t.nextProducerID
}

// exhausted reports whether the producer id has reached its last epoch.
func (t *transaction) exhausted() bool { return t.epoch >= lastClientEpoch }

// fence returns the state for an abort that the coordinator decides. The new state fences the producer
// that has the current epoch.
func (t *transaction) fence(version int16, nowMs int64) *transaction {
	next := t.to(prepared(planted.Is(planted.FencedCommits)), nowMs)
	next.version, next.lastEpoch = version, noEpoch
	if version >= versionBumps { // the producer may then request the new epoch, as it does after its own EndTxn
		next.lastEpoch = t.epoch
	}
	next.raiseEpoch()
	return next
}

// raiseEpoch bumps the epoch for the transaction's markers. fencingEpoch cannot be bumped, so the
// markers keep it and use transaction version 0, where partitions accept an unchanged epoch.
func (t *transaction) raiseEpoch() {
	if t.epoch == fencingEpoch {
		t.version = 0
		return
	}
	t.epoch++
}

// complete returns the state after the last marker is written.
func (t *transaction) complete(nowMs int64) *transaction {
	state := CompleteCommit
	if t.state == PrepareAbort {
		state = CompleteAbort
	}
	next := t.to(state, nowMs)
	next.partitions = nil
	if t.nextProducerID != noProducerID {
		next.producerID, next.epoch, next.nextProducerID = t.nextProducerID, 0, noProducerID
	}
	return next
}

// timedOut reports whether the transaction has been open for longer than its timeout. A start time in
// the future comes from another coordinator's clock; the timeout then counts from loadedMs, when this
// coordinator took over.
func (t *transaction) timedOut(nowMs, loadedMs int64) bool {
	start := t.startMs
	if start > nowMs {
		start = loadedMs
	}
	return t.state == Ongoing && start+int64(t.timeoutMs) < nowMs
}

// comparePartitions orders by topic, then by number.
func comparePartitions(a, b engine.TopicPartition) int {
	return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// has reports whether the partition belongs to the transaction.
func (t *transaction) has(tp engine.TopicPartition) bool {
	_, found := slices.BinarySearchFunc(t.partitions, tp, comparePartitions)
	return found
}

// with returns the sorted union of list and more. It does not change its arguments.
func with(list, more []engine.TopicPartition) []engine.TopicPartition {
	out := slices.Concat(list, more)
	slices.SortFunc(out, comparePartitions)
	return slices.Compact(out)
}

// without returns list without the partitions in gone. It keeps the order and does not change its
// arguments.
func without(list, gone []engine.TopicPartition) []engine.TopicPartition {
	out := make([]engine.TopicPartition, 0, len(list))
	gone = with(nil, gone)
	for _, tp := range list {
		if _, found := slices.BinarySearchFunc(gone, tp, comparePartitions); !found {
			out = append(out, tp)
		}
	}
	return out
}
