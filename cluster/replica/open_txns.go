package replica

import (
	"kserver/engine"
	"kserver/engine/producer"
)

// OpenTxn is a transaction that is open on a partition which this broker leads.
type OpenTxn struct {
	Partition engine.TopicPartition
	producer.Info
}

// OpenTxns lists the open transactions by partition. Partitions that have not been used since the
// broker started are left out.
func (m *Manager) OpenTxns() (out []OpenTxn) {
	for p := range m.hosted {
		if p.leadership.Load().IsLeader {
			for _, info := range p.log.OpenTxns() {
				out = append(out, OpenTxn{p.TopicPartition(), info})
			}
		}
	}
	return out
}
