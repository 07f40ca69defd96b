package adopt

import (
	"context"
	"errors"
	"time"

	"kserver/cluster/control/quorum"
	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

// writeTimeout bounds the wait for the disk.
const writeTimeout = 5 * time.Minute

// writeLog creates a log directory at path, writes batches to its metadata log and closes it cleanly.
func writeLog(fsys vfs.FS, path string, nodeID int32, clusterID string, batches []byte) (err error) {
	m, err := engine.OpenLogManager(engine.Config{
		FS: fsys, Dirs: []string{path}, NodeID: nodeID, ClusterID: clusterID,
		ScrubInterval: -1, DiskReserveBytes: -1,
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, m.Close()) }()
	log, err := m.CreateMetadataLog(engine.TopicPartition{Topic: metadataTopic}, metadata.MetadataTopicID, quorum.LogConfig())
	if err != nil {
		return err
	}
	for len(batches) > 0 {
		b, rest, err := recordbatch.Next(batches)
		if err != nil {
			return err
		}
		_, err = log.AppendAsLeader(b, engine.AppendOptions{LeaderEpoch: metadata.QuorumEpoch, Origin: engine.OriginCoordinator})
		if err != nil {
			return err
		}
		batches = rest
	}
	ctx, cancel := context.WithTimeout(context.Background(), writeTimeout)
	defer cancel()
	return log.WaitDurable(ctx, log.LogEndOffset())
}
