package partlog

import (
	"errors"
	"sync"

	"kserver/protocol/recordbatch"
)

// An Inspector judges the contents of records.
type Inspector interface {
	// Inspect returns the error that rejects b, or nil. It runs outside the log's lock, and must fail with
	// recordbatch.ErrDecompressedSize if the records decompress to more than limit bytes.
	Inspect(b recordbatch.Batch, limit int64) error
}

// A Validation remembers that a client batch is valid, so that a repeated append need not read its records again. It does not refer to
// the batch, which may move in between. The zero value remembers nothing.
type Validation struct {
	cfg          *LogConfig // the settings under which it holds
	maxTimestamp int64
	decompressed int64 // bytes
	// rejection is the Inspector's error, which applies unless the batch is a duplicate. The Inspector may have accepted the
	// batch before. If the producer took its retry for rejected, it would use the sequence numbers again, and those records
	// would be dropped as duplicates.
	rejection error
}

// Done reports whether the batch has been validated.
func (v *Validation) Done() bool { return v.cfg != nil }

// validate is the first step of a leader's append, and takes no lock. It sets a.batches, to b or to a new buffer.
func (a *pendingAppend) validate(b []byte) (err error) {
	if a.Origin != OriginClient {
		a.batches, err = checkWholeBatches(b)
		return err
	}
	now := a.log.env.NowMs()
	if a.cfg.LogAppendTime {
		a.info.LogAppendTime = now
	}
	if a.Validation != nil && a.Validation.cfg == a.cfg {
		a.batches, a.valid = b, *a.Validation
		rules := topicRules(a.log.tp, a.cfg, now)
		rules.Stamp(b, a.valid.maxTimestamp) // the failed append has restored the header
		return nil
	}
	v, err := a.validateRecords(b, now)
	_, invalid := errors.AsType[*recordbatch.InvalidError](err)
	mayBeDuplicate := invalid && len(v.Batch) > 0 && v.Batch.HasProducerID()
	if err != nil && !mayBeDuplicate {
		return err
	}
	a.batches = checkedBatches(v.Batch)
	a.valid = Validation{cfg: a.cfg, maxTimestamp: v.MaxTimestamp, decompressed: v.Decompressed, rejection: err}
	a.info.Recompressed = v.Batch.Codec() != recordbatch.Batch(b).Codec()
	if a.Validation != nil && !v.Rebuilt { // no memory limit would count a new buffer while the caller waits
		*a.Validation = a.valid
	}
	return nil
}

// validateOptions pools the options, which would otherwise be the only allocation of an append.
var validateOptions = sync.Pool{New: func() any { return new(recordbatch.ValidateOptions) }}

// A batch may decompress to the largest of minDecompressedLimit bytes, decompressedFactor times
// max.message.bytes, and maxRatio times its own size. This is far more than real producers need, and
// it limits the cost of a decompression bomb. The minimum is high because the Java producer fills
// batches by estimated compressed size, and can pack tens of MiB of identical records into a few KiB.
const (
	minDecompressedLimit = 64 << 20
	decompressedFactor   = 4
	maxRatio             = 256
)

func maxDecompressed(batch int, cfg *LogConfig) int64 {
	limit := max(minDecompressedLimit, decompressedFactor*int64(cfg.MaxMessageBytes), maxRatio*int64(batch))
	return min(limit, recordbatch.DefaultMaxDecompressed)
}

// costly reports whether validating the client batch b may be slow: it needs recompression, or its
// record count is too high to fit in limit bytes. The real size is known only after decompression.
func costly(b []byte, cfg *LogConfig, limit int64) bool {
	batch, _, err := recordbatch.Next(b)
	if err != nil {
		return false
	}
	if cfg.CompressionType.Target(batch.Codec()) != batch.Codec() {
		return true
	}
	return batch.Codec() != recordbatch.CodecNone && int64(batch.Count()) > limit/recordbatch.MinRecordSize
}

// validateRecords checks a client batch. The result may be a new buffer instead of b. With an error, there is
// a result only if the error is the Inspector's.
func (a *pendingAppend) validateRecords(b []byte, now int64) (recordbatch.Validated, error) {
	limit := maxDecompressed(len(b), a.cfg)
	quick := a.MaxDecompressed > 0 && a.MaxDecompressed < limit
	if quick {
		limit = a.MaxDecompressed
		if costly(b, a.cfg, limit) {
			return recordbatch.Validated{}, ErrCostly
		}
	}
	o := validateOptions.Get().(*recordbatch.ValidateOptions)
	defer validateOptions.Put(o)
	*o = topicRules(a.log.tp, a.cfg, now)
	o.ProduceVersion, o.MaxDecompressed = a.ProduceVersion, limit
	v, err := recordbatch.ValidateProduce(b, o)
	if err == nil && a.Inspector != nil {
		err = a.Inspector.Inspect(v.Batch, limit)
	}
	if quick && errors.Is(err, recordbatch.ErrDecompressedSize) {
		return recordbatch.Validated{}, ErrCostly
	}
	return v, err
}

// topicRules returns what the topic's settings require of a client batch at the time now (ms).
func topicRules(tp TopicPartition, cfg *LogConfig, now int64) recordbatch.ValidateOptions {
	return recordbatch.ValidateOptions{
		Topic: tp.Topic, Partition: tp.Partition,
		MaxBatchBytes: cfg.MaxMessageBytes, MaxRecordBytes: cfg.MaxRecordBytes, MaxSegmentBytes: cfg.SegmentBytes,
		NowMs: now, CheckTimestamps: true, BeforeMaxMs: cfg.BeforeMaxMs, AfterMaxMs: cfg.AfterMaxMs,
		LogAppendTime: cfg.LogAppendTime, Compacted: cfg.Compact, HeaderOnly: cfg.HeaderOnly,
		Compression: cfg.CompressionType, Level: cfg.CompressionLevel,
	}
}

// ChecksHeaderOnly reports whether AppendAsLeader would now take the compressed client batch b without
// decompressing it.
func (l *Log) ChecksHeaderOnly(b []byte) bool {
	cfg := l.cfg.Load()
	if !cfg.HeaderOnly {
		return false
	}
	batch, _, err := recordbatch.Next(b)
	o := topicRules(l.tp, cfg, l.env.NowMs())
	return err == nil && o.SkipsRecords(batch)
}
