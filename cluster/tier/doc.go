// Package tier copies the sealed segments of tiered partitions to an object store, and deletes them there
// when retention has passed them (KIP-405). It also takes the snapshots of compacted partitions. Packages
// manifest and backup define the objects. This package does not serve reads, and deletes no objects of
// deleted topics.
//
// A Manager runs one task for each replica and leader epoch. A task is a series of short steps, each of
// which says when the next one is due. Steps wait in one queue for a fixed number of executors, and a
// step uploads at most one segment or one part of a snapshot, so a partition with a backlog does not
// starve the others. A task with nothing to do makes no call to the store.
//
//	leader    fence.go      read the manifest, compare it with the log, and write it with this epoch
//	          retention.go  raise the log start, write the manifest, and delete the objects when they have expired
//	          upload.go     write the records, then the index, then the manifest
//	          rescue.go     pin the records that are deleted before their upload, and upload them
//	          merge.go      replace small segments in which no recovery point ends by one
//	          sweep.go      delete the objects that the manifest does not name
//	follower  follower.go   read the manifest, and tell the log what it may delete
//	compacted snapshot.go   write the parts of a pinned log that differ, then the head
//	          rescue.go     pin the log before a deletion passes its snapshot, or it is compacted more
//	deleted   deletion.go   pin what the store lacks before the log is deleted, upload it, and leave a note
//	broker    point_take.go lead all brokers through the rounds of a recovery point
//	          point_cut.go  hold and pin the partitions in those rounds
//	          point.go      add the uploaded partitions to the pending point, and publish it
//	          point_history.go keep the older points, and say what they need
//	          point_inherit.go finish the share of an earlier leader
//	          point_status.go  report a point that is overdue
//
// # Recovery points
//
// A restore of the cluster returns to a backup.Point. One broker takes it in three rounds, and compares no clocks:
//
//	prepare   every broker shows that it responds, and that its partitions are online
//	hold      every broker pins its logs at their ends, and neither acknowledges nor exposes a later record
//	resume    sent when all brokers hold; a broker that waits for maxHold resumes by itself, and the point fails
//
// No client learns of a record after the point until all ends are noted. So no record in the point, such as a position
// or a count, can depend on one after it. All brokers must have the same metadata from hold to resume.
//
// The hold includes __transaction_state, so the coordinators can list the commits that are decided but may lack markers. A restore
// commits those, and aborts all other open transactions.
//
// Each leader then uploads its pin, so that a remote segment or a snapshot ends exactly there, and adds that mark to the pending
// point in the bucket. The point is published when it has all marks, even if leaders change meanwhile (point_inherit.go). It
// is given up if a pin yields to producers (engine.Pinned).
// Leaders delete no segment and no snapshot that a point needs: the pending one, the published one, one of their history, or that
// of an unfinished backup.Copy.
// While no points are taken, they upload by their own deadlines, so that one offline partition does not stop the backup of the others.
//
// # Why no record is lost
//
// The bucket describes itself. The metadata log lists no segments, so its size does not depend on the
// remote size, and a restore needs only the bucket. Package bucket decides whether a node may write at all.
//
//   - The manifest is the commit point: a segment is remote once a written manifest names it.
//   - The manifest is replaced only on the condition that it is the one that the task last saw. A
//     leader's first write therefore fences all earlier leaders, including their writes in flight.
//   - After a manifest write fails, its outcome is unknown. The task fences again before it does anything
//     else, which either finds that write or prevents it.
//   - A log may delete local segments only up to the end of a remote segment that is in its lineage: the
//     log has the same leader epoch at that segment's last offset. Each new leader epoch withdraws the
//     permission, and a follower trusts only a manifest that its current leader wrote.
//   - An object is deleted only after a manifest without it was written, and no recovery point needs it.
//   - The manifest notes the offsets that the log start passes, and their segments stay until that note
//     is older than remote.log.backup.retention.ms. So undoing a deletion needs no recovery point. Records that the
//     store lacks are uploaded first. The head of a snapshot likewise keeps the parts with those offsets (backup/removed.go).
//   - Records leave the bucket only by retention, by a deletion that the metadata or an operator confirms,
//     after an unclean election, or after a claim of the bucket. In any other case, a leader whose log
//     lacks uploaded records stops uploading.
//   - After an unclean election, the leader cuts the manifest back to its own log. A leader with an empty
//     log continues at the manifest's end instead. A lost manifest is rebuilt from the indexes (rebuild.go).
//   - Segments that leave the manifest because of an unclean election, or because the manifest itself
//     was lost, stay in the bucket for the grace period, and until the points of that time have expired. So does a snapshot whose records the log lacks.
//
// # Transactions
//
// Only records below the last stable offset are uploaded, so an index lists all aborted transactions that
// overlap its segment. It also has the leader epochs and the producer state at the segment's end, from
// which a new replica continues. The last upload of a deleted topic and the snapshots of compacted
// partitions include open transactions, which a restore aborts.
//
// # Differences from Kafka
//
//   - A segment expires by its largest timestamp or by the time of its upload, whichever is earlier, so
//     that a timestamp in the future does not keep all later segments. Unless a retention is set, only the upload counts.
//   - The active segment is rolled when its oldest record has waited for the upload time limit, unless
//     the topic delays uploads with remote.copy.lag.ms and remote.copy.lag.bytes, or is only backed up.
//   - Those settings delay an upload only until the next recovery point, or the deletion of the records.
//
// # Concurrency
//
// All methods of Manager are safe for concurrent use, and none waits for the store. The steps of a task
// never overlap. A cancelled task may still be in a step while its successor runs, like a deposed leader
// on another broker. Lock order: Manager.mu, points.holding, points.mu, job.mu or task.shareMu, then the locks of a pool,
// a replica or a log.
package tier
