package record

import (
	"cmp"
	"context"
	"errors"
	"hash/maphash"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol/recordbatch"
)

const (
	// maxCursors limits the partitions that a round follows, and those that it adds because they have got their first records.
	maxCursors = 1024
	// pollInterval is the pause between fetches. A fetch that waits for records would cost the broker more.
	pollInterval = 50 * time.Millisecond
	// A partition with fewer than quietOffsets in a round is read only at the end of the next, unless it is among the first
	// alwaysPolled, whose topics need a sample most. Their records may be deleted by then.
	quietOffsets, alwaysPolled = 20, 16
	// A fetch asks for minFetchBytes to maxFetchBytes of each partition.
	minFetchBytes, maxFetchBytes = 64 << 10, 1 << 20
	// Each round adds its share to the budget of the sample, but one part in reservePart is kept for bursts.
	reservePart = 4
	// maxKeys limits the distinct keys that are counted, in all topics together.
	maxKeys = 1 << 20
	// maxPlainBytes limits what a batch may decompress to.
	maxPlainBytes = 64 << 20
)

// sampler holds what all samples share.
type sampler struct {
	bytes, allowed    int64 // so far
	reserved          int64 // those of bytes that the reserve has paid for
	seed              maphash.Seed
	keysLeft          int
	unreadable        int // batches
	failed, throttled int // fetches
}

func newSampler() sampler { return sampler{seed: maphash.MakeSeed(), keysLeft: maxKeys} }

// cursor reads a partition in one round.
type cursor struct {
	*topic
	index   int
	next    int64 // offset
	size    int32 // of a fetch
	failed  bool
	batches []recordbatch.Batch
	early   int // batches that the sample of a burst replaces, if it gets any
}

func (c *cursor) partition() *partition { return &c.partitions[c.index] }

func (c *cursor) behind() bool { return c.next < c.partition().end }

// choose returns cursors at the ends of the partitions that have got records, or with fresh, at the beginning of the last round for those
// that had none before. Half of the budget is shared equally among their topics, and half by their rates.
func (r *recorder) choose(round int, fresh bool) (cursors []*cursor) {
	active, sum := slices.DeleteFunc(slices.Clone(r.topics), func(t *topic) bool { return t.total() == 0 || t.denied }), 0.0
	for _, t := range active {
		sum += float64(t.total())
	}
	r.allowed = min(r.MaxBytes, r.reserved+(r.MaxBytes-r.MaxBytes/reservePart)*int64(round+1)/int64(r.rounds))
	for _, t := range active {
		total := float64(t.total())
		t.allowed = 1 + int64(float64(r.allowed)*(1/float64(len(active))+total/sum)/2)
		for i, p := range t.partitions {
			size := float64(t.allowed-t.bytes) * float64(p.total) / total
			c := &cursor{topic: t, index: i, next: p.end, size: int32(min(max(size, minFetchBytes), maxFetchBytes))}
			if fresh {
				c.next -= p.grown
			}
			if p.total > 0 && (!fresh || p.grown == p.total) {
				cursors = append(cursors, c)
			}
		}
	}
	// The order is shuffled, because a round-robin producer writes to neighbouring partitions at nearly the same time. A sample of
	// neighbours would overstate its batches per request. The topics with the least of their share come first.
	rand.Shuffle(len(cursors), func(i, j int) { cursors[i], cursors[j] = cursors[j], cursors[i] })
	used := func(c *cursor) float64 { return float64(c.bytes) / float64(c.allowed) }
	slices.SortStableFunc(cursors, func(a, b *cursor) int { return cmp.Compare(used(a), used(b)) })
	return cursors[:min(len(cursors), maxCursors)]
}

// catchUp reads to the end of the round, as far as the budget allows.
func (r *recorder) catchUp(ctx context.Context, cursors []*cursor) {
	ctx, cancel := context.WithTimeout(ctx, minSampleTime)
	defer cancel()
	for before := int64(-1); r.bytes > before; {
		before = r.bytes
		r.poll(ctx, slices.DeleteFunc(slices.Clone(cursors), func(c *cursor) bool { return !c.behind() }))
	}
}

// sampleBursts gives half of what is left of the reserve to the topics that have had a burst in this round. The usual sample has the
// first records of the round, which may be from before the burst, so this one begins in the middle.
func (r *recorder) sampleBursts(ctx context.Context, cursors []*cursor) {
	cursors = slices.DeleteFunc(slices.Clone(cursors), func(c *cursor) bool { return !c.inBurst })
	for _, c := range cursors {
		c.size, c.allowed = maxFetchBytes, r.MaxBytes
		if middle := c.partition().end - (c.partition().grown+1)/2; c.next < middle {
			c.next, c.early = middle, len(c.batches)
		}
	}
	before := r.bytes
	r.allowed = min(r.MaxBytes, before+(r.MaxBytes/reservePart-r.reserved)/2)
	r.catchUp(ctx, cursors)
	r.reserved += r.bytes - before
}

// poll sends one fetch to each leader.
func (r *recorder) poll(ctx context.Context, cursors []*cursor) {
	byLeader := map[int32][]*cursor{}
	for _, c := range cursors {
		if leader := c.partition().leader; !c.failed && c.bytes < c.allowed {
			byLeader[leader] = append(byLeader[leader], c)
		}
	}
	for leader, own := range byLeader {
		if r.bytes < r.allowed && ctx.Err() == nil && r.fetch(ctx, leader, own) != nil && ctx.Err() == nil {
			r.failed++
		}
	}
}

// fetch advances the cursors of one leader. It does not wait for records, and opens no fetch session.
func (r *recorder) fetch(ctx context.Context, leader int32, cursors []*cursor) (failure error) {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	type key struct {
		name  string
		id    [16]byte
		index int32
	}
	req, asked := kmsg.NewPtrFetchRequest(), map[key]*cursor{} // a response has either names or ids
	req.MaxBytes = int32(min(r.allowed-r.bytes, maxPlainBytes))
	for _, c := range cursors {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = int32(c.index), c.next, c.size
		req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: c.name, TopicID: c.id, Partitions: []kmsg.FetchRequestTopicPartition{p}})
		asked[key{name: c.name, index: p.Partition}], asked[key{id: c.id, index: p.Partition}] = c, c
	}
	resp, err := req.RequestWith(ctx, r.client.Broker(int(leader)))
	if err != nil {
		return err
	}
	if resp.ThrottleMillis > 0 {
		r.throttled++
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			c, err := asked[key{t.Topic, t.TopicID, p.Partition}], kerr.ErrorForCode(p.ErrorCode)
			if c == nil {
				continue
			}
			c.failed, c.denied = err != nil, errors.Is(err, kerr.TopicAuthorizationFailed)
			if !c.denied {
				failure = cmp.Or(failure, err)
			}
			r.bytes, c.bytes = r.bytes+int64(len(p.RecordBatches)), c.bytes+int64(len(p.RecordBatches))
			for batch, rest, err := recordbatch.Next(p.RecordBatches); err == nil; batch, rest, err = recordbatch.Next(rest) {
				c.batches, c.next = append(c.batches, batch), batch.NextOffset()
			}
		}
	}
	return failure
}

// tally counts the samples of a round.
func (r *recorder) tally(cursors []*cursor) {
	markers, written := moments{}, moments{}
	active, sampled := 0, 0
	for _, c := range cursors {
		if r.tallyBatches(c, markers, written) {
			sampled++
		}
	}
	for _, t := range r.topics {
		for _, p := range t.partitions {
			active += int(min(p.grown, 1))
		}
	}
	unseen := float64(active-sampled) / float64(max(1, sampled-1))
	markers.count(20, unseen, func(t *tally) *company { return &t.inTransaction })
	written.count(2, unseen, func(t *tally) *company { return &t.inRequest })
}

// tallyBatches counts the sample of one partition, and reports whether there is any. Its batches stand for all offsets of the round.
func (r *recorder) tallyBatches(c *cursor, markers, written moments) bool {
	p, covered := c.partition(), 0.0
	batches := slices.DeleteFunc(c.batches, func(b recordbatch.Batch) bool { return b.BaseOffset() >= p.end })
	if len(batches) > c.early {
		batches = batches[c.early:]
	}
	for _, batch := range batches {
		covered += float64(batch.Count())
	}
	if covered <= 0 || p.grown == 0 {
		return false
	}
	weight, dataMs := float64(p.grown)/covered, map[int64]int64{}
	p.sampled = true
	if c.inBurst {
		c.burstOffsets += float64(p.grown)
	} else {
		c.offsets += float64(p.grown)
	}
	for _, batch := range batches {
		if batch.IsControl() {
			if counted := c.open[batch.ProducerID()]; counted != nil {
				counted.markers += weight
				markers.add(counted, batch, dataMs[batch.ProducerID()], c)
			}
			continue
		}
		class := class{batch.Codec(), batch.ProducerID() >= 0, batch.IsTransactional(), c.inBurst}
		counted := cmp.Or(c.tallies[class], newTally())
		if counted.add(&r.sampler, batch, weight) != nil {
			r.unreadable++
			continue
		}
		c.tallies[class] = counted
		written.add(counted, batch, 0, c)
		if class.transactional {
			c.open[batch.ProducerID()], dataMs[batch.ProducerID()] = counted, batch.MaxTimestamp()
		}
	}
	return true
}

// endStage keeps the producers of the stage that has shown the most, so that short-lived producers do not add up.
func (r *recorder) endStage() {
	for _, t := range r.topics {
		for _, counted := range t.tallies {
			if len(counted.inStage) > len(counted.producers) {
				counted.producers = counted.inStage
			}
			counted.inStage = map[int64]bool{}
		}
	}
}
