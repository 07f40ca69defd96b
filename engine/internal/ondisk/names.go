package ondisk

import "strconv"

// Kafka's names of the files of a log directory.
const (
	RecoveryPointFile     = "recovery-point-offset-checkpoint"
	LogStartFile          = "log-start-offset-checkpoint"
	HighWatermarkFile     = "replication-offset-checkpoint"
	CleanerCheckpointFile = "cleaner-offset-checkpoint"
	CleanShutdownFile     = ".kafka_cleanshutdown"
	MetaPropertiesFile    = "meta.properties"
	LockFile              = ".lock"
)

// SwapSuffix marks the files of a compacted segment that is replacing other segments. Once the log
// file durably has this suffix, recovery completes the swap.
const SwapSuffix = ".swap"

// CleanedSuffix marks the files of a segment that compaction is still writing. If a crash leaves them
// behind before the swap is committed, the next load removes them.
const CleanedSuffix = ".cleaned"

// FirstCopyFile marks a follower's log that started empty and has not finished its first copy from the
// leader. It holds the leader epoch in which the copy began, or -1 for a log that may
// have lost records in a crash.
const FirstCopyFile = "first-copy"

// OffsetFileName is Kafka's name for an offset: 20 decimal digits.
func OffsetFileName(offset int64) string {
	s := strconv.FormatInt(offset, 10)
	return "00000000000000000000"[:20-len(s)] + s
}

// ParseOffsetFileName reads a name of the form 20 digits + suffix.
func ParseOffsetFileName(name, suffix string) (offset int64, ok bool) {
	if len(name) != 20+len(suffix) || name[20:] != suffix {
		return 0, false
	}
	offset, err := strconv.ParseInt(name[:20], 10, 64)
	return offset, err == nil && offset >= 0
}

// Kafka's suffixes for directories and files that are temporary or no longer in use.
const (
	DeleteDirSuffix   = "-delete"
	FutureDirSuffix   = "-future"
	StrayDirSuffix    = "-stray"
	DeletedFileSuffix = ".deleted"
	TmpSuffix         = ".tmp"
)

// Suffixes of a partition's files, after the offset.
const (
	LogSuffix      = ".log"
	TxnIndexSuffix = ".txnindex"
	SnapshotSuffix = ".snapshot"
	// TornSuffix follows the position of bytes that recovery, or a follower after a restart, has cut from a segment.
	TornSuffix = ".torn"
	// ContiguousSuffix names an empty file. From that segment on, each segment began where the previous one ended.
	ContiguousSuffix = ".contiguous"
)

// noGapsFile and a base offset name an empty file: from that segment on, a compacted log has been seen to have no gap between two
// segments. The name does not begin with the offset, so that it is not lost together with that segment's files.
const noGapsFile = "no-gaps-from-"

// NoGapsName returns the name of that file.
func NoGapsName(base int64) string { return noGapsFile + OffsetFileName(base) }

// TxnChecksumsFile holds checksums for a partition's transaction indexes. Kafka's index format has no
// checksum and cannot reveal a missing entry, which would make consumers treat aborted records as
// committed. Kafka ignores this file. It is written at checkpoints, in the checkpoint format. Each
// line has a segment's base offset and size, and its index's size and CRC-32C. The last line has base
// -1 and the CRC-32C of the preceding lines.
//
// A checksum covers a prefix of its index; newer entries can be rebuilt from the batches after the
// recovery point. An index without a checksum, as in a directory written by Kafka, is trusted if it is
// self-consistent.
const TxnChecksumsFile = "transaction-index-checksums"
