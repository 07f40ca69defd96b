package protocol

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// NodeIdentity identifies kserver nodes to each other. It is a tagged field of the ApiVersions
// request, and of the response to a request that has it. Kafka ignores the field. Unlike KIP-1242,
// it works before a node knows its cluster ID, and it identifies the node that responded.
//
// It is sent before authentication, so it detects misconfiguration but proves nothing.
type NodeIdentity struct {
	NodeID int32
	// ClusterID is "" until the node has joined a cluster.
	ClusterID string
	// SASL is true if the node expects SASL authentication on this connection.
	SASL bool
}

// ErrOldNode is why a node refuses the connections of a kserver node from before the last release, and does not join its cluster.
var ErrOldNode = errors.New("another node runs a release before 0.9.0: " +
	"upgrade all nodes to 0.9.0 first, or stop them all before you upgrade any")

// IsOldRelease reports whether ErrOldNode applies to the release that a node states: the ClientSoftwareVersion of its ApiVersions
// request, or ReleaseIn its response.
func IsOldRelease(version string) bool {
	var minor int
	_, err := fmt.Sscanf(version, "0.%d.", &minor)
	return err == nil && minor > 0 && minor < 9 // 0.0.0 is a build that is no release
}

// ReleaseIn returns the release that a node states in its response. It is "" for Kafka, and for 0.9.0 and earlier.
func ReleaseIn(resp *kmsg.ApiVersionsResponse) string {
	release, _ := Tag(&resp.UnknownTags, TagRelease)
	return string(release)
}

// tagNodeIdentity is far above the tags that Kafka assigns, which count from 0.
const tagNodeIdentity = 10_242

// AddTo sets the field in the tags of a request or response.
func (n NodeIdentity) AddTo(tags *kmsg.Tags) {
	tags.Set(tagNodeIdentity, kbin.AppendBool(kbin.AppendCompactString(kbin.AppendInt32(nil, n.NodeID), n.ClusterID), n.SASL))
}

// NodeIdentityIn returns the NodeIdentity in tags, if there is a valid one. The result does not
// alias tags.
func NodeIdentityIn(tags *kmsg.Tags) (n NodeIdentity, ok bool) {
	tags.Each(func(tag uint32, value []byte) {
		if tag == tagNodeIdentity {
			b := kbin.Reader{Src: value}
			n = NodeIdentity{NodeID: b.Int32(), ClusterID: b.CompactString(), SASL: b.Bool()}
			ok = b.Ok()
		}
	})
	return n, ok
}
