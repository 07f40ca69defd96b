package control

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/internal/version"
	"kserver/protocol"
)

// releaseBackoff is the backoff before checkRelease asks again.
const releaseBackoff = time.Second

// checkRelease stops a broker that has skipped a release in a running cluster. It does not block.
//
// The handshake cannot do that: 0.9.0 and the earlier releases respond alike, and only a voter needs their connections, which it
// refuses, to start. The registrations tell them apart. But those also outlast a stop of all nodes, so they count only if the
// active controller has not been upgraded to a release that it states.
func (c *Config) checkRelease(image func() *metadata.MetadataImage, controller func() (_ peer.Node, here, ok bool)) {
	brokers := image().Brokers()
	old := slices.IndexFunc(brokers, func(b *metadata.Broker) bool { return b.ID != c.Broker.NodeID && !b.Fenced && b.RunsOldRelease() })
	if old < 0 {
		return
	}
	retry := func() { c.Clock.AfterFunc(releaseBackoff, func() { c.checkRelease(image, controller) }) }
	node, _, found := controller()
	if !found {
		retry()
		return
	}
	req := kmsg.NewPtrApiVersionsRequest()
	req.Version, req.ClientSoftwareName, req.ClientSoftwareVersion = 3, protocol.PrivateSoftwareName, version.Number
	c.Peers.Send(node, versionsClass, req, probeTimeout, func(resp kmsg.Response, err error) {
		switch {
		case errors.Is(err, peer.ErrClosed):
		case err != nil:
			retry()
		case protocol.ReleaseIn(resp.(*kmsg.ApiVersionsResponse)) == "":
			c.Fail(fmt.Errorf("cannot join broker %d: %w", brokers[old].ID, protocol.ErrOldNode))
		}
	})
}
