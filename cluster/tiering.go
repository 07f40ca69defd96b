package cluster

import (
	"cmp"
	"math"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/cluster/metrics"
	"kserver/cluster/publish"
	"kserver/cluster/replica"
	"kserver/cluster/replica/fetcher"
	"kserver/cluster/tier"
	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/bucket"
	"kserver/cluster/tier/cache"
	"kserver/cluster/tier/manifest"
	"kserver/cluster/tier/reader"
	"kserver/cluster/tier/stores"
	"kserver/engine"
	"kserver/engine/objstore"
	"kserver/protocol"
)

// tiering holds the components of tiered storage. They are nil on a node without an object store.
type tiering struct {
	bucket *bucket.Bucket
	tier   *tier.Manager
	backup *backup.Service
	reader *reader.Reader

	backupState   atomic.Pointer[metadata.StoreReport] // the last sample; nil until the store is used
	tieringClosed atomic.Bool
}

// openBucket prepares the access to the object store, if this node is a broker that has one. It does not
// contact the store.
func (n *Node) openBucket() (err error) {
	b, store := n.cfg.Broker, n.env.Store
	if b.Remote.URL == "" || !b.Roles.Broker {
		return nil
	}
	if store == nil {
		if store, err = stores.Open(b.Remote); err != nil {
			return err
		}
	}
	store = objstore.ReadOnly{Store: store, While: func() bool { return n.control.Image().Rehearsal() }}
	n.bucket = bucket.New(bucket.Config{
		Store: store, NodeID: b.NodeID, Timeout: b.Remote.RequestTimeout, Clock: n.env.Clock, Executor: n.env.Executor(), Logger: n.logger,
		Image: n.control.Image, Registered: n.registered, Current: func() bool { return n.control.Unready() == "" },
		StoppedCleanly: n.logs.PreviousBrokerEpoch() >= 0, Report: n.control.Heartbeat, Random: n.env.Random, Place: n.place(),
	})
	return nil
}

// place implements bucket.Config.Place. It leaves out ports and further listeners and directories, which change in normal operation.
func (n *Node) place() string {
	b := n.cfg.Broker
	dir := cmp.Or(b.Storage.MetadataDir, b.Storage.Dirs[0])
	if absolute, err := filepath.Abs(dir); err == nil {
		dir = absolute
	}
	i := slices.IndexFunc(b.Network.Advertised, func(l configs.Listener) bool { return l.Name == b.Network.InterBroker })
	return b.Network.Advertised[max(i, 0)].Host + ":" + dir
}

// registered reports whether the image has the registration of this process.
func (n *Node) registered() bool {
	epoch := n.control.BrokerEpoch()
	return epoch >= 0 && n.control.Image().Version >= epoch
}

// openReader creates the reader of remote records, if there is a bucket. composeTiering completes it.
func (n *Node) openReader() replica.Remote {
	n.clearUnusedCaches()
	if n.bucket == nil {
		return nil
	}
	r, logs := &n.cfg.Broker.Remote, n.cfg.engineConfig(nil)
	n.reader = &reader.Reader{Cache: cache.New(cache.Config{
		Store: n.bucket, FS: n.cfg.fs(), Dir: n.cacheDir(), Bytes: r.CacheBytes, ValueBytes: r.IndexCacheBytes,
		Reserve: func(total int64) int64 { return 2 * logs.Reserve(total) }, // the cache shrinks before appends are rejected
		Threads: r.ReaderThreads, MaxQueued: r.MaxPendingReads, Warm: n.env.Warm, LogStart: n.remoteLogStart,
		Executor: n.env.Executor, Clock: n.env.Clock, Logger: n.logger,
	})}
	n.reader.Cache.SetRate(r.FetchRate)
	return n.reader
}

// remoteLogStart implements cache.Config.LogStart.
func (n *Node) remoteLogStart(id manifest.Partition) int64 {
	if t, err := n.replicas.TopicByID(id.TopicID); err == nil {
		if p, err := t.Partition(id.Index); err == nil && p.Log().Config().Tiered && p.Log().Err() == nil {
			return p.Log().LogStartOffset()
		}
	}
	return math.MaxInt64
}

// clearUnusedCaches deletes the remote records that an earlier process has cached where this one has no cache: the
// broker no longer has a store, or cacheDir has chosen another log directory.
func (n *Node) clearUnusedCaches() {
	current := n.cacheDir()
	var unused []string
	if n.bucket == nil {
		unused = append(unused, current)
	}
	for _, d := range n.logs.PartitionDirs() {
		if dir := filepath.Join(d.Path, filepath.Base(current)); d.Err == nil && dir != filepath.Clean(current) {
			unused = append(unused, dir)
		}
	}
	for _, dir := range unused {
		if err := cache.Clear(n.cfg.fs(), dir); err != nil {
			n.logger.Warn("cannot delete an unused cache of remote records", "dir", dir, "err", err)
		}
	}
}

// remoteStates returns what followers use to skip remote records, if there is a bucket.
func (n *Node) remoteStates() fetcher.RemoteStates {
	if n.bucket == nil {
		return nil
	}
	return &n.tiering
}

// ReadState implements fetcher.RemoteStates. The replicas are created before the tier.Manager.
func (t *tiering) ReadState(topicID [16]byte, index int32, done func(*fetcher.RemoteState, error)) {
	t.tier.ReadState(topicID, index, done)
}

// cacheDir returns remote.log.cache.dir. If that is in an offline log directory, the cache moves to one
// that is online.
func (n *Node) cacheDir() string {
	dir, dirs := n.cfg.Broker.Remote.CacheDir, n.logs.PartitionDirs()
	lost := slices.ContainsFunc(dirs, func(d engine.DirInfo) bool { return d.Err != nil && filepath.Clean(d.Path) == filepath.Dir(dir) })
	if online := slices.IndexFunc(dirs, func(d engine.DirInfo) bool { return d.Err == nil }); lost && online >= 0 {
		return filepath.Join(dirs[online].Path, filepath.Base(dir))
	}
	return dir
}

// composeTiering creates the components that need both the bucket and the replicas.
func (n *Node) composeTiering() {
	if n.bucket == nil {
		return
	}
	r := &n.cfg.Broker.Remote
	grace := func() time.Duration { return n.minimum.Load().GracePeriod(r.GracePeriod) }
	n.tier = tier.New(tier.Config{
		Store: n.bucket, Generation: n.generation, ClusterID: n.logs.ClusterID, Replicas: n.replicas,
		NodeID: n.cfg.Broker.NodeID, LatestImage: n.control.LatestImage, Ask: n.askForPoint,
		Committing:   func(partition int32, done func([]int64, protocol.ErrorCode)) { n.txns.Committing(partition, done) },
		UncleanSince: func(id metadata.PartitionID, epoch int32) bool { return n.control.Image().UncleanSince(id, epoch) },
		Image:        n.control.Image, HasSession: func() bool { return n.control.Unready() == "" }, SnapshotInterval: r.BackupInterval,
		Protected:      func(t *metadata.Topic) bool { return publish.Protected(n.live.Current(), t) },
		StoredMetadata: func() int64 { return n.backup.StoredMetadata() },
		Retention: func(byDefault time.Duration) time.Duration {
			return n.minimum.Load().BackupRetention(n.live.Current().Remote.Retention, byDefault)
		},
		Interval: r.TaskInterval, TimeLimit: r.MaxUploadDelay, Grace: grace, Workers: r.CopyThreads, BytesPerSecond: r.CopyRate,
		Clock: n.env.Clock, Majority: &n.majority, Executor: n.env.Executor, Random: n.env.Random, Logger: n.logger,
	})
	n.backup = backup.New(backup.Config{
		NodeID: n.cfg.Broker.NodeID, Store: n.bucket, Replicas: n.replicas, Image: n.control.Image, Defaults: n.topicDefaults,
		Current:          func() bool { return n.bucket.Writable() == nil && n.control.Unready() == "" },
		MetadataInterval: n.tier.PollInterval(), GracePeriod: grace, PointNeeds: n.tier.PointNeeds, Generation: n.generation,
		LatestImage: n.control.LatestImage, Random: n.env.Random,
		ReserveSchemaIDs: func(log *engine.Log) ([]byte, error) { return n.schemaLog.ReserveLostIDs(log) },
		Clock:            n.env.Clock, Majority: &n.majority, Executor: n.env.Executor, Logger: n.logger,
	})
	n.reader.Manifests = n.tier
}

// topicDefaults returns the retention of a topic that has no settings of its own.
func (n *Node) topicDefaults() backup.Defaults {
	t, _ := configs.ResolveStored(n.live.Current(), "", nil)
	log := &t.Log
	n.minimum.Load().Raise(log, nil)
	return backup.Defaults{RetentionMs: log.RetentionMs, RetentionBytes: log.RetentionBytes, Delete: log.Delete, Compact: log.Compact}
}

// restorer returns the function that fills the logs of leaders from the bucket, or nil without a store.
func (n *Node) restorer() func(*replica.Partition) {
	if n.bucket == nil {
		return nil
	}
	return func(p *replica.Partition) { n.backup.Restore(p) }
}

// generation returns the generation in which this cluster owns the bucket, or why it may not write.
func (n *Node) generation() (int64, error) {
	if err := n.bucket.Writable(); err != nil {
		return 0, err
	}
	return n.bucket.Generation(), nil
}

// startTiering begins to use the object store. The publisher calls it once, when the metadata allows
// tiered topics.
func (n *Node) startTiering(image *metadata.MetadataImage) {
	n.backupState.Store(new(metadata.StoreReport))
	n.bucket.Start(image.Identity())
	n.sampleBackupLag(n.env.Executor())
}

// configureTiering applies the dynamic settings of tiered storage.
func (n *Node) configureTiering(r *configs.Remote) {
	if n.tier != nil {
		n.tier.SetRate(r.CopyRate)
		n.tier.SetWorkers(r.CopyThreads)
		n.reader.Cache.SetRate(r.FetchRate)
		n.reader.Cache.SetLimits(r.ReaderThreads, r.IndexCacheBytes)
	}
}

// remoteSize implements handlers.DataPlane.RemoteSize.
func (n *Node) remoteSize(tp engine.TopicPartition) (bytes int64, ok bool) {
	p, err := n.replicas.Partition(tp.Topic, tp.Partition)
	if err != nil || n.tier == nil {
		return 0, false
	}
	status, ok := n.tier.Status(manifest.Partition{TopicID: p.TopicID(), Index: tp.Partition})
	return status.RemoteBytes, ok && status.Known
}

// storeFingerprint returns handlers.DataPlane.StoreFingerprint.
func (n *Node) storeFingerprint() func(string, func(string, error)) {
	if n.bucket == nil {
		return nil
	}
	return n.bucket.Fingerprint
}

// tieringMetrics returns nil on a node without an object store.
func (n *Node) tieringMetrics() *metrics.Tiering {
	if n.tier == nil {
		return nil
	}
	return &metrics.Tiering{Manager: n.tier, Bucket: n.bucket, Cache: &n.reader.Cache.Metrics, Backup: n.backup, Report: n.storeReport,
		Unprotected: n.unprotectedTopics}
}

// unprotectedTopics counts the topics whose records do not reach the bucket, without and with a setting that says so.
func (n *Node) unprotectedTopics() (overlooked, declined int64) {
	compacts := n.topicDefaults().Compact
	for t := range n.control.Image().Topics() {
		switch protection := configs.ProtectionOf(t.Configs, compacts); {
		case t.Internal:
		case protection == configs.Unprotected:
			overlooked++
		case protection == configs.Declined:
			declined++
		}
	}
	return overlooked, declined
}

// closeTiering cancels all calls to the store, and calls done when nothing uses the logs any more.
func (n *Node) closeTiering(done func()) {
	if n.tier == nil {
		done()
		return
	}
	n.tieringClosed.Store(true)
	n.reader.Cache.Close()
	n.backup.Close()
	n.tier.Close(func() {
		n.bucket.Close()
		done()
	})
}
