package replica

import (
	"kserver/engine"
	"kserver/engine/producer"
	"kserver/internal/planted"
	"kserver/protocol/recordbatch"
)

// OpenTxn is a transaction that is open on a partition which this broker leads.
type OpenTxn struct {
	Partition engine.TopicPartition
	producer.Info
}

// OpenTxns lists the open transactions by partition. Mirrors, and partitions that have not been used since the
// broker started, are left out.
func (m *Manager) OpenTxns() (out []OpenTxn) {
	for p := range m.hosted {
		if l := p.leadership.Load(); l.IsLeader && (!l.Mirror.ReadOnly() || planted.Is(planted.MirrorTakesMarkers)) {
			for _, info := range p.log.OpenTxns() {
				out = append(out, OpenTxn{p.TopicPartition(), info})
			}
		}
	}
	return out
}

// markerFor returns the marker that ends a transaction which has no coordinator.
func (p *Partition) markerFor(open producer.Info, commit bool) (recordbatch.Batch, error) {
	return recordbatch.NewTxnMarker(p.m.cfg.Clock.Now().UnixMilli(), open.ProducerID, open.ProducerEpoch,
		recordbatch.TxnMarker{Commit: commit, CoordinatorEpoch: max(open.CoordinatorEpoch, 0)})
}
