package controller

import (
	"kserver/cluster/metadata"
	"kserver/protocol/recordbatch"
)

// ChangeQuorum gives a change of the controllers its place among the changes of the metadata: change has it
// written as one record, which means nothing to the metadata. done hears when it is committed; an error is a
// *protocol.Error. It does not block.
func (c *Controller) ChangeQuorum(change func(epoch int32, offset int64, committed func(error)), done func(error)) {
	c.submit(&operation{
		plan: func(*metadata.MetadataImage) []metadata.Record { return []metadata.Record{metadata.NoOpRecord{}} },
		propose: func(b recordbatch.Batch, committed func(error)) {
			change(b.PartitionLeaderEpoch(), b.BaseOffset(), committed)
		},
		done: done,
	})
}
