package handlers

import (
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/internal/version"
	"kserver/protocol"
)

// ApiVersions (key 18), versions 0-5.
//
// The response is built from the API table, so it advertises what the client's listener serves.
// Forwarded APIs are limited to the versions of an older active controller. An
// unsupported version gets a version 0 response with UNSUPPORTED_VERSION and this API's own range,
// without its body being read; the client then retries (KIP-511). Another kserver node gets a
// protocol.NodeIdentity in return for its own, unless its release is too old. Only kserver's own clients are told the private APIs
// and the release.
// v3 flexible, client software, features (KIP-584) · v4 includes features whose minimum is 0 · v5
// expected cluster and node (KIP-1242). Unlike Kafka, kserver also checks them before SASL
// authentication and on controller listeners.
func handle18APIVersions(b *Broker, r *Request) {
	if !Lookup(r.Key).Serves(r.Version) {
		resp := protocol.ApiVersionsResponse(r.Version, b.advertised(r.Client.From, false), b.features())
		r.Version = resp.Version
		r.Reply(resp)
		return
	}
	var req kmsg.ApiVersionsRequest
	if !r.Decode(&req) {
		return
	}
	if code := protocol.CheckApiVersions(&req, b.ClusterID(), b.Configs.NodeID); code != protocol.None {
		r.Reply(protocol.ApiVersionsError(r.Version, code))
		return
	}
	if node, isNode := protocol.NodeIdentityIn(&req.UnknownTags); isNode && protocol.IsOldRelease(req.ClientSoftwareVersion) {
		if b.nodeWarnings.Allow(misconfiguredNode{host: r.Client.Host, node: node.NodeID}, time.Now()) {
			r.Logger.Error("refusing a node", "node", node.NodeID, "peer", r.Client.Addr, "err", protocol.ErrOldNode)
		}
		r.Reply(protocol.ApiVersionsError(r.Version, protocol.UnsupportedVersion))
		return
	}
	r.Client.SoftwareName = strings.Clone(req.ClientSoftwareName)
	r.Client.SoftwareVersion = strings.Clone(req.ClientSoftwareVersion)
	private := req.ClientSoftwareName == protocol.PrivateSoftwareName
	resp := protocol.ApiVersionsResponse(r.Version, b.advertised(r.Client.From, private), b.features())
	if private {
		resp.UnknownTags.Set(protocol.TagRelease, []byte(version.Number))
	}
	if private && b.Logins != nil && len(b.Logins.Report().Outages) > 0 {
		resp.UnknownTags.Set(protocol.TagLoginOutage, []byte{})
	}
	b.exchangeIdentity(r, &req, resp)
	r.Reply(resp)
}
