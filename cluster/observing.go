package cluster

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"kserver/cluster/control/observer"
	"kserver/cluster/control/quorum"
	"kserver/cluster/control/snapshots"
	"kserver/cluster/metadata"
	"kserver/engine"
)

// metadataSource is where committed metadata comes from: the quorum, or an observer of it.
type metadataSource interface {
	Start()
	Close(done func())
}

func (c *control) metadata() metadataSource {
	if c.observer != nil {
		return c.observer
	}
	return c.quorum
}

// handOver transfers the quorum leadership to another voter, if this node has it, and then calls done.
func (c *control) handOver(done func()) {
	if c.quorum == nil {
		done()
		return
	}
	c.quorum.HandOver(done)
}

// openObserver opens the observer through which a broker-only node fetches the metadata log.
func (b *Node) openObserver(c *control, log *engine.Log) (err error) {
	q := &b.cfg.Broker.Quorum
	cfg := observer.Config{
		NodeID: b.cfg.Broker.NodeID, Log: observedLog{metadataLog{log}}, Dir: metadataLogDir(log), FS: b.cfg.fs(),
		KnownCommitted: min(b.logs.TrackedBrokerEpoch()+1, log.LogEndOffset()), // a broker epoch is the offset of its registration
		Found:          func(clusterID string) error { return b.foundCluster(c, clusterID) },
		Committed: func(batch metadata.Committed) {
			b.checkClock(batch)
			c.follower.Committed(batch)
		},
		Restored: c.restored, Image: c.follower.Latest, Snapshots: b.snapshotPolicy(), Background: b.env.Executor(),
		Current: b.register, Failed: b.fail,
		Timeout: q.RequestTimeout, RetryPause: q.RetryBackoff,
		Peers: b.peers, Clock: b.env.Clock, Executor: b.env.Executor(), Logger: b.logger,
	}
	for _, v := range q.Voters {
		cfg.Voters = append(cfg.Voters, b.controllerNode(v.ID, v.Host, v.Port))
	}
	for i, a := range q.Bootstrap {
		cfg.Bootstrap = append(cfg.Bootstrap, b.controllerNode(int32(-1-i), a.Host, a.Port))
	}
	cfg.DirectoryID = b.directoryOf(log)
	if err := quorum.MarkCopy(b.cfg.fs(), quorumPath(log)); err != nil {
		return err
	}
	c.observer, err = observer.Open(cfg)
	return err
}

// snapshotPolicy returns when this node takes metadata snapshots, and how much of the log it retains.
func (b *Node) snapshotPolicy() snapshots.Policy {
	m := &b.cfg.Broker.Quorum.Metadata
	return snapshots.Policy{Bytes: m.SnapshotBytes, Interval: m.SnapshotInterval, RetentionBytes: m.RetentionBytes, Retention: m.Retention}
}

// restored replaces the metadata with the image from a snapshot.
func (c *control) restored(image *metadata.MetadataImage) {
	c.follower.Committed(metadata.Committed{
		BaseOffset: image.Version, LastOffset: image.Version, Records: metadata.Changes(c.follower.Latest(), image),
	})
}

// foundCluster records the cluster id of the controllers. Kafka's metadata log does not contain it.
func (b *Node) foundCluster(c *control, id string) error {
	if err := b.checkClusterID(id); err != nil {
		return err
	}
	at := c.follower.Latest().Version // the record takes no offset
	c.follower.Committed(metadata.Committed{BaseOffset: at, LastOffset: at, Records: []metadata.Record{&metadata.QuorumRecord{ClusterID: id}}})
	return b.logs.SetClusterID(id)
}

// checkFeatures returns an error if the cluster uses a feature level that this release does not support.
func (b *Node) checkFeatures(image *metadata.MetadataImage) error {
	if b.control.observer == nil {
		return nil
	}
	if level := image.Features()[metadata.MetadataVersionFeature]; level != metadata.MetadataVersion {
		return fmt.Errorf("the cluster has metadata.version %d, and this release needs %d: kafka-features.sh upgrade --feature metadata.version=%[2]d raises it",
			level, metadata.MetadataVersion)
	}
	finalized, lower := image.Beyond(), ""
	if len(finalized) == 0 {
		return nil
	}
	for _, f := range finalized {
		name, _, _ := strings.Cut(f, "=")
		lower += " --feature " + name + "=0"
	}
	return fmt.Errorf("the cluster has finalized features that this release does not support (%s): kafka-features.sh downgrade%s takes them back",
		strings.Join(finalized, ", "), lower)
}

// checkClusterID returns an error if id, the controllers' cluster id, differs from that of the log
// directories or the configuration.
func (b *Node) checkClusterID(id string) error {
	if own := b.logs.ClusterID(); own != "" && id != "" && own != id {
		return fmt.Errorf("the controllers are of cluster %s, and the log directories of this node are of cluster %s: correct "+
			"controller.quorum.voters or cluster.id, or give this node empty directories in log.dirs", id, own)
	}
	return nil
}

// leadership returns the quorum leader and epoch that this controller reports to observers.
func (b *Node) leadership() observer.Leadership {
	s := b.control.quorum.Status()
	return observer.Leadership{Leader: s.Leader, Here: s.Active, Epoch: s.Epoch}
}

// quorumStatus returns this node's view of the quorum.
func (b *Node) quorumStatus() quorum.Status {
	if b.control.quorum != nil {
		s := b.control.quorum.Status()
		for _, f := range b.control.source.Followers() {
			s.Followers = append(s.Followers, quorum.MemberStatus{
				Member: quorum.Member{ID: f.ID, Directory: f.Directory}, LogEnd: f.End, Heard: f.Fetched, CaughtUp: f.CaughtUp,
			})
		}
		return s
	}
	s := b.control.observer.Status()
	out := quorum.Status{Leader: quorum.NoLeader, Epoch: s.Epoch, Committed: s.Committed, LogEnd: s.Committed}
	if s.Known {
		out.Leader = s.Leader.ID
	}
	return out
}

// metadataLogDir returns the directory that holds the metadata log and its snapshots.
func metadataLogDir(log *engine.Log) string {
	return filepath.Join(log.Dir(), log.TopicPartition().String())
}

// observedLog adapts the engine log of __cluster_metadata-0 to observer.Log.
type observedLog struct{ metadataLog }

// Append implements observer.Log. It does not wait for a flush, because the controllers have the records.
func (m observedLog) Append(batches []byte, epoch int32) error {
	_, err := m.log.AppendAsFollower(batches, epoch)
	return err
}

// DropBefore implements observer.Log. The start of the log must not pass its durable end.
func (m observedLog) DropBefore(offset int64) error {
	if err := m.log.WaitDurable(context.Background(), offset); err != nil {
		return err
	}
	return m.metadataLog.DropBefore(offset)
}

// LatestEpoch implements observer.Log.
func (m observedLog) LatestEpoch() int32 { return m.log.LatestEpoch() }

// EndOffsetForEpoch implements observer.Log.
func (m observedLog) EndOffsetForEpoch(epoch int32) (found int32, end int64) {
	return m.log.EndOffsetForEpoch(epoch, -1)
}
