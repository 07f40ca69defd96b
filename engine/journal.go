package engine

import (
	"sync"
	"sync/atomic"

	"kserver/engine/journal"
	"kserver/engine/vfs"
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
// The committer appends frames. The keeper creates files, syncs segments and moves the tail. mu guards
// the fields that both use.
type commitJournal struct {
	d         *logDir
	id        [16]byte
	fileBytes int64

	// ready is set while the files exist and frames may be appended. Only the committer clears it.
	ready atomic.Bool

	// Owned by the committer.
	benefitedRounds int // rounds so far that would have benefited from a journal
	current         int // index of the file being written
	next            journal.Writer

	mu          sync.Mutex // leaf lock
	files       []*journalFile
	wanted      int    // target number of files
	seq         uint64 // of the newest durable frame
	tail        uint64 // the oldest frame that is needed
	durableTail uint64 // the tail recorded in the newest durable frame
	unsynced    []*Log // logs with journaled bytes that are not synced in their segments
	full        bool   // a round found no space since the last flush
	dirCreated  bool   // the journal's directory exists, perhaps without files
	released    bool   // the files are closed

	openSegments atomic.Int64 // segments whose files stay open until the flush

	rounds, bytes, refused, flushes atomic.Uint64
}

// journalFile is one preallocated file.
type journalFile struct {
	f      vfs.File
	used   int64  // bytes written since the file was last reused
	newest uint64 // the newest frame in the file; 0 if none
}

// maxJournalFrame limits the size of a frame, which is built in memory. A larger frame would be no
// cheaper than syncing the segments.
const maxJournalFrame = 4 << 20

// copyBytesPerAppend is how many bytes can be copied into a frame in about the time that the rest of a
// round spends on one append.
const copyBytesPerAppend = 8 << 10

func newCommitJournal(d *logDir) *commitJournal {
	size := d.m.cfg.JournalBytes / journal.MaxFiles / journal.BlockBytes * journal.BlockBytes
	return &commitJournal{d: d, id: d.m.cfg.newUUID(), fileBytes: size, tail: 1, durableTail: 1}
}

// enabled reports whether the configuration allows a journal.
func (j *commitJournal) enabled() bool { return j.fileBytes >= 4*journal.BlockBytes }

// findSpace finds space for a frame of n bytes, in the current file or at the start of the next. ok is
// false if there is none until the next flush. The last block of each file is reserved for moveTail.
// Committer only.
func (j *commitJournal) findSpace(n int64) (file *journalFile, off int64, ok bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	file = j.files[j.current]
	if file.used+n+journal.BlockBytes <= j.fileBytes {
		return file, file.used, true
	}
	if n+journal.BlockBytes > j.fileBytes {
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
		j.wanted = min(j.wanted+1, journal.MaxFiles)
	}
	j.d.keeper.wakeUp()
	return nil, 0, false
}

// frame returns the frame that was built in j.next; ok is false if it is too large. Committer only.
func (j *commitJournal) frame() (frame *journal.Frame, ok bool) {
	return j.next.Frame(min(maxJournalFrame, j.fileBytes-journal.BlockBytes))
}

// write assigns the frame's sequence number and stores the frame with one durable write. The caller
// must then call written.
func (j *commitJournal) write(frame *journal.Frame, file *journalFile, off int64) error {
	j.mu.Lock()
	frame.Id, frame.Seq, frame.Tail = j.id, j.seq+1, j.tail
	j.mu.Unlock()
	threads := j.d.m.cfg.commitThreadsFor(len(frame.Entries) + int(frame.PayloadBytes/copyBytesPerAppend))
	return j.next.Write(frame, file.f, off, threads)
}

// written updates the journal's state after a frame became durable. Committer only.
func (j *commitJournal) written(frame *journal.Frame, file *journalFile) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.seq, j.durableTail = frame.Seq, frame.Tail
	file.used += frame.Size()
	file.newest = frame.Seq
	if len(frame.Entries) == 0 {
		return
	}
	j.rounds.Add(1)
	j.bytes.Add(uint64(frame.Size()))
}

// moveTail persists the tail in an empty frame, using the file's reserved block, so that the next file
// can be reused. It does nothing if that would free no space. Committer only.
func (j *commitJournal) moveTail() error {
	var frame journal.Frame
	j.mu.Lock()
	file, next := j.files[j.current], j.files[(j.current+1)%len(j.files)]
	off, gains := file.used, next.newest < j.tail && file.used+journal.BlockBytes <= j.fileBytes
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

// mayHold reports whether a replay could find entries of the log, including those of a round in progress.
func (j *commitJournal) mayHold(l *Log) bool {
	l.viewMu.Lock()
	newest, inRound := l.commits.journalOnly.newest, l.commits.inRound
	l.viewMu.Unlock()
	j.mu.Lock()
	defer j.mu.Unlock()
	return inRound || newest >= j.durableTail
}

// noteUnsynced adds the log to the next flush.
func (j *commitJournal) noteUnsynced(l *Log) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.unsynced = append(j.unsynced, l)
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

// createFile adds file i to the ring.
func (j *commitJournal) createFile(i int) error {
	j.mu.Lock()
	j.dirCreated = true
	j.mu.Unlock()
	f, err := journal.CreateFile(j.d.m.fs, j.d.path, i, j.fileBytes)
	if err != nil {
		return err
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
	return nil
}

// release closes and removes the files. No frame may still be needed, and no append may be running.
func (j *commitJournal) release() error {
	j.mu.Lock()
	files, made := j.files, j.dirCreated
	j.files, j.dirCreated, j.released = nil, false, true
	j.mu.Unlock()
	if !made {
		return nil
	}
	for _, file := range files {
		_ = file.f.Close() // all writes were synchronous
	}
	return journal.Remove(j.d.m.fs, j.d.path)
}

// abandon closes the files and leaves them for the next startup to replay.
func (j *commitJournal) abandon() {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, file := range j.files {
		_ = file.f.Close() // all writes were synchronous
	}
	j.files, j.released = nil, true
}

// JournalStats holds the counters of a log directory's commit journal.
type JournalStats struct {
	Rounds uint64 // rounds made durable by the journal
	Bytes  uint64 // bytes written, including frame headers and padding
	// Refused counts commit rounds too large for the journal's free space. Their segments were synced instead.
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
