package metrics

import (
	"cmp"

	"kserver/cluster/metadata"
	"kserver/cluster/tier"
	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/bucket"
	"kserver/cluster/tier/cache"
	"kserver/protocol/operations"
)

// Tiering holds the components of tiered storage.
type Tiering struct {
	Manager *tier.Manager
	Bucket  *bucket.Bucket
	Cache   *cache.Metrics
	Backup  *backup.Service
	// Report returns nil until the store is used.
	Report      func() *metadata.StoreReport
	Unprotected func() (overlooked, declined int64)
}

// tiering registers the metrics of tiered storage. They have no series on a broker without an object store.
func (c *catalogue) tiering(src *Sources) {
	readers := []func(*sink, *Tiering){c.uploads(src), c.backups(), c.bucket(), c.cache()}
	backups := c.counter("tier_backup_errors_total", "Failed attempts to write a backup, to restore a partition or to remove a deleted topic from the object store. They are retried, and the log has the reason.")
	c.section(func(s *sink) {
		if src.Tiering == nil {
			return
		}
		s.count(backups, src.Tiering.Backup.Failures()+src.Tiering.Manager.Errors(tier.OpSnapshot))
		for _, read := range readers {
			read(s, src.Tiering)
		}
	})
}

func (c *catalogue) uploads(src *Sources) func(*sink, *Tiering) {
	partitions := c.gauge("tier_partitions", "Tiered partitions that this broker leads.")
	failing := c.gauge("tier_failing_partitions", "Tiered partitions that this broker leads and whose last upload, deletion or manifest write failed. The log has the reason.")
	lagBytes := c.gauge("tier_upload_lag_bytes", "Bytes of the partitions that this broker leads that are not in the object store yet, including the active segments. Kafka: RemoteCopyLagBytes, which excludes them.")
	lag := c.gauge("tier_upload_lag_seconds", "Age of the oldest record that is not in the object store yet, over the partitions that this broker leads. Topics whose settings stop or delay uploads do not count.")
	limit := c.gauge("tier_upload_max_delay_seconds", "remote.log.upload.max.delay.ms: the upload lag of an idle partition reaches this value. Absent if there is no limit.")
	remoteBytes := c.gauge("tier_remote_bytes", "Size of the remote records of the partitions that this broker leads. Kafka: RemoteLogSizeBytes.")
	remoteSegments := c.gauge("tier_remote_segments", "Remote segments of the partitions that this broker leads. Kafka: RemoteLogMetadataCount.")
	history := c.gauge("tier_history_bytes", "Size of the deleted and replaced records that the bucket keeps of the partitions that "+
		"this broker leads. A new leader counts them within a few minutes.")
	segments := c.counter("tier_uploaded_segments_total", "Segments uploaded. Kafka: RemoteCopyRequestsPerSec.")
	bytes := c.counter("tier_uploaded_bytes_total", "Bytes of records uploaded. Kafka: RemoteCopyBytesPerSec.")
	expired := c.counter("tier_deleted_segments_total", "Remote segments deleted by retention or DeleteRecords. Kafka: RemoteDeleteRequestsPerSec.")
	swept := c.counter("tier_swept_objects_total", "Objects deleted because no manifest names them: leftovers of failed uploads, and the data of topics that are no longer tiered.")
	repairs := c.counter("tier_manifest_repairs_total", "Manifests that did not match the leader's log, by reason: diverged (an unclean election lost records that were uploaded), lost (the manifest was missing, damaged or incomplete, and was rebuilt).", "reason")
	failures := c.counter("tier_errors_total", "Failed operations, which are retried. By operation: fence (a leader takes over the manifest), upload, retention, sweep, follow (a follower reads the manifest), snapshot (of a compacted partition or the group offsets), merge (of small segments). Kafka: RemoteCopyErrorsPerSec, RemoteDeleteErrorsPerSec.", "operation")
	held := c.counter("tier_recovery_point_hold_seconds_total", "Time for which recovery points have delayed acknowledgements.")
	perPartition := c.tieredPartitions()
	return func(s *sink, t *Tiering) {
		stats := t.Manager.Stats()
		var sum tier.Status
		var failed int64
		for _, p := range stats.Partitions {
			sum.LagBytes, sum.Lag = sum.LagBytes+p.LagBytes, max(sum.Lag, p.Lag)
			sum.RemoteBytes, sum.RemoteSegments = sum.RemoteBytes+p.RemoteBytes, sum.RemoteSegments+p.RemoteSegments
			if p.Failing {
				failed++
			}
		}
		s.count(partitions, int64(len(stats.Partitions)))
		s.count(failing, failed)
		s.count(lagBytes, sum.LagBytes)
		s.put(lag, sum.Lag.Seconds())
		if stats.TimeLimit > 0 {
			s.put(limit, stats.TimeLimit.Seconds())
		}
		s.count(remoteBytes, sum.RemoteBytes)
		s.count(remoteSegments, int64(sum.RemoteSegments))
		s.count(history, stats.HistoryBytes)
		s.count(segments, stats.UploadedSegments)
		s.count(bytes, stats.UploadedBytes)
		s.count(expired, stats.Expired)
		s.count(swept, stats.Swept)
		s.put(held, stats.Held.Seconds())
		s.count(repairs, stats.Cuts, "diverged")
		s.count(repairs, stats.Rebuilds, "lost")
		for op, n := range stats.Errors {
			s.count(failures, n, tier.Operation(op).String())
		}
		if src.Partitions {
			perPartition(s, stats.Partitions[:min(len(stats.Partitions), maxPartitionSeries)])
		}
	}
}

func (c *catalogue) tieredPartitions() func(*sink, []tier.Status) {
	remote := c.gauge("tier_partition_remote_bytes", "Size of a partition's remote records, on its leader."+onRequest, "topic", "partition")
	lag := c.gauge("tier_partition_upload_lag_seconds", "Age of a partition's oldest record that is not in the object store yet, on its leader."+onRequest, "topic", "partition")
	return func(s *sink, partitions []tier.Status) {
		for _, p := range partitions {
			if p.Known {
				s.count(remote, p.RemoteBytes, p.Topic, itoa(p.Partition))
			}
			s.put(lag, p.Lag.Seconds(), p.Topic, itoa(p.Partition))
		}
	}
}

func (c *catalogue) backups() func(*sink, *Tiering) {
	lag := c.gauge("tier_backup_lag_seconds", "Age of the oldest change that the bucket lacks, as far as this broker knows, by kind: records (of the tiered partitions that it leads), snapshots (of the compacted ones), offsets (of consumer groups), metadata (of the cluster; the lowest value of all brokers counts).", "kind")
	unprotected := c.gauge("tier_unprotected_topics", "Topics of the cluster whose new records do not reach the bucket, by reason: unset (the topic is not compacted, and has no remote.storage.enable), disabled (its settings switch tiering or uploads off).", "reason")
	point := c.gauge("tier_recovery_point_age_seconds", "Age of the recovery point to which a restore of the cluster returns, or the "+
		"uptime if there is none yet. held_back_by is empty unless the next point is overdue, and then names a partition, a broker or "+
		"the metadata.", "held_back_by")
	return func(s *sink, t *Tiering) {
		overlooked, declined := t.Unprotected()
		s.count(unprotected, overlooked, "unset")
		s.count(unprotected, declined, "disabled")
		if r := t.Report(); r != nil {
			s.put(lag, r.Lag.Records.Seconds(), "records")
			s.put(lag, r.Lag.Snapshots.Seconds(), "snapshots")
			s.put(lag, r.Lag.Offsets.Seconds(), "offsets")
			s.put(lag, r.Lag.Metadata.Seconds(), "metadata")
			if p := r.Point; p != nil {
				s.put(point, float64(p.AgeMs)/1000, cmp.Or(p.HeldBackBy, &operations.Obstacle{}).What)
			}
		}
	}
}

func (c *catalogue) bucket() func(*sink, *Tiering) {
	writable := c.gauge("tier_store_writable", "1 while this broker may write to the object store: the store responds, honours conditional writes and belongs to this cluster. Otherwise 0.")
	requests := c.counter("tier_store_requests_total", "Calls to the object store.")
	failures := c.counter("tier_store_errors_total",
		"Failed calls to the object store, by cause: denied (wrong credentials or permissions), no_bucket, conditions_ignored "+
			"(the store ignores conditional writes), other_owner (another cluster uses the prefix), wrong_store (the store is not the"+
			" one that the cluster has used), other_copy (a copy of the cluster has written to it), full (no space, or a quota), "+
			"timeout, unavailable.", "cause")
	return func(s *sink, t *Tiering) {
		stats := t.Bucket.Stats()
		s.flag(writable, t.Bucket.Writable() == nil)
		s.count(requests, stats.Requests)
		for i, n := range stats.Errors {
			s.count(failures, n, bucket.Causes[i].Name)
		}
	}
}

func (c *catalogue) cache() func(*sink, *Tiering) {
	hits := c.counter("tier_cache_hits_total", "Reads of remote records that were served from the cache.")
	misses := c.counter("tier_cache_misses_total", "Chunks of remote records that a reader had to wait for.")
	evictions := c.counter("tier_cache_evictions_total", "Chunks evicted from the cache.")
	size := c.gauge("tier_cache_bytes", "Size of the cache, by content: records (on disk, at most remote.log.cache.max.bytes), indexes (in memory).", "content")
	chunks := c.counter("tier_downloaded_chunks_total", "Chunks downloaded, including read-ahead. Kafka: RemoteFetchRequestsPerSec.")
	bytes := c.counter("tier_downloaded_bytes_total", "Bytes of records downloaded. Kafka: RemoteFetchBytesPerSec.")
	delayed := c.counter("tier_downloads_delayed_total", "Downloads that had to wait, by reason: queue (remote.log.reader.max.pending.tasks), quota (remote.log.manager.fetch.max.bytes.per.second).", "reason")
	failures := c.counter("tier_download_errors_total", "Failed downloads, by cause: store, damaged (an object is truncated, altered or missing, and is not served), disk (the cache directory is full or failing). Kafka: RemoteFetchErrorsPerSec.", "cause")
	return func(s *sink, t *Tiering) {
		m := t.Cache
		s.count(hits, m.Hits.Load())
		s.count(misses, m.Misses.Load())
		s.count(evictions, m.Evictions.Load())
		s.count(size, m.FileBytes.Load(), "records")
		s.count(size, m.ValueBytes.Load(), "indexes")
		s.count(chunks, m.Downloads.Load())
		s.count(bytes, m.DownloadedBytes.Load())
		s.count(delayed, m.QueueFull.Load(), "queue")
		s.count(delayed, m.Throttled.Load(), "quota")
		s.count(failures, m.StoreErrors.Load(), "store")
		s.count(failures, m.Damaged.Load(), "damaged")
		s.count(failures, m.DiskErrors.Load(), "disk")
	}
}
