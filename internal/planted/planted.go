// Package planted lists deliberate bugs, which prove that the fault tests can fail. With the build
// tag invariants, a test enables one bug at a time and checks that the simulation in cluster/sim or
// the fault tests of the engine find it. Without the tag, Is is the constant false and the compiler
// removes the bugs.
//
// The enabled bug is global to the process, so tests that plant one must not run in parallel.
package planted

import (
	"sync/atomic"

	"kserver/internal/invariants"
)

var current atomic.Int32

// Is reports whether a bug is enabled.
func Is(b Bug) bool { return invariants.Enabled && Bug(current.Load()) == b }

// Plant enables a bug and disables the previous one. It has no effect without the build tag.
func Plant(b Bug) { current.Store(int32(b)) }

// Bug identifies a deliberate bug.
type Bug int32

// Cluster bugs. Each comment states the rule that the bug breaks.
const (
	None Bug = iota

	// Replicas.
	LeaderCommitsAlone // committed records are on all in-sync replicas
	AckedByOne         // acks=all waits for all in-sync replicas
	ReadsAhead         // consumers see only committed records
	LeaverNotAwaited   // a replica that leaves the ISR counts until the controller has agreed
	DivergenceIgnored  // a follower is told where its log diverges from the leader's
	CutToWatermark     // a follower truncates only records that the leader does not have
	LatestTooEarly     // a new leader reports no latest offset until it knows what is committed
	FetchesUnsynced    // a follower's fetch offset covers only synced records
	JoinerNotAwaited   // a replica that may already be in the ISR counts for the high watermark
	AnyoneJoins        // a replica joins the ISR only if it has all committed records
	LateFollower       // a follower changes its log only in the leader epoch in which it has fetched
	LeaseIgnored       // a leader without a lease acknowledges only what its successors have
	DrainNotAwaited    // a working leader is replaced only when its successors have all acknowledged records

	// Commits.
	RoundsUnordered // a commit round is acknowledged only after the rounds that it overlaps

	// Metadata.
	AnyoneLeads      // the leader is elected from the ISR
	FencedLeads      // a fenced broker is not elected
	LeaderEpochKept  // each leader has its own epoch
	PublishedTooSoon // a restarted node does not act until it has caught up with the metadata
	MetadataUnsynced // a controller syncs metadata before it acknowledges it
	EmptyDiskVotes   // a voter that has lost its disk does not vote
	CutLogVotes      // a voter whose log was damaged does not vote
	MoveDropsFirst   // the balancer removes a replica only when its replacement is in sync

	// Transactions.
	MarkersNotAwaited  // a transaction begins only after all markers of the previous one are written
	EpochKept          // each transaction has its own producer epoch
	FencedCommits      // the open transaction of a fenced producer is aborted
	AnsweredTooSoon    // a producer gets its response only after the decision is durable
	PartitionForgotten // the coordinator knows every partition of a transaction
	MarkersOnce        // a marker is retried until its partition has accepted it
	DecisionForgotten  // a new coordinator completes the transactions that the previous one decided
	ReadsOpen          // read_committed consumers do not read open transactions
	AbortsUntold       // read_committed consumers are told which transactions were aborted
	OffsetsAtOnce      // transactional offsets take effect only when the transaction commits

	// Groups.
	GivenTwice   // a partition has one owner at a time
	TaskTwice    // a task of a streams group has one owner at a time
	TakenAndLost // a share group stores an acknowledgement before it confirms it

	// Tiered storage.
	DeletedBeforeUpload // local retention deletes only what the store has
	ManifestUnfenced    // a manifest is replaced only by a conditional write
	UploadTrusted       // a manifest names only objects whose writes succeeded
	AbortsNotUploaded   // an uploaded segment lists the aborted transactions that overlap it
	ChunkTrusted        // the checksum of downloaded records is compared

	// Recovery points.
	PointNotHeld      // no record after a point is acknowledged until all brokers have noted their ends
	PointSplitsCommit // a point lists the transactions whose commit markers are under way
	PointNotKept      // the store keeps the deleted records that a point needs
	HistoryNotKept    // it does so for the older points too
	DeletedTooEarly   // the store keeps an uploaded record for remote.log.backup.retention.ms after its deletion
	PointMerged       // no segments are merged across the end of a point

	// Cluster links.
	MirrorRewindsClients   // a consumer that validates a leader epoch of the source keeps its position
	MirrorKeepsProducers   // a promoted topic forgets the producers of the source
	MirrorTakesMarkers     // only the source ends the transactions of a mirror
	MirrorOverwritesGroups // a link never replaces an offset that a group has committed here
	MirrorOffsetsEarly     // group offsets are copied only after the records that were written before them
	MirrorMissesTombstones // a mirror stops if the source may have removed tombstones that it lacks
	MirrorTrustsSource     // after an interruption, a mirror compares its last batch with the source's
	MirrorAcksPastCut      // a forwarded batch is acknowledged only if the mirror has it
	MirrorForgetsForwarded // a promoted topic knows the producers that were forwarded
	MirrorAdmitsMembers    // members wait while their group is active at the source
	MirrorIgnoresReturn    // a link never replaces an offset that a group has committed at the source

	// FirstStorage is the first bug of the storage engine. Lower values are cluster bugs.
	FirstStorage
)

// Storage engine bugs. Each comment states what goes wrong.
const (
	AckBeforeSync       = FirstStorage + iota // records are reported as durable before the sync
	NoDirSync                                 // a commit round does not sync the directory entries of new segments
	SyncRetried                               // a failed sync is retried and the retry is trusted
	IndexTrusted                              // an index position is used without checking the batch there
	SnapshotTrusted                           // the checksum of a producer snapshot is not compared
	RenameBeforeSync                          // a checkpoint file is renamed before its contents are durable
	TailCutBelowDurable                       // a bad batch below the recovery point is treated as a torn tail
	FileReused                                // after a truncation the log continues in a file that Ranges still refer to
	CheckpointAhead                           // the recovery point covers unsynced data
	RecoveryNotSynced                         // recovery serves data that is only in the page cache
	PointNotLowered                           // a truncation leaves the recovery point above the new end
	StartNotDurable                           // DeleteRecords returns before the new log start is durable
	OldPointsKept                             // a new topic inherits the checkpoint entries of its predecessor
	OffsetsReused                             // a log that lost durable records reuses their offsets
	LogRecreated                              // a partition of an offline directory is recreated in another
	EpochsTrusted                             // the leader epoch file is not compared with the log
	SwapNotSynced                             // a compacted segment replaces other segments before it is durable
	ChecksumIgnored                           // the checksum of a checkpoint is not compared
	JournalFreedEarly                         // the journal is freed though its segments are not durable
	JournalNotSuspended                       // truncated, replaced or deleted data stays in the journal
	JournalDirNotSynced                       // the directory entries of the journal's files are not synced
	JournalUnchecked                          // the checksums of the journal are not compared
	OverlapsUntold                            // a frame does not record which earlier frames were still being written
	GapIgnored                                // a round relies on its frame although the write of an earlier one has failed
	ReplayNotSynced                           // the journal is removed before the replayed data is durable
	TailGapIgnored                            // the copies of small appends also stand in for a large append between them
	MixedRoundUnsynced                        // a round that writes a frame does not sync the segments of its other commits

	// Count is the number of bugs, including None.
	Count
)
