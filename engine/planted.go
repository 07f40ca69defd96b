package engine

// plantedBug is a deliberate bug that the build tag plantedbugs can enable, to prove that the fault
// tests detect it. In the default build, planted always returns false.
type plantedBug int32

const (
	noBug                  plantedBug = iota
	bugAckBeforeSync                  // durable is reported before the sync
	bugNoDirSync                      // a round does not sync the names of new segments
	bugSyncRetried                    // a failed sync is retried and the retry is trusted
	bugIndexTrusted                   // an index position is used without checking the batch there
	bugSnapshotTrusted                // the checksum of a producer snapshot is not compared
	bugRenameBeforeSync               // a checkpoint file gets its name before its contents are durable
	bugTailCutBelowDurable            // a bad batch below the recovery point is treated as a torn tail
	bugFileReused                     // after a truncation the log goes on in a file that ranges still refer to
	bugCheckpointAhead                // the recovery point covers what is not synced
	bugRecoveryNotSynced              // recovery serves what is in the page cache only
	bugPointNotLowered                // a truncation leaves the recovery point above the new end
	bugStartNotDurable                // DeleteRecords returns before the new log start is durable
	bugOldPointsKept                  // a new topic inherits the checkpoint entries of its predecessor
	bugOffsetsReused                  // a log that lost durable records reuses their offsets
	bugLogBegunAnew                   // a partition of an offline directory is recreated in another
	bugEpochsTrusted                  // the leader epoch file is not compared with the log
	bugSwapNotSynced                  // a compacted segment takes the place of others before it is durable
	bugChecksumIgnored                // the checksum of a checkpoint is not compared
	bugJournalFreedEarly              // the journal is freed though its segments are not durable
	bugJournalNotLeft                 // what was cut off, replaced or deleted stays in the journal
	bugJournalUnnamed                 // the names of the journal's files are not synced
	bugJournalUnchecked               // the checksums of the journal are not compared
	bugReplayNotSynced                // the journal is removed before the replayed data is durable
	bugCount
)
