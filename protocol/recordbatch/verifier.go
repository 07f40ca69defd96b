package recordbatch

import (
	"bytes"
	"fmt"
	"hash/crc32"
)

// Verifier verifies consecutive batches that arrive in pieces of any size, and keeps only one header. It checks each
// batch's checksum, and the length, magic and base offset, which the checksum does not cover. The zero value is ready.
type Verifier struct {
	header [HeaderSize]byte
	filled int    // bytes of header that have arrived
	size   int    // of the batch
	left   int    // bytes of the batch that are still missing after its header
	crc    uint32 // of the batch so far
	next   int64
	gap    bool

	complete, confirmed Boundary
}

// Boundary is the end of a batch: the number of bytes up to it, and the offset that follows.
type Boundary struct {
	Bytes int
	Next  int64
}

// Write verifies the next bytes. It fails at the latest for the piece that completes a corrupt batch.
func (v *Verifier) Write(p []byte) error {
	h := Batch(v.header[:])
	for len(p) > 0 {
		if v.filled < HeaderSize {
			n := copy(v.header[v.filled:], p)
			v.filled, p = v.filled+n, p[n:]
			if v.filled < HeaderSize {
				return nil
			}
			if err := v.begin(h); err != nil {
				return err
			}
		}
		n := min(len(p), v.left)
		v.crc, v.left, p = crc32.Update(v.crc, castagnoli, p[:n]), v.left-n, p[n:]
		if v.left > 0 {
			return nil
		}
		if v.crc != h.CRC() {
			return fmt.Errorf("%w: the batch at offset %d", ErrCRC, h.BaseOffset())
		}
		v.filled, v.gap, v.next = 0, h.BaseOffset() > v.next, h.NextOffset()
		v.complete = Boundary{v.complete.Bytes + v.size, v.next}
		if !v.gap {
			v.Confirm()
		}
	}
	return nil
}

func (v *Verifier) begin(h Batch) error {
	size, err := PeekSize(h)
	if err != nil {
		return err
	}
	if h[offMagic] != Magic || h.BaseOffset() < v.next || h.NextOffset() <= h.BaseOffset() {
		return fmt.Errorf("the batch after offset %d has magic %d and base offset %d", v.next-1, h[offMagic], h.BaseOffset())
	}
	v.size, v.left, v.crc = size, size-HeaderSize, h.ComputeCRC()
	v.Confirm()
	return nil
}

// Expect says at which offset the first batch begins, if there is no gap before it.
func (v *Verifier) Expect(offset int64) {
	v.next, v.complete.Next, v.confirmed.Next = offset, offset, offset
}

// Left returns the number of bytes that complete the batch that has begun, or first its header.
func (v *Verifier) Left() int {
	if 0 < v.filled && v.filled < HeaderSize {
		return HeaderSize - v.filled
	}
	return v.left
}

// SamePending reports whether v has got the same bytes as other, of the batches that other has not confirmed.
func (v *Verifier) SamePending(other *Verifier) bool {
	sameHeader := bytes.Equal(v.header[:v.filled], other.header[:other.filled])
	sameRecords := v.left == other.left && (v.left == 0 || v.crc == other.crc)
	next, unconfirmed := other.Unconfirmed()
	return sameHeader && sameRecords && (!unconfirmed || v.next == next)
}

// Confirmed returns the end of the batches that have passed every check.
func (v *Verifier) Confirmed() Boundary { return v.confirmed }

// Confirm says that the base offset of the last complete batch is not too high; see Unconfirmed.
func (v *Verifier) Confirm() { v.confirmed = v.complete }

// Pending returns 0 if the bytes so far end with a complete batch, or else how much of the last header has arrived.
func (v *Verifier) Pending() int { return v.filled }

// Unconfirmed returns the offset after the last complete batch if there is a gap before that batch, and no later header has
// shown that its base offset is not too high.
func (v *Verifier) Unconfirmed() (next int64, ok bool) { return v.next, v.gap && v.filled < HeaderSize }
