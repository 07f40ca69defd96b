package interop

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The topics of TestLink. The last one is created while the link runs.
const (
	linkPlain         = "orders.plain"
	linkCompressed    = "orders.compressed"
	linkCompacted     = "orders.compacted"
	linkTransactional = "orders.transactional"
	linkTrimmed       = "orders.trimmed"
	linkLate          = "orders.late"
)

var linkTopics = []string{linkPlain, linkCompressed, linkCompacted, linkTransactional, linkTrimmed, linkLate}

// producer returns an idempotent producer that writes to all partitions in turn, also to new ones.
func (s *site) producer(options ...kgo.Opt) *kgo.Client {
	return newKgoAt(s.t, s.addr, append([]kgo.Opt{
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MetadataMaxAge(time.Second), kgo.UnknownTopicRetries(-1),
	}, options...)...)
}

// orders returns some records for each topic. Their keys recur, and a few are tombstones.
func orders(topics ...string) (records []*kgo.Record) {
	for _, topic := range topics {
		for i := range 30 {
			id := fmt.Append(nil, rand.Uint64())
			r := &kgo.Record{Topic: topic, Key: fmt.Append(nil, rand.IntN(300)), Headers: []kgo.RecordHeader{{Key: "id", Value: id}}}
			if i%10 > 0 {
				r.Value = bytes.Repeat(id, 8)
			}
			records = append(records, r)
		}
	}
	return records
}

// transact writes records in one transaction.
func transact(ctx context.Context, client *kgo.Client, end kgo.TransactionEndTry, records []*kgo.Record) error {
	if err := client.BeginTransaction(); err != nil {
		return err
	}
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	return client.EndTransaction(ctx, end)
}

// keepWriting writes with one of the codecs at a time. No request is in flight when stop returns.
func (s *site) keepWriting(codecs []kgo.CompressionCodec, topics ...string) (stop func()) {
	var clients []*kgo.Client
	for _, codec := range codecs {
		clients = append(clients, s.producer(kgo.ProducerBatchCompression(codec)))
	}
	return s.repeat("a producer", func(context.Context) error {
		return clients[rand.IntN(len(clients))].ProduceSync(s.ctx, orders(topics...)...).FirstErr()
	})
}

// keepTransacting aborts every third transaction. Kafka may fail one when its coordinator changes: the producer then restarts.
func (s *site) keepTransacting(id string) (stop func()) {
	client, n := s.producer(kgo.TransactionalID(id)), 0
	return s.repeat(id, func(context.Context) error {
		n++
		if err := transact(s.ctx, client, n%3 != 0, orders(linkTransactional)); err != nil {
			s.logf("%s restarts: %v", id, err)
			client.Close()
			client = s.producer(kgo.TransactionalID(id))
		}
		return nil
	})
}

// awaitWrites waits until every partition of the topics has grown.
func (s *site) awaitWrites(topics ...string) {
	s.t.Helper()
	ends := s.offsets(logEnds, topics...)
	for p := range ends {
		ends[p] += 50
	}
	s.awaitOffsets(stableEnds, ends, topics...)
}

// wantLogs compares the records of all partitions. Each side compacts by itself, so only a key's last record counts there.
func (s *site) wantLogs(what string, got, want map[topicPartition][]record) {
	s.t.Helper()
	if len(got) != len(want) {
		s.t.Errorf("%s: %d partitions have records, want %d", what, len(got), len(want))
	}
	for p := range want {
		got, want := got[p], want[p]
		if p.topic == linkCompacted {
			got, want = lastOfEachKey(got), lastOfEachKey(want)
		}
		if err := sameRecords(got, want); err != nil {
			s.t.Errorf("%s: %v: %v", what, p, err)
		}
	}
}

func lastOfEachKey(records []record) []record {
	last := make(map[string]int64)
	for _, r := range records {
		last[string(r.Key)] = r.Offset
	}
	return slices.DeleteFunc(slices.Clone(records), func(r record) bool { return r.Offset != last[string(r.Key)] })
}
