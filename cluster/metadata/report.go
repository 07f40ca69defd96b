package metadata

import (
	"encoding/binary"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
	"kserver/protocol/operations"
)

// BrokerReport is what a heartbeat tells the controller beyond Kafka's fields. Each part is a tagged field, so a
// controller skips the parts that it does not know. It is not a metadata record.
type BrokerReport struct {
	// Losses is sent until the controller has accepted it.
	Losses []Loss
	// Damage lists all replicas that are damaged or being fetched again. DamageErr is set if the list cannot be decoded.
	Damage    []DamageReport
	DamageErr error
	// Usage is an encoded Usage, or nil if there is no new measurement.
	Usage []byte
	// Stalled holds the log directories whose disk hangs, and Full those that reject producers for lack of space.
	Stalled, Full DirSet
	// Timings is nil if the broker does not measure it. Slow repeats the last response of a controller.
	Timings *Timings
	Slow    SlowSet
	// ShortOfCPU is true while a lack of CPU delays the broker, which lengthens its Timings.
	ShortOfCPU bool
	// OutOfSpace lists in-sync followers that could not append their leader's records because their disk is full.
	OutOfSpace []LogEnd
	// Unavailable lists replicas that serve nothing, up to MaxLogEnds. One that no other can replace still leads in the metadata.
	Unavailable []PartitionID
	// LogEnds answers the questions in the response to an earlier heartbeat (protocol.TagLogEnds).
	LogEnds []LogEnd
	// Store is nil if the broker uses no object store.
	Store *StoreReport
	// Drained has the ids of the handovers whose partitions the broker has drained.
	Drained []int64
	// Undrained lists, after a drain, the partitions whose ELR lacks records that the broker has acknowledged by itself.
	Undrained []PartitionID
	// Contacts is about the brokers that this one fetches from or serves as followers.
	Contacts []Contact
	// AcksOne is as in Lease.
	AcksOne []int32
	Logins  operations.Logins
	// TimeMs is the time of the broker's clock, or 0 if it sends none.
	TimeMs int64
}

// Encode adds the report to the tags of a heartbeat.
func (r *BrokerReport) Encode(tags *kmsg.Tags) {
	if len(r.Losses) > 0 {
		tags.Set(protocol.TagLosses, EncodeLosses(r.Losses))
	}
	if len(r.Damage) > 0 {
		tags.Set(protocol.TagDamage, EncodeDamageReports(r.Damage))
	}
	if r.Usage != nil {
		tags.Set(protocol.TagUsage, r.Usage)
	}
	r.Stalled.encode(tags, protocol.TagStalled)
	r.Full.encode(tags, protocol.TagDiskFull)
	if b := r.Logins.Encode(); b != nil {
		tags.Set(protocol.TagLogins, b)
	}
	if r.TimeMs != 0 {
		EncodeTime(tags, r.TimeMs)
	}
	if r.ShortOfCPU {
		tags.Set(protocol.TagShortOfCPU, nil)
	}
	r.Timings.encode(tags)
	r.Store.encode(tags)
	r.Slow.Encode(tags)
	encodeList(tags, protocol.TagHandovers, r.Drained)
	encodeList(tags, protocol.TagUndrained, r.Undrained)
	encodeList(tags, protocol.TagUnavailable, r.Unavailable[:min(len(r.Unavailable), MaxLogEnds)])
	encodeList(tags, protocol.TagContacts, r.Contacts)
	encodeList(tags, protocol.TagAcksOne, r.AcksOne)
	EncodeLogEnds(tags, protocol.TagOutOfSpace, r.OutOfSpace)
	EncodeLogEnds(tags, protocol.TagLogEnds, r.LogEnds)
	encodeAnswerFields(tags, r.LogEnds)
}

// DecodeBrokerReport reads the report in the tags of a heartbeat. It fails only for invalid losses, because a
// broker must not be unfenced without them.
func DecodeBrokerReport(tags *kmsg.Tags) (r BrokerReport, err error) {
	if b, found := protocol.Tag(tags, protocol.TagLosses); found {
		r.Losses, err = DecodeLosses(b)
	}
	if b, found := protocol.Tag(tags, protocol.TagDamage); found {
		r.Damage, r.DamageErr = DecodeDamageReports(b)
	}
	if b, found := protocol.Tag(tags, protocol.TagLogins); found {
		r.Logins = operations.DecodeLogins(b)
	}
	r.TimeMs, _ = DecodeTime(tags)
	r.Usage, _ = protocol.Tag(tags, protocol.TagUsage)
	_, r.ShortOfCPU = protocol.Tag(tags, protocol.TagShortOfCPU)
	r.Stalled, r.Full = decodeDirSet(tags, protocol.TagStalled), decodeDirSet(tags, protocol.TagDiskFull)
	r.Drained, r.Contacts = decodeList[int64](tags, protocol.TagHandovers), decodeList[Contact](tags, protocol.TagContacts)
	r.AcksOne, r.Undrained = decodeList[int32](tags, protocol.TagAcksOne), decodeList[PartitionID](tags, protocol.TagUndrained)
	r.Unavailable = decodeList[PartitionID](tags, protocol.TagUnavailable)
	r.Timings, r.Slow, r.Store = decodeTimings(tags), DecodeSlowSet(tags), decodeStoreReport(tags)
	r.OutOfSpace, r.LogEnds = DecodeLogEnds(tags, protocol.TagOutOfSpace), DecodeLogEnds(tags, protocol.TagLogEnds)
	decodeAnswerFields(tags, r.LogEnds)
	return r, err
}

// EncodeTime adds protocol.TagTime to tags.
func EncodeTime(tags *kmsg.Tags, ms int64) { encodeList(tags, protocol.TagTime, []int64{ms}) }

// DecodeTime is the reverse of EncodeTime.
func DecodeTime(tags *kmsg.Tags) (ms int64, found bool) {
	if list := decodeList[int64](tags, protocol.TagTime); len(list) > 0 {
		return list[0], true
	}
	return 0, false
}

// DirSet holds some of a broker's log directories. The zero value is empty.
type DirSet struct {
	// All stands for the whole broker.
	All bool
	IDs []UUID
}

// maxListedDirs limits DirSet.IDs in a heartbeat. A longer list counts as DirSet.All.
const maxListedDirs = 1024

// Any reports whether the set has a directory.
func (s DirSet) Any() bool { return s.All || len(s.IDs) > 0 }

// MayHold reports whether a replica that is assigned to dir may be in one of the directories.
func (s DirSet) MayHold(dir UUID) bool {
	return s.All || len(s.IDs) > 0 && (dir.Reserved() || slices.Contains(s.IDs, dir))
}

// Equal reports whether two sets list the same directories.
func (s DirSet) Equal(other DirSet) bool { return s.All == other.All && slices.Equal(s.IDs, other.IDs) }

func (s DirSet) encode(tags *kmsg.Tags, key uint32) {
	if !s.Any() {
		return
	}
	b := []byte{}
	for i := 0; !s.All && i < len(s.IDs); i++ {
		b = append(b, s.IDs[i][:]...)
	}
	tags.Set(key, b)
}

func decodeDirSet(tags *kmsg.Tags, key uint32) (s DirSet) {
	const size = len(UUID{})
	b, found := protocol.Tag(tags, key)
	if len(b) == 0 || len(b)%size != 0 || len(b) > maxListedDirs*size {
		return DirSet{All: found}
	}
	for id := range slices.Chunk(b, size) {
		s.IDs = append(s.IDs, UUID(id))
	}
	return s
}

// LogEnd says where a replica's log ends while its partition is in a leader epoch.
type LogEnd struct {
	PartitionID
	LeaderEpoch int32
	// LastEpoch is the latest leader epoch in the log, or -1. Offset is the log end offset, or -1 if the
	// log cannot be opened. The controller's questions set neither.
	LastEpoch int32
	Offset    int64
	// EpochLength is how many offsets the log has in LastEpoch, or 0 if that is unknown. Only answers have it.
	EpochLength int64
	// NotedAt is a metadata offset at which the replica led with no more records than it has now, or 0. Only answers have it.
	NotedAt int64
}

// SentMore is the LogEnd.NotedAt of a replica that may have lost records that it has sent to a broker that counts as down.
const SentMore = -1

// EpochStart returns the first offset of LastEpoch, or else the log end offset.
func (e LogEnd) EpochStart() int64 { return e.Offset - e.EpochLength }

const (
	// MaxLogEnds limits one list of LogEnds. Later heartbeats carry the rest.
	MaxLogEnds  = 1000
	logEndBytes = 16 + 4 + 4 + 4 + 8
)

// EncodeLogEnds adds the first MaxLogEnds of ends to tags, unless there are none.
func EncodeLogEnds(tags *kmsg.Tags, key uint32, ends []LogEnd) {
	var b []byte
	for _, e := range ends[:min(len(ends), MaxLogEnds)] {
		b = append(b, e.TopicID[:]...)
		for _, v := range [...]int32{e.Index, e.LeaderEpoch, e.LastEpoch} {
			b = binary.BigEndian.AppendUint32(b, uint32(v))
		}
		b = binary.BigEndian.AppendUint64(b, uint64(e.Offset))
	}
	if b != nil {
		tags.Set(key, b)
	}
}

// DecodeLogEnds is the reverse of EncodeLogEnds. It returns nil for a field of an invalid size.
func DecodeLogEnds(tags *kmsg.Tags, key uint32) (ends []LogEnd) {
	b, _ := protocol.Tag(tags, key)
	if len(b)%logEndBytes != 0 || len(b) > MaxLogEnds*logEndBytes {
		return nil
	}
	for e := range slices.Chunk(b, logEndBytes) {
		number := func(at int) int32 { return int32(binary.BigEndian.Uint32(e[at:])) }
		ends = append(ends, LogEnd{PartitionID{UUID(e), number(16)}, number(20), number(24), int64(binary.BigEndian.Uint64(e[28:])), 0, 0})
	}
	return ends
}

// encodeAnswerFields adds the fields that only answers have.
func encodeAnswerFields(tags *kmsg.Tags, ends []LogEnd) {
	var lengths, noted []int64
	for _, e := range ends[:min(len(ends), MaxLogEnds)] {
		lengths, noted = append(lengths, e.EpochLength), append(noted, e.NotedAt)
	}
	encodeList(tags, protocol.TagEpochLengths, lengths)
	encodeList(tags, protocol.TagNotedAt, noted)
}

func decodeAnswerFields(tags *kmsg.Tags, ends []LogEnd) {
	if lengths := decodeList[int64](tags, protocol.TagEpochLengths); len(lengths) == len(ends) {
		for i := range ends {
			ends[i].EpochLength = lengths[i]
		}
	}
	if noted := decodeList[int64](tags, protocol.TagNotedAt); len(noted) == len(ends) {
		for i := range ends {
			ends[i].NotedAt = noted[i]
		}
	}
}
