package protocol

import (
	"encoding/binary"
	"fmt"
)

// The first Fetch request versions that have each field.
const (
	fetchLeaderEpoch  = 9
	fetchRack         = 11
	fetchReplicaState = 15
)

// FetchRequest is the body of a Fetch request. It is meant to be reused: Decode recycles its
// slices, so it allocates nothing in steady state. Fields that the broker does not use, such as the
// cluster ID, are checked and discarded. It is not safe for concurrent use.
type FetchRequest struct {
	Version int16
	// ReplicaID is the broker ID of a follower, or -1 for a consumer.
	ReplicaID int32
	// ReplicaEpoch is the follower's broker epoch, or -1 if unknown.
	ReplicaEpoch int64
	MaxWaitMs    int32
	MinBytes     int32
	MaxBytes     int32
	Isolation    int8
	// SessionID and SessionEpoch identify the fetch session. Up to version 6 they are 0 and -1,
	// which means no session.
	SessionID    int32
	SessionEpoch int32
	Topics       []FetchTopic
	Forgotten    []ForgottenTopic
	Rack         []byte // the consumer's rack, empty for none; aliases the body
	Elements     int    // number of topics and partitions
	// Unsynced is the value of TagUnsynced, and aliases the body. SyncReport is true if there is a TagSyncReport.
	Unsynced   []byte
	SyncReport bool
	// EveryBatch is true if there is a TagEveryBatch.
	EveryBatch bool
}

// FetchTopic is one topic of a Fetch request. It has a Name, which aliases the body, up to version
// 12, and an ID in later versions.
type FetchTopic struct {
	Name       []byte
	ID         [16]byte
	Partitions []FetchRequestPartition
}

// FetchRequestPartition is one partition of a Fetch request.
type FetchRequestPartition struct {
	Index              int32
	CurrentLeaderEpoch int32 // -1: unknown
	Offset             int64
	LastFetchedEpoch   int32 // -1: unknown
	LogStartOffset     int64 // set by followers; -1: unknown
	MaxBytes           int32
}

// ForgottenTopic lists partitions to remove from a fetch session. The topic is identified as in
// FetchTopic.
type ForgottenTopic struct {
	Name       []byte
	ID         [16]byte
	Partitions []int32
}

// Decode reads the body of a request of the given version in one pass, as ProduceRequest.Decode does, and accepts the
// same bodies as package-level Decode. Names alias the body and are valid as long as it is.
//
// Errors: ErrMalformed or ErrLimit, which leave r partly filled.
func (r *FetchRequest) Decode(version int16, body []byte) error {
	if version < FetchMinVersion || version > FetchMaxVersion {
		panic(fmt.Sprintf("protocol: unsupported Fetch request version %d", version))
	}
	*r = FetchRequest{Version: version, ReplicaID: -1, ReplicaEpoch: -1, SessionEpoch: -1, Topics: r.Topics[:0], Forgotten: r.Forgotten[:0]}
	d := fetchDecoder{newDecoder(version >= fetchFlexible, MaxElements, body)}
	d.request(r)
	r.Elements = d.elements
	if !d.ok {
		return d.failure(keyFetch, version)
	}
	return nil
}

// Tagged fields of a request and of a partition in it.
const tagReplicaState = 1

var (
	fetchTags = []tag{
		{0, []node{{kind: kindString}}}, // cluster id
		{tagReplicaState, []node{{kind: kindStruct, sub: []node{{kind: kindFixed, size: 4 + 8}}}}},
	}
	fetchPartitionTags = []tag{
		{0, []node{{kind: kindFixed, size: 16}}}, // replica directory id
		{1, []node{{kind: kindFixed, size: 8}}},  // high watermark
	}
)

// fetchDecoder reads a Fetch request.
type fetchDecoder struct{ decoder }

func (d *fetchDecoder) request(r *FetchRequest) {
	if r.Version < fetchReplicaState {
		r.ReplicaID = d.int32()
	}
	r.MaxWaitMs, r.MinBytes, r.MaxBytes, r.Isolation = d.int32(), d.int32(), d.int32(), d.int8()
	if r.Version >= fetchSessions {
		r.SessionID, r.SessionEpoch = d.int32(), d.int32()
	}
	for n := d.count(); n > 0 && d.ok; n-- {
		var t *FetchTopic
		r.Topics, t = more(r.Topics)
		d.topic(r.Version, t)
		d.longName = 0
	}
	if r.Version >= fetchSessions {
		for n := d.count(); n > 0 && d.ok; n-- {
			var t *ForgottenTopic
			r.Forgotten, t = more(r.Forgotten)
			d.forgotten(r.Version, t)
			d.longName = 0
		}
	}
	if r.Version >= fetchRack {
		r.Rack = d.string()
	}
	tagged := d.tagged(fetchTags)
	r.EveryBatch = d.ok && len(tagged) > 0 && taggedField(tagged, TagEveryBatch) != nil
	if r.Version >= fetchReplicaState && d.ok {
		r.Unsynced, r.SyncReport = taggedField(tagged, TagUnsynced), taggedField(tagged, TagSyncReport) != nil
		if state := taggedField(tagged, tagReplicaState); state != nil {
			r.ReplicaID = int32(binary.BigEndian.Uint32(state))
			r.ReplicaEpoch = int64(binary.BigEndian.Uint64(state[4:]))
		}
	}
}

func (d *fetchDecoder) topic(version int16, t *FetchTopic) {
	t.Name, t.ID = d.topicName(version)
	t.Partitions = t.Partitions[:0]
	for n := d.count(); n > 0 && d.ok; n-- {
		t.Partitions = append(t.Partitions, d.partition(version))
		d.tagged(fetchPartitionTags)
	}
	d.tagged(nil)
}

func (d *fetchDecoder) topicName(version int16) (name []byte, id [16]byte) {
	if version < fetchTopicIDs {
		return d.string(), id
	}
	copy(id[:], d.take(len(id)))
	return nil, id
}

func (d *fetchDecoder) partition(version int16) FetchRequestPartition {
	p := FetchRequestPartition{Index: d.int32(), CurrentLeaderEpoch: -1, LastFetchedEpoch: -1, LogStartOffset: -1}
	if version >= fetchLeaderEpoch {
		p.CurrentLeaderEpoch = d.int32()
	}
	p.Offset = d.int64()
	if version >= fetchFlexible {
		p.LastFetchedEpoch = d.int32()
	}
	if version >= fetchLogStartOffset {
		p.LogStartOffset = d.int64()
	}
	p.MaxBytes = d.int32()
	return p
}

func (d *fetchDecoder) forgotten(version int16, t *ForgottenTopic) {
	t.Name, t.ID = d.topicName(version)
	t.Partitions = t.Partitions[:0]
	for n := d.count(); n > 0 && d.ok; n-- {
		t.Partitions = append(t.Partitions, d.int32())
	}
	d.tagged(nil)
}

// The special session fields of a fetch (KIP-227).
const (
	// FinalSessionEpoch closes the session that a request names, and asks for a full fetch without a session.
	FinalSessionEpoch = -1
	// InitialSessionEpoch asks for a full fetch and a new session.
	InitialSessionEpoch = 0
	// NoSession is the session id of a fetch that has none.
	NoSession = 0
)
