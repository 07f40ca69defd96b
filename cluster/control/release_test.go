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
	if c.release != "Kafka" {
		resp.ApiKeys = []kmsg.ApiVersionsResponseApiKey{{ApiKey: protocol.KeyDescribeStatus}}
	}
	if c.release != "" && c.release != "Kafka" {
		resp.UnknownTags.Set(protocol.TagRelease, []byte(c.release))
	}
	done(resp, nil)
}

func TestBrokerDoesNotSkipARelease(t *testing.T) {
	t.Parallel()
	const self, other, third = 1, 2, 3
	own := func(declared ...metadata.FeatureRange) []metadata.FeatureRange {
		return append(declared, metadata.BrokerFeatures()...)
	}
	broker := func(id int32, features []metadata.FeatureRange) metadata.Broker {
		return metadata.Broker{ID: id, Features: features}
	}
	kafka := []metadata.FeatureRange{{Name: metadata.MetadataVersionFeature, Min: 7, Max: metadata.MetadataVersion}}
	v8, v9, v10 := own(), own(metadata.Declare("link.forwards", 1)), own(metadata.DeclareRelease("0.10.0")...)
	down := metadata.Broker{ID: other, Features: v8, Fenced: true}
	type brokers = []metadata.Broker
	for name, test := range map[string]struct {
		brokers    brokers
		controller string
		want       error
	}{
		"0.8.0 runs":                 {brokers{broker(other, v8), broker(third, v9)}, "", protocol.ErrOldNode},
		"0.8.0 runs under Kafka":     {brokers{broker(other, v8)}, "Kafka", protocol.ErrOldNode},
		"an old release is stated":   {brokers{broker(other, own(metadata.DeclareRelease("0.8.0")...))}, "", protocol.ErrOldNode},
		"all brokers are down":       {brokers{down}, "", protocol.ErrOldNode},
		"the only broker restarts":   {brokers{broker(self, v8)}, "", protocol.ErrOldNode},
		"the only one under Kafka":   {brokers{broker(self, v8), broker(other, kafka)}, "Kafka", nil},
		"all nodes were stopped":     {brokers{broker(other, v8)}, "0.10.0", nil},
		"one broker has stayed down": {brokers{down, broker(third, v9)}, "", nil},
		"0.9.0 runs":                 {brokers{broker(other, v9)}, "", nil},
		"0.10.0 runs":                {brokers{broker(other, v10)}, "", nil},
		"Kafka runs":                 {brokers{broker(other, kafka)}, "Kafka", nil},
	} {
		d := metadata.NewDelta(metadata.NewImage("cluster"))
		for _, b := range test.brokers {
			if err := d.ApplyAll([]metadata.Record{&metadata.RegisterBrokerRecord{Broker: b}}); err != nil {
				t.Fatal(err)
			}
		}
		var got error
		registered := false
		image, now := d.Image(), clock.NewManual(time.Unix(1_000_000, 0))
		cfg := &Config{
			Broker: &configs.Broker{NodeID: self}, Clock: now, Peers: &lateController{release: test.controller}, Fail: func(err error) { got = err },
		}
		controller := func() (peer.Node, bool, bool) { return peer.Node{ID: 9}, false, true }
		cfg.checkRelease(func() *metadata.MetadataImage { return image }, controller, func() { registered = true })
		now.Advance(releaseBackoff)
		if !errors.Is(got, test.want) || registered != (test.want == nil) {
			t.Errorf("%s: %v, want %v; registered: %t", name, got, test.want, registered)
		}
	}
}
