package inspect

import (
	"errors"
	"io"
	"path/filepath"
	"sort"

	"kserver/engine/index"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/place"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

// Segment describes the on-disk state of a segment.
type Segment struct {
	BaseOffset int64 `json:"base_offset"`
	Size       int64 `json:"size"` // bytes of the .log file
	// Batches, Records and LastOffset cover the batches that were read, which with Verify is all of
	// them. LastOffset is -1 if none was read.
	Batches      int   `json:"batches"`
	Records      int64 `json:"records"`
	LastOffset   int64 `json:"last_offset"`
	MaxTimestamp int64 `json:"max_timestamp"` // ms; from the time index unless Verify is set; -1 if unknown
	// OffsetIndexEntries and TimeIndexEntries count the entries of the files.
	OffsetIndexEntries int `json:"offset_index_entries"`
	TimeIndexEntries   int `json:"time_index_entries"`
	// AbortedTransactions counts the entries of the transaction index.
	AbortedTransactions int `json:"aborted_transactions"`

	endOffset int64 // after the last valid batch read, or else the next segment's base offset
}

// segmentInspector inspects one segment.
type segmentInspector struct {
	inspector
	active    bool // it is the last segment of the log
	recovered bool // recovery validates the segment
	minOffset int64
	nextBase  int64             // base offset of the next segment; 0 if active
	txnSum    index.TxnChecksum // checksum of a prefix of the transaction index
}

// inspect describes the segment. torn is set if the segment does not end with a valid batch.
func (in segmentInspector) inspect(base int64) (s Segment, torn bool) {
	s = Segment{BaseOffset: base, LastOffset: -1, MaxTimestamp: -1, endOffset: max(base, in.nextBase)}
	name := ondisk.OffsetFileName(base)
	f, err := in.fsys.Open(filepath.Join(in.dir, name+".log"))
	if err == nil {
		defer f.Close()
		s.Size, err = f.Size()
	}
	if err != nil {
		in.problem(name+".log", -1, Damage, "cannot be opened: %v", err)
		return s, false
	}
	offsets := readIndex(in, &index.OffsetCodec, name, s.Size)
	times := readIndex(in, &index.TimeCodec, name, s.Size)
	s.OffsetIndexEntries, s.TimeIndexEntries = len(offsets), len(times)
	s.AbortedTransactions = in.abortedTransactions(name, base, s.Size)
	if len(times) > 0 {
		s.MaxTimestamp = times[len(times)-1].Timestamp
	}
	from, ok := in.scanStart(f, base, s.Size, offsets)
	if !ok {
		return s, false
	}
	walk := batchCheck{name: name, base: base, offsets: offsets, times: times, from: from}
	torn = in.walk(f, &s, &walk)
	if in.verify && !torn {
		walk.finish(in.inspector)
		s.MaxTimestamp = walk.maxTimestamp
	}
	return s, torn
}

// abortedTransactions counts the entries of the segment's transaction index, which few segments have.
func (in segmentInspector) abortedTransactions(name string, base, size int64) int {
	file := name + ondisk.TxnIndexSuffix
	b, err := vfs.ReadFile(in.fsys, filepath.Join(in.dir, file), index.MaxTxnFileBytes(size))
	if vfs.IsNotExist(err) {
		if in.txnSum.Bytes == 0 {
			return 0
		}
		err = nil
	}
	var txns []index.AbortedTxn
	if err == nil {
		err = in.txnSum.Check(b)
	}
	if err == nil {
		txns, err = index.ParseTxns(b, base)
	}
	if err != nil {
		in.problem(file, -1, Repairable, "%v: will be rebuilt from the log", err)
	}
	return len(txns)
}

// scanStart returns the position at which startup would begin to read batches. ok is false if it would
// not read the segment.
func (in segmentInspector) scanStart(f vfs.File, base, size int64, offsets []index.OffsetEntry) (from int64, ok bool) {
	limit := len(offsets)
	switch {
	case in.recovered:
		limit = sort.Search(len(offsets), func(i int) bool { return base+int64(offsets[i].RelOffset) >= in.p.RecoveryPoint })
	case !in.active && !in.verify:
		return 0, false
	}
	if limit > 0 {
		e := offsets[limit-1]
		var w ondisk.HeaderWalk
		w.Open(f, size, place.OnWorker)
		b, _, err := w.At(int64(e.Position))
		w.Close()
		if err == nil && b.LastOffset == base+int64(e.RelOffset) {
			from = b.Position
		} else {
			in.problem(ondisk.OffsetFileName(base)+index.OffsetCodec.Suffix, -1, Repairable,
				"its entry for offset %d does not point to a batch: will be rebuilt from the log",
				base+int64(e.RelOffset))
		}
	}
	if r := in.p.Recovery; in.recovered && r != nil {
		if r.FromPosition < 0 {
			r.FromPosition = from
		}
		r.ScanBytes += size - from
	}
	if in.verify {
		from = 0
	}
	return from, true
}

// walk reads the batches from position c.from and reports whether it found an invalid batch.
func (in segmentInspector) walk(f vfs.File, s *Segment, c *batchCheck) (torn bool) {
	var w ondisk.HeaderWalk
	w.Open(f, s.Size, place.OnWorker)
	defer w.Close()
	var buf []byte
	s.endOffset = s.BaseOffset
	next := in.minOffset
	if c.from > 0 {
		next = s.BaseOffset
	}
	bad := func(pos int64, err error) bool {
		severity := Damage
		if in.recovered && s.endOffset >= in.p.RecoveryPoint {
			severity = Repairable
			in.p.Recovery.CutBytes += s.Size - pos
		}
		in.problem(c.name+".log", pos, severity, "%v; the last valid batch ends at offset %d", err, s.endOffset)
		return true
	}
	for pos := c.from; ; {
		at, h, err := w.At(pos)
		if err == io.EOF {
			return false
		}
		if err != nil {
			return bad(pos, err)
		}
		if at.BaseOffset < next {
			return bad(pos, errors.New("offsets are out of order"))
		}
		count := h.Count() // read now: the next read overwrites the header
		if in.verify || in.recovered {
			if int64(cap(buf)) < at.Size {
				if err := ondisk.CheckLength(f, pos, at.Size); err != nil {
					return bad(pos, err)
				}
				buf = make([]byte, at.Size)
			}
			batch := recordbatch.Batch(buf[:at.Size])
			if err := ondisk.ReadFull(f, batch, pos, place.OnWorker); err != nil {
				return bad(pos, err)
			}
			if err := batch.CheckCRC(); err != nil {
				return bad(pos, err)
			}
		}
		if in.verify {
			c.batch(in.inspector, at)
		}
		s.Batches++
		s.Records += int64(count)
		s.LastOffset, s.endOffset, next = at.LastOffset, at.LastOffset+1, at.LastOffset+1
		s.MaxTimestamp = max(s.MaxTimestamp, at.MaxTimestamp)
		pos = at.End()
	}
}

// readIndex reads an index file and checks its order. It returns the entries before the first damaged
// one.
func readIndex[E any](in segmentInspector, codec *index.Codec[E], name string, logSize int64) []E {
	file := name + codec.Suffix
	// An index has at most one entry for each batch.
	limit := (logSize/recordbatch.HeaderSize + 2) * int64(codec.Size)
	b, err := vfs.ReadFile(in.fsys, filepath.Join(in.dir, file), max(limit, 16<<20))
	if vfs.IsNotExist(err) && (logSize == 0 || in.recovered) {
		return nil // entries are written in blocks; recovery adds the missing ones
	}
	if err != nil {
		in.problem(file, -1, Repairable, "%v: will be rebuilt from the log", err)
		return nil
	}
	if len(b)%codec.Size != 0 {
		in.problem(file, int64(len(b)/codec.Size*codec.Size), Repairable,
			"ends with a partial entry of %d bytes: will be rebuilt from the log", len(b)%codec.Size)
	}
	entries := make([]E, 0, len(b)/codec.Size)
	for i := 0; i+codec.Size <= len(b); i += codec.Size {
		if ondisk.AllZero(b[i:i+codec.Size]) && ondisk.AllZero(b[i:]) {
			return entries // space that Kafka preallocates in the active segment's indexes
		}
		e := codec.Decode(b[i:])
		if n := len(entries); n > 0 && !codec.Follows(entries[n-1], e) {
			in.problem(file, int64(i), Repairable, "entry %d is out of order: will be rebuilt from the log", n)
			return entries
		}
		entries = append(entries, e)
	}
	return entries
}

// batchCheck compares index entries with the batches during a scan.
type batchCheck struct {
	name         string
	base         int64
	from         int64 // position to begin at
	offsets      []index.OffsetEntry
	times        []index.TimeEntry
	maxTimestamp int64
	offsetsBad   bool
	timesBad     bool
}

func (c *batchCheck) batch(in inspector, at ondisk.BatchInfo) {
	for len(c.offsets) > 0 && int64(c.offsets[0].Position) < at.End() {
		if e := c.offsets[0]; int64(e.Position) != at.Position || c.base+int64(e.RelOffset) != at.LastOffset {
			c.badOffset(in)
		}
		c.offsets = c.offsets[1:]
	}
	c.maxTimestamp = max(c.maxTimestamp, at.MaxTimestamp)
	for len(c.times) > 0 && c.base+int64(c.times[0].RelOffset) <= at.LastOffset {
		if e := c.times[0]; c.base+int64(e.RelOffset) < at.BaseOffset || e.Timestamp != at.MaxTimestamp {
			c.badTime(in)
		}
		c.times = c.times[1:]
	}
}

// finish is called after the last batch and reports any remaining entries.
func (c *batchCheck) finish(in inspector) {
	if len(c.offsets) > 0 {
		c.badOffset(in)
	}
	if len(c.times) > 0 {
		c.badTime(in)
	}
}

// badOffset and badTime report at most one problem for each index file.
func (c *batchCheck) badOffset(in inspector) {
	if !c.offsetsBad {
		c.offsetsBad = true
		in.problem(c.name+index.OffsetCodec.Suffix, -1, Repairable,
			"its entry for offset %d does not point to a batch: will be rebuilt from the log",
			c.base+int64(c.offsets[0].RelOffset))
	}
}

func (c *batchCheck) badTime(in inspector) {
	if !c.timesBad {
		c.timesBad = true
		in.problem(c.name+index.TimeCodec.Suffix, -1, Repairable,
			"its entry for offset %d does not match the batch's timestamp: will be rebuilt from the log",
			c.base+int64(c.times[0].RelOffset))
	}
}
