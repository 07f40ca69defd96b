package observer

import "kserver/protocol/recordbatch"

// batchesBelow returns the leading batches of b whose records are all below offset.
func batchesBelow(b []byte, offset int64) []byte {
	n := 0
	for {
		batch, _, err := recordbatch.Next(b[n:])
		if err != nil || batch.NextOffset() > offset {
			return b[:n]
		}
		n += len(batch)
	}
}
