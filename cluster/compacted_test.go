//go:build e2e

package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol/recordbatch"
)

// fetchOnce fetches partitions of a topic from the given offsets, with a byte limit for each, and
// returns the response.
func (c *rawConn) fetchOnce(topic string, isolation int8, session, epoch, maxBytes int32, offsets ...int64) *kmsg.FetchResponse {
	c.t.Helper()
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.MaxBytes, req.SessionID, req.SessionEpoch, req.IsolationLevel = 11, 1<<20, session, epoch, isolation
	rt := kmsg.NewFetchRequestTopic()
	rt.Topic = topic
	for i, offset := range offsets {
		rp := kmsg.NewFetchRequestTopicPartition()
		rp.Partition, rp.FetchOffset, rp.PartitionMaxBytes = int32(i), offset, maxBytes
		rt.Partitions = append(rt.Partitions, rp)
	}
	req.Topics = append(req.Topics, rt)
	c.send(1, req)
	resp := req.ResponseKind().(*kmsg.FetchResponse)
	resp.Version = req.Version
	c.receive(1, resp)
	return resp
}

// untilEmpty reads partition 0 like a client that treats the first empty response as the end of the
// log. It returns the keys with their offsets, and the offset where it stopped.
func (c *rawConn) untilEmpty(topic string, inSession bool, maxBytes int32) (keys []string, next int64) {
	c.t.Helper()
	session, epoch := int32(0), int32(-1)
	if inSession {
		epoch = 0
	}
	for {
		resp := c.fetchOnce(topic, 0, session, epoch, maxBytes, next)
		if resp.ErrorCode != 0 || len(resp.Topics) > 0 && resp.Topics[0].Partitions[0].ErrorCode != 0 {
			c.t.Fatalf("fetch at %d: %+v", next, resp)
		}
		if inSession {
			session, epoch = resp.SessionID, epoch+1
		}
		found := len(keys)
		for _, t := range resp.Topics {
			for rest := t.Partitions[0].RecordBatches; len(rest) > 0; {
				b, tail, err := recordbatch.Next(rest)
				if err != nil {
					break // truncated at the byte limit
				}
				rest, next = tail, b.NextOffset()
				for r := range b.Records(0) {
					keys = append(keys, fmt.Sprintf("%s@%d", r.Key, b.BaseOffset()+int64(r.OffsetDelta)))
				}
			}
		}
		if len(keys) == found {
			return keys, next
		}
	}
}

// A client that stops at the first empty response still reads all of a compacted topic. This holds for
// large responses (sendfile) and small ones (copied), with and without a fetch session, and before and
// after a restart.
func TestCompactedTopicIsReadToTheEnd(t *testing.T) {
	t.Parallel()
	onBothBackends(t, func(t *testing.T, backend string) {
		dir := t.TempDir()
		b := startBroker(t, backend, dir, "log.cleaner.backoff.ms", "3600000")
		cl := client(t, b, kgo.ProducerBatchCompression(kgo.NoCompression()))
		createTopic(t, cl, "t", 1, map[string]*string{
			"cleanup.policy": str("compact"), "segment.bytes": str("1048576"), "min.cleanable.dirty.ratio": str("0"),
		})
		large := strings.Repeat("x", 600_000) // two of them do not fit into a segment
		for _, key := range []string{"a", "b", "a", "b", "a", "b", "small", "c", "c", "c", "d"} {
			r := &kgo.Record{Topic: "t", Key: []byte(key), Value: []byte(large)}
			if key == "small" {
				r.Value = nil
			}
			if err := cl.ProduceSync(testContext(t), r).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		if err := b.logs.RunCompaction(); err != nil {
			t.Fatal(err)
		}
		want := []string{"a@4", "b@5", "small@6", "c@9", "d@10"}
		check := func() {
			t.Helper()
			for _, inSession := range []bool{false, true} {
				for _, maxBytes := range []int32{1, 1 << 20} {
					if got, next := dialRaw(t, b).untilEmpty("t", inSession, maxBytes); !slices.Equal(got, want) || next != 11 {
						t.Errorf("session %t, %d bytes at a time: read %q up to %d, want %q", inSession, maxBytes, got, next, want)
					}
				}
			}
		}
		check()
		stopBroker(t, b)
		b = startBroker(t, backend, dir)
		defer stopBroker(t, b)
		check()
	})
}

// A fetch skips transaction markers as it skips batches emptied by compaction, and the remaining space
// in the response still goes to the first partition with records. An aborted transaction that ends
// before the returned records does not mark its producer as aborted in them.
func TestMarkersAloneAreNoAnswer(t *testing.T) {
	t.Parallel()
	b := startBroker(t, "epoll", t.TempDir())
	defer stopBroker(t, b)
	createTopic(t, client(t, b), "t", 2, nil)
	appendTxn(t, b, "t", 1, 0, false, "gone")
	appendTxn(t, b, "t", 1, 0, false)
	appendTxn(t, b, "t", 1, 1, true, "kept")
	appendTxn(t, b, "t", 1, 0, true)
	if err := client(t, b, kgo.RecordPartitioner(kgo.ManualPartitioner())).
		ProduceSync(testContext(t), &kgo.Record{Topic: "t", Partition: 1, Value: []byte("other")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	c := dialRaw(t, b)
	p := c.fetchOnce("t", 1, 0, -1, 1, 1, 0).Topics[0].Partitions[0]
	if first, _, err := recordbatch.Next(p.RecordBatches); err != nil || first.BaseOffset() != 2 || len(p.AbortedTransactions) != 0 {
		t.Errorf("from the marker on: %v, %v, aborted %+v, want the batch at 2", first, err, p.AbortedTransactions)
	}
	parts := c.fetchOnce("t", 0, 0, -1, 1, 3, 0).Topics[0].Partitions
	if len(parts[0].RecordBatches) == 0 || len(parts[1].RecordBatches) == 0 {
		t.Errorf("at the last marker of one partition: %d bytes of it, %d of the next", len(parts[0].RecordBatches), len(parts[1].RecordBatches))
	}
}
