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

// State is where a transactional id is in its life. The numbers are those of the records.
type State int8

// The states that are stored. Kafka's Dead and PrepareEpochFence exist in its memory only.
const (
	Empty          State = 0 // has a producer and no transaction yet
	Ongoing        State = 1 // partitions belong to a transaction
	PrepareCommit  State = 2 // is committed, and some partitions have no marker yet
	PrepareAbort   State = 3 // is aborted, and some partitions have no marker yet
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

// What stands for no producer id and no epoch.
const (
	noProducerID = -1
	noEpoch      = -1
)

// lastClientEpoch is the last epoch that a producer gets, and fencingEpoch is left to fence it. No
// transaction begins in fencingEpoch, but the log may hold one that an earlier version let begin.
const (
	lastClientEpoch = fencingEpoch - 1
	fencingEpoch    = math.MaxInt16
)

// Versions of transactions, as transaction.version finalizes them.
const (
	versionRecords = 1 // records of __transaction_state with tagged fields
	versionBumps   = 2 // each transaction has an epoch of its own (KIP-890)
)

// transaction is what is stored of a transactional id. A transition makes a copy: what stands in the
// state is never changed in place.
type transaction struct {
	producerID int64
	// previousProducerID is that before the last transition. It shows the retry of a request that
	// came when epochs were used up.
	previousProducerID int64
	// nextProducerID replaces producerID when the markers are written; -1 unless the epochs are used up.
	nextProducerID int64
	epoch          int16
	// lastEpoch is the epoch that the same producer had before, or -1 if another producer had it, which must
	// not come back.
	lastEpoch int16
	// version is the version of transactions by which the client spoke last.
	version   int16
	state     State
	timeoutMs int32
	// partitions belong to the transaction, in order.
	partitions []engine.TopicPartition
	startMs    int64 // of the transaction, -1 in Empty
	updateMs   int64 // of the last transition
}

// to is a copy of t in another state.
func (t *transaction) to(state State, nowMs int64) *transaction {
	next := *t
	next.previousProducerID = t.producerID
	next.state, next.updateMs = state, nowMs
	return &next
}

// becomes reports whether id is about to be the producer's id: it has been told, and markers are still written
// with the one before.
func (t *transaction) becomes(id int64) bool {
	return t != nil && t.state.preparing() && t.nextProducerID != noProducerID && id == t.nextProducerID
}

// exhausted reports whether the producer has got the last epoch of its id.
func (t *transaction) exhausted() bool { return t.epoch >= lastClientEpoch }

// fence is an abort that the coordinator decides: the producer with the present epoch is fenced.
func (t *transaction) fence(version int16, nowMs int64) *transaction {
	next := t.to(prepared(planted.Is(planted.FencedCommits)), nowMs)
	next.version, next.lastEpoch = version, noEpoch
	if version >= versionBumps { // it may ask for the new epoch, as after an EndTxn of its own
		next.lastEpoch = t.epoch
	}
	next.raiseEpoch()
	return next
}

// raiseEpoch gives the markers of a transaction the next epoch. After fencingEpoch there is none:
// the markers then keep it, which partitions accept from version 0 of transactions.
func (t *transaction) raiseEpoch() {
	if t.epoch == fencingEpoch {
		t.version = 0
		return
	}
	t.epoch++
}

// complete is the transition after the last marker.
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

// timedOut reports whether the transaction has been open for longer than its producer wanted. A start that is still to
// come was told by the clock of another coordinator: the time counts from when this one took over, at loadedMs.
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

// with merges partitions into a list that is in order, without changing it.
func with(list, more []engine.TopicPartition) []engine.TopicPartition {
	out := slices.Concat(list, more)
	slices.SortFunc(out, comparePartitions)
	return slices.Compact(out)
}

// without takes partitions out of a list that is in order, as with puts them in.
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
