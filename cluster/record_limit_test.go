//go:build e2e

package cluster

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// max.decompressed.message.bytes limits the records of compressed batches: the topic's value, or else the broker's.
func TestMaxDecompressedMessageBytes(t *testing.T) {
	t.Parallel()
	b := startBroker(t, "epoll", t.TempDir(), "max.decompressed.message.bytes", "5000")
	defer stopBroker(t, b)
	cl := client(t, b, kgo.ProducerBatchCompression(kgo.GzipCompression()))
	createTopic(t, cl, "default", 1, nil)
	createTopic(t, cl, "larger", 1, map[string]*string{"max.decompressed.message.bytes": new("20000")})
	for topic, want := range map[string]error{"default": kerr.InvalidRecord, "larger": nil} {
		if err := cl.ProduceSync(testContext(t), &kgo.Record{Topic: topic, Value: make([]byte, 10000)}).FirstErr(); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", topic, err, want)
		}
	}
}
