package group

import (
	"fmt"
	"testing"
	"time"

	"kserver/cluster/configs"
)

// Records that Kafka wrote can name an assignor that is a Java class.
func TestUnknownAssignorGetsNoVote(t *testing.T) {
	g := newConsumerGroup("g")
	g.members["a"] = &consumerMember{consumerMetadata: consumerMetadata{assignor: "custom"}}
	if got := g.assignorName("uniform"); got != "uniform" {
		t.Errorf("the assignor is %q", got)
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
