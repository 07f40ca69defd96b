package state

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"kserver/cluster/coordinator"
	"kserver/protocol"
)

// Key identifies a share-partition: one topic partition for one share group.
type Key struct {
	Group     string
	Topic     [16]byte
	Partition int32
}

// String returns the key as used in FindCoordinator. It selects the partition of __share_group_state.
func (k Key) String() string {
	return fmt.Sprintf("%s:%s:%d", k.Group, base64.RawURLEncoding.EncodeToString(k.Topic[:]), k.Partition)
}

// Compare orders keys by group, topic id and partition.
func (k Key) Compare(o Key) int {
	return cmp.Or(strings.Compare(k.Group, o.Group), bytes.Compare(k.Topic[:], o.Topic[:]), cmp.Compare(k.Partition, o.Partition))
}

// keys returns the keys of all states, sorted.
func (s *shard) keys() []Key { return slices.SortedFunc(maps.Keys(s.states), Key.Compare) }

// shard holds the states of one partition of __share_group_state. It implements coordinator.State.
// Only Replay changes a state, both for new records and for records loaded from the log.
type shard struct {
	partition int32
	cfg       *Config
	log       *slog.Logger
	states    map[Key]*stored
	next      int64 // offset after the last record
	pruned    int64 // offset of the last prune request
	written   int   // records since the last renew, excluding those that renew wrote
}

// stored is a partition's state.
type stored struct {
	snapshot
	updates int   // records since the snapshot
	offset  int64 // offset of the snapshot; earlier records for this key are obsolete
}

func newShard(partition int32, cfg *Config) *shard {
	return &shard{partition: partition, cfg: cfg, log: cfg.Logger.With("partition", partition), states: make(map[Key]*stored)}
}

// Check implements coordinator.State.
func (s *shard) Check(r coordinator.Record) error {
	kind, _, err := readKey(r.Key)
	if err == nil && r.Value != nil {
		_, err = readRecord(kind, r.Value)
	}
	return err
}

// Replay implements coordinator.State. A record that does not decode fails the load: without it, a
// group could restart at the end of its partition and skip records.
func (s *shard) Replay(r coordinator.ReplayedRecord) error {
	kind, key, err := readKey(r.Key)
	if err != nil {
		return fmt.Errorf("share state: key: %w", err)
	}
	s.next = r.Offset + 1
	s.written++
	if kind != typeSnapshot && kind != typeUpdate {
		return nil // a record type from a newer broker
	}
	if r.Value == nil {
		delete(s.states, key)
		return nil
	}
	value, err := readRecord(kind, r.Value)
	if err != nil {
		return fmt.Errorf("share state: %s: %w", key, err)
	}
	now := s.states[key]
	if kind == typeUpdate && now != nil {
		now.update(value)
		return nil
	}
	s.states[key] = &stored{snapshot: *value, offset: r.Offset}
	return nil
}

// update applies an update record. Records from earlier releases of kserver and Kafka may lower the
// start offset, which causes at worst a redelivery.
func (s *stored) update(u *snapshot) {
	s.updates++
	if u.start != -1 {
		s.start = u.start
	}
	if u.leaderEpoch != -1 {
		s.leaderEpoch = u.leaderEpoch
	}
	s.done = u.done
	s.batches = Merge(s.batches, u.batches, s.start)
}

// ReplayEndTransaction implements coordinator.State. This topic has no transactional writes.
func (s *shard) ReplayEndTransaction(int64, int16, bool) error { return nil }

// Loaded implements coordinator.State.
func (s *shard) Loaded(ev *coordinator.Event) {
	s.written = 0
	ev.After(s.cfg.PruneInterval, s.prune)
	ev.After(s.cfg.ColdSnapshotInterval, s.renew)
}

// Unloaded implements coordinator.State. A shard has no waiting requests to fail.
func (s *shard) Unloaded(*coordinator.Event, protocol.ErrorCode) {}

// prune deletes the records that no state needs any more.
func (s *shard) prune(ev *coordinator.Event) {
	needed := s.next
	for _, one := range s.states {
		needed = min(needed, one.offset)
	}
	if needed > s.pruned {
		s.pruned = needed
		ev.Answer(func(code protocol.ErrorCode) { // all records before the offset needed are now committed
			if code == protocol.None {
				s.cfg.Prune(s.partition, needed)
			}
		})
	}
	ev.After(s.cfg.PruneInterval, s.prune)
}

// renew rewrites cold snapshots, which would otherwise keep prune from deleting the records after them.
func (s *shard) renew(ev *coordinator.Event) {
	if err := s.sweep(ev); err != nil {
		s.log.Warn("cannot remove the share state of deleted topics", "err", err)
	}
	now := ev.NowMs()
	var old []coordinator.Record
	for _, key := range s.keys() {
		one := s.states[key]
		if s.written > 0 && now-one.savedMs >= s.cfg.ColdSnapshotInterval.Milliseconds() && len(old) < maxRenewed {
			old = append(old, record(typeSnapshot, &key, one.renewed(now)))
		}
	}
	if err := ev.WriteInParts(old); err != nil {
		s.log.Warn("cannot rewrite old share group snapshots", "err", err)
	}
	if len(old) < maxRenewed {
		s.written = 0
	}
	ev.After(s.cfg.ColdSnapshotInterval, s.renew)
}

// sweep deletes the states of topics whose deletion the shard missed, because it was loading or could
// not write.
func (s *shard) sweep(ev *coordinator.Event) error {
	return s.topicsDeleted(ev, func(topic [16]byte) bool { return !s.cfg.Exists(topic, 0) })
}

// maxRenewed bounds the snapshots that are renewed at once.
const maxRenewed = 1000

// renewed returns the state as its next snapshot.
func (s *stored) renewed(nowMs int64) *snapshot {
	next := s.snapshot
	next.epoch++
	next.savedMs = nowMs
	return &next
}
