package partlog

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"kserver/engine/internal/ondisk"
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
}

// SetForConsumer makes ReadAt and SendTo fail with ErrCorrupt rather than complete a corrupt batch.
func (r *Range) SetForConsumer() {
	r.verified.on = true
	r.verified.batches.Expect(r.baseOffset)
}

// verifyToSend verifies the bytes below the position end. A page that this process has just written cannot have come
// from the disk, so consumers at the tail cost no copy. Any other page may have, even if it is cached.
func (r *Range) verifyToSend(off, end int64) error {
	if !r.verified.on || r.verified.done == 0 && r.isFresh(off) {
		return nil
	}
	return r.report(r.verifyUpTo(end))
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
	return ondisk.ReadPieces(r.file, r.verifiedEnd(), end, false, r.verifyNext)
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
	if err == nil && next < end {
		err = fmt.Errorf("a batch ends at offset %d, and the next begins at %d", end, next)
	}
	return err
}

// offsetAt returns the base offset of the batch at a position of the segment, or the offset that follows the segment.
func (r *Range) offsetAt(position int64) (int64, error) {
	if position >= r.segment.Size() {
		return cmp.Or(r.segment.Bound(), r.log.LogEndOffset()), nil
	}
	var base [8]byte
	err := ondisk.ReadFull(r.file, base[:], position, false)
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
