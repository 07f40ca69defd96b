package manifest

import (
	"fmt"
	"sort"

	"kserver/engine"
	"kserver/engine/index"
	"kserver/engine/producer"
	"kserver/protocol/flexible"
)

// ChunkBytes is the size at which a chunk ends. A chunk is larger only if it is a single batch.
const ChunkBytes = 4 << 20

// Index describes the records of one segment. It has all that the segment's entry is made from, so
// that a lost manifest can be rebuilt.
type Index struct {
	// End, Uploaded and LastEpoch are those of the Segment.
	End, Uploaded int64
	LastEpoch     int32
	// Chunks cover the records without gaps. There is at least one.
	Chunks []Chunk
	// Aborted lists every aborted transaction that overlaps the segment.
	Aborted []index.AbortedTxn
	// Epochs, from the log start on, and Producers, a producer snapshot, are the state of the log at End. Each index
	// has all of that state: an unclean election, a rebuild or a restore can make any segment the last, and earlier
	// releases would take a missing snapshot for one without producers.
	Epochs    []engine.EpochEntry
	Producers []byte
}

// tagOlderBatches is the tagged field with the part of Index.Producers that Kafka's format lacks.
const tagOlderBatches = 0

// Chunk is a run of whole batches: the unit of download, and an entry of the offset and time index. It
// holds the offsets from Base up to the Base of the next chunk.
type Chunk struct {
	Base int64
	// Position and Size locate the chunk in the segment's records, in bytes.
	Position int64
	Size     int32
	// MaxTimestamp is the largest timestamp in this chunk, or -1.
	MaxTimestamp int64
	CRC          uint32
}

// Verify checks the downloaded bytes of a chunk. Errors: ErrCorrupt.
func (c Chunk) Verify(b []byte) error {
	if crc := UpdateCRC(0, b); len(b) != int(c.Size) || crc != c.CRC {
		return fmt.Errorf("%w: the chunk at position %d has %d bytes with checksum %08x, expected %d bytes with %08x",
			ErrCorrupt, c.Position, len(b), crc, c.Size, c.CRC)
	}
	return nil
}

// FindChunk returns the number of the chunk that holds an offset of the segment.
func (x *Index) FindChunk(offset int64) int {
	return max(0, sort.Search(len(x.Chunks), func(i int) bool { return x.Chunks[i].Base > offset })-1)
}

// EpochAt returns the leader epoch of an offset below End, or -1 if the index does not have it.
func (x *Index) EpochAt(offset int64) int32 {
	if n := sort.Search(len(x.Epochs), func(i int) bool { return x.Epochs[i].Start > offset }); n > 0 {
		return x.Epochs[n-1].Epoch
	}
	return -1
}

// Encode returns the manifest's entry for the segment, and the contents of its index object.
func (x *Index) Encode(name string) (Segment, []byte) {
	b := flexible.AppendInt32(appendInt64s(beginFrame(indexMagic), x.End, x.Uploaded), x.LastEpoch)
	b = appendArray(b, x.Chunks, func(c Chunk, b []byte) []byte {
		b = flexible.AppendInt32(appendInt64s(b, c.Base, c.Position), c.Size)
		return flexible.AppendInt32(flexible.AppendInt64(b, c.MaxTimestamp), int32(c.CRC))
	})
	b = appendAborted(b, x.Aborted)
	b = appendArray(b, x.Epochs, func(e engine.EpochEntry, b []byte) []byte {
		return flexible.AppendInt64(flexible.AppendInt32(b, e.Epoch), e.Start)
	})
	var tags flexible.TagWriter
	plain, older := producer.SplitSnapshot(x.Producers)
	if len(older) > 0 {
		tags.Add(tagOlderBatches, flexible.AppendBytes(nil, older))
	}
	b = endTaggedFrame(flexible.AppendBytes(b, plain), &tags)
	return x.segment(name, b), b
}

// segment returns the entry for the index whose object is b.
func (x *Index) segment(name string, b []byte) Segment {
	s := Segment{
		Name: name, Base: x.Chunks[0].Base, End: x.End, MaxTimestamp: -1, Uploaded: x.Uploaded, LastEpoch: x.LastEpoch,
		IndexBytes: int64(len(b)), IndexCRC: frameCRC(b),
	}
	for _, c := range x.Chunks {
		s.Bytes, s.MaxTimestamp = s.Bytes+int64(c.Size), max(s.MaxTimestamp, c.MaxTimestamp)
	}
	return s
}

// DecodeIndex parses the index object of the named segment, and also returns the segment's entry.
// Errors: ErrCorrupt, ErrNewerFormat.
func DecodeIndex(name string, b []byte) (*Index, Segment, error) {
	var x *Index
	err := decodeTaggedFrame(b, indexMagic, func(r *flexible.Reader) {
		x = &Index{End: r.Int64(), Uploaded: r.Int64(), LastEpoch: r.Int32()}
		x.Chunks = readArray(r, 32, func(r *flexible.Reader) Chunk {
			return Chunk{Base: r.Int64(), Position: r.Int64(), Size: r.Int32(), MaxTimestamp: r.Int64(), CRC: uint32(r.Int32())}
		})
		x.Aborted = readAborted(r)
		x.Epochs = readArray(r, 12, func(r *flexible.Reader) engine.EpochEntry {
			return engine.EpochEntry{Epoch: r.Int32(), Start: r.Int64()}
		})
		x.Producers = r.Bytes()
		x.check(r)
	}, func(tag uint64, r *flexible.Reader) bool {
		if tag == tagOlderBatches {
			x.Producers = producer.JoinSnapshot(x.Producers, r.Bytes())
		}
		return tag == tagOlderBatches
	})
	if err != nil {
		return nil, Segment{}, err
	}
	return x, x.segment(name, b), nil
}

func (x *Index) check(r *flexible.Reader) {
	if len(x.Chunks) == 0 {
		r.Fail("no chunks")
	}
	base, position := int64(-1), int64(0)
	for _, c := range x.Chunks {
		if c.Base <= base || c.Base >= x.End || c.Position != position || c.Size <= 0 {
			r.Fail("invalid chunk at position %d", position)
		}
		base, position = c.Base, position+int64(c.Size)
	}
	for i := 1; i < len(x.Epochs); i++ {
		if a, b := x.Epochs[i-1], x.Epochs[i]; b.Epoch <= a.Epoch || b.Start < a.Start {
			r.Fail("leader epoch %d is out of order", b.Epoch)
		}
	}
}

func appendAborted(b []byte, txns []index.AbortedTxn) []byte {
	return appendArray(b, txns, func(t index.AbortedTxn, b []byte) []byte {
		return appendInt64s(b, t.ProducerID, t.FirstOffset, t.LastOffset, t.LastStableOffset)
	})
}

func readAborted(r *flexible.Reader) []index.AbortedTxn {
	return readArray(r, 32, func(r *flexible.Reader) index.AbortedTxn {
		return index.AbortedTxn{ProducerID: r.Int64(), FirstOffset: r.Int64(), LastOffset: r.Int64(), LastStableOffset: r.Int64()}
	})
}
