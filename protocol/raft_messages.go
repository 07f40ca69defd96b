package protocol

import (
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// KeyRaftMessages is the one API that Kafka does not have. Only voters of the metadata quorum use
// it, among themselves, so it is never advertised and has no other version than 0.
const KeyRaftMessages int16 = 127

// RaftMessagesRequest brings messages of the metadata quorum from one voter to another. It
// implements kmsg.Request. On the wire it is a flexible request: compact lengths, and tagged fields
// at the end.
type RaftMessagesRequest struct {
	// ClusterID is the cluster of the sender, "" while it does not know it.
	ClusterID string
	// From is the node id of the sender.
	From int32
	// Empty says that the sender has no metadata at all; Ask wants to know the same of the receiver.
	Empty, Ask bool
	// Forgot says that the sender's log may lack entries that it has confirmed.
	Forgot bool
	// Messages are those of the Raft library, encoded, in the order they were sent.
	Messages [][]byte
	// Members is the sender alone in a message that asks; else, if it has any, all controllers after the
	// change in the entry Index of the metadata log. Index is 0 if the sender does not lead.
	Index   int64
	Members []RaftMember
	// ClaimedServers are the addresses of the controllers that the sender offers to form a new cluster with,
	// and ClaimedAddress is its own among them. Tagged, and "" without an offer.
	ClaimedServers, ClaimedAddress string

	UnknownTags kmsg.Tags
}

// tagClaim is the tagged field of RaftMessagesRequest.
const tagClaim = 0

// RaftMember is a controller, with the log directory of its metadata and its address.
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

// ReadFrom implements kmsg.Request. Messages refer to src.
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

// RaftMessagesResponse says whether the messages were taken, and brings those that follow from them. It implements
// kmsg.Response.
type RaftMessagesResponse struct {
	ErrorCode int16
	Messages  [][]byte
	// Holds says that the sender has metadata.
	Holds bool
	// MaxRequestBytes is the sender's socket.request.max.bytes, 0 if it does not say. Tagged.
	MaxRequestBytes int32
	// ClusterACLs answers a request with Ask: a metadata batch with the sender's ACLs for the cluster
	// resource, at least as new as Metadata says. Tagged, and may be nil.
	ClusterACLs []byte
	// Metadata answers a request with Ask, also one that is not authorized. Tagged, and may be nil.
	Metadata *MetadataState
}

// MetadataState says how new the metadata of a controller is.
type MetadataState struct {
	// Offset is that of the last record, -1 without metadata.
	Offset int64
	// Current says that the controller has caught up with the quorum since its start.
	Current bool
}

// The tagged fields of RaftMessagesResponse.
const (
	tagMaxRequestBytes = iota
	tagClusterACLs
	tagMetadataState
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
	if m := r.Metadata; m != nil {
		tags.Set(tagMetadataState, kbin.AppendBool(kbin.AppendInt64(nil, m.Offset), m.Current))
	}
	return appendTags(kbin.AppendBool(dst, r.Holds), &tags)
}

// ReadFrom implements kmsg.Response. Messages refer to src.
func (r *RaftMessagesResponse) ReadFrom(src []byte) error {
	b := kbin.Reader{Src: src}
	*r = RaftMessagesResponse{ErrorCode: b.Int16(), Messages: readMessages(&b), Holds: b.Bool()}
	tags := kmsg.ReadTags(&b)
	tags.Each(func(tag uint32, value []byte) {
		switch tag {
		case tagMaxRequestBytes:
			r.MaxRequestBytes = (&kbin.Reader{Src: value}).Int32()
		case tagClusterACLs:
			r.ClusterACLs = value
		case tagMetadataState:
			field := kbin.Reader{Src: value}
			if m := (MetadataState{Offset: field.Int64(), Current: field.Bool()}); field.Ok() {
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

// readMessages reads messages that refer to the source of b.
func readMessages(b *kbin.Reader) [][]byte {
	n := b.CompactArrayLen()
	if n <= 0 {
		return nil
	}
	messages := make([][]byte, n) // a count above the bytes left is read as an error and 0
	for i := range messages {
		messages[i] = b.CompactBytes()
	}
	return messages
}

func appendTags(dst []byte, tags *kmsg.Tags) []byte {
	return tags.AppendEach(kbin.AppendUvarint(dst, uint32(tags.Len())))
}
