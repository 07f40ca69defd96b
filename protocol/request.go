package protocol

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// KeyApiVersions is the key of ApiVersions, the only API with special rules for headers and versions.
const KeyApiVersions int16 = 18

// KeyProduce is the key of Produce.
const KeyProduce int16 = 0

// The keys of the SASL authentication APIs.
const (
	KeySaslHandshake    int16 = 17
	KeySaslAuthenticate int16 = 36
)

var (
	// ErrUnknownAPI means that a request header has a key or version that this package does not
	// know. Kafka closes the connection, except for ApiVersions, which gets the fallback response
	// described at ApiVersionsResponse.
	ErrUnknownAPI = errors.New("protocol: unknown API key or version")
	// ErrMalformed means that a header or body does not match the schema of its version. Kafka
	// closes the connection.
	ErrMalformed = errors.New("protocol: malformed request")
	// ErrLimit means that a body is above a limit on its contents, such as MaxElements. The error names the limit.
	ErrLimit = errors.New("protocol: request is above a limit")
)

// RequestHeader is the header that starts every request.
type RequestHeader struct {
	Key           int16
	Version       int16
	CorrelationID int32
	// ClientID is nil if the client sent null. It does not alias the frame.
	ClientID *string
}

// ParseRequestHeader splits a frame, without its length, into header and body.
// body aliases frame. Header version 2, with tagged fields, is expected where
// the version of the API is flexible; the tagged fields are skipped.
//
// Errors: ErrUnknownAPI or ErrMalformed, with the fields that could be read.
func ParseRequestHeader(frame []byte) (h RequestHeader, body []byte, err error) {
	body, err = h.Parse(frame)
	return h, body, err
}

// Parse is like ParseRequestHeader, but reuses h, for example across the requests of a connection.
// It allocates nothing while the client ID stays the same. It never modifies the string of an
// earlier ClientID.
func (h *RequestHeader) Parse(frame []byte) (body []byte, err error) {
	previous := h.ClientID
	*h = RequestHeader{}
	if len(frame) < 4 {
		return nil, fmt.Errorf("%w: header is too short: %d bytes", ErrMalformed, len(frame))
	}
	h.Key = int16(binary.BigEndian.Uint16(frame))
	h.Version = int16(binary.BigEndian.Uint16(frame[2:]))
	if len(frame) < 8 {
		return nil, fmt.Errorf("%w: header is too short: %d bytes", ErrMalformed, len(frame))
	}
	h.CorrelationID = int32(binary.BigEndian.Uint32(frame[4:]))
	body, ok := h.parseClientID(frame[8:], previous)
	l := layoutOf(h.Key, h.Version)
	if l == nil {
		return nil, fmt.Errorf("%w: key %d version %d", ErrUnknownAPI, h.Key, h.Version)
	}
	if ok && l.flexible {
		body, ok = skipTags(body)
	}
	if !ok {
		return nil, fmt.Errorf("%w: invalid header for API key %d version %d", ErrMalformed, h.Key, h.Version)
	}
	return body, nil
}

// parseClientID reads the nullable string, which has a 16-bit length in every
// header version.
func (h *RequestHeader) parseClientID(b []byte, previous *string) (rest []byte, ok bool) {
	if len(b) < 2 {
		return nil, false
	}
	n := int(int16(binary.BigEndian.Uint16(b)))
	b = b[2:]
	switch {
	case n < 0: // null
		return b, true
	case n > len(b):
		return nil, false
	case previous != nil && string(b[:n]) == *previous:
		h.ClientID = previous
	default:
		id := string(b[:n])
		h.ClientID = &id
	}
	return b[n:], true
}

// skipTags skips the tagged fields of a header.
func skipTags(b []byte) (rest []byte, ok bool) {
	c := checker{flexible: true}
	return c.tags(nil, b)
}

// AppendRequestHeader appends the encoding of h, with no tagged fields.
func AppendRequestHeader(dst []byte, h RequestHeader) []byte {
	dst = binary.BigEndian.AppendUint16(dst, uint16(h.Key))
	dst = binary.BigEndian.AppendUint16(dst, uint16(h.Version))
	dst = binary.BigEndian.AppendUint32(dst, uint32(h.CorrelationID))
	dst = kbin.AppendNullableString(dst, h.ClientID)
	if IsFlexible(h.Key, h.Version) {
		dst = append(dst, 0)
	}
	return dst
}

// AppendResponseHeader appends a response header: the correlation ID and, if the request version is
// flexible, the empty tagged fields of header version 1. ApiVersions always uses header version 0,
// so that a client can read the response before it knows the broker's versions (KIP-511).
func AppendResponseHeader(dst []byte, key, version int16, correlationID int32) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(correlationID))
	if key != KeyApiVersions && IsFlexible(key, version) {
		dst = append(dst, 0)
	}
	return dst
}

// IsFlexible reports whether requests and responses of this key and version have
// compact lengths and tagged fields (KIP-482). It is false for unknown APIs.
func IsFlexible(key, version int16) bool {
	s := shapeOf(key)
	return s != nil && version >= s.flexible
}

// KnownVersions returns the versions of an API that this package decodes, and
// whether it knows the API at all.
func KnownVersions(key int16) (r VersionRange, ok bool) {
	s := shapeOf(key)
	if s == nil {
		return VersionRange{}, false
	}
	return VersionRange{s.key, s.min, s.max}, true
}

// NewRequest returns an empty request to decode into, with its version set, or
// nil if key or version are unknown.
func NewRequest(key, version int16) kmsg.Request {
	if layoutOf(key, version) == nil {
		return nil
	}
	switch key {
	case KeyDescribeUsage:
		return &DescribeUsageRequest{}
	case KeyLinkNodes:
		return &LinkNodesRequest{}
	case KeyReadLinkSource:
		return &ReadLinkSourceRequest{}
	case KeyAlterLink:
		return &AlterLinkRequest{}
	case KeyDescribeLinks:
		return &DescribeLinksRequest{}
	case KeyTakePoint:
		return &TakePointRequest{}
	case KeyCheckRestore:
		return &CheckRestoreRequest{}
	case KeySchemaLog:
		return &SchemaLogRequest{}
	case KeyRestore:
		return &RestoreRequest{}
	case KeyDescribeIdentity:
		return &DescribeIdentityRequest{}
	case KeyDescribeHistory:
		return &DescribeHistoryRequest{}
	case KeyDescribeTakeover:
		return &DescribeTakeoverRequest{}
	case KeyAlterBalancer:
		return &AlterBalancerRequest{}
	case KeyDescribeLogs:
		return &DescribeLogsRequest{}
	case KeyDescribeStatus:
		return &DescribeStatusRequest{}
	case KeyAlterNodeState:
		return &AlterNodeStateRequest{}
	case KeyRaftMessages:
		return &RaftMessagesRequest{}
	}
	req := kmsg.RequestForKey(key)
	req.SetVersion(version)
	return req
}

// Checked describes a body that matches the layout of its version: every length and count fits the
// available bytes, no string is longer than MaxStringBytes, and there are at most MaxElements array
// elements. As in Kafka, bytes after the last field are ignored; librdkafka sends some when it
// requests the metadata of all topics.
type Checked struct {
	// Elements is the number of array elements, nested ones included.
	Elements int
	// Memory is an approximate upper bound, in bytes, on the size of the decoded request, whether
	// or not it aliases the body.
	Memory int64

	hasBytes bool
}

// Check validates a body against the layout of its version, without decoding it. This is needed
// because kmsg bounds arrays only at one byte per element, and does not bound tagged fields at all.
//
// Errors: ErrMalformed, ErrLimit, ErrUnknownAPI.
func Check(key, version int16, body []byte) (Checked, error) {
	l := layoutOf(key, version)
	if l == nil {
		return Checked{}, fmt.Errorf("%w: key %d version %d", ErrUnknownAPI, key, version)
	}
	c, ok := l.check(body)
	if !ok {
		return Checked{}, c.failure(key, version)
	}
	checked := Checked{Elements: c.elements, Memory: int64(c.held), hasBytes: l.hasBytes || c.unknownTags > 0}
	if checked.hasBytes {
		checked.Memory += int64(allocated(len(body)))
	}
	return checked, nil
}

// Decode parses body, which must be the body that was checked, into req, using req's version.
// Nothing in req aliases body afterwards.
//
// Errors: ErrMalformed.
func (c Checked) Decode(req kmsg.Request, body []byte) error {
	if c.hasBytes {
		body = bytes.Clone(body) // kmsg copies strings, but not bytes or the values of unknown tags
	}
	return decodeError(req.Key(), req.GetVersion(), req.ReadFrom(body))
}

// DecodeAliased is Decode without copies, for the hot path. Strings and byte slices in req,
// including record batches, alias body and are valid only as long as body is. req must be new: kmsg
// does not reset optional fields that the body omits, so a reused req could leak another client's
// data.
func (c Checked) DecodeAliased(req kmsg.Request, body []byte) error {
	if u, ok := req.(interface{ UnsafeReadFrom([]byte) error }); ok {
		return decodeError(req.Key(), req.GetVersion(), u.UnsafeReadFrom(body))
	}
	return decodeError(req.Key(), req.GetVersion(), req.ReadFrom(body))
}

// Decode checks a body and parses it into req, using req's version.
//
// Errors: ErrMalformed, ErrLimit, ErrUnknownAPI.
func Decode(req kmsg.Request, body []byte) error {
	c, err := Check(req.Key(), req.GetVersion(), body)
	if err != nil {
		return err
	}
	return c.Decode(req, body)
}

// DecodeAliased checks a body and parses it without copies.
//
// Errors: ErrMalformed, ErrLimit, ErrUnknownAPI.
func DecodeAliased(req kmsg.Request, body []byte) error {
	c, err := Check(req.Key(), req.GetVersion(), body)
	if err != nil {
		return err
	}
	return c.DecodeAliased(req, body)
}

func decodeError(key, version int16, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: invalid body for API key %d version %d: %w", ErrMalformed, key, version, err)
}
