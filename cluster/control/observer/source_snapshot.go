package observer

import (
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/snapshots"
	"kserver/cluster/metadata"
	"kserver/engine/vfs"
	"kserver/protocol"
)

// snapshots returns the newest snapshot, and reports whether the requested snapshot exists.
func (s *Source) snapshots(asked metadata.SnapshotID) (newest metadata.SnapshotID, known bool, err error) {
	ids, err := snapshots.Dir{FS: s.FS, Path: s.Dir}.List()
	if err != nil {
		return newest, false, err
	}
	if len(ids) > 0 {
		newest, known = ids[len(ids)-1], slices.Contains(ids, asked)
	}
	if newest.EndOffset < s.Log.Start() {
		return newest, known, errNoSnapshot
	}
	return newest, known, nil
}

// errNoSnapshot means that the start of the log is missing and no snapshot covers it.
var errNoSnapshot = errors.New("observer: no metadata snapshot covers the records before the log start offset")

// FetchSnapshot returns one chunk of a snapshot to an observer. It blocks on disk reads.
func (s *Source) FetchSnapshot(req *kmsg.FetchSnapshotRequest) *kmsg.FetchSnapshotResponse {
	resp := kmsg.NewPtrFetchSnapshotResponse()
	if known := s.ClusterID(); req.ClusterID != nil && known != "" && *req.ClusterID != known {
		resp.ErrorCode = int16(protocol.InconsistentClusterID)
		return resp
	}
	if len(req.Topics) != 1 || len(req.Topics[0].Partitions) != 1 || req.Topics[0].Topic != protocol.ClusterMetadataTopic {
		resp.ErrorCode = int16(protocol.InvalidRequest)
		return resp
	}
	p, now := &req.Topics[0].Partitions[0], s.Leadership()
	out := kmsg.NewFetchSnapshotResponseTopicPartition()
	out.CurrentLeader.LeaderID, out.CurrentLeader.LeaderEpoch = now.Leader, now.Epoch
	out.SnapshotID.EndOffset, out.SnapshotID.Epoch = p.SnapshotID.EndOffset, p.SnapshotID.Epoch
	out.Position = p.Position
	if node, ok := s.Node(now.Leader); ok {
		resp.NodeEndpoints = append(resp.NodeEndpoints, kmsg.FetchSnapshotResponseNodeEndpoint{NodeID: node.ID, Host: node.Host, Port: uint16(node.Port)})
	}
	var err error
	switch {
	case p.Partition != 0:
		out.ErrorCode = int16(protocol.UnknownTopicOrPartition)
	case p.CurrentLeaderEpoch > now.Epoch:
		out.ErrorCode = int16(protocol.UnknownLeaderEpoch)
	case !now.Here:
		out.ErrorCode = int16(protocol.NotLeaderOrFollower)
	case p.CurrentLeaderEpoch >= 0 && p.CurrentLeaderEpoch < now.Epoch:
		out.ErrorCode = int16(protocol.FencedLeaderEpoch)
	default:
		id := metadata.SnapshotID{EndOffset: p.SnapshotID.EndOffset, Epoch: p.SnapshotID.Epoch}
		out.Bytes, out.Size, err = s.readSnapshot(id, p.Position, int(req.MaxBytes))
	}
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, metadata.ErrSnapshot):
		out.ErrorCode = int16(protocol.SnapshotNotFound)
	case errors.Is(err, errPosition):
		out.ErrorCode = int16(protocol.PositionOutOfRange)
	case err != nil:
		out.ErrorCode = int16(protocol.KafkaStorageError)
	}
	t := kmsg.NewFetchSnapshotResponseTopic()
	t.Topic, t.Partitions = protocol.ClusterMetadataTopic, append(t.Partitions, out)
	resp.Topics = append(resp.Topics, t)
	return resp
}

// errPosition means that the requested position is outside the snapshot.
var errPosition = errors.New("observer: position is past the end of the snapshot")

// checkSnapshot verifies the file of a snapshot, and reports one that is damaged or unreadable.
func (s *Source) checkSnapshot(id metadata.SnapshotID) error {
	s.checking.Lock()
	defer s.checking.Unlock()
	err := snapshots.CheckFile(s.FS, filepath.Join(s.Dir, id.FileName()), id)
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !vfs.IsShortage(err) {
		s.Damaged(id, err)
	}
	return err
}

// readSnapshot returns a chunk of a snapshot and the total size. It verifies the file before serving
// the first chunk.
func (s *Source) readSnapshot(id metadata.SnapshotID, position int64, maxBytes int) (piece []byte, size int64, err error) {
	if position == 0 {
		if err := s.checkSnapshot(id); err != nil {
			return nil, 0, err
		}
	}
	f, err := s.FS.Open(filepath.Join(s.Dir, id.FileName()))
	if err != nil {
		return nil, 0, err
	}
	defer f.Close()
	if size, err = f.Size(); err != nil {
		return nil, 0, err
	}
	if position < 0 || position >= size {
		return nil, size, errPosition
	}
	piece = make([]byte, min(size-position, int64(max(1, min(maxBytes, maxFetchBytes)))))
	n, err := f.ReadAt(piece, position)
	if err == io.EOF && n == len(piece) {
		err = nil
	}
	return piece[:n], size, err
}
