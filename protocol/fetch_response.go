package protocol

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Versions of Fetch the encoder writes.
const (
	FetchMinVersion int16 = 4
	FetchMaxVersion int16 = 18
)

// keyFetch is the API key of Fetch.
const keyFetch int16 = 1

// The first Fetch response versions that have each field or encoding.
const (
	fetchLogStartOffset = 5
	fetchSessions       = 7
	fetchPreferredRead  = 11
	fetchFlexible       = 12
	fetchTopicIDs       = 13
	fetchNodeEndpoints  = 16
)

// AbortedTxn is an aborted transaction, whose records a read_committed consumer must skip.
type AbortedTxn struct {
	ProducerID int64
	// FirstOffset is the transaction's first offset in the partition.
	FirstOffset int64
}

// EpochEndOffset is a leader epoch and its exclusive end offset.
type EpochEndOffset struct {
	Epoch     int32
	EndOffset int64
}

// LeaderIDAndEpoch names the current leader, to which the client should switch (KIP-951).
type LeaderIDAndEpoch struct {
	LeaderID    int32
	LeaderEpoch int32
}

// NodeEndpoint is the address of a leader named in the response (KIP-951).
type NodeEndpoint struct {
	NodeID int32
	Host   string
	Port   int32
	Rack   *string
}

// FetchPartition is one partition of a Fetch response, without its records. Fields that the response
// version does not have are not encoded.
type FetchPartition struct {
	Index          int32
	Code           ErrorCode
	HighWatermark  int64
	LastStable     int64
	LogStartOffset int64
	// Aborted is null on the wire if nil, which is not the same as empty:
	// read_committed consumers get an empty list.
	Aborted []AbortedTxn
	// PreferredReadReplica is a node id, -1 for none (KIP-392).
	PreferredReadReplica int32
	// Diverging, if not nil, tells the fetcher where its log diverges from the leader's (KIP-595). It is
	// sent from version 12 on.
	Diverging *EpochEndOffset
	// CurrentLeader, if not nil, tells the client the current leader (KIP-951). It is sent from version 12 on.
	CurrentLeader *LeaderIDAndEpoch
	// UnderReplicated tells a follower that the partition is under-replicated; versions from 12 on.
	// It is sent as a kserver-specific tagged field, which Kafka brokers skip.
	UnderReplicated bool
	// ReplicatedTo, unless it is 0, is the value of that field: the high watermark when all replicas were last in sync.
	ReplicatedTo int64
	// AppendedMs, unless it is 0, tells a follower by when the leader had appended the records; versions from 12 on.
	AppendedMs int64
}

// AppendedMs reads FetchPartition.AppendedMs from a decoded response.
func AppendedMs(p *kmsg.FetchResponseTopicPartition) int64 {
	value, _ := Tag(&p.UnknownTags, TagAppended)
	return (&kbin.Reader{Src: value}).Int64() // 0 if there is none
}

// UnderReplicated reads FetchPartition.UnderReplicated from a decoded response.
func UnderReplicated(p *kmsg.FetchResponseTopicPartition) bool {
	_, found := Tag(&p.UnknownTags, TagUnderReplicated)
	return found
}

// ReplicatedTo reads FetchPartition.ReplicatedTo from a decoded response.
func ReplicatedTo(p *kmsg.FetchResponseTopicPartition) int64 {
	value, _ := Tag(&p.UnknownTags, TagUnderReplicated)
	return (&kbin.Reader{Src: value}).Int64() // 0 if there is none
}

// FetchEncoder writes a Fetch response without its records, so that the caller can send the records
// directly from their files. Its methods must be called in this order:
//
//	Begin
//	  Topic                      once per topic declared in Begin
//	    PartitionHead            once per partition declared in Topic
//	      (recordsLen bytes of records)
//	    PartitionTail
//	  TopicTail
//	End
//
// Each method appends to dst and returns the result, as append does. Begin writes the response
// header; the caller adds the frame length. The zero value is ready for Begin, and an encoder may
// be reused. It allocates nothing except to grow dst, and is not safe for concurrent use.
type FetchEncoder struct {
	version  int16
	flexible bool
}

// Begin starts a response with the given version and number of topics. It panics if the version is
// outside FetchMinVersion..FetchMaxVersion.
func (e *FetchEncoder) Begin(dst []byte, version int16, correlationID, throttleMs int32, code ErrorCode, sessionID int32, topics int) []byte {
	if version < FetchMinVersion || version > FetchMaxVersion {
		panic(fmt.Sprintf("protocol: unsupported Fetch response version %d", version))
	}
	e.version, e.flexible = version, version >= fetchFlexible
	dst = AppendResponseHeader(dst, keyFetch, version, correlationID)
	dst = kbin.AppendInt32(dst, throttleMs)
	if version >= fetchSessions {
		dst = kbin.AppendInt16(dst, int16(code))
		dst = kbin.AppendInt32(dst, sessionID)
	}
	return e.arrayLen(dst, topics)
}

// Topic starts a topic with the given number of partitions. It writes name up to version 12 and id
// in later versions, and ignores the other argument.
func (e *FetchEncoder) Topic(dst []byte, name string, id [16]byte, partitions int) []byte {
	switch {
	case e.version >= fetchTopicIDs:
		dst = append(dst, id[:]...)
	case e.flexible:
		dst = kbin.AppendCompactString(dst, name)
	default:
		dst = kbin.AppendString(dst, name)
	}
	return e.arrayLen(dst, partitions)
}

// PartitionHead writes a partition up to and including the length of its
// records, which must follow: recordsLen bytes, 0 for none.
func (e *FetchEncoder) PartitionHead(dst []byte, p *FetchPartition, recordsLen int) []byte {
	if recordsLen < 0 || recordsLen > math.MaxInt32-1 {
		panic(fmt.Sprintf("protocol: invalid records length %d in a Fetch response", recordsLen))
	}
	dst = kbin.AppendInt32(dst, p.Index)
	dst = kbin.AppendInt16(dst, int16(p.Code))
	dst = kbin.AppendInt64(dst, p.HighWatermark)
	dst = kbin.AppendInt64(dst, p.LastStable)
	if e.version >= fetchLogStartOffset {
		dst = kbin.AppendInt64(dst, p.LogStartOffset)
	}
	dst = e.aborted(dst, p.Aborted)
	if e.version >= fetchPreferredRead {
		dst = kbin.AppendInt32(dst, p.PreferredReadReplica)
	}
	if e.flexible {
		return kbin.AppendUvarint(dst, uint32(recordsLen)+1)
	}
	return kbin.AppendInt32(dst, int32(recordsLen))
}

func (e *FetchEncoder) aborted(dst []byte, txns []AbortedTxn) []byte {
	if e.flexible {
		dst = kbin.AppendCompactNullableArrayLen(dst, len(txns), txns == nil)
	} else {
		dst = kbin.AppendNullableArrayLen(dst, len(txns), txns == nil)
	}
	for _, t := range txns {
		dst = kbin.AppendInt64(dst, t.ProducerID)
		dst = kbin.AppendInt64(dst, t.FirstOffset)
		dst = e.noTags(dst)
	}
	return dst
}

// Tagged fields of a partition and their sizes. Each size includes one byte for the structure's own
// empty list of tagged fields.
const (
	tagDivergingEpoch  = 0
	sizeDivergingEpoch = 4 + 8 + 1
	tagCurrentLeader   = 1
	sizeCurrentLeader  = 4 + 4 + 1
)

// PartitionTail writes what follows the records of a partition.
func (e *FetchEncoder) PartitionTail(dst []byte, p *FetchPartition) []byte {
	if !e.flexible {
		return dst
	}
	count := byte(0)
	if p.Diverging != nil {
		count++
	}
	if p.CurrentLeader != nil {
		count++
	}
	if p.UnderReplicated {
		count++
	}
	if p.AppendedMs != 0 {
		count++
	}
	dst = append(dst, count)
	if d := p.Diverging; d != nil {
		dst = append(dst, tagDivergingEpoch, sizeDivergingEpoch)
		dst = kbin.AppendInt32(dst, d.Epoch)
		dst = kbin.AppendInt64(dst, d.EndOffset)
		dst = append(dst, 0)
	}
	if l := p.CurrentLeader; l != nil {
		dst = append(dst, tagCurrentLeader, sizeCurrentLeader)
		dst = kbin.AppendInt32(dst, l.LeaderID)
		dst = kbin.AppendInt32(dst, l.LeaderEpoch)
		dst = append(dst, 0)
	}
	if p.UnderReplicated && p.ReplicatedTo != 0 {
		dst = kbin.AppendInt64(append(kbin.AppendUvarint(dst, TagUnderReplicated), 8), p.ReplicatedTo)
	} else if p.UnderReplicated {
		dst = append(kbin.AppendUvarint(dst, TagUnderReplicated), 0)
	}
	if p.AppendedMs != 0 {
		dst = kbin.AppendInt64(append(kbin.AppendUvarint(dst, TagAppended), 8), p.AppendedMs)
	}
	return dst
}

// TopicTail ends a topic.
func (e *FetchEncoder) TopicTail(dst []byte) []byte { return e.noTags(dst) }

// End ends the response. endpoints are the addresses of the leaders that its partitions name; they
// are omitted before version 16.
func (e *FetchEncoder) End(dst []byte, endpoints []NodeEndpoint) []byte {
	if e.version < fetchNodeEndpoints || len(endpoints) == 0 {
		return e.noTags(dst)
	}
	const tagNodeEndpoints = 0
	dst = append(dst, 1, tagNodeEndpoints)
	dst = kbin.AppendUvarint(dst, uint32(endpointsSize(endpoints)))
	dst = kbin.AppendCompactArrayLen(dst, len(endpoints))
	for i := range endpoints {
		n := &endpoints[i]
		dst = kbin.AppendInt32(dst, n.NodeID)
		dst = kbin.AppendCompactString(dst, n.Host)
		dst = kbin.AppendInt32(dst, n.Port)
		dst = kbin.AppendCompactNullableString(dst, n.Rack)
		dst = append(dst, 0)
	}
	return dst
}

// endpointsSize returns the encoded size of the array of endpoints.
func endpointsSize(endpoints []NodeEndpoint) int {
	size := uvarintSize(len(endpoints) + 1)
	for i := range endpoints {
		n := &endpoints[i]
		size += 4 + uvarintSize(len(n.Host)+1) + len(n.Host) + 4 + 1
		if n.Rack == nil {
			size++
		} else {
			size += uvarintSize(len(*n.Rack)+1) + len(*n.Rack)
		}
	}
	return size
}

func uvarintSize(n int) int {
	size := 1
	for ; n >= 0x80; n >>= 7 {
		size++
	}
	return size
}

func (e *FetchEncoder) arrayLen(dst []byte, n int) []byte {
	if e.flexible {
		return kbin.AppendCompactArrayLen(dst, n)
	}
	return binary.BigEndian.AppendUint32(dst, uint32(n))
}

// noTags ends a structure that has no tagged fields.
func (e *FetchEncoder) noTags(dst []byte) []byte {
	if e.flexible {
		return append(dst, 0)
	}
	return dst
}
