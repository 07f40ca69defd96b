package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/protocol/recordbatch"
)

// Bulk topics hold most of the bytes in a history with incidents. No client relies on them, so they may have one
// replica or unclean elections, and the operator may delete them. The checks follow their committed records.
const (
	bulkPrefix = scratchPrefix + "bulk-"
	// A partition begins with bulkBatches of bulkBytes. A follower fetches one at a time, and a move copies
	// moveRate bytes per second.
	bulkBatches, bulkBytes = 12, 4 << 10
	moveRate               = 256 << 10
	// floodBytes is the size of the batches that fill the disks, and floodTime is enough for that.
	floodBytes, floodTime = 32 << 10, 3 * time.Second
)

var bulkTopics = []string{bulkPrefix + "0", bulkPrefix + "1", bulkPrefix + "2"}

func isBulk(topic string) bool { return strings.HasPrefix(topic, bulkPrefix) }

// bulkWriter produces to the bulk topics.
type bulkWriter struct{ *admin }

// startBulk creates the bulk topics, and keeps writing a little to them.
func (w *world) startBulk() {
	w.bulk = &bulkWriter{w.newAdmin()}
	w.createBulk()
	var next func()
	next = func() {
		if names := w.bulkPartitions(); len(names) > 0 && !w.settled {
			w.bulk.write(pick(w, names...), 16, func(bool) {})
		}
		if !w.healing {
			w.AfterFunc(w.upTo(w.pace), next)
		}
	}
	next()
}

// createBulk creates the bulk topics with their first records.
func (w *world) createBulk() {
	for _, name := range bulkTopics {
		replicas := pick(w, 1, 2, 3, 3)
		w.createTopic(newTopic(name, partitions, replicas,
			"min.insync.replicas", fmt.Sprint(max(1, replicas-1-w.rand.IntN(2))), uncleanKey, fmt.Sprint(w.chance(0.3))))
	}
	for _, name := range w.bulkPartitions() {
		w.bulk.pour(name, bulkBytes, bulkBatches, w.Now().Add(time.Second))
	}
	w.run(time.Second, nil)
}

func (w *world) bulkPartitions() (names []partition) {
	for name := range partitionsOf(w.checks.newest) {
		if isBulk(name.topic) {
			names = append(names, name)
		}
	}
	return names
}

// flood writes to all bulk partitions as fast as they accept it.
func (w *world) flood(*machine) bool {
	if !w.shape.Tight {
		return false
	}
	for _, name := range w.bulkPartitions() {
		w.bulk.pour(name, floodBytes, slices.Max(tightSizes)/floodBytes+1, w.Now().Add(floodTime))
	}
	return true
}

// pour writes batches, one after the other, until count are acknowledged or the time is over.
func (b *bulkWriter) pour(to partition, bytes, count int, until time.Time) {
	if count == 0 || b.w.healing || b.w.Now().After(until) {
		return
	}
	b.write(to, bytes, func(acked bool) {
		if acked {
			b.pour(to, bytes, count-1, until)
			return
		}
		b.w.AfterFunc(3*retryPause, func() { b.pour(to, bytes, count, until) })
	})
}

// write sends one batch to the leader of a partition.
func (b *bulkWriter) write(to partition, bytes int, done func(acked bool)) {
	known := b.w.checks.logNamed(to)
	if known == nil || known.state.Leader == metadata.NoLeader {
		done(false)
		return
	}
	batch := b.w.batch(recordbatch.BuilderConfig{}, fmt.Append(nil, b.w.elapsed()), make([]byte, bytes))
	b.send(known.state.Leader, produceRequest(to, batch, nil), func(r kmsg.Response) {
		done(r != nil && r.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode == 0)
	})
}
