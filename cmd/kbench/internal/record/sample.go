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
	// maxPartitionsInRound limits the partitions of a topic that one round samples. The next round takes others.
	maxPartitionsInRound = 32
	// A fetch asks for minFetchBytes to maxFetchBytes.
	minFetchBytes, maxFetchBytes = 1 << 10, 1 << 20
	// maxKeys limits the distinct keys that are counted, in all topics together.
	maxKeys = 1 << 20
	// maxPlainBytes limits what a batch may decompress to.
	maxPlainBytes = 64 << 20
)

// sampler holds what all samples share.
type sampler struct {
	bytes             int64 // sampled so far
	seed              maphash.Seed
	keysLeft          int
	unreadable        int // batches
	failed, throttled int // fetches
}

func newSampler() sampler { return sampler{seed: maphash.MakeSeed(), keysLeft: maxKeys} }

// sampleRound samples the records of the last round, from the busiest topic on. Half of the budget is shared equally among the topics
// that have got records, and half by their rates.
func (r *recorder) sampleRound(ctx context.Context, round int, limit time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, limit) // also ends the client's wait for a quota
	defer cancel()
	totals, sum := map[*topic]float64{}, 0.0
	var active []*topic
	for _, t := range r.topics {
		if n := float64(t.total()); n > 0 && !t.denied {
			active, totals[t], sum = append(active, t), n, sum+n
		}
	}
	// Those without a sample come first, so that each has its turn if a round is too short for all.
	slices.SortStableFunc(active, func(a, b *topic) int {
		return cmp.Or(cmp.Compare(min(a.bytes, 1), min(b.bytes, 1)), cmp.Compare(totals[b], totals[a]))
	})
	due := float64(r.MaxBytes) * float64(round) / rounds
	for _, t := range active {
		if ctx.Err() != nil {
			return
		}
		r.sampleTopic(ctx, t, int64(due*(1/float64(len(active))+totals[t]/sum)/2)-t.bytes)
	}
}

// sampleTopic reads about as many bytes as are allowed, and from each partition in proportion to its rate.
func (r *recorder) sampleTopic(ctx context.Context, t *topic, allowed int64) {
	// The order is shuffled, because a round-robin producer writes to neighbouring partitions at nearly the same time. A sample of
	// neighbours would overstate its batches per request. The seed is fixed, so that each round continues the previous one.
	order := rand.New(rand.NewPCG(0, 0)).Perm(len(t.partitions))
	var chosen []int // positions in order
	var grown int64
	active := 0
	for _, p := range t.partitions {
		if p.grown > 0 {
			active++
		}
		if next := t.partitions[order[t.next]]; len(chosen) < maxPartitionsInRound && next.grown > 0 {
			chosen, grown = append(chosen, t.next), grown+next.grown
		}
		t.next = (t.next + 1) % len(t.partitions)
	}
	limit, markers, written, sampled := t.bytes+allowed, moments{}, moments{}, 0
	for _, position := range chosen {
		if t.bytes >= limit || t.denied || ctx.Err() != nil {
			break
		}
		i := order[position]
		p := &t.partitions[i]
		batches := r.read(ctx, t, i, int64(float64(allowed)*float64(p.grown)/float64(grown)))
		r.tallyBatches(t, i, batches, markers, written)
		sampled++
		t.next = (position + 1) % len(t.partitions)
	}
	markers.countTransactions()
	written.countCompanions(float64(active-1) / float64(max(1, sampled-1)))
	for _, counted := range t.tallies {
		counted.endRound()
	}
}

// read returns the first batches of a partition's last round.
func (r *recorder) read(ctx context.Context, t *topic, index int, allowed int64) (batches []recordbatch.Batch) {
	p := &t.partitions[index]
	for offset := p.end - p.grown; offset < p.end && allowed >= 0; {
		size := min(max(allowed, minFetchBytes), maxFetchBytes)
		if r.bytes+size > r.MaxBytes {
			break
		}
		data, err := r.fetch(ctx, t, index, offset, int32(size))
		t.denied = errors.Is(err, kerr.TopicAuthorizationFailed)
		if err != nil && !t.denied && ctx.Err() == nil {
			r.failed++
		}
		r.bytes, t.bytes, allowed = r.bytes+int64(len(data)), t.bytes+int64(len(data)), allowed-max(size, int64(len(data)))-1
		before := offset
		for batch, rest, err := recordbatch.Next(data); err == nil && offset < p.end; batch, rest, err = recordbatch.Next(rest) {
			batches, offset = append(batches, batch), batch.NextOffset()
		}
		if offset <= before {
			break
		}
	}
	return batches
}

// fetch asks a partition's leader for batches. It opens no fetch session.
func (r *recorder) fetch(ctx context.Context, t *topic, index int, offset int64, size int32) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = int32(index), offset, size
	req := kmsg.NewPtrFetchRequest()
	req.MaxBytes = size
	req.Topics = []kmsg.FetchRequestTopic{{Topic: t.name, TopicID: t.id, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	resp, err := req.RequestWith(ctx, r.client.Broker(int(t.partitions[index].leader)))
	if err == nil && resp.ThrottleMillis > 0 {
		r.throttled++
	}
	if err != nil || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, err
	}
	return resp.Topics[0].Partitions[0].RecordBatches, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// tallyBatches counts a sample of one partition's last round. Its batches stand for all of that round.
func (r *recorder) tallyBatches(t *topic, index int, batches []recordbatch.Batch, markers, written moments) {
	if len(batches) == 0 {
		return
	}
	p := &t.partitions[index]
	covered := max(1, min(p.end, batches[len(batches)-1].NextOffset())-(p.end-p.grown))
	weight := float64(p.grown) / float64(covered)
	p.sampled, t.offsets = true, t.offsets+float64(p.grown)
	open := map[int64]*tally{} // by producer id
	for _, batch := range batches {
		if batch.IsControl() {
			markers.add(open[batch.ProducerID()], batch, index, weight)
			continue
		}
		c := classOf(batch)
		counted := cmp.Or(t.tallies[c], newTally())
		if counted.add(&r.sampler, batch, weight) != nil {
			r.unreadable++
			continue
		}
		t.tallies[c] = counted
		written.add(counted, batch, index, weight)
		if c.transactional {
			open[batch.ProducerID()] = counted
		}
	}
}
