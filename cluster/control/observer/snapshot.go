package observer

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/quorum"
	"kserver/cluster/control/snapshots"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/engine/vfs"
	"kserver/protocol"
)

// partSuffix is the file name suffix of a snapshot that is being downloaded.
const partSuffix = ".part"

// corruptSnapshotBackoff is the backoff before a snapshot that arrived damaged is fetched again.
const corruptSnapshotBackoff = time.Second

// openSnapshots finds the newest snapshot, and deletes unfinished snapshot files left by a crash.
func (o *Observer) openSnapshots() error {
	entries, err := o.cfg.FS.List(o.cfg.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // the directory may be missing if the disk was full
		return err
	}
	for _, e := range entries {
		if id, ok := metadata.ParseSnapshotName(e.Name); ok && id.Compare(o.snapshot) > 0 {
			o.snapshot = id
		} else if _, unfinished := metadata.ParseSnapshotName(strings.TrimSuffix(e.Name, filepath.Ext(e.Name))); unfinished {
			if err := o.cfg.FS.Remove(filepath.Join(o.cfg.Dir, e.Name)); err != nil {
				return err
			}
		}
	}
	if o.snapshot.EndOffset == 0 && o.cfg.Log.Start() > 0 {
		return o.cfg.Log.TruncateFullyAndStartAt(0) // fetch the missing records from the controllers again
	}
	return nil
}

// removeOlderSnapshots removes all snapshots before the newest.
func (o *Observer) removeOlderSnapshots() error {
	ids, err := o.dir.List()
	for _, id := range ids {
		if id.Compare(o.snapshot) < 0 {
			err = errors.Join(err, o.cfg.FS.Remove(o.dir.File(id)))
		}
	}
	return err
}

// restoreAtStart restores the newest undamaged snapshot, if there is one. It deletes newer, damaged snapshots.
func (o *Observer) restoreAtStart() error {
	for o.snapshot.EndOffset > 0 {
		err := o.restore()
		if !errors.Is(err, metadata.ErrSnapshot) {
			return err
		}
		o.cfg.Logger.Error("deleting a corrupt metadata snapshot: the missing metadata will be fetched from the controllers", "err", err)
		if err := o.cfg.FS.Remove(o.dir.File(o.snapshot)); err != nil {
			return err
		}
		o.snapshot = metadata.SnapshotID{}
		if err := o.openSnapshots(); err != nil {
			return err
		}
	}
	return nil
}

// restore passes the newest snapshot to Config.Restored, and resets the log if it does not continue
// that snapshot.
func (o *Observer) restore() error {
	b, err := o.dir.Read(o.snapshot)
	if err != nil {
		return err
	}
	snapshot, err := snapshots.Decode(o.snapshot, b)
	if err != nil {
		return err
	}
	if o.since.position, err = quorum.PositionOf(snapshot); err != nil {
		return err
	}
	o.since.at, o.since.bytes, o.since.epoch = o.cfg.Clock.Now(), 0, o.snapshot.Epoch
	o.generation = snapshot.Image.Recovery().Generation()
	if log := o.cfg.Log; log.Start() > o.snapshot.EndOffset || log.End() < o.snapshot.EndOffset {
		if err := log.TruncateFullyAndStartAt(o.snapshot.EndOffset); err != nil {
			return err
		}
	}
	o.applied = o.snapshot.EndOffset
	o.highWatermark = max(o.highWatermark, o.applied)
	o.cfg.Restored(snapshot.Image)
	o.publishStatus()
	return nil
}

// download is a snapshot download in progress.
type download struct {
	metadata.SnapshotID
	file vfs.File
	at   int64
}

// beginDownload switches from fetching the log to fetching a snapshot.
func (o *Observer) beginDownload(id metadata.SnapshotID) error {
	if id.EndOffset < o.applied {
		return fmt.Errorf("%w: its snapshot ends at offset %d, but the committed offset is %d", ErrOtherLog, id.EndOffset, o.applied)
	}
	o.cfg.Logger.Info("fetching a metadata snapshot from the active controller", "end", id.EndOffset, "epoch", id.Epoch)
	f, err := o.cfg.FS.Create(o.dir.File(id) + partSuffix)
	if err != nil {
		return err
	}
	o.download = &download{SnapshotID: id, file: f}
	return nil
}

// snapshotRequest returns a request for the next chunk of the snapshot.
func (o *Observer) snapshotRequest() kmsg.Request {
	req := kmsg.NewPtrFetchSnapshotRequest()
	req.Version = 0
	req.ClusterID, req.ReplicaID, req.MaxBytes = new(o.clusterID), o.cfg.NodeID, maxFetchBytes
	p := kmsg.NewFetchSnapshotRequestTopicPartition()
	p.CurrentLeaderEpoch, p.Position = o.epoch, o.download.at
	p.SnapshotID.EndOffset, p.SnapshotID.Epoch = o.download.EndOffset, o.download.Epoch
	t := kmsg.NewFetchSnapshotRequestTopic()
	t.Topic = protocol.ClusterMetadataTopic
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	return req
}

// onFetchSnapshot handles a FetchSnapshot response.
func (o *Observer) onFetchSnapshot(from peer.Node, r kmsg.Response) {
	resp := r.(*kmsg.FetchSnapshotResponse)
	if resp.ErrorCode != 0 || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		o.abortDownload("err", protocol.ErrorCode(resp.ErrorCode))
		o.tryNextController()
		return
	}
	data, d := &resp.Topics[0].Partitions[0], o.download
	if data.ErrorCode != 0 || data.SnapshotID.EndOffset != d.EndOffset || data.SnapshotID.Epoch != d.Epoch || data.Position != d.at {
		// The controller has a newer snapshot, or is no longer the leader. The next fetch shows which.
		o.abortDownload("err", protocol.ErrorCode(data.ErrorCode), "position", data.Position)
		o.scheduleNext()
		return
	}
	switch err := o.saveSnapshot(data.Bytes, data.Size); {
	case errors.Is(err, errDamagedDownload):
		o.cfg.Logger.Error("the controller sent a corrupt metadata snapshot: fetching it again", "controller", from.ID, "err", err)
		o.cfg.Clock.AfterFunc(corruptSnapshotBackoff, func() { o.cfg.Executor.Post(o.sendNext) })
	case err != nil:
		o.fail(err)
	default:
		o.sendNext()
	}
}

// errDamagedDownload means that a downloaded snapshot was damaged, and was discarded before it
// replaced anything.
var errDamagedDownload = errors.New("download discarded")

func (o *Observer) abortDownload(why ...any) {
	o.cfg.Logger.Info("download of the metadata snapshot aborted", why...)
	_ = o.download.file.Close() // the next start deletes the file, or the next download overwrites it
	o.download = nil
}

// saveSnapshot appends a chunk to the snapshot file. When the file is complete, it verifies and
// installs the snapshot.
func (o *Observer) saveSnapshot(piece []byte, size int64) error {
	d := o.download
	if _, err := d.file.WriteAt(piece, d.at); err != nil {
		return err
	}
	if d.at += int64(len(piece)); d.at < size {
		if len(piece) == 0 {
			return fmt.Errorf("the controller's snapshot is truncated: expected %d bytes, received %d", size, d.at)
		}
		return nil
	}
	o.download = nil
	if err := d.file.Sync(); err != nil {
		return err
	}
	if err := d.file.Close(); err != nil {
		return err
	}
	path := o.dir.File(d.SnapshotID)
	if err := snapshots.CheckFile(o.cfg.FS, path+partSuffix, d.SnapshotID); err != nil {
		return errors.Join(fmt.Errorf("%w: %w", errDamagedDownload, err), o.cfg.FS.Remove(path+partSuffix))
	}
	if err := o.cfg.FS.Rename(path+partSuffix, path); err != nil {
		return err
	}
	if err := o.cfg.FS.SyncDir(o.cfg.Dir); err != nil {
		return err
	}
	o.snapshot = d.SnapshotID
	// Log records after the snapshot's end offset may be uncommitted records from an old leader.
	if err := o.cfg.Log.TruncateFullyAndStartAt(o.snapshot.EndOffset); err != nil {
		return err
	}
	if err := o.restore(); err != nil {
		return err
	}
	return o.removeOlderSnapshots()
}
