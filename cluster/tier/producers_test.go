package tier

import (
	"math"
	"testing"
	"time"

	"kserver/cluster/replica"
	"kserver/cluster/tier/manifest"
	"kserver/engine"
	"kserver/engine/producer"
	"kserver/protocol/recordbatch"
)

// produceAs appends a batch of an idempotent producer to the first partition.
func (b *broker) produceAs(id int64, sequence int32) {
	builder := recordbatch.NewBuilder(recordbatch.BuilderConfig{Producer: &recordbatch.Producer{ID: id, BaseSequence: sequence}})
	builder.Append(b.w.clock.Now().UnixMilli(), nil, nil)
	batch, err := builder.Build()
	b.w.must(err)
	_, err = b.partition(0).Append(batch, replica.AnyEpoch, false, engine.AppendOptions{})
	b.w.must(err)
}

// A recovery point ends inside the active segment, whose replay also finds the producers that have expired.
func TestIndexHasNoExpiredProducers(t *testing.T) {
	const expiration = 10 * pointTime
	c := newPointWorld(t, time.Hour, func(cfg *engine.Config) {
		cfg.ProducerIDExpiration, cfg.ProducerIDExpirationCheckInterval = expiration, pointTime
	})
	c.config.LocalRetentionBytes = -1 // the segment stays active
	c.out = c.host(c.other, "t", topicID, 1)
	upload := func() (producers int) {
		c.run(pointTime)
		last, _ := c.manifest().Last()
		expect(c.world, "the end of the store", last.End, c.out.Log().LogEndOffset())
		x, err := manifest.LoadIndex(t.Context(), c.store, first, last)
		c.must(err)
		state := producer.NewState(math.MaxInt32)
		c.must(state.Restore(x.Producers, x.End))
		t.Logf("%d bytes of records have an index of %d bytes", last.Bytes, last.IndexBytes)
		return state.Len()
	}
	for id := range int64(5000) {
		c.other.produceAs(id, 0)
	}
	upload()
	c.other.produceAs(0, 1)
	expect(c.world, "producers, though all but one are idle", upload(), 5000)

	c.run(expiration / 2)
	c.other.produceAs(1, 1)
	c.run(expiration/2 + pointTime)
	c.other.produceAs(5000, 0)
	expect(c.world, "producers after the expiration", upload(), 2)
}
