package load

import (
	"math/rand/v2"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"
)

// KeyDistribution says how a producer chooses among its keys.
type KeyDistribution string

// The values of KeyDistribution.
const (
	KeysUniform    KeyDistribution = "uniform"
	KeysZipf       KeyDistribution = "zipf"
	KeysRoundRobin KeyDistribution = "round-robin"
)

// zipfExponent gives the most frequent of 10,000 keys 15 % of the records, and the first hundred 65 %.
const zipfExponent = 1.1

// keys chooses the keys of one producer, and their partitions as Kafka's default partitioner does.
type keys struct {
	choose      func() uint64
	partitioner kgo.TopicPartitioner
	hashed      kgo.Record // the argument of the partitioner
}

// newKeys returns a generator of count distinct keys. All producers have the same keys, and the same
// frequent ones. They differ in the order, which the seed decides.
func newKeys(count int, distribution KeyDistribution, seed int) *keys {
	rng, n := rand.New(rand.NewPCG(uint64(seed), 0)), uint64(count)
	k := &keys{partitioner: kgo.StickyKeyPartitioner(nil).ForTopic("")}
	switch distribution {
	case KeysZipf:
		k.choose = rand.NewZipf(rng, zipfExponent, 1, n-1).Uint64
	case KeysRoundRobin:
		last := rng.Uint64N(n)
		k.choose = func() uint64 { last = (last + 1) % n; return last }
	default:
		k.choose = func() uint64 { return rng.Uint64N(n) }
	}
	return k
}

// next returns a new slice with a key, and its partition.
func (k *keys) next(partitions int) (key []byte, partition int32) {
	k.hashed.Key = strconv.AppendUint(append(make([]byte, 0, 16), "key-"...), k.choose(), 10)
	return k.hashed.Key, int32(k.partitioner.Partition(&k.hashed, partitions))
}
