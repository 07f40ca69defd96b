package engine

import (
	"errors"
	"fmt"
	"hash/crc32"
	"path/filepath"
	"sync"
	"sync/atomic"

	"kserver/engine/vfs"
	"kserver/internal/planted"
)

// commitJournal is a log directory's write-ahead log, used for commit rounds with many dirty files or
// few bytes. Such a round appends the new bytes of all files as one frame and syncs only the journal.
// The keeper syncs the segments later, for many rounds at once, and after a crash the journal is
// replayed into them (see replayJournal). So an acknowledgement needs one sync regardless of the
// number of partitions, and new partitions and segments need no directory sync first.
//
// The journal is a ring of preallocated files of equal size, so that a sync writes only data and no
// file system metadata. A file is reused once all its frames are below the tail recorded in a durable
// frame. The files are created only after enough rounds would have benefited (Config.journalAfter). A
// clean shutdown removes them, which leaves a plain Kafka log directory.
//
// The committer appends; the keeper makes files, syncs segments and moves the tail. mu guards what both use.
type commitJournal struct {
	d         *logDir
	id        [16]byte
	fileBytes int64

	// ready is set while the files exist and frames may be appended. Only the committer clears it.
	ready atomic.Bool

	// Owned by the committer.
	worth   int    // rounds so far that would have benefited from a journal
	current int    // the file that is written
	buffer  []byte // of whole blocks: the frame that is written
	table   []journalEntry
	sources []vfs.File // of the entries of table
	pending journalFrame

	mu          sync.Mutex // a leaf
	files       []*journalFile
	wanted      int    // target number of files
	seq         uint64 // of the newest durable frame
	tail        uint64 // the oldest frame that is needed
	durableTail uint64 // the tail recorded in the newest durable frame
	unsynced    []*Log // with bytes in frames from tail on that are not synced in their segments
	deleted     map[TopicPartition]uint64
	full        bool // a round found no space since the last flush
	dirMade     bool // there is a directory, perhaps without files
	released    bool // the files are closed

	kept atomic.Int64 // segments whose files stay open until the flush

	rounds, bytes, refused, flushes atomic.Uint64
}

// journalFile is one preallocated file.
type journalFile struct {
	f      vfs.File
	used   int64  // bytes written since the file was last reused
	newest uint64 // the newest frame in it; 0 none
}

// maxJournalFrame limits the size of a frame, which is built in memory. A larger frame would be no
// cheaper than syncing the segments.
const maxJournalFrame = 4 << 20

// journalZeros is the write size used to zero a new file. A concurrent round waits for at most one
// such write.
const journalZeros = 256 << 10

func newCommitJournal(d *logDir) *commitJournal {
	size := d.m.cfg.JournalBytes / journalFiles / journalBlock * journalBlock
	return &commitJournal{
		d: d, id: d.m.cfg.newUUID(), fileBytes: size, tail: 1, durableTail: 1, deleted: make(map[TopicPartition]uint64),
	}
}

// enabled reports whether the configuration allows a journal.
func (j *commitJournal) enabled() bool { return j.fileBytes >= 4*journalBlock }

// room finds space for a frame of n bytes, in the current file or at the start of the next. ok is
// false if there is none until the next flush. The last block of each file is reserved for moveTail.
// Committer only.
func (j *commitJournal) room(n int64) (file *journalFile, off int64, ok bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	file = j.files[j.current]
	if file.used+n+journalBlock <= j.fileBytes {
		return file, file.used, true
	}
	if n+journalBlock > j.fileBytes {
		return nil, 0, false
	}
	at := (j.current + 1) % len(j.files)
	if next := j.files[at]; next.newest < j.durableTail {
		j.current = at
		next.used, next.newest = 0, 0
		return next, 0, true
	}
	j.full = true
	if j.wanted == len(j.files) {
		j.wanted = min(j.wanted+1, journalFiles)
	}
	j.d.keeper.poke()
	return nil, 0, false
}

// begin empties the table of the frame that is to be appended next. Committer only.
func (j *commitJournal) begin() { j.table, j.sources = j.table[:0], j.sources[:0] }

// add adds a segment's bytes in [from, to) to the next frame. The segment must stay pinned until the
// frame is written.
func (j *commitJournal) add(name string, topicID [16]byte, base int64, f vfs.File, from, to int64) {
	j.table = append(j.table, journalEntry{kind: journalWrite, name: name, topicID: topicID, base: base, position: from, length: to - from})
	j.sources = append(j.sources, f)
}

// forget adds an entry to the next frame that invalidates the partition's earlier entries.
func (j *commitJournal) forget(name string) {
	j.table = append(j.table, journalEntry{kind: journalForget, name: name})
	j.sources = append(j.sources, nil)
}

// frame makes the frame of the entries added since begin; ok is false if it would be too large.
func (j *commitJournal) frame() (frame *journalFrame, ok bool) {
	frame = &j.pending
	*frame = journalFrame{entries: j.table}
	for i := range j.table {
		frame.table += j.table[i].bytes()
		frame.payload += j.table[i].length
	}
	return frame, frame.table <= maxJournalTable && frame.size() <= min(maxJournalFrame, j.fileBytes-journalBlock)
}

// write assigns the frame's sequence number and stores the frame with one durable write. The caller
// must then call written.
func (j *commitJournal) write(frame *journalFrame, file *journalFile, off int64) error {
	j.mu.Lock()
	frame.id, frame.seq, frame.tail = j.id, j.seq+1, j.tail
	j.mu.Unlock()
	size := int(frame.size())
	if len(j.buffer) < size {
		j.buffer = vfs.BlockBuffer(max(2*len(j.buffer), size))
	}
	at := journalHeaderBytes + frame.table
	for i := range frame.entries {
		e := &frame.entries[i]
		if e.length == 0 {
			continue
		}
		b := j.buffer[at : at+int(e.length)]
		if err := readFull(j.sources[i], b, e.position, false); err != nil {
			return fmt.Errorf("read of %s-%d: %w", e.name, e.base, err)
		}
		e.crc = crc32.Checksum(b, castagnoli)
		at += len(b)
	}
	clear(j.buffer[at:size])
	frame.encode(j.buffer)
	_, err := file.f.WriteAt(j.buffer[:size], off)
	return err
}

// written updates the journal's state after a frame became durable. Committer only.
func (j *commitJournal) written(frame *journalFrame, file *journalFile) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.seq, j.durableTail = frame.seq, frame.tail
	file.used += frame.size()
	file.newest = frame.seq
	if len(frame.entries) == 0 {
		return
	}
	j.rounds.Add(1)
	j.bytes.Add(uint64(frame.size()))
}

// moveTail persists the tail in an empty frame, using the file's reserved block, so that the next file
// can be reused. It does nothing if that would free no space. Committer only.
func (j *commitJournal) moveTail() error {
	var frame journalFrame
	j.mu.Lock()
	file, next := j.files[j.current], j.files[(j.current+1)%len(j.files)]
	off, gains := file.used, next.newest < j.tail && file.used+journalBlock <= j.fileBytes
	j.mu.Unlock()
	if !gains {
		return nil
	}
	err := j.write(&frame, file, off)
	if err == nil {
		j.written(&frame, file)
	}
	return err
}

// mayHold reports whether a replay could find entries of the departing partition.
func (j *commitJournal) mayHold(d departure) bool {
	if d.log == nil {
		return j.holdsDeleted(d.tp)
	}
	d.log.viewMu.Lock()
	newest := d.log.behind.newest
	d.log.viewMu.Unlock()
	j.mu.Lock()
	defer j.mu.Unlock()
	return newest >= j.durableTail
}

// noteUnsynced adds the log to the next flush.
func (j *commitJournal) noteUnsynced(l *Log) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.unsynced = append(j.unsynced, l)
}

// noteDeleted records that the journal may hold frames of a deleted log, whose name may be reused.
// This includes the frame of the current round.
func (j *commitJournal) noteDeleted(tp TopicPartition) {
	if !j.ready.Load() {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.deleted[tp] = j.seq + 1
}

// holdsDeleted reports whether the journal may hold frames of a deleted log with this name.
func (j *commitJournal) holdsDeleted(tp TopicPartition) bool {
	if !j.ready.Load() {
		return false
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	seq, found := j.deleted[tp]
	return found && seq >= j.durableTail
}

// used returns the bytes in files that still hold needed frames, and the journal's total size.
func (j *commitJournal) used() (used, size int64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, file := range j.files {
		if file.newest >= j.tail {
			used += file.used
		}
	}
	return used, int64(len(j.files)) * j.fileBytes
}

// makeFile preallocates file i by writing durable zeros. Otherwise the first write to each block would
// also have to sync the block allocation.
func (j *commitJournal) makeFile(i int) (err error) {
	fsys := j.d.m.cfg.FS
	dir := filepath.Join(j.d.path, journalDirName)
	j.mu.Lock()
	j.dirMade = true
	j.mu.Unlock()
	if err := fsys.MkdirAll(dir); err != nil {
		return err
	}
	path := filepath.Join(dir, journalFileName(i))
	f, err := fsys.CreateDurable(path)
	if err != nil {
		return err
	}
	zeros := vfs.BlockBuffer(int(min(journalZeros, j.fileBytes)))
	for off := int64(0); off < j.fileBytes && err == nil; off += int64(len(zeros)) {
		_, err = f.WriteAt(zeros[:min(int64(len(zeros)), j.fileBytes-off)], off)
	}
	if err == nil && !planted.Is(planted.JournalDirNotSynced) {
		err = errors.Join(fsys.SyncDir(dir), fsys.SyncDir(j.d.path))
	}
	if err != nil {
		return errors.Join(err, f.Close(), fsys.Remove(path))
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.files = append(j.files, &journalFile{f: f})
	return nil
}

// remove deletes the journal while the log directory stays in use. A new journal may be created later.
// Committer only.
func (j *commitJournal) remove() error {
	j.ready.Store(false)
	if err := j.release(); err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.released, j.wanted, j.current, j.full = false, 0, 0, false
	j.tail, j.durableTail = j.seq+1, j.seq+1
	clear(j.deleted)
	return nil
}

// release closes and removes the files. No frame may still be needed, and no append may be running.
func (j *commitJournal) release() error {
	j.mu.Lock()
	files, made := j.files, j.dirMade
	j.files, j.dirMade, j.released = nil, false, true
	j.mu.Unlock()
	if !made {
		return nil
	}
	for _, file := range files {
		_ = file.f.Close() // what had to be durable was synced
	}
	return removeJournal(j.d.m.cfg.FS, j.d.path)
}

// abandon closes the files and leaves them for the next startup to replay.
func (j *commitJournal) abandon() {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, file := range j.files {
		_ = file.f.Close() // what had to be durable was synced
	}
	j.files, j.released = nil, true
}

// JournalStats counts what the commit journal of a log directory did.
type JournalStats struct {
	Rounds uint64 // rounds made durable by it
	Bytes  uint64 // bytes written, including frame headers and padding
	// Refused counts the rounds that did not fit in the journal and synced their segments instead.
	Refused uint64
	Flushes uint64 // times that the journaled segments were synced
	Size    int64  // bytes of its files
}

func (j *commitJournal) stats() JournalStats {
	_, size := j.used()
	return JournalStats{
		Rounds: j.rounds.Load(), Bytes: j.bytes.Load(), Refused: j.refused.Load(), Flushes: j.flushes.Load(), Size: size,
	}
}
