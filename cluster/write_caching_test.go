//go:build e2e

package cluster

import (
	"math"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// The logs follow every change of write.caching. Internal topics do not follow the broker's default.
func TestWriteCaching(t *testing.T) {
	t.Parallel()
	const topic, broker = kmsg.ConfigResourceTypeTopic, kmsg.ConfigResourceTypeBroker
	b := startBroker(t, "epoll", t.TempDir(), "log.write.caching", "true")
	defer stopBroker(t, b)
	cl := client(t, b)
	flushes := func(name string, want int64) {
		t.Helper()
		waitFor(t, "the flush policy of "+name, func() bool {
			p, err := b.replicas.Partition(name, 0)
			return err == nil && p.Log().Config().FlushMessages == want
		})
	}
	set := func(kind kmsg.ConfigResourceType, name, key string, value *string) {
		t.Helper()
		if got := alter(t, cl, kind, name, key, value); got != "" {
			t.Fatal(got)
		}
	}
	createTopic(t, cl, "t", 1, nil)
	flushes("t", math.MaxInt64)
	id, _ := b.image().Topic("t")
	beginShareGroup(t, b, id.ID)
	flushes(protocol.ShareGroupStateTopic, 1)
	if got := described(t, cl, topic, protocol.ShareGroupStateTopic, "flush.messages"); got != "1/5" {
		t.Errorf("an internal topic is described with flush.messages %s", got)
	}

	set(topic, "t", "write.caching", new("false"))
	flushes("t", 1)
	if got := alter(t, cl, topic, "t", "flush.messages", new("5")); !strings.Contains(got, "false contradicts flush.messages=5") {
		t.Errorf("a contradiction: %q", got)
	}
	set(topic, "t", "write.caching", nil)
	flushes("t", math.MaxInt64)
	set(broker, "", "log.write.caching", new("false"))
	flushes("t", 1)
}
