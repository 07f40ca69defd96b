package producer

import (
	"cmp"

	"kserver/protocol/recordbatch"
)

// Foreign says which producers of a log are not this cluster's.
type Foreign struct {
	// End is the offset below which another cluster may have assigned the producer ids.
	End int64
	// KeepUnique exempts the ids from recordbatch.FirstUniqueProducerID on.
	KeepUnique bool
}

// ForgetBelow removes what the state has from the offsets below the cut, foreign.End.
// It keeps what is from later offsets, also for the same id. So the batches need no mark at the cut, and a replay need not know it.
//
// It does nothing until the state has reached the cut, and all transactions from before it have ended. It is cheap to repeat.
func (p *State) ForgetBelow(foreign Foreign) {
	if cut := foreign.End; !p.hasForgotten(cut) && p.End >= cut && p.FirstOpenOffset() >= cut {
		p.ForgetNow(foreign)
	}
}

// ForgetNow is ForgetBelow without its conditions, for a log that takes a local producer's batch. After an unclean election,
// that log may end below the cut.
func (p *State) ForgetNow(foreign Foreign) {
	cut := foreign.End
	if p.hasForgotten(cut) {
		return
	}
	for id, e := range p.entries.all() {
		if foreign.KeepUnique && id >= recordbatch.FirstUniqueProducerID {
			continue
		}
		for e.n > 0 && e.batch(int(e.n)-1).LastOffset < cut {
			e.n--
		}
		if e.markedOffset >= cut {
			continue
		}
		if e.coordinatorEpoch = -1; e.n == 0 && e.txnFirstOffset < 0 {
			p.entries.remove(id)
		}
	}
	p.shrink(p.counted - p.size())
	p.finished = cmp.Or(p.finished, new(finishedTxns))
	p.finished.forgotten = cut
}

func (p *State) hasForgotten(cut int64) bool {
	return cut == 0 || (p.finished != nil && p.finished.forgotten == cut)
}
