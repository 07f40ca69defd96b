package group

import (
	"fmt"
	"testing"
	"time"

	"kserver/cluster/configs"
	"kserver/protocol/flexible"
)

// Records that Kafka wrote can name an assignor that is a Java class.
func TestUnknownAssignorGetsNoVote(t *testing.T) {
	g := newConsumerGroup("g")
	g.members["a"] = &consumerMember{consumerMetadata: consumerMetadata{assignor: "custom"}}
	if got := g.assignorName("uniform"); got != "uniform" {
		t.Errorf("the assignor is %q", got)
	}
}

// With a plug-in for topology descriptions, Kafka 4.4 adds the tags 2 and 3 to the record of a
// streams group.
func TestStreamsGroupWithTopologyDescriptionLoads(t *testing.T) {
	var tags flexible.TagWriter
	for _, tag := range []int{0, 2, 3} {
		tags.Add(tag, flexible.AppendInt32(nil, int32(tag)+4))
	}
	g := newStreamsGroup("g")
	value := tags.AppendTo(flexible.AppendInt64(flexible.AppendInt32(newValue(), 7), 99))
	if err := new(shard).replayStreamsEpoch(g, value); err != nil || g.epoch != 7 || g.topicsHash != 99 || g.validated != 4 {
		t.Errorf("epoch %d, hash %d, validated %d: %v", g.epoch, g.topicsHash, g.validated, err)
	}
}

func TestShareGroupIsListedAsDescribed(t *testing.T) {
	g := newShareGroup("g")
	g.memberOrNew("a")
	g.epoch++
	if listed, described := g.listed().GroupState, g.state(); listed != described {
		t.Errorf("listed as %s, described as %s", listed, described)
	}
}

func TestHeartbeatInterval(t *testing.T) {
	const normal = 5 * time.Second
	for _, c := range []struct {
		members             int
		series, since, want time.Duration
	}{
		{largeGroup, 0, 0, normal},
		{largeGroup, time.Second, 0, time.Second},
		{largeGroup, time.Second, seriesPause, normal},
		{largeGroup, time.Minute, 0, normal},
		{largeGroup - 1, time.Second, 0, normal},
		{2000, time.Second, 0, 2 * time.Second},
	} {
		g := newShareGroup("g")
		for i := range c.members {
			g.memberOrNew(fmt.Sprint(i))
		}
		if got := g.heartbeatInterval(c.since.Milliseconds(), configs.GroupTimes{Heartbeat: normal, Series: c.series}); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
