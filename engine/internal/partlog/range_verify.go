package partlog

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/place"
	"kserver/pagecache"
	"kserver/protocol/recordbatch"
)

// verification is the progress of a range whose bytes are verified on their way to a consumer. Many consumers do not
// check checksums, and none can check offsets.
//
// The response's header has been sent by then. So a failure ends the connection, before the consumer has the whole
// batch or the whole response. The damage is recorded meanwhile, and the consumer's next read stops before it.
type verification struct {
	on      bool
	done    int // bytes from the start of the range
	batches recordbatch.Verifier
	began   int // where batches began
	// restart is a boundary shortly before the bytes that are still to be sent. nextRestart replaces it when they have passed that.
	restart, nextRestart recordbatch.Boundary

	verifiedAt time.Time // when done last grew
	marked     int       // the bytes before it need no mark from this range
	unmarkedAt time.Time // when the byte at marked was read
}

// beginAt makes the verification go on from a boundary, which counts from the start of the range.
func (v *verification) beginAt(b recordbatch.Boundary) {
	v.done, v.began, v.marked, v.batches = b.Bytes, b.Bytes, b.Bytes, recordbatch.Verifier{}
	v.batches.Expect(b.Next)
}

// noteSent lets restart follow the bytes that are sent.
func (v *verification) noteSent(bytes int) {
	if v.nextRestart.Bytes <= bytes {
		v.restart, v.nextRestart = v.nextRestart, v.confirmed()
	}
}

// confirmed returns the end of the batches that have passed every check, from the start of the range.
func (v *verification) confirmed() recordbatch.Boundary {
	b := v.batches.Confirmed()
	b.Bytes += v.began
	return b
}

// SetForConsumer makes ReadAt and SendTo fail with ErrCorrupt rather than complete a corrupt batch.
func (r *Range) SetForConsumer() {
	v := &r.verified
	v.on, v.restart.Next, v.nextRestart.Next = true, r.baseOffset, r.baseOffset
	v.beginAt(v.restart)
}

// verifyToSend verifies the bytes [off, end), unless they are fresh or marked; see pagecache.Marks. Any other page may have come
// from the disk, even if it is cached.
func (r *Range) verifyToSend(off, end int64) error {
	v, marks := &r.verified, ondisk.MarksOf(r.file)
	if !v.on || (v.done == 0 && r.isFresh(off)) {
		ondisk.BeforeRead(r.file, off, int(end-off))
		return nil
	}
	v.noteSent(int(off - r.offset))
	if off < r.verifiedEnd() && !marks.Recent(v.verifiedAt) {
		if err := r.verifyAgain(marks, off); err != nil {
			return err
		}
	}
	// Only the checksum can clear the part of a batch that was sent without a mark.
	if err := r.verifyAndMark(marks, min(end, r.verifiedEnd()+int64(v.batches.Left()))); err != nil {
		return err
	}
	if from := max(off, r.verifiedEnd()); from < end && v.confirmed().Bytes == v.done {
		switch to, next, ok := marks.Trusted(r.file.Fd(), from, end-from); {
		case ok && to >= end:
			return nil
		case ok && next != pagecache.NoNote:
			v.beginAt(recordbatch.Boundary{Bytes: int(to - r.offset), Next: next})
		default:
			r.skipSent(off)
		}
	}
	return r.verifyAndMark(marks, end)
}

// skipSent moves the verification to a batch shortly before off, if it is further behind. A mark has covered the bytes between.
func (r *Range) skipSent(off int64) {
	if v := &r.verified; off > r.verifiedEnd() {
		if b := r.restartFor(off); b.Bytes > v.done {
			v.beginAt(b)
		}
	}
}

// restartFor returns the last boundary at or below off that the verification has seen, or the index has in memory.
func (r *Range) restartFor(off int64) recordbatch.Boundary {
	v := &r.verified
	if r.segment == nil {
		return v.restart
	}
	if b, found := r.segment.IndexedBefore(r.file, off); found && b.Position > r.offset+int64(v.restart.Bytes) {
		v.restart = recordbatch.Boundary{Bytes: int(b.Position - r.offset), Next: b.BaseOffset}
		v.nextRestart = v.restart
	}
	return v.restart
}

// verifyAgain repeats the verification of the bytes from off on. The consumer has paused, so they may have been evicted since.
func (r *Range) verifyAgain(marks *pagecache.Marks, off int64) error {
	v := &r.verified
	from, before, end := v.confirmed(), v.batches, r.verifiedEnd()
	if whole := r.offset + int64(from.Bytes); off < whole {
		if to, _, ok := marks.Trusted(r.file.Fd(), off, whole-off); !ok || to < whole {
			from = r.restartFor(off)
		}
	}
	v.beginAt(from)
	if err := r.verifyAndMark(marks, end); err != nil {
		return err
	}
	if !v.batches.SamePending(&before) { // a part of that batch may have been sent
		return r.report(errChanged)
	}
	return nil
}

var errChanged = errors.New("two reads of a batch differ")

// verifyAndMark is verifyUpTo, and marks the batches that have passed.
func (r *Range) verifyAndMark(marks *pagecache.Marks, end int64) error {
	v := &r.verified
	if end <= r.verifiedEnd() {
		return nil
	}
	marks.CountVerified(end - r.verifiedEnd())
	v.verifiedAt = marks.Now()
	if v.marked == v.done {
		v.unmarkedAt = v.verifiedAt
	}
	if err := r.verifyUpTo(end); err != nil {
		return r.report(err)
	}
	if b := v.confirmed(); b.Bytes > v.marked {
		marks.Verified(r.offset+int64(v.marked), r.offset+int64(b.Bytes), b.Next, v.unmarkedAt)
		v.marked, v.unmarkedAt = b.Bytes, v.verifiedAt
	}
	return nil
}

// firstNeeded returns the first position that is read to send the n bytes at off. If a mark has ended within a batch, the
// verification needs that batch's beginning.
func (r *Range) firstNeeded(off int64, n int) int64 {
	if !r.verified.on || off <= r.verifiedEnd() {
		return off
	}
	to, next, ok := ondisk.MarksOf(r.file).Trusted(r.file.Fd(), off, int64(n))
	if ok && (to >= off+int64(n) || next != pagecache.NoNote) {
		return off
	}
	r.skipSent(off)
	return r.verifiedEnd()
}

// verifyRead verifies the bytes p, which were read at the position off, and all before them.
func (r *Range) verifyRead(p []byte, off int64) error {
	if !r.verified.on {
		return nil
	}
	if err := r.verifyUpTo(off); err != nil {
		return r.report(err)
	}
	return r.report(r.verifyNext(p[min(r.verifiedEnd()-off, int64(len(p))):]))
}

func (r *Range) verifiedEnd() int64 { return r.offset + int64(r.verified.done) }

// verifyUpTo reads and verifies what is not yet verified below the position end.
func (r *Range) verifyUpTo(end int64) error {
	return ondisk.ReadPieces(r.file, r.verifiedEnd(), end, place.OnWorker, r.verifyNext)
}

// verifyNext verifies the bytes that follow the verified ones.
func (r *Range) verifyNext(p []byte) error {
	v := &r.verified
	v.done += len(p)
	err := v.batches.Write(p)
	if err == nil && len(p) > 0 && v.done == r.size {
		err = r.verifyEnd()
	}
	return err
}

// verifyEnd finds a corrupt length or base offset in the range's last batch, which no later batch of the range exposes.
func (r *Range) verifyEnd() error {
	if r.verified.batches.Pending() > 0 && !r.partial {
		return recordbatch.ErrLength
	}
	end, unconfirmed := r.verified.batches.Unconfirmed()
	if !unconfirmed || r.segment == nil {
		return nil
	}
	next, err := r.offsetAt(r.offset + int64(r.size-r.verified.batches.Pending()))
	if err != nil {
		return err
	}
	if next < end {
		return fmt.Errorf("a batch ends at offset %d, and the next begins at %d", end, next)
	}
	r.verified.batches.Confirm()
	return nil
}

// offsetAt returns the base offset of the batch at a position of the segment, or the offset that follows the segment.
func (r *Range) offsetAt(position int64) (int64, error) {
	if position >= r.segment.Size() {
		return cmp.Or(r.segment.Bound(), r.log.LogEndOffset()), nil
	}
	var base [8]byte
	err := ondisk.ReadFull(r.file, base[:], position, place.OnWorker)
	return int64(binary.BigEndian.Uint64(base[:])), err
}

// report tells the owner of the file if a verification has failed. It then finds the batch, and replaces its copy.
func (r *Range) report(cause error) error {
	if cause == nil {
		return nil
	}
	err := fmt.Errorf("%w: %w", ErrCorrupt, cause)
	if r.outside != nil {
		r.outside.Damaged(err)
	} else {
		r.log.Verify(r.baseOffset, r.readSize+ReadCheckBytes)
	}
	return err
}
