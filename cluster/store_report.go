package cluster

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/tier"
	"kserver/cluster/tier/bucket"
	"kserver/engine/objstore"
	"kserver/internal/serial"
)

// maxLagInterval is the longest time between two samples of the backup's lag.
const maxLagInterval = 10 * time.Second

// sampleBackupLag measures the lag now and then. A heartbeat must not do that itself, because a log's lock can wait for the disk.
func (n *Node) sampleBackupLag(e serial.Executor) {
	e.Post(func() {
		if n.tieringClosed.Load() {
			return
		}
		image, stats := n.control.Image(), n.tier.Stats()
		lag := metadata.BackupLag{Snapshots: stats.SnapshotLag, Metadata: n.backup.MetadataLag()}
		lag.Offsets = max(stats.OffsetsLag, stats.PointOverdue)
		for _, p := range stats.Partitions {
			lag.Records = max(lag.Records, p.Lag)
		}
		report := &metadata.StoreReport{Lag: lag, Refused: stats.Refused, Point: stats.Point}
		report.RemoteOnly, report.RemoteOnlyKnown = n.remoteOnly(image, stats.Partitions)
		n.backupState.Store(report)
		pause := min(n.cfg.Broker.Remote.TaskInterval, maxLagInterval)
		if !report.RemoteOnlyKnown {
			pause = min(pause, time.Second)
		}
		n.env.Clock.AfterFunc(pause, func() { n.sampleBackupLag(e) })
	})
}

// remoteOnly returns the fields of a metadata.StoreReport. The partitions are sorted by topic, and at least as new as the image.
func (n *Node) remoteOnly(image *metadata.MetadataImage, partitions []tier.Status) (topics []metadata.UUID, known bool) {
	own, registered := image.Broker(n.cfg.Broker.NodeID)
	known = registered && own.Active() && own.Epoch == n.control.BrokerEpoch()
	for _, p := range partitions {
		t, ok := image.Topic(p.Topic)
		if !ok || !image.HasDefaultBackup(t) || image.RemoteOnly(t) {
			continue
		}
		known = known && p.Serves
		if p.RemoteOnly {
			topics = append(topics, t.ID)
		}
	}
	topics = slices.Compact(topics)
	return topics[:min(len(topics), metadata.MaxRemoteOnly)], known && len(topics) <= metadata.MaxRemoteOnly
}

// storeReport describes this broker's use of the object store. It returns nil until that has begun, and does not block.
func (n *Node) storeReport() *metadata.StoreReport {
	sampled := n.backupState.Load()
	if sampled == nil {
		return nil
	}
	r := new(*sampled)
	r.ID, r.Generation, r.Writes = n.bucket.StoreID(), n.bucket.Generation(), n.bucket.Writes()
	if err := n.bucket.Problem(); err != nil && !errors.Is(err, bucket.ErrWatching) {
		r.Misplaced = errors.Is(err, bucket.ErrWrongStore) || errors.Is(err, bucket.ErrOtherCopy)
		r.Problem = bucket.Summary(err)
		if r.Misplaced {
			r.Problem = fmt.Sprintf("%v; %s", err, bucket.Advice(err))
		}
		// A store that has worked before may only have an outage.
		misconfigured := errors.Is(err, objstore.ErrDenied) || errors.Is(err, objstore.ErrNoBucket)
		neverUsed := n.control.Image().StoreID() == "" && !n.control.Image().Rehearsal()
		r.Misplaced = r.Misplaced || errors.Is(err, bucket.ErrIgnoresConditions) || (misconfigured && neverUsed)
	}
	return r
}
