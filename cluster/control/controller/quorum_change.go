package controller

import (
	"kserver/cluster/control/elect"
	"kserver/cluster/metadata"
	"kserver/protocol/recordbatch"
)

// ChangeQuorum orders a quorum membership change among the metadata changes. It reserves one offset,
// at which change must write a single record that does not affect the metadata. done is called when
// the record is committed, or with a *protocol.Error. ChangeQuorum does not block.
func (c *Controller) ChangeQuorum(change func(epoch int32, offset int64, committed func(error)), done func(error)) {
	c.submit(&operation{
		plan: func(*elect.Plan) []metadata.Record { return []metadata.Record{metadata.NoOpRecord{}} },
		propose: func(b recordbatch.Batch, committed func(error)) {
			change(b.PartitionLeaderEpoch(), b.BaseOffset(), committed)
		},
		done: done,
	})
}
