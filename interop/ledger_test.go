package interop

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
)

// ledger records, for all members of a group, the current owner of each partition and the delivered
// records. A member records an assignment before it fetches, and a revocation before it releases the
// partitions. So two simultaneous owners mean that the coordinator assigned a partition twice. It is
// safe for concurrent use.
type ledger struct {
	mu         sync.Mutex
	owners     map[int32]string
	reading    map[int32]bool   // whether the owner has got a record since the assignment
	generation map[string]int32 // last known, by member
	changes    map[string]int   // assignments and revocations that named partitions, by member
	seen       map[int32]map[int64]int
	total      int
	conflicts  []string // two owners, or a record for a member that is not the owner
	wrong      []string
	notes      []string
}

func newLedger() *ledger {
	return &ledger{
		owners:     make(map[int32]string),
		reading:    make(map[int32]bool),
		generation: make(map[string]int32),
		changes:    make(map[string]int),
		seen:       make(map[int32]map[int64]int),
	}
}

// assigned records the partitions assigned to a member. generation is -1 if the library does not expose it.
func (l *ledger) assigned(member string, generation int32, partitions []int32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.generation[member] = generation
	if len(partitions) > 0 {
		l.changes[member]++
	}
	for _, p := range partitions {
		if owner, taken := l.owners[p]; taken && owner != member {
			l.conflicts = append(l.conflicts,
				fmt.Sprintf("partition %d given to %s (generation %d) while %s owns it", p, member, generation, owner))
		}
		l.owners[p], l.reading[p] = member, false
	}
}

func (l *ledger) revoked(member string, partitions []int32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(partitions) > 0 {
		l.changes[member]++
	}
	for _, p := range partitions {
		if l.owners[p] == member {
			delete(l.owners, p)
		}
	}
}

func (l *ledger) delivered(member string, partition int32, offset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.owners[partition] != member {
		l.conflicts = append(l.conflicts,
			fmt.Sprintf("%s got offset %d of partition %d, which %q owns", member, offset, partition, l.owners[partition]))
	}
	l.reading[partition] = true
	offsets := l.seen[partition]
	if offsets == nil {
		offsets = make(map[int64]int)
		l.seen[partition] = offsets
	}
	if offsets[offset]++; offsets[offset] == 1 {
		l.total++
	}
}

// complain records a failure. note records an event that is allowed.
func (l *ledger) complain(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.wrong = append(l.wrong, fmt.Sprintf(format, args...))
}

func (l *ledger) note(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.notes = append(l.notes, fmt.Sprintf(format, args...))
}

// awaitOwners waits until exactly these members own all partitions and no member is idle.
func (l *ledger) awaitOwners(t *testing.T, partitions int, members ...string) {
	t.Helper()
	eventually(t, fmt.Sprintf("%v to own %d partitions", members, partitions), func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		counts := make(map[string]int)
		for _, owner := range l.owners {
			counts[owner]++
		}
		for _, m := range members {
			if counts[m] == 0 {
				return fmt.Errorf("%s owns nothing: %v, notes %v", m, l.owners, l.notes)
			}
		}
		if len(counts) != len(members) || len(l.owners) != partitions {
			return fmt.Errorf("owners %v, notes %v", l.owners, l.notes)
		}
		return nil
	})
}

// awaitReading waits until these members own all partitions, and have got a record of each. A test calls it before it
// stops a broker: librdkafka never reads a new partition if the OffsetFetch for it gets NOT_COORDINATOR.
func (l *ledger) awaitReading(t *testing.T, partitions int, members ...string) {
	t.Helper()
	l.awaitOwners(t, partitions, members...)
	eventually(t, "records for the owners", func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		for p := range int32(partitions) {
			if !l.reading[p] {
				return fmt.Errorf("none of partition %d, owners %v, notes %v", p, l.owners, l.notes)
			}
		}
		return nil
	})
}

// awaitDelivered waits until total distinct records have been delivered.
func (l *ledger) awaitDelivered(t *testing.T, total int) {
	t.Helper()
	eventually(t, "delivery", func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.total < total {
			return fmt.Errorf("%d records of %d, owners %v, notes %v", l.total, total, l.owners, l.notes)
		}
		return nil
	})
}

// distinctOf counts the records of a partition that have been delivered at least once.
func (l *ledger) distinctOf(partition int32) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.seen[partition])
}

// offsetsOf returns the offsets of a partition that have been delivered, in any order.
func (l *ledger) offsetsOf(partition int32) []int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Keys(l.seen[partition]))
}

// changesOf counts the assignments and revocations a member has seen.
func (l *ledger) changesOf(member string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.changes[member]
}

func (l *ledger) generationOf(member string) int32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.generation[member]
}

// repeats counts deliveries beyond the first of each record.
func (l *ledger) repeats() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	repeated := 0
	for _, offsets := range l.seen {
		for _, n := range offsets {
			repeated += n - 1
		}
	}
	return repeated
}

// check fails the test if a partition has had two owners, or if a member has complained.
func (l *ledger) check(t *testing.T) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.report(t, slices.Concat(l.conflicts, l.wrong))
}

// checkOwners is like check, but allows complaints: a client that cannot reach its coordinator may fail to commit, and
// give up its partitions.
func (l *ledger) checkOwners(t *testing.T) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.report(t, l.conflicts)
}

func (l *ledger) report(t *testing.T, failures []string) {
	t.Helper()
	for i, failure := range slices.Compact(slices.Sorted(slices.Values(failures))) {
		if i == 10 {
			t.Error("... and more")
			break
		}
		t.Error(failure)
	}
	if t.Failed() {
		t.Logf("notes: %v", l.notes)
	}
}
