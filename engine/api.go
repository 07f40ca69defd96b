package engine

import (
	"kserver/engine/internal/background"
	"kserver/engine/internal/cleaner"
	"kserver/engine/internal/commit"
	"kserver/engine/internal/partlog"
	"kserver/engine/internal/place"
	"kserver/engine/internal/scrub"
	"kserver/engine/internal/upload"
)

// The log, its cleaner, its scrubber and its uploads are in internal packages, so that only the engine can control them. This file
// names the parts that the rest of the broker uses. Their documentation is with their definitions.

// A log and its settings.
type (
	Log            = partlog.Log
	LogConfig      = partlog.LogConfig
	TopicPartition = partlog.TopicPartition
	SegmentInfo    = partlog.SegmentInfo
	EpochEntry     = partlog.EpochEntry

	DurableListener    = partlog.DurableListener
	LogStartListener   = partlog.LogStartListener
	ReplicatedListener = partlog.ReplicatedListener
	LazyListener       = partlog.LazyListener
)

// DefaultLogConfig is Kafka's default for every topic config, except flush.messages, which is 1.
func DefaultLogConfig() LogConfig { return partlog.DefaultLogConfig() }

// Changes of a log.
type (
	AppendOptions = partlog.AppendOptions
	Origin        = partlog.Origin
	AppendInfo    = partlog.AppendInfo
	Inspector     = partlog.Inspector
	Validation    = partlog.Validation
	CommitGroup   = partlog.CommitGroup
	EventLoop     = background.EventLoop
	Writer        = partlog.Writer
	Truncation    = partlog.Truncation
	LogStart      = partlog.LogStart
	Completeness  = partlog.Completeness
)

// Place says where a caller runs. A call that needs more than its place allows returns ErrWouldBlock.
type Place = place.Place

// The places.
const (
	OnWorker  = place.OnWorker
	OnLoop    = place.OnLoop
	InAttempt = place.InAttempt
)

// The origins of an append, the size of a commit group, and the states of Completeness.
const (
	OriginClient      = partlog.OriginClient
	OriginCoordinator = partlog.OriginCoordinator

	CommitGroupBytes = partlog.CommitGroupBytes

	Complete     = partlog.Complete
	NeverWritten = partlog.NeverWritten
	Copying      = partlog.Copying
	MaybeShort   = partlog.MaybeShort
)

// Reads.
type (
	ReadInfo    = partlog.ReadInfo
	Range       = partlog.Range
	OutsideFile = partlog.OutsideFile
	Pinned      = upload.Pinned
	Sealed      = upload.Sealed
)

// The results of Log.FilesFor.
const (
	NoFiles   = partlog.NoFiles
	TailFiles = partlog.TailFiles
	ColdFiles = partlog.ColdFiles
)

// NewRange returns the range of the first size bytes of a file that belongs to no log.
func NewRange(f OutsideFile, size int) *Range { return partlog.NewRange(f, size) }

// UploadsOf returns what pins and reads a log's batches for the object store.
func UploadsOf(l *Log) upload.Reader { return dirOf(l).m.pins.Reader(l) }

// Background work.
type (
	CleanerConfig = cleaner.Config
	CleanerStats  = cleaner.Stats
	ScrubStats    = scrub.Stats
	CommitStats   = commit.Stats
	JournalStats  = commit.JournalStats
)

// Errors of a log; partlog/errors.go says what each means. Test for them with errors.Is.
var (
	ErrOffsetOutOfRange             = partlog.ErrOffsetOutOfRange
	ErrOffsetMoved                  = partlog.ErrOffsetMoved
	ErrOutOfOrderSequence           = partlog.ErrOutOfOrderSequence
	ErrNotFirstBatch                = partlog.ErrNotFirstBatch
	ErrInvalidProducerEpoch         = partlog.ErrInvalidProducerEpoch
	ErrInvalidTxnState              = partlog.ErrInvalidTxnState
	ErrTxnNotVerified               = partlog.ErrTxnNotVerified
	ErrTransactionCoordinatorFenced = partlog.ErrTransactionCoordinatorFenced
	ErrStorage                      = partlog.ErrStorage
	ErrDiskFull                     = partlog.ErrDiskFull
	ErrLogClosed                    = partlog.ErrLogClosed
	ErrTopicIDMismatch              = partlog.ErrTopicIDMismatch
	ErrCorrupt                      = partlog.ErrCorrupt
	ErrFencedEpoch                  = partlog.ErrFencedEpoch
	ErrUnexpectedOffset             = partlog.ErrUnexpectedOffset
	ErrCostly                       = partlog.ErrCostly
	ErrMayHang                      = partlog.ErrMayHang
	ErrWouldBlock                   = partlog.ErrWouldBlock
)
