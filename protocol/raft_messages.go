package protocol

import (
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// KeyRaftMessages is an API that Kafka does not have. Only controllers use it, among
// themselves, so it is never advertised and has only version 0.
const KeyRaftMessages int16 = 127

// RaftMessagesRequest carries messages of the metadata quorum from one controller to another. It
// implements kmsg.Request. On the wire it is a flexible request, with compact lengths and tagged
// fields at the end.
type RaftMessagesRequest struct {
	// ClusterID is the sender's cluster ID, or "" if it does not know it yet.
	ClusterID string
	// From is the node id of the sender.
	From int32
	// Empty is true if the sender has no metadata. Ask requests the same information from the receiver.
	Empty, Ask bool
	// Forgot is true if the sender's log may lack entries that it has acknowledged.
	Forgot bool
	// Messages holds the encoded messages of the Raft library, in the order they were sent.
	Messages [][]byte
	// If Ask is set, Members holds only the sender. Otherwise Members is empty, or lists all controllers
	// after the membership change at entry Index of the metadata log. Index is 0 if the sender is not
	// the leader.
	Index   int64
	Members []RaftMember
	// ClaimedServers holds the addresses of the controllers with which the sender offers to form a
	// new cluster, and ClaimedAddress is the sender's own address among them. They are sent in a
	// tagged field, and are "" if there is no offer.
	ClaimedServers, ClaimedAddress string

	UnknownTags kmsg.Tags
}

// tagClaim is the tag of the field that holds ClaimedServers and ClaimedAddress.
const tagClaim = 0

// RaftMember describes a controller: its node ID, metadata log directory ID and address, and
// whether it is a voter.
type RaftMember struct {
	ID        int32
	Directory [16]byte
	Host      string
	Port      int32
	Votes     bool
}

// Key implements kmsg.Request.
func (*RaftMessagesRequest) Key() int16 { return KeyRaftMessages }

// MaxVersion implements kmsg.Request.
func (*RaftMessagesRequest) MaxVersion() int16 { return 0 }

// SetVersion implements kmsg.Request; there is only version 0.
func (*RaftMessagesRequest) SetVersion(int16) {}

// GetVersion implements kmsg.Request.
func (*RaftMessagesRequest) GetVersion() int16 { return 0 }

// IsFlexible implements kmsg.Request.
func (*RaftMessagesRequest) IsFlexible() bool { return true }

// ResponseKind implements kmsg.Request.
func (*RaftMessagesRequest) ResponseKind() kmsg.Response { return &RaftMessagesResponse{} }

// AppendTo implements kmsg.Request.
func (r *RaftMessagesRequest) AppendTo(dst []byte) []byte {
	dst = kbin.AppendCompactString(dst, r.ClusterID)
	dst = kbin.AppendInt32(dst, r.From)
	dst = kbin.AppendBool(dst, r.Empty)
	dst = kbin.AppendBool(dst, r.Ask)
	dst = kbin.AppendBool(dst, r.Forgot)
	dst = appendMessages(dst, r.Messages)
	dst = kbin.AppendInt64(dst, r.Index)
	dst = kbin.AppendCompactArrayLen(dst, len(r.Members))
	for _, m := range r.Members {
		dst = kbin.AppendInt32(dst, m.ID)
		dst = kbin.AppendUuid(dst, m.Directory)
		dst = kbin.AppendCompactString(dst, m.Host)
		dst = kbin.AppendInt32(dst, m.Port)
		dst = append(kbin.AppendBool(dst, m.Votes), 0)
	}
	var tags kmsg.Tags
	r.UnknownTags.Each(tags.Set)
	if r.ClaimedServers != "" {
		claim := kbin.AppendCompactString(kbin.AppendCompactString(nil, r.ClaimedServers), r.ClaimedAddress)
		tags.Set(tagClaim, append(claim, 0)) // a structure ends with its own tagged fields
	}
	return appendTags(dst, &tags)
}

// ReadFrom implements kmsg.Request. Messages aliases src.
func (r *RaftMessagesRequest) ReadFrom(src []byte) error {
	b := kbin.Reader{Src: src}
	*r = RaftMessagesRequest{ClusterID: b.CompactString(), From: b.Int32(), Empty: b.Bool(), Ask: b.Bool(), Forgot: b.Bool()}
	r.Messages = readMessages(&b)
	r.Index = b.Int64()
	if n := b.CompactArrayLen(); n > 0 {
		r.Members = make([]RaftMember, n)
		for i := range r.Members {
			r.Members[i] = RaftMember{ID: b.Int32(), Directory: b.Uuid(), Host: b.CompactString(), Port: b.Int32(), Votes: b.Bool()}
			kmsg.SkipTags(&b)
		}
	}
	for n := b.Uvarint(); n > 0 && b.Ok(); n-- {
		tag, value := b.Uvarint(), b.Span(int(b.Uvarint()))
		if tag != tagClaim {
			r.UnknownTags.Set(tag, value)
			continue
		}
		field := kbin.Reader{Src: value}
		if servers, address := field.CompactString(), field.CompactString(); field.Ok() && servers != "" {
			r.ClaimedServers, r.ClaimedAddress = servers, address
		}
	}
	return b.Complete()
}

// RaftMessagesResponse reports whether the messages were accepted, and carries the Raft messages
// sent in reply. It implements kmsg.Response.
type RaftMessagesResponse struct {
	ErrorCode int16
	Messages  [][]byte
	// Holds is true if the responder has metadata.
	Holds bool
	// MaxRequestBytes is the responder's socket.request.max.bytes, or 0 if not sent. It is a tagged
	// field.
	MaxRequestBytes int32
	// ClusterACLs is set in response to Ask. It is a metadata batch with the responder's ACLs for
	// the cluster resource, at least as recent as Metadata. It is a tagged field and may be nil.
	ClusterACLs []byte
	// Metadata is set in response to Ask, even if the request is not authorized. It is a tagged
	// field and may be nil.
	Metadata *MetadataState
	// Generation is set if the request was rejected because it belongs to another generation. Survivors
	// then holds the ids of the metadata directories, 16 bytes each, that took part in the responder's
	// recovery. Both are tagged fields.
	Generation *Generation
	Survivors  []byte
	// Logins is the responder's encoded operations.Logins. It is a tagged field and may be nil.
	Logins []byte
	// TimeMs is the time of the responder's clock, or 0 if not sent. It is a tagged field.
	TimeMs int64
}

// MetadataState describes how up to date a controller's metadata is.
type MetadataState struct {
	// Offset is the offset of the last record, or -1 if there is no metadata.
	Offset int64
	// Epoch is the leader epoch of that record, or 0 if there is no metadata.
	Epoch int32
	// Current is true if the controller has caught up with the quorum since it started.
	Current bool
}

// NewerThan compares two logs as Raft does: by epoch first, because a longer log from an earlier epoch
// may end in records that were never committed.
func (s MetadataState) NewerThan(other MetadataState) bool {
	return s.Epoch > other.Epoch || s.Epoch == other.Epoch && s.Offset > other.Offset
}

// The tagged fields of RaftMessagesResponse.
const (
	tagMaxRequestBytes = iota
	tagClusterACLs
	tagMetadataState
	tagSurvivors
	tagLogins
	tagTimeMs
)

// Key implements kmsg.Response.
func (*RaftMessagesResponse) Key() int16 { return KeyRaftMessages }

// MaxVersion implements kmsg.Response.
func (*RaftMessagesResponse) MaxVersion() int16 { return 0 }

// SetVersion implements kmsg.Response; there is only version 0.
func (*RaftMessagesResponse) SetVersion(int16) {}

// GetVersion implements kmsg.Response.
func (*RaftMessagesResponse) GetVersion() int16 { return 0 }

// IsFlexible implements kmsg.Response.
func (*RaftMessagesResponse) IsFlexible() bool { return true }

// RequestKind implements kmsg.Response.
func (*RaftMessagesResponse) RequestKind() kmsg.Request { return &RaftMessagesRequest{} }

// AppendTo implements kmsg.Response.
func (r *RaftMessagesResponse) AppendTo(dst []byte) []byte {
	dst = appendMessages(kbin.AppendInt16(dst, r.ErrorCode), r.Messages)
	var tags kmsg.Tags
	if r.MaxRequestBytes != 0 {
		tags.Set(tagMaxRequestBytes, kbin.AppendInt32(nil, r.MaxRequestBytes))
	}
	if r.ClusterACLs != nil {
		tags.Set(tagClusterACLs, r.ClusterACLs)
	}
	if r.Logins != nil {
		tags.Set(tagLogins, r.Logins)
	}
	if r.TimeMs != 0 {
		tags.Set(tagTimeMs, kbin.AppendInt64(nil, r.TimeMs))
	}
	if m := r.Metadata; m != nil {
		tags.Set(tagMetadataState, kbin.AppendBool(kbin.AppendInt32(kbin.AppendInt64(nil, m.Offset), m.Epoch), m.Current))
	}
	if r.Generation != nil {
		r.Generation.AddTo(&tags)
		tags.Set(tagSurvivors, r.Survivors)
	}
	return appendTags(kbin.AppendBool(dst, r.Holds), &tags)
}

// ReadFrom implements kmsg.Response. The byte slices alias src.
func (r *RaftMessagesResponse) ReadFrom(src []byte) error {
	b := kbin.Reader{Src: src}
	*r = RaftMessagesResponse{ErrorCode: b.Int16(), Messages: readMessages(&b), Holds: b.Bool()}
	tags := kmsg.ReadTags(&b)
	if g, ok := GenerationIn(&tags); ok {
		r.Generation = &g
		r.Survivors, _ = Tag(&tags, tagSurvivors)
	}
	tags.Each(func(tag uint32, value []byte) {
		switch tag {
		case tagMaxRequestBytes:
			r.MaxRequestBytes = (&kbin.Reader{Src: value}).Int32()
		case tagClusterACLs:
			r.ClusterACLs = value
		case tagTimeMs:
			r.TimeMs = (&kbin.Reader{Src: value}).Int64()
		case tagLogins:
			r.Logins = value
		case tagMetadataState:
			field := kbin.Reader{Src: value}
			if m := (MetadataState{Offset: field.Int64(), Epoch: field.Int32(), Current: field.Bool()}); field.Ok() {
				r.Metadata = &m
			}
		}
	})
	return b.Complete()
}

func appendMessages(dst []byte, messages [][]byte) []byte {
	dst = kbin.AppendCompactArrayLen(dst, len(messages))
	for _, m := range messages {
		dst = kbin.AppendCompactBytes(dst, m)
	}
	return dst
}

// readMessages reads an array of messages, which alias b's source.
func readMessages(b *kbin.Reader) [][]byte {
	n := b.CompactArrayLen()
	if n <= 0 {
		return nil
	}
	messages := make([][]byte, n) // kbin rejects a count above the remaining bytes
	for i := range messages {
		messages[i] = b.CompactBytes()
	}
	return messages
}

func appendTags(dst []byte, tags *kmsg.Tags) []byte {
	return tags.AppendEach(kbin.AppendUvarint(dst, uint32(tags.Len())))
}
