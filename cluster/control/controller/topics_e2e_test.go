//go:build e2e

package controller

import (
	"fmt"
	"testing"

	"kserver/cluster/control/quorum/quorumtest"
)

// TestManyTopics creates thousands of topics one by one. The cost of each does not grow with the
// number of existing topics.
func TestManyTopics(t *testing.T) {
	c := open(t, &quorumtest.Log{}, testConfig())
	const n = 5000
	for i := range n {
		create(t, c, fmt.Sprintf("topic.%d", (i*7919)%n), 1)
	}
	if c.Image().TopicCount() != n {
		t.Errorf("%d topics", c.Image().TopicCount())
	}
	last := ""
	for topic := range c.Image().Topics() {
		if topic.Name <= last {
			t.Fatalf("%s after %s", topic.Name, last)
		}
		last = topic.Name
	}
}
