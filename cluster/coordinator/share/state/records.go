package state

import (
	"kserver/cluster/coordinator"
	"kserver/protocol/flexible"
)

// Record types of __share_group_state, the first int16 of a key. All values have version 0.
const (
	typeSnapshot = 0 // the whole state of a share-partition; a tombstone deletes it
	typeUpdate   = 1 // the changes since the previous snapshot or update
)

// tagDone is the tagged field for DeliveryCompleteCount (KIP-1226).
const tagDone = 0

// batchBytes is the size of a Batch in a record.
const batchBytes = 8 + 8 + 1 + 2 + 1

// snapshot is the stored form of a share-partition's state. It also holds an update, which has no
// state epoch and no timestamps.
type snapshot struct {
	epoch              int32 // snapshot epoch; incremented for each snapshot
	stateEpoch         int32
	leaderEpoch        int32 // epoch of the latest known leader
	start              int64
	done               int32 // number of records at or after start that will never be delivered again; -1 if unknown
	createdMs, savedMs int64
	batches            []Batch
}

// appendKey makes the key of a record.
func appendKey(kind int16, k *Key) []byte {
	b := flexible.AppendClassicString(flexible.AppendInt16(nil, kind), k.Group)
	return flexible.AppendInt32(append(b, k.Topic[:]...), k.Partition)
}

// readKey reads the key of a record.
func readKey(b []byte) (kind int16, k Key, err error) {
	r := flexible.NewReader(b)
	kind = r.Int16()
	if kind != typeSnapshot && kind != typeUpdate {
		return kind, k, r.Err()
	}
	k = Key{Group: r.ClassicString(), Topic: r.UUID(), Partition: r.Int32()}
	return kind, k, r.Finish()
}

// record encodes the record of a share-partition. A nil s gives a tombstone.
func record(kind int16, k *Key, s *snapshot) coordinator.Record {
	if err := coordinator.CheckStrings(k.Group); err != nil {
		return coordinator.Record{Err: err}
	}
	r := coordinator.Record{Key: appendKey(kind, k)}
	if s == nil {
		return r
	}
	b := flexible.AppendInt16(nil, 0)
	b = flexible.AppendInt32(b, s.epoch)
	if kind == typeSnapshot {
		b = flexible.AppendInt32(b, s.stateEpoch)
	}
	b = flexible.AppendInt32(b, s.leaderEpoch)
	b = flexible.AppendInt64(b, s.start)
	if kind == typeSnapshot {
		b = flexible.AppendInt64(b, s.createdMs)
		b = flexible.AppendInt64(b, s.savedMs)
	}
	b = flexible.AppendLength(b, len(s.batches))
	for i := range s.batches {
		one := &s.batches[i]
		b = flexible.AppendInt64(b, one.First)
		b = flexible.AppendInt64(b, one.Last)
		b = append(b, byte(one.State))
		b = flexible.AppendInt16(b, one.Deliveries)
		b = flexible.NoTags(b)
	}
	var tags flexible.TagWriter
	if s.done != -1 {
		tags.Add(tagDone, flexible.AppendInt32(nil, s.done))
	}
	r.Value = tags.AppendTo(b)
	return r
}

// readRecord reads the value of a record of the given type.
func readRecord(kind int16, value []byte) (*snapshot, error) {
	r := flexible.NewReader(value)
	if version := r.Int16(); version != 0 {
		r.Fail("unknown value version %d", version)
	}
	s := &snapshot{epoch: r.Int32(), done: -1}
	if kind == typeSnapshot {
		s.stateEpoch = r.Int32()
	}
	s.leaderEpoch = r.Int32()
	s.start = r.Int64()
	if kind == typeSnapshot {
		s.createdMs, s.savedMs = r.Int64(), r.Int64()
	}
	for range r.Length(batchBytes) {
		b := Batch{First: r.Int64(), Last: r.Int64(), State: Delivery(r.Int8()), Deliveries: r.Int16()}
		if r.Tags(nil); !b.valid() {
			r.Fail("invalid batch from offset %d to %d", b.First, b.Last)
		}
		s.batches = append(s.batches, b)
	}
	r.Tags(func(tag uint64, f *flexible.Reader) bool {
		if tag == tagDone {
			s.done = f.Int32()
		}
		return tag == tagDone
	})
	return s, r.Finish()
}
