package record

import (
	"cmp"
	"hash/maphash"
	"maps"
	"math"
	"slices"

	"kserver/cmd/kbench/traffic"
	"kserver/protocol/recordbatch"
)

// class is what divides the producers of a topic.
type class struct {
	codec                     recordbatch.Codec
	idempotent, transactional bool
	burst                     bool // see joinBursts
}

// sums holds what adds up over batches and over topics. Each batch counts with the weight of its sample.
type sums struct {
	records, batches         float64
	plain, packed            float64 // bytes of the records, before and after compression
	keyed, keyBytes          float64
	headers, headBytes       float64
	batchKeys                float64 // the distinct keys of each batch
	markers                  float64 // that end transactions
	inRequest, inTransaction company // of the batches with a producer id, and of the markers
}

func (s *sums) add(other sums, weight float64) {
	s.records, s.batches = s.records+weight*other.records, s.batches+weight*other.batches
	s.plain, s.packed = s.plain+weight*other.plain, s.packed+weight*other.packed
	s.keyed, s.keyBytes = s.keyed+weight*other.keyed, s.keyBytes+weight*other.keyBytes
	s.headers, s.headBytes = s.headers+weight*other.headers, s.headBytes+weight*other.headBytes
	s.batchKeys, s.markers = s.batchKeys+weight*other.batchKeys, s.markers+weight*other.markers
	s.inRequest.add(other.inRequest, weight)
	s.inTransaction.add(other.inTransaction, weight)
}

// tally holds the sampled batches of one class of a topic.
type tally struct {
	sums
	sizes, batchSizes histogram
	// keys counts the records of each key's hash, without weights.
	keys               map[uint64]int32
	producers, inStage map[int64]bool // ids; see endStage
}

func newTally() *tally {
	return &tally{
		sizes: histogram{}, batchSizes: histogram{}, keys: map[uint64]int32{}, producers: map[int64]bool{}, inStage: map[int64]bool{},
	}
}

// add counts a batch. After an error, only some sizes and keys of it are counted.
func (t *tally) add(s *sampler, b recordbatch.Batch, weight float64) error {
	if err := b.CheckCRC(); err != nil {
		return err
	}
	one, distinct := sums{batches: 1, packed: float64(len(b) - recordbatch.HeaderSize)}, map[uint64]bool{}
	var headers []recordbatch.Header
	for r, err := range b.Records(maxPlainBytes) {
		if err != nil {
			return err
		}
		headers = slices.AppendSeq(headers[:0], r.Headers())
		for _, h := range headers {
			one.headers, one.headBytes = one.headers+1, one.headBytes+float64(len(h.Key)+len(h.Value))
		}
		one.records++
		one.plain += float64(recordbatch.RecordSize(r.TimestampDelta, r.OffsetDelta, r.Key, r.Value, headers))
		t.sizes.add(float64(len(r.Value)), weight)
		if r.Key == nil {
			continue
		}
		hash := maphash.Bytes(s.seed, r.Key)
		one.keyed, one.keyBytes = one.keyed+1, one.keyBytes+float64(len(r.Key))
		if len(distinct) < 32 { // more tell nothing new about the requests
			distinct[hash] = true
		}
		t.countKey(s, hash)
	}
	if one.records == 0 { // compaction has emptied it
		return nil
	}
	one.batchKeys = float64(len(distinct))
	t.sums.add(one, weight)
	t.batchSizes.add(one.records, weight)
	if b.ProducerID() >= 0 {
		t.inStage[b.ProducerID()] = true
	}
	return nil
}

// countKey stops at a limit for the tally, and at one for all. What it has counted until then is still a fair sample.
func (t *tally) countKey(s *sampler, hash uint64) {
	const fair, few = maxKeys / 16, 64
	if len(t.keys) >= fair || (s.keysLeft <= 0 && len(t.keys) >= few) {
		return
	}
	if t.keys[hash]++; t.keys[hash] == 1 {
		s.keysLeft--
	}
}

// sharesProducers reports whether most producers of other are producers of t too.
func (t *tally) sharesProducers(other *tally) bool {
	shared := 0
	for id := range other.producers {
		if t.producers[id] {
			shared++
		}
	}
	return 2*shared > len(other.producers)
}

func (t *tally) merge(other *tally, weight float64) {
	t.sums.add(other.sums, weight)
	t.sizes.merge(other.sizes, weight)
	t.batchSizes.merge(other.batchSizes, weight)
	maps.Copy(t.producers, other.producers)
	for hash, n := range other.keys {
		t.keys[hash] += n
	}
}

// histogram holds weighted values in buckets that are a tenth wide.
type histogram map[int]struct{ weight, sum float64 }

func (h histogram) add(value, weight float64) {
	i := int(math.Log1p(value) * 10)
	b := h[i]
	b.weight, b.sum = b.weight+weight, b.sum+weight*value
	h[i] = b
}

func (h histogram) merge(other histogram, weight float64) {
	for _, b := range other {
		h.add(b.sum/b.weight, weight*b.weight)
	}
}

// summary returns the histogram, which must not be empty, in a few buckets.
func (h histogram) summary() traffic.Distribution {
	var d traffic.Distribution
	for b := range maps.Values(h) {
		d = append(d, traffic.Bucket{Value: b.sum / b.weight, Weight: b.weight})
	}
	slices.SortFunc(d, func(a, b traffic.Bucket) int { return cmp.Compare(a.Value, b.Value) })
	return d.Summary()
}
