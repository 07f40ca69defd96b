package observer

import "kserver/protocol/recordbatch"

// batchesBelow returns the leading batches of b whose records are all below offset, and the offset after them.
func batchesBelow(b []byte, offset int64) (batches []byte, next int64) {
	for n := 0; ; {
		batch, _, err := recordbatch.Next(b[n:])
		if err != nil || batch.NextOffset() > offset {
			return b[:n], next
		}
		n, next = n+len(batch), batch.NextOffset()
	}
}
