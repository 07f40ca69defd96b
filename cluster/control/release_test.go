package control

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/internal/clock"
	"kserver/protocol"
)

// lateController lets its first request time out, and then states its release, if it has one.
type lateController struct {
	peer.Pool
	release string
	asked   bool
}

func (c *lateController) Send(_ peer.Node, _ string, _ kmsg.Request, _ time.Duration, done func(kmsg.Response, error)) {
	if !c.asked {
		c.asked = true
		done(nil, peer.ErrTimeout)
		return
	}
	resp := &kmsg.ApiVersionsResponse{}
	if c.release != "" {
		resp.UnknownTags.Set(protocol.TagRelease, []byte(c.release))
	}
	done(resp, nil)
}

func TestBrokerDoesNotSkipARelease(t *testing.T) {
	t.Parallel()
	const self, other = 1, 2
	own := func(declared ...metadata.FeatureRange) []metadata.FeatureRange {
		return append(declared, metadata.BrokerFeatures()...)
	}
	kafka := []metadata.FeatureRange{{Name: metadata.MetadataVersionFeature, Min: 7, Max: metadata.MetadataVersion}}
	for name, test := range map[string]struct {
		broker     metadata.Broker
		controller string
		want       error
	}{
		"0.8.0 runs":               {metadata.Broker{ID: other, Features: own()}, "", protocol.ErrOldNode},
		"an old release is stated": {metadata.Broker{ID: other, Features: own(metadata.DeclareRelease("0.8.0")...)}, "", protocol.ErrOldNode},
		"0.8.0 is down":            {metadata.Broker{ID: other, Features: own(), Fenced: true}, "", nil},
		"all nodes were stopped":   {metadata.Broker{ID: other, Features: own()}, "0.10.0", nil},
		"its own registration":     {metadata.Broker{ID: self, Features: own()}, "", nil},
		"0.9.0 runs":               {metadata.Broker{ID: other, Features: own(metadata.Declare("link.forwards", 1))}, "", nil},
		"0.10.0 runs":              {metadata.Broker{ID: other, Features: own(metadata.DeclareRelease("0.10.0")...)}, "", nil},
		"Kafka runs":               {metadata.Broker{ID: other, Features: kafka}, "", nil},
	} {
		d := metadata.NewDelta(metadata.NewImage("cluster"))
		if err := d.ApplyAll([]metadata.Record{&metadata.RegisterBrokerRecord{Broker: test.broker}}); err != nil {
			t.Fatal(err)
		}
		var got error
		image, now := d.Image(), clock.NewManual(time.Unix(1_000_000, 0))
		cfg := &Config{
			Broker: &configs.Broker{NodeID: self}, Clock: now, Peers: &lateController{release: test.controller}, Fail: func(err error) { got = err },
		}
		cfg.checkRelease(func() *metadata.MetadataImage { return image }, func() (peer.Node, bool, bool) { return peer.Node{ID: 3}, false, true })
		now.Advance(releaseBackoff)
		if !errors.Is(got, test.want) {
			t.Errorf("%s: %v, want %v", name, got, test.want)
		}
	}
}
