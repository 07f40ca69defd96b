package partlog

import "kserver/engine/producer"

// unstableTxns holds the transactions that keep the last stable offset below the high watermark. Guarded by Log.viewMu.
type unstableTxns struct {
	open  int64               // first offset of the oldest open transaction, or NoOffset
	ended []producer.EndedTxn // transactions whose marker is not yet below the high watermark
}

var noUnstableTxns = unstableTxns{open: NoOffset}

// update copies the open and newly ended transactions from the producer state. appendMu is held too; the caller then calls
// publishOffsets.
func (u *unstableTxns) update(p *producer.State) {
	u.ended = append(u.ended, p.TakeEnded()...)
	u.open = p.FirstOpenOffset()
}

// first is the first offset of the oldest transaction that is open, or whose marker is not below the high watermark; NoOffset
// when there is none.
func (u *unstableTxns) first(highWatermark int64) int64 {
	first := u.open
	if len(u.ended) == 0 {
		return first
	}
	kept := u.ended[:0]
	for _, t := range u.ended {
		if t.Marker >= highWatermark {
			kept = append(kept, t)
			first = min(first, t.First)
		}
	}
	u.ended = kept
	return first
}
