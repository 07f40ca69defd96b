package metadata

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// Timings is what a broker has measured since it started, so that the controller can compare brokers. It is part of
// a heartbeat, not a metadata record.
type Timings struct {
	// Exempt is true if the broker must not be treated as slow (replica.slow.exclusion.enable=false).
	Exempt bool
	// Bytes counts the record bytes that the broker has appended, and those that it has sent to consumers.
	Bytes int64
	// Dirs has the commits of each log directory.
	Dirs []DirWaits
	// Followers has the times from reading records for a follower until it reported them as synced.
	Followers []FollowerWaits
}

// Waits counts the completed operations of one kind, and the time spent waiting for them.
type Waits struct {
	Count int64
	Total time.Duration
}

// DirWaits holds the Waits for a log directory.
type DirWaits struct {
	Dir UUID
	Waits
}

// FollowerWaits holds a leader's Waits for another broker.
type FollowerWaits struct {
	Broker int32
	Waits
}

// timingsHead is the part of an encoded Timings that precedes its lists.
type timingsHead struct {
	Exempt          bool
	Bytes           int64
	Dirs, Followers uint16
}

func (p *Timings) encode(tags *kmsg.Tags) {
	if p != nil {
		head := timingsHead{p.Exempt, p.Bytes, uint16(len(p.Dirs)), uint16(len(p.Followers))}
		tags.Set(protocol.TagTimings, appendFixed(appendFixed(appendFixed(nil, head), p.Dirs), p.Followers))
	}
}

// decodeTimings returns nil if the field is absent or invalid. It skips what a later release may append.
func decodeTimings(tags *kmsg.Tags) *Timings {
	b, _ := protocol.Tag(tags, protocol.TagTimings)
	var head timingsHead
	n, err := binary.Decode(b, binary.BigEndian, &head)
	if err != nil {
		return nil
	}
	p := &Timings{Exempt: head.Exempt, Bytes: head.Bytes}
	b, dirsOK := decodeFixed(b[n:], int(head.Dirs), &p.Dirs)
	if _, ok := decodeFixed(b, int(head.Followers), &p.Followers); !ok || !dirsOK {
		return nil
	}
	return p
}

// appendFixed encodes a value of a fixed size, or a slice of such values.
func appendFixed(b []byte, v any) []byte {
	b, err := binary.Append(b, binary.BigEndian, v)
	if err != nil {
		panic(err)
	}
	return b
}

// decodeFixed reads n values of a fixed size.
func decodeFixed[T any](b []byte, n int, to *[]T) (rest []byte, ok bool) {
	if n == 0 || len(b) < n*binary.Size(new(T)) {
		return b, n == 0
	}
	*to = make([]T, n)
	used, err := binary.Decode(b, binary.BigEndian, *to)
	return b[used:], err == nil
}

// SlowPart is a log directory of a broker, or with a zero Dir its link to the other brokers.
type SlowPart struct {
	Broker int32
	Dir    UUID
}

// IsLink reports whether the part is the broker's link, which all its replicas use.
func (s SlowPart) IsLink() bool { return s.Dir.IsZero() }

// SlowCPU returns the part that stands beside the other slow parts of a broker if a lack of CPU explains them. Its Dir is one of the
// ids that Kafka reserves, so no replica is there.
func SlowCPU(broker int32) SlowPart { return SlowPart{broker, UUID{15: 99}} }

// SlowSet lists the parts that the controller has found to be far slower than their peers. The controller sends it
// in each heartbeat response, and brokers send it back, so that it outlives the controller. It is never changed in place.
type SlowSet []SlowPart

// minFastISR is the size below which no ISR shrinks for the sake of speed, whatever min.insync.replicas is.
const minFastISR = 2

// Has reports whether a part of a broker is slow.
func (s SlowSet) Has(broker int32) bool {
	return slices.ContainsFunc(s, func(part SlowPart) bool { return part.Broker == broker })
}

// Holds reports whether a broker's replica of p may depend on a slow part.
func (s SlowSet) Holds(p *Partition, broker int32) bool {
	return slices.ContainsFunc(s, func(part SlowPart) bool {
		at := slices.Index(p.Replicas, broker)
		return part.Broker == broker && at >= 0 &&
			(part.IsLink() || p.Directories == nil || p.Directories[at].Reserved() || p.Directories[at] == part.Dir)
	})
}

// Excludes reports whether a replica belongs outside the ISR of p, the partition id. It must be slow, and the ISR must have enough
// members that are not. It stays if a reassignment or a repair waits for it, if the others share one rack that it is not in, or if
// the leader runs Kafka, which would wait for it anyway. The controller and the leader both apply this rule.
func (s SlowSet) Excludes(image *MetadataImage, id PartitionID, p *Partition, broker int32, minISR int) bool {
	if !s.Holds(p, broker) || slices.Contains(p.Adding, broker) || len(p.Adding) < len(p.Removing) {
		return false
	}
	if leader, ok := image.Broker(p.Leader); ok && leader.RunsKafka() {
		return false
	}
	if slices.ContainsFunc(p.Replicas, func(other int32) bool { return other != broker && image.Damaged(id.TopicID, id.Index, other) }) {
		return false
	}
	copied := !slices.ContainsFunc(p.Adding, func(added int32) bool { return !slices.Contains(p.ISR, added) })
	fast := slices.DeleteFunc(slices.Clone(p.ISR), func(other int32) bool {
		return s.Holds(p, other) || copied && slices.Contains(p.Removing, other)
	})
	if len(fast) < max(minISR, minFastISR) {
		return false
	}
	rack := func(broker int32) string {
		if b, ok := image.Broker(broker); ok && b.Rack != nil {
			return *b.Rack
		}
		return ""
	}
	return rack(broker) == rack(fast[0]) || slices.ContainsFunc(fast, func(other int32) bool { return rack(other) != rack(fast[0]) })
}

// Encode adds the set to the tags of a heartbeat or its response, unless it is empty.
func (s SlowSet) Encode(tags *kmsg.Tags) { encodeList(tags, protocol.TagSlow, s) }

// DecodeSlowSet is the reverse of SlowSet.Encode. It returns nil for a field of an invalid size.
func DecodeSlowSet(tags *kmsg.Tags) (s SlowSet) {
	b, _ := protocol.Tag(tags, protocol.TagSlow)
	if size := binary.Size(SlowPart{}); len(b)%size == 0 && len(b) <= maxListedDirs*size {
		decodeFixed(b, len(b)/size, (*[]SlowPart)(&s))
	}
	return s
}
