package deadletter

import (
	"iter"
	"strconv"

	"kserver/cluster/replica"
	"kserver/engine"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// The values of the header __dlq.errors.message. They are Kafka's, because applications match on them.
const (
	messageRejected  = "Offset rejected by client."
	messageExhausted = "Offset delivery count exceeded the threshold."
)

const (
	// fullBatchBytes is the size to which a batch is filled. Only a single record makes it larger.
	fullBatchBytes = 1 << 20
	// decompressorBytes estimates the memory of a decompressor and its window.
	decompressorBytes = 16 << 20
)

// built is a batch with the dead letters of all records of a request before the offset next.
type built struct {
	batch    recordbatch.Batch
	next     int64
	uncopied int64 // dead letters whose record could not be copied
}

// buildMemory estimates the memory that build needs.
func (r *Request) buildMemory(maxBytes int, copyRecords bool) int64 {
	if !copyRecords {
		return 2 * fullBatchBytes
	}
	return 4*int64(maxBytes) + int64(r.Source.Log().Config().MaxMessageBytes) + decompressorBytes
}

// build makes a batch of at most maxBytes, with at least one dead letter. It may block on the disk.
func (r *Request) build(maxBytes int, copyRecords bool, nowMs int64) (out built, _ *protocol.Error) {
	b := recordbatch.NewBuilder(recordbatch.BuilderConfig{PartitionLeaderEpoch: -1})
	source := reader{request: r, maxRecordBytes: maxBytes}
	defer source.close()
	for run, offset := range r.offsets() {
		var original *recordbatch.Record
		if copyRecords {
			var err *protocol.Error
			if original, err = source.record(offset); err == replica.ErrRemotePending && b.Count() > 0 {
				break // the next batch continues when the download has ended
			} else if err != nil {
				return built{}, err
			}
		}
		l := letter{headers: r.headers(run, offset)}
		copied := original != nil && l.copy(original, maxBytes)
		if b.Count() > 0 && b.Size()+l.size(b.Count()) > min(maxBytes, fullBatchBytes) {
			break
		}
		b.Append(nowMs, l.key, l.value, l.headers...)
		out.next = offset + 1
		if copyRecords && !copied {
			out.uncopied++
		}
	}
	var err error
	if out.batch, err = b.Build(); err != nil {
		panic(err) // the batch is not empty, not compressed and not larger than maxMemory
	}
	return out, nil
}

// offsets iterates over the offsets of the request, each with its run.
func (r *Request) offsets() iter.Seq2[*Run, int64] {
	return func(yield func(*Run, int64) bool) {
		for i := range r.Runs {
			for offset := r.Runs[i].First; offset <= r.Runs[i].Last; offset++ {
				if !yield(&r.Runs[i], offset) {
					return
				}
			}
		}
	}
}

// headers returns the headers that say where a record came from and why it failed.
func (r *Request) headers(run *Run, offset int64) []recordbatch.Header {
	tp, message := r.Source.TopicPartition(), messageExhausted
	if run.Rejected {
		message = messageRejected
	}
	return []recordbatch.Header{
		{Key: "__dlq.errors.topic", Value: []byte(tp.Topic)},
		{Key: "__dlq.errors.partition", Value: strconv.AppendInt(nil, int64(tp.Partition), 10)},
		{Key: "__dlq.errors.offset", Value: strconv.AppendInt(nil, offset, 10)},
		{Key: "__dlq.errors.group", Value: []byte(r.Group)},
		{Key: "__dlq.errors.delivery.count", Value: strconv.AppendInt(nil, int64(run.Deliveries), 10)},
		{Key: "__dlq.errors.message", Value: []byte(message)},
	}
}

// letter is one record of a dead-letter topic.
type letter struct {
	key, value []byte
	headers    []recordbatch.Header
}

// size returns the bytes that the letter takes at an index of a batch.
func (l *letter) size(index int) int {
	return recordbatch.RecordSize(0, int32(index), l.key, l.value, l.headers)
}

// copy adds the key and value of the original record, if the letter then still fits in a batch of
// maxBytes. As in Kafka 4.4, the original headers are not copied.
func (l *letter) copy(original *recordbatch.Record, maxBytes int) (fits bool) {
	full := letter{original.Key, original.Value, l.headers}
	if fits = recordbatch.HeaderSize+full.size(0) <= maxBytes; fits {
		*l = full
	}
	return fits
}

// reader reads records of the source partition at rising offsets. It holds one batch at a time.
type reader struct {
	request        *Request
	maxRecordBytes int

	base, end int64 // the offsets that the current batch covers; end is exclusive
	pull      func() (recordbatch.Record, error, bool)
	stop      func()
	current   *recordbatch.Record // the latest record pulled, or nil
}

// record returns the record at an offset, valid until the next call. It returns nil if the record was
// deleted, is larger than maxRecordBytes, or cannot be decoded.
func (r *reader) record(offset int64) (*recordbatch.Record, *protocol.Error) {
	if offset >= r.end {
		if err := r.load(offset); err != nil {
			return nil, err
		}
	}
	for r.pull != nil && (r.current == nil || r.base+int64(r.current.OffsetDelta) < offset) {
		next, err, ok := r.pull()
		if r.current = &next; !ok || err != nil {
			r.close()
		}
	}
	if r.current == nil || r.base+int64(r.current.OffsetDelta) != offset {
		return nil, nil
	}
	return r.current, nil
}

// load reads the first batch that ends at or after an offset.
func (r *reader) load(offset int64) *protocol.Error {
	r.close()
	read, _ := r.request.Source.Read(&replica.FetchRequest{
		Offset: offset, MaxBytes: 1, CurrentLeaderEpoch: r.request.LeaderEpoch, LastFetchedEpoch: -1,
	}, 1, true, engine.OnWorker)
	switch {
	case read.Err != nil && (read.Err.Code == protocol.OffsetOutOfRange || read.Err.Code == protocol.CorruptMessage):
		return nil
	case read.Err != nil:
		return read.Err
	case read.AwaitsRemote:
		return replica.ErrRemotePending
	case read.Range == nil && read.AtEnd: // a new leader's high watermark may still be behind
		return &protocol.Error{Code: protocol.OffsetNotAvailable}
	case read.Range == nil:
		return nil
	}
	defer read.Range.Release()
	data := make([]byte, read.Range.Len())
	if _, err := read.Range.ReadAt(data, read.Range.Offset()); err != nil {
		return replica.KafkaError(err)
	}
	batch, _, err := recordbatch.Next(data)
	if err != nil {
		return nil
	}
	r.base, r.end = batch.BaseOffset(), batch.NextOffset()
	if !batch.IsControl() && batch.CheckCRC() == nil {
		r.pull, r.stop = iter.Pull2(batch.RecordsUpTo(r.maxRecordBytes))
	}
	return nil
}

// close releases the current batch.
func (r *reader) close() {
	if r.stop != nil {
		r.stop()
	}
	r.pull, r.stop, r.current = nil, nil, nil
}
