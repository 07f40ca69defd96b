package group

import "testing"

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
