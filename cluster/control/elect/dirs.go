package elect

import (
	"slices"

	"kserver/cluster/metadata"
	"kserver/internal/idset"
	"kserver/protocol"
)

// AssignDir assigns a replica to the log directory that its broker names. The record is nil if it is there already.
func (pl *Plan) AssignDir(t *metadata.Topic, index, broker int32, dir metadata.UUID) (metadata.Record, *protocol.Error) {
	p := t.Partitions[index]
	at := slices.Index(p.Replicas, broker)
	if at < 0 {
		return nil, &protocol.Error{Code: protocol.NotLeaderOrFollower}
	}
	before := metadata.DirectoryUnassigned
	if p.Directories != nil {
		before = p.Directories[at]
	}
	if before == dir {
		return nil, nil
	}
	pc := pl.change(t, index)
	b, _ := pl.Image.Broker(broker)
	if lost := !before.Reserved() && !slices.Contains(b.LogDirs, before); lost && len(p.Replicas) > 1 {
		// The replica's disk is gone. It must not lead without its records: the followers would
		// truncate their logs.
		if slices.Contains(p.Candidates(), broker) && len(idset.Without(slices.Concat(p.ISR, p.ELR), broker)) == 0 {
			return nil, &protocol.Error{Code: protocol.KafkaStorageError} // rejected until an unclean election picks another leader
		}
		pc.doubt(broker, Emptied)
	}
	pc.setDirectory(broker, dir)
	return pc.record(), nil
}

// Rebuild assigns a replica on a failed disk to another log directory of its broker. The broker then creates it there,
// empty. The partition has another leader.
func (pl *Plan) Rebuild(t *metadata.Topic, index, broker int32, dir metadata.UUID) metadata.Record {
	pc := pl.change(t, index)
	pc.doubt(broker, Emptied)
	pc.newEpoch() // so that the leader forgets how far the old replica had come
	pc.setDirectory(broker, dir)
	return pc.record()
}
