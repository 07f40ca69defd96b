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

// checkRelease calls register, unless this broker has skipped a release in a running cluster. It does not block.
//
// The handshake cannot tell: 0.9.0 and the earlier releases state none, and only a voter needs their connections, which it refuses, to
// start. The registrations tell them apart, until this broker replaces its own. But they also outlast a stop of all nodes, so they
// count only if the active controller has not been upgraded to a release that it states.
func (c *Config) checkRelease(image func() *metadata.MetadataImage, controller func() (_ peer.Node, here, ok bool), register func()) {
	var anyOld, oldRuns, anyUpgraded bool
	for _, b := range image().Brokers() {
		old := b.RunsOldRelease()
		anyOld = anyOld || old
		oldRuns = oldRuns || (old && !b.Fenced && b.ID != c.Broker.NodeID)
		anyUpgraded = anyUpgraded || (!old && !b.RunsKafka())
	}
	if !anyOld || (anyUpgraded && !oldRuns) { // controllers are upgraded before brokers
		register()
		return
	}
	retry := func() { c.Clock.AfterFunc(releaseBackoff, func() { c.checkRelease(image, controller, register) }) }
	node, _, found := controller()
	if !found {
		retry()
		return
	}
	req := kmsg.NewPtrApiVersionsRequest()
	req.Version, req.ClientSoftwareName, req.ClientSoftwareVersion = 3, protocol.PrivateSoftwareName, version.Number
	c.Peers.Send(node, versionsClass, req, probeTimeout, func(r kmsg.Response, err error) {
		switch resp, _ := r.(*kmsg.ApiVersionsResponse); {
		case errors.Is(err, peer.ErrClosed):
		case err != nil:
			retry()
		case protocol.ReleaseIn(resp) == "" && (oldRuns || servesPrivateAPIs(resp)):
			c.Fail(fmt.Errorf("cannot join the cluster of controller %d: %w", node.ID, protocol.ErrOldNode))
		default:
			register()
		}
	})
}

// servesPrivateAPIs tells kserver from Kafka.
func servesPrivateAPIs(resp *kmsg.ApiVersionsResponse) bool {
	return slices.ContainsFunc(resp.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return protocol.IsPrivate(k.ApiKey) })
}
