package group

import (
	"bytes"
	"fmt"
	"slices"

	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/group/assign"
	"kserver/protocol/flexible"
)

// recordTypes holds the record types of one type of modern group.
type recordTypes struct {
	group        int16 // group epoch
	member       int16 // member metadata
	target       int16 // epoch of the target assignment
	targetMember int16 // a member's target assignment
	current      int16 // a member's current assignment
}

var (
	consumerTypes = recordTypes{group: 3, member: 5, target: 6, targetMember: 7, current: 8}
	shareTypes    = recordTypes{group: 11, member: 10, target: 12, targetMember: 13, current: 14}
	streamsTypes  = recordTypes{group: 17, member: 19, target: 20, targetMember: 21, current: 22}
)

// newRecord builds a record. Its key has the record type, the group id and, for some types, a
// member id or a pattern.
func newRecord(value []byte, kind int16, names ...string) coordinator.Record {
	if err := coordinator.CheckStrings(names...); err != nil {
		return coordinator.Record{Err: err}
	}
	key := flexible.AppendInt16(nil, kind)
	for _, name := range names {
		key = flexible.AppendClassicString(key, name)
	}
	return coordinator.Record{Key: key, Value: value}
}

// tombstone makes the record that deletes a key; see newRecord.
func tombstone(kind int16, names ...string) coordinator.Record { return newRecord(nil, kind, names...) }

// readRecordKey decodes the n strings that follow the type in a key.
func readRecordKey(key []byte, n int) ([]string, error) {
	r := flexible.NewReader(key)
	r.Int16() // skip the record type
	names := make([]string, n)
	for i := range names {
		names[i] = r.ClassicString()
	}
	return names, r.Finish()
}

// readKey decodes the group id from a key and, for member records, the member id.
func (t *recordTypes) readKey(kind int16, key []byte) ([]string, error) {
	if kind == t.member || kind == t.targetMember || kind == t.current {
		return readRecordKey(key, 2)
	}
	return readRecordKey(key, 1)
}

// memberTombstones returns the records that delete a member.
func (t *recordTypes) memberTombstones(group, member string) []coordinator.Record {
	return []coordinator.Record{
		tombstone(t.current, group, member),
		tombstone(t.targetMember, group, member),
		tombstone(t.member, group, member),
	}
}

// groupTombstones returns the records that delete a group without members.
func (t *recordTypes) groupTombstones(group string) []coordinator.Record {
	return []coordinator.Record{tombstone(t.target, group), tombstone(t.group, group)}
}

// valueVersion is the version of all records of modern groups.
const valueVersion = 0

// newValue returns a new record value that contains only the version.
func newValue() []byte { return flexible.AppendInt16(nil, valueVersion) }

// openValue checks the version of a record value and returns a reader for the rest.
func openValue(b []byte) (*flexible.Reader, error) {
	r := flexible.NewReader(b)
	if version := r.Int16(); r.Err() == nil && version != valueVersion {
		return nil, fmt.Errorf("group: unsupported record value version %d", version)
	}
	return r, r.Err()
}

// targetRecord returns the record of the target assignment's epoch and timestamp.
func (t *recordTypes) targetRecord(group string, epoch int32, atMs int64) coordinator.Record {
	value := flexible.AppendInt32(newValue(), epoch)
	var tags flexible.TagWriter
	if atMs != 0 {
		tags.Add(0, flexible.AppendInt64(nil, atMs))
	}
	return newRecord(tags.AppendTo(value), t.target, group)
}

// withLastTarget completes the records that remove a member and bump the group epoch. If it is the
// last member, the empty target assignment gets the new epoch and no timestamp, so the assignment
// interval does not delay the next member.
func (g *modernGroup[M]) withLastTarget(t *recordTypes, records []coordinator.Record) []coordinator.Record {
	if len(g.members) > 1 {
		return records
	}
	return append(records, t.targetRecord(g.id, g.epoch+1, 0))
}

// replayTarget applies a record built by targetRecord. value is nil for a tombstone.
func (g *modernGroup[M]) replayTarget(value []byte) error {
	if value == nil {
		g.assignmentEpoch, g.assignedMs = -1, 0
		return nil
	}
	r, err := openValue(value)
	if err != nil {
		return err
	}
	epoch, atMs := r.Int32(), int64(0)
	r.Tags(func(tag uint64, f *flexible.Reader) bool {
		if tag != 0 {
			return false
		}
		atMs = f.Int64()
		return true
	})
	if r.Err() == nil {
		g.assignmentEpoch, g.assignedMs = epoch, atMs
	}
	return r.Err()
}

// appendPartitions appends a set of partitions, topic by topic.
func appendPartitions(dst []byte, set assign.Partitions) []byte {
	topics := byTopic(set)
	dst = flexible.AppendLength(dst, len(topics))
	for _, t := range topics {
		dst = append(dst, t[0].Topic[:]...)
		dst = flexible.AppendLength(dst, len(t))
		for _, p := range t {
			dst = flexible.AppendInt32(dst, p.Index)
		}
		dst = flexible.NoTags(dst)
	}
	return dst
}

// readPartitions reads what appendPartitions wrote.
func readPartitions(r *flexible.Reader) assign.Partitions {
	var set []assign.Partition
	for range r.Length(18) {
		topic := r.UUID()
		for range r.Length(4) {
			set = append(set, assign.Partition{Topic: topic, Index: r.Int32()})
		}
		r.Tags(nil)
	}
	return assign.SetOf(set)
}

// byTopic splits a set by topic.
func byTopic(set assign.Partitions) []assign.Partitions {
	var topics []assign.Partitions
	for len(set) > 0 {
		n := slices.IndexFunc(set, func(p assign.Partition) bool { return !bytes.Equal(p.Topic[:], set[0].Topic[:]) })
		if n < 0 {
			n = len(set)
		}
		topics = append(topics, set[:n])
		set = set[n:]
	}
	return topics
}
