package producer

import (
	"maps"
	"slices"
)

// LastBatch identifies a producer's last batch by its last offset, or by the epoch if the
// producer is known only from a marker.
type LastBatch struct {
	Offset int64 // -1 none
	Epoch  int16
}

// Info is one producer's state, as DescribeProducers shows it.
type Info struct {
	ProducerID            int64
	ProducerEpoch         int16
	LastSequence          int32 // -1 none
	LastTimestamp         int64 // ms
	CoordinatorEpoch      int32 // -1 unknown
	CurrentTxnStartOffset int64 // -1 none
}

func (e *entry) info(id int64) Info {
	return Info{id, e.epoch, e.lastSeq(), e.lastTimestamp, e.coordinatorEpoch, e.txnFirstOffset}
}

// All lists the producers, in no order.
func (p *State) All() []Info {
	infos := make([]Info, 0, p.entries.len())
	for id, e := range p.entries.all() {
		infos = append(infos, e.info(id))
	}
	return infos
}

// OpenTxns lists the producers with an open transaction, sorted by id.
func (p *State) OpenTxns() (infos []Info) {
	for _, id := range slices.Sorted(maps.Keys(p.open)) {
		infos = append(infos, p.entries.get(id).info(id))
	}
	return infos
}

// LastBatches returns the last batch of every producer, by producer id.
func (p *State) LastBatches() map[int64]LastBatch {
	last := make(map[int64]LastBatch, p.Len())
	for id, e := range p.entries.all() {
		at := LastBatch{Offset: -1, Epoch: e.epoch}
		if e.n > 0 {
			at.Offset = e.newest.LastOffset
		}
		last[id] = at
	}
	return last
}
