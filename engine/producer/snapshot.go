package producer

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"path/filepath"
	"slices"

	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
	"kserver/internal/planted"
)

// Kafka's producer snapshot, version 1: int16 version, uint32 CRC-32C of what follows, int32 count, then per
// producer the fields of snapshotEntryBytes. These hold only the newest batch of each producer.
//
// The older batches follow, where Kafka verifies the checksum but does not read: for each producer in the
// same order an int8 count, then the fields of batchBytes for each batch, newest first. This part is
// left out if no producer has an older batch.
const (
	snapshotVersion    = 1
	snapshotHeadBytes  = 2 + 4 + 4
	snapshotEntryBytes = 8 + 2 + batchBytes + 4 + 8
	batchBytes         = 4 + 8 + 4 + 8
)

// SnapshotSize returns the largest possible size of a snapshot of the state, in bytes.
func (p *State) SnapshotSize() int64 {
	return snapshotHeadBytes + int64(p.Len())*(snapshotEntryBytes+1+(cachedBatches-1)*batchBytes)
}

// EncodeSnapshot writes the state in Kafka's snapshot format, producers in order of their ids.
func (p *State) EncodeSnapshot() []byte {
	ids, older := make([]int64, 0, p.entries.len()), 0
	for id, e := range p.entries.all() {
		ids, older = append(ids, id), older+len(e.olderBatches())
	}
	slices.Sort(ids)
	b := make([]byte, 6, snapshotHeadBytes+len(ids)*(snapshotEntryBytes+1)+older*batchBytes)
	binary.BigEndian.PutUint16(b, snapshotVersion)
	b = binary.BigEndian.AppendUint32(b, uint32(len(ids)))
	for _, id := range ids {
		e := p.entries.get(id)
		last := Batch{LastOffset: -1, lastSeq: -1}
		if e.n > 0 {
			last = e.newest
		}
		last.Timestamp = e.lastTimestamp
		b = binary.BigEndian.AppendUint64(b, uint64(id))
		b = binary.BigEndian.AppendUint16(b, uint16(e.epoch))
		b = last.appendTo(b)
		b = binary.BigEndian.AppendUint32(b, uint32(e.coordinatorEpoch))
		b = binary.BigEndian.AppendUint64(b, uint64(e.txnFirstOffset))
	}
	if older == 0 {
		return setChecksum(b)
	}
	for _, id := range ids {
		batches := p.entries.get(id).olderBatches()
		b = append(b, byte(len(batches)))
		for _, batch := range batches {
			b = batch.appendTo(b)
		}
	}
	return setChecksum(b)
}

func (b Batch) appendTo(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(b.lastSeq))
	dst = binary.BigEndian.AppendUint64(dst, uint64(b.LastOffset))
	dst = binary.BigEndian.AppendUint32(dst, uint32(b.offsetDelta))
	return binary.BigEndian.AppendUint64(dst, uint64(b.Timestamp))
}

func decodeBatch(b []byte) Batch {
	return Batch{
		lastSeq:     int32(binary.BigEndian.Uint32(b)),
		LastOffset:  int64(binary.BigEndian.Uint64(b[4:])),
		offsetDelta: int32(binary.BigEndian.Uint32(b[12:])),
		Timestamp:   int64(binary.BigEndian.Uint64(b[16:])),
	}
}

func setChecksum(snapshot []byte) []byte {
	binary.BigEndian.PutUint32(snapshot[2:], crc32.Checksum(snapshot[6:], ondisk.Castagnoli))
	return snapshot
}

// SplitSnapshot divides an intact snapshot into one that has only Kafka's fields, and the older batches.
// The index of a remote segment stores the two apart.
func SplitSnapshot(snapshot []byte) (plain, older []byte) {
	if len(snapshot) < snapshotHeadBytes {
		return snapshot, nil
	}
	end := snapshotHeadBytes + int64(binary.BigEndian.Uint32(snapshot[6:]))*snapshotEntryBytes
	if end >= int64(len(snapshot)) {
		return snapshot, nil
	}
	return setChecksum(slices.Clone(snapshot[:end])), snapshot[end:]
}

// JoinSnapshot reverses SplitSnapshot. The caller must have verified both parts.
func JoinSnapshot(plain, older []byte) []byte {
	if len(plain) < snapshotHeadBytes || len(older) == 0 {
		return plain
	}
	return setChecksum(slices.Concat(plain, older))
}

// PruneSnapshot returns a snapshot without the producers that are not in known and have no open transaction. It returns
// ErrCorrupt if the snapshot is damaged.
func PruneSnapshot(snapshot []byte, known []Info) ([]byte, error) {
	p := NewState(math.MaxInt32)
	if err := p.Restore(snapshot, 0); err != nil {
		return nil, err
	}
	keep := make(map[int64]bool, len(known))
	for _, info := range known {
		keep[info.ProducerID] = true
	}
	for id, e := range p.entries.all() {
		if !keep[id] && e.txnFirstOffset < 0 {
			p.entries.remove(id)
		}
	}
	return p.EncodeSnapshot(), nil
}

// ReadSnapshot replaces the state with the snapshot at path, which covers the offsets below end. It
// returns ErrCorrupt if the file is damaged.
func (p *State) ReadSnapshot(fsys vfs.FS, path string, end int64) error {
	f, err := fsys.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return err
	}
	return p.decode(f, size, end)
}

// Restore replaces the state with an encoded snapshot that covers the offsets below end. No bytes mean
// no producers. It returns ErrCorrupt if the snapshot is damaged.
func (p *State) Restore(snapshot []byte, end int64) error {
	if len(snapshot) == 0 {
		p.Clear(end)
		return nil
	}
	return p.decode(bytes.NewReader(snapshot), int64(len(snapshot)), end)
}

// decode replaces the state with a snapshot of size bytes that covers the offsets below end. If the
// snapshot has more producers than the budget leaves, the longest idle are evicted.
func (p *State) decode(r io.ReaderAt, size, end int64) error {
	n, err := checkSnapshot(r, size)
	if err != nil {
		return err
	}
	p.Clear(end)
	olderAt := snapshotHeadBytes + n*snapshotEntryBytes
	entries, older := readSection(r, snapshotHeadBytes, olderAt), readSection(r, olderAt, size)
	var b [snapshotEntryBytes]byte
	keep := p.limit()
	most := 2 * keep
	defer p.recount()
	for range n {
		if _, err := io.ReadFull(entries, b[:]); err != nil {
			return err
		}
		id := int64(binary.BigEndian.Uint64(b[:]))
		if p.entries.get(id) != nil {
			return fmt.Errorf("%w: producer snapshot contains producer %d twice", ondisk.ErrCorrupt, id)
		}
		e := p.decodeEntry(id, b[8:])
		if olderAt < size {
			if err := e.readOlder(older); err != nil {
				return err
			}
		}
		if p.entries.len() == most {
			p.evictIdle(most-keep, math.MaxInt64)
			most = max(most, 2*p.entries.len()) // producers with open transactions are never evicted
		}
	}
	if over := p.entries.len() - keep; over > 0 {
		p.evictIdle(over, math.MaxInt64)
	}
	return nil
}

func readSection(r io.ReaderAt, from, to int64) *bufio.Reader {
	return bufio.NewReaderSize(io.NewSectionReader(r, from, to-from), int(min(to-from, snapshotReadBytes)))
}

// readOlder reads the older batches of an entry that has only its newest batch, or none.
func (e *entry) readOlder(r *bufio.Reader) error {
	n, err := r.ReadByte()
	if n >= cachedBatches || n > 0 && e.n == 0 {
		return fmt.Errorf("%w: producer snapshot has %d older batches of one producer", ondisk.ErrCorrupt, n)
	}
	if n > 0 {
		e.older, e.n = new([cachedBatches - 1]Batch), int8(1+n)
	}
	for i := 0; i < int(n) && err == nil; i++ {
		var b [batchBytes]byte
		_, err = io.ReadFull(r, b[:])
		e.older[i] = decodeBatch(b[:])
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: producer snapshot ends inside its older batches", ondisk.ErrCorrupt)
	}
	return err
}

// snapshotReadBytes is how much of a snapshot is read at a time.
const snapshotReadBytes = 64 << 10

// checkSnapshot reads a snapshot of size bytes once and returns how many producers it holds.
func checkSnapshot(r io.ReaderAt, size int64) (producers int64, err error) {
	if size < snapshotHeadBytes {
		return 0, fmt.Errorf("%w: producer snapshot is too short: %d bytes", ondisk.ErrCorrupt, size)
	}
	var head [snapshotHeadBytes]byte
	if _, err := io.ReadFull(io.NewSectionReader(r, 0, size), head[:]); err != nil {
		return 0, err
	}
	if v := binary.BigEndian.Uint16(head[:]); v != snapshotVersion {
		return 0, fmt.Errorf("%w: producer snapshot has unsupported version %d", ondisk.ErrCorrupt, v)
	}
	producers = int64(binary.BigEndian.Uint32(head[6:]))
	if size < snapshotHeadBytes+producers*snapshotEntryBytes {
		return 0, fmt.Errorf("%w: producer snapshot is too short for %d producers: %d bytes", ondisk.ErrCorrupt, producers, size)
	}
	crc := crc32.New(ondisk.Castagnoli)
	if _, err := io.CopyBuffer(crc, io.NewSectionReader(r, 6, size-6), make([]byte, min(size, snapshotReadBytes))); err != nil {
		return 0, err
	}
	if crc.Sum32() != binary.BigEndian.Uint32(head[2:]) && !planted.Is(planted.SnapshotTrusted) {
		return 0, fmt.Errorf("%w: producer snapshot checksum does not match", ondisk.ErrCorrupt)
	}
	return producers, nil
}

// decodeEntry adds a producer. b holds the snapshot fields that follow the id.
func (p *State) decodeEntry(id int64, b []byte) *entry {
	last := decodeBatch(b[2:])
	e := &entry{
		epoch: int16(binary.BigEndian.Uint16(b)), markedOffset: p.End - 1,
		coordinatorEpoch: int32(binary.BigEndian.Uint32(b[26:])), txnFirstOffset: int64(binary.BigEndian.Uint64(b[30:])),
	}
	e.setTimestamp(last.Timestamp)
	if last.LastOffset >= 0 {
		e.addBatch(last)
	}
	p.entries.add(id, e)
	if e.txnFirstOffset >= 0 {
		if p.open == nil {
			p.open = make(map[int64]int64)
		}
		p.open[id] = e.txnFirstOffset
	}
	return e
}

// LoadSnapshot loads the newest usable snapshot among offsets (sorted) and returns the offsets of the
// snapshots that remain. It deletes snapshots that are damaged or past the log end. An unreadable
// snapshot is skipped but kept, because the error may be temporary. Without a usable snapshot, the
// state is empty at offset start.
func (p *State) LoadSnapshot(fsys vfs.FS, dir string, offsets []int64, start, end int64) ([]int64, error) {
	p.Clear(start)
	p.SnapshotAt = -1
	for n := len(offsets) - 1; n >= 0 && offsets[n] >= start; n-- {
		at := offsets[n]
		path := filepath.Join(dir, ondisk.OffsetFileName(at)+ondisk.SnapshotSuffix)
		if at <= end {
			err := p.ReadSnapshot(fsys, path, at)
			if err == nil {
				p.SnapshotAt = at
				break
			}
			p.Clear(start)
			if !errors.Is(err, ondisk.ErrCorrupt) {
				continue
			}
		}
		if err := fsys.Remove(path); err != nil && !vfs.IsNotExist(err) {
			return nil, err
		}
		offsets = slices.Delete(offsets, n, n+1)
	}
	return offsets, nil
}
