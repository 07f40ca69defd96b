package group

import (
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/protocol"
)

// Record types and versions of __consumer_offsets, as Kafka 4.4 writes them
// (GroupCoordinatorRecordHelpers). The first int16 of a key is the type; the
// first int16 of a value is its version.
const (
	keyOffsetCommitV0 = 0 // read only; same layout as type 1
	keyOffsetCommit   = 1
	keyGroupMetadata  = 2

	offsetValueExpiring  = 1 // carries the expiry of OffsetCommit v2-4; no epoch, no topic id
	offsetValueCurrent   = 4 // flexible; topic id as tag 0
	groupMetadataCurrent = 3
)

// The schemas of the record values, for all versions.
var (
	offsetCommitSchema  = protocol.NewRecordSchema("OffsetCommitValue", 4, 4, `l i@3+ s l l@1-1 #0u@4+`)
	groupMetadataSchema = protocol.NewRecordSchema("GroupMetadataValue", 4, 4, `s i s s l@2+ [{s s@3+ s s i@1+ i y y}]`)
)

// readValue decodes the value of a record. Byte slices in it refer to b.
func readValue(schema *protocol.RecordSchema, value interface{ ReadFrom([]byte) error }, b []byte) error {
	if err := schema.Check(b); err != nil {
		return err
	}
	return value.ReadFrom(b)
}

// The bytes that the key and the value of an offset usually take besides their strings. They are only used to allocate once.
const offsetKeyOverhead, offsetValueOverhead = 10, 56

// offsetRecord returns the record that commits o, or a tombstone if o is nil.
func offsetRecord(group, topic string, partition int32, o *committedOffset) coordinator.Record {
	if err := coordinator.CheckStrings(group, topic); err != nil {
		return coordinator.Record{Err: err}
	}
	key := kmsg.OffsetCommitKey{Version: keyOffsetCommit, Group: group, Topic: topic, Partition: partition}
	rec := coordinator.Record{Key: key.AppendTo(make([]byte, 0, offsetKeyOverhead+len(group)+len(topic)))}
	if o == nil {
		return rec
	}
	if err := coordinator.CheckStrings(o.metadata); err != nil {
		return coordinator.Record{Err: err}
	}
	value := kmsg.OffsetCommitValue{
		Version:         offsetValueCurrent,
		Offset:          o.offset,
		LeaderEpoch:     o.leaderEpoch,
		Metadata:        o.metadata,
		CommitTimestamp: o.commitMs,
		TopicID:         o.topicID,
	}
	if o.copied {
		value.LeaderEpoch = copiedEpoch
	}
	if o.absentMs > 0 {
		value.UnknownTags.Set(protocol.TagAbsence, binary.BigEndian.AppendUint64(nil, uint64(o.absentMs)))
	}
	if o.accounted > 0 {
		value.UnknownTags.Set(protocol.TagAccounted, binary.BigEndian.AppendUint32(nil, uint32(o.accounted)))
	}
	if o.source != nil {
		value.UnknownTags.Set(protocol.TagSourceOffset, o.source.encode())
	}
	if o.expireMs != noTimestamp {
		value.Version = offsetValueExpiring
		value.ExpireTimestamp = o.expireMs
	}
	rec.Value = value.AppendTo(make([]byte, 0, offsetValueOverhead+len(o.metadata)))
	return rec
}

// absenceIn returns committedOffset.absentMs.
func absenceIn(value *kmsg.OffsetCommitValue) int64 {
	if b, _ := protocol.Tag(&value.UnknownTags, protocol.TagAbsence); len(b) == 8 {
		return int64(binary.BigEndian.Uint64(b))
	}
	return 0
}

// accountedIn returns committedOffset.accounted.
func accountedIn(value *kmsg.OffsetCommitValue) int32 {
	if b, _ := protocol.Tag(&value.UnknownTags, protocol.TagAccounted); len(b) == 4 {
		return max(0, int32(binary.BigEndian.Uint32(b)))
	}
	return 0
}

// sourceOffsetIn returns committedOffset.source.
func sourceOffsetIn(value *kmsg.OffsetCommitValue) *sourceOffset {
	b, _ := protocol.Tag(&value.UnknownTags, protocol.TagSourceOffset)
	if len(b) != sourceOffsetBytes {
		return nil
	}
	return &sourceOffset{int64(binary.BigEndian.Uint64(b)), int64(binary.BigEndian.Uint64(b[8:])), b[16] == 1}
}

// sourceOffsetBytes is the size of the value of protocol.TagSourceOffset.
const sourceOffsetBytes = 17

func (k *sourceOffset) encode() []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, sourceOffsetBytes), uint64(k.seen))
	b = binary.BigEndian.AppendUint64(b, uint64(k.offered))
	if k.moved {
		return append(b, 1)
	}
	return append(b, 0)
}

// groupRecord builds the record of g's current state, with the member assignments that assign
// returns. A group with members must have a protocol.
func groupRecord(g *classicGroup, assign func(*member) []byte) coordinator.Record {
	if err := coordinator.CheckStrings(g.protocolType, g.protocol, g.leader); err != nil {
		return coordinator.Record{Err: err}
	}
	value := kmsg.GroupMetadataValue{
		Version:               groupMetadataCurrent,
		ProtocolType:          g.protocolType,
		Generation:            g.generation,
		Protocol:              nilIfEmpty(g.protocol),
		Leader:                nilIfEmpty(g.leader),
		CurrentStateTimestamp: g.stateSinceMs,
		Members:               make([]kmsg.GroupMetadataValueMember, 0, len(g.members)),
	}
	if len(g.withheld) > 0 { // the next coordinator does not know of the wait, so it must have the members join again
		value.Leader = nil
	}
	for _, m := range g.order {
		if err := coordinator.CheckStrings(m.id, deref(m.instanceID), m.clientID, m.clientHost); err != nil {
			return coordinator.Record{Err: err}
		}
		value.Members = append(value.Members, kmsg.GroupMetadataValueMember{
			MemberID:               m.id,
			InstanceID:             m.instanceID,
			ClientID:               m.clientID,
			ClientHost:             m.clientHost,
			RebalanceTimeoutMillis: m.rebalanceTimeoutMs,
			SessionTimeoutMillis:   m.sessionTimeoutMs,
			Subscription:           m.metadata(g.protocol),
			Assignment:             assign(m),
		})
	}
	return newRecord(value.AppendTo(nil), keyGroupMetadata, g.id)
}

// keyType reads the type of a record's key.
func keyType(key []byte) (int16, error) {
	if len(key) < 2 {
		return 0, fmt.Errorf("group: record key is too short: %d bytes", len(key))
	}
	return int16(binary.BigEndian.Uint16(key)), nil
}

func nilIfEmpty(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

func deref(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}
