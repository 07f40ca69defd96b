package protocol

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The keys of kserver's private APIs for operators. Kafka does not have them. Their requests and
// responses carry the types of package operations as JSON, so that a release can add fields without a
// new version. LinkNodes, TakePoint and SchemaLog are for nodes only, and the last has the binary encoding of package schemalog.
const (
	KeyDescribeIdentity int16 = 111
	KeyLinkNodes        int16 = 112
	KeyReadLinkSource   int16 = 113
	KeyAlterLink        int16 = 114
	KeyDescribeLinks    int16 = 115
	KeyTakePoint        int16 = 116
	KeyDescribeUsage    int16 = 117
	KeyCheckRestore     int16 = 118
	KeySchemaLog        int16 = 119
	KeyRestore          int16 = 120
	KeyDescribeLogs     int16 = 121
	KeyDescribeHistory  int16 = 122
	KeyDescribeTakeover int16 = 123
	KeyAlterBalancer    int16 = 124
	KeyDescribeStatus   int16 = 125
	KeyAlterNodeState   int16 = 126
)

// PrivateSoftwareName is the ClientSoftwareName that a client must send in ApiVersions to find the
// private APIs in the response. Other clients get exactly Kafka's APIs.
const PrivateSoftwareName = "kserver"

// MaxArgumentsBytes limits the JSON of a private request that has no limit of its own.
const MaxArgumentsBytes = 4 << 10

// PrivateKeys lists the private APIs for operators.
var PrivateKeys = []int16{
	KeyCheckRestore, KeySchemaLog, KeyRestore, KeyDescribeLogs, KeyDescribeHistory, KeyDescribeTakeover, KeyAlterBalancer,
	KeyDescribeStatus, KeyAlterNodeState, KeyDescribeUsage, KeyTakePoint, KeyLinkNodes, KeyReadLinkSource, KeyAlterLink, KeyDescribeLinks,
	KeyDescribeIdentity,
}

// IsPrivate reports whether key is in PrivateKeys.
func IsPrivate(key int16) bool { return slices.Contains(PrivateKeys, key) }

// The messages of the private APIs.
type (
	DescribeIdentityRequest  = PrivateRequest[describeIdentity]
	DescribeIdentityResponse = PrivateResponse[describeIdentity]
	LinkNodesRequest         = PrivateRequest[linkNodes]
	LinkNodesResponse        = PrivateResponse[linkNodes]
	ReadLinkSourceRequest    = PrivateRequest[readLinkSource]
	ReadLinkSourceResponse   = PrivateResponse[readLinkSource]
	AlterLinkRequest         = PrivateRequest[alterLink]
	AlterLinkResponse        = PrivateResponse[alterLink]
	DescribeLinksRequest     = PrivateRequest[describeLinks]
	DescribeLinksResponse    = PrivateResponse[describeLinks]
	TakePointRequest         = PrivateRequest[takePoint]
	TakePointResponse        = PrivateResponse[takePoint]
	DescribeUsageRequest     = PrivateRequest[describeUsage]
	DescribeUsageResponse    = PrivateResponse[describeUsage]
	CheckRestoreRequest      = PrivateRequest[checkRestore]
	CheckRestoreResponse     = PrivateResponse[checkRestore]
	SchemaLogRequest         = PrivateRequest[schemaLog]
	SchemaLogResponse        = PrivateResponse[schemaLog]
	RestoreRequest           = PrivateRequest[restore]
	RestoreResponse          = PrivateResponse[restore]
	DescribeLogsRequest      = PrivateRequest[describeLogs]
	DescribeLogsResponse     = PrivateResponse[describeLogs]
	DescribeHistoryRequest   = PrivateRequest[describeHistory]
	DescribeHistoryResponse  = PrivateResponse[describeHistory]
	DescribeTakeoverRequest  = PrivateRequest[describeTakeover]
	DescribeTakeoverResponse = PrivateResponse[describeTakeover]
	AlterBalancerRequest     = PrivateRequest[alterBalancer]
	AlterBalancerResponse    = PrivateResponse[alterBalancer]
	DescribeStatusRequest    = PrivateRequest[describeStatus]
	DescribeStatusResponse   = PrivateResponse[describeStatus]
	AlterNodeStateRequest    = PrivateRequest[alterNodeState]
	AlterNodeStateResponse   = PrivateResponse[alterNodeState]
)

// PrivateAPI gives each private API its own request and response type.
type PrivateAPI interface{ key() int16 }

type (
	describeIdentity struct{}
	linkNodes        struct{}
	readLinkSource   struct{}
	alterLink        struct{}
	describeLinks    struct{}
	takePoint        struct{}
	describeUsage    struct{}
	checkRestore     struct{}
	schemaLog        struct{}
	restore          struct{}
	describeLogs     struct{}
	describeHistory  struct{}
	describeTakeover struct{}
	alterBalancer    struct{}
	describeStatus   struct{}
	alterNodeState   struct{}
)

func (describeIdentity) key() int16 { return KeyDescribeIdentity }
func (linkNodes) key() int16        { return KeyLinkNodes }
func (readLinkSource) key() int16   { return KeyReadLinkSource }
func (alterLink) key() int16        { return KeyAlterLink }
func (describeLinks) key() int16    { return KeyDescribeLinks }
func (takePoint) key() int16        { return KeyTakePoint }
func (describeUsage) key() int16    { return KeyDescribeUsage }
func (checkRestore) key() int16     { return KeyCheckRestore }
func (schemaLog) key() int16        { return KeySchemaLog }
func (restore) key() int16          { return KeyRestore }
func (describeHistory) key() int16  { return KeyDescribeHistory }
func (describeTakeover) key() int16 { return KeyDescribeTakeover }
func (alterBalancer) key() int16    { return KeyAlterBalancer }
func (describeLogs) key() int16     { return KeyDescribeLogs }
func (describeStatus) key() int16   { return KeyDescribeStatus }
func (alterNodeState) key() int16   { return KeyAlterNodeState }

// PrivateRequest is a request of a private API. It implements kmsg.Request. There is only version 0,
// which is flexible.
type PrivateRequest[A PrivateAPI] struct {
	// Arguments is a JSON object. It is empty if there are no arguments.
	Arguments   []byte
	UnknownTags kmsg.Tags
}

// Key implements kmsg.Request.
func (*PrivateRequest[A]) Key() int16 { return (*new(A)).key() }

// MaxVersion implements kmsg.Request.
func (*PrivateRequest[A]) MaxVersion() int16 { return 0 }

// SetVersion implements kmsg.Request.
func (*PrivateRequest[A]) SetVersion(int16) {}

// GetVersion implements kmsg.Request.
func (*PrivateRequest[A]) GetVersion() int16 { return 0 }

// IsFlexible implements kmsg.Request.
func (*PrivateRequest[A]) IsFlexible() bool { return true }

// ResponseKind implements kmsg.Request.
func (*PrivateRequest[A]) ResponseKind() kmsg.Response { return &PrivateResponse[A]{} }

// AppendTo implements kmsg.Request.
func (r *PrivateRequest[A]) AppendTo(dst []byte) []byte {
	return appendTags(kbin.AppendCompactBytes(dst, r.Arguments), &r.UnknownTags)
}

// ReadFrom implements kmsg.Request. Arguments aliases src.
func (r *PrivateRequest[A]) ReadFrom(src []byte) error {
	b := kbin.Reader{Src: src}
	*r = PrivateRequest[A]{Arguments: b.CompactBytes(), UnknownTags: kmsg.ReadTags(&b)}
	return b.Complete()
}

// PrivateResponse is a response of a private API. It implements kmsg.Response.
type PrivateResponse[A PrivateAPI] struct {
	ErrorCode    int16
	ErrorMessage *string
	// Result is a JSON object. It is empty after an error, and for an API without a result.
	Result []byte
}

// Key implements kmsg.Response.
func (*PrivateResponse[A]) Key() int16 { return (*new(A)).key() }

// MaxVersion implements kmsg.Response.
func (*PrivateResponse[A]) MaxVersion() int16 { return 0 }

// SetVersion implements kmsg.Response.
func (*PrivateResponse[A]) SetVersion(int16) {}

// GetVersion implements kmsg.Response.
func (*PrivateResponse[A]) GetVersion() int16 { return 0 }

// IsFlexible implements kmsg.Response.
func (*PrivateResponse[A]) IsFlexible() bool { return true }

// RequestKind implements kmsg.Response.
func (*PrivateResponse[A]) RequestKind() kmsg.Request { return &PrivateRequest[A]{} }

// AppendTo implements kmsg.Response.
func (r *PrivateResponse[A]) AppendTo(dst []byte) []byte {
	if r.ErrorMessage != nil && len(*r.ErrorMessage) > MaxStringBytes { // as in kmsg
		return nil
	}
	dst = kbin.AppendCompactNullableString(kbin.AppendInt16(dst, r.ErrorCode), r.ErrorMessage)
	return append(kbin.AppendCompactBytes(dst, r.Result), 0) // no tagged fields
}

// ReadFrom implements kmsg.Response. Result aliases src.
func (r *PrivateResponse[A]) ReadFrom(src []byte) error {
	b := kbin.Reader{Src: src}
	*r = PrivateResponse[A]{ErrorCode: b.Int16(), ErrorMessage: b.CompactNullableString(), Result: b.CompactBytes()}
	kmsg.SkipTags(&b)
	return b.Complete()
}
