package fetcher

import (
	"errors"
	"fmt"

	"kserver/engine"
	"kserver/protocol"
)

// A follower whose next offset has left the leader's disk does not copy the remote records. It restarts
// its log where they end:
//
//	OFFSET_MOVED_TO_TIERED_STORAGE ──> read the state at that end ──> ask the leader for its last epoch ──> restart
//
// The log stays as it is until the last step. After a failure, the next fetch begins again.

// RemoteState is the state of a partition's log at the end of its records in tiered storage.
type RemoteState struct {
	// Start and End (exclusive) are the offsets of those records.
	Start, End int64
	// LastEpoch is the leader epoch of offset End-1.
	LastEpoch int32
	// Epochs and Producers are as for engine.Writer.RestartAt.
	Epochs    []engine.EpochEntry
	Producers []byte
}

// RemoteStates reads the RemoteState of partitions.
type RemoteStates interface {
	// ReadState returns at once, and calls done once on any goroutine.
	ReadState(topicID [16]byte, index int32, done func(*RemoteState, error))
}

// offsetMoved handles OFFSET_MOVED_TO_TIERED_STORAGE from a leader with the given log start offset.
func (f *fetcher) offsetMoved(part *partition, leaderStart int64) {
	switch {
	case !part.log.Config().Tiered: // this broker or the leader has stale metadata
		f.backOff(part, metadataBackoff)
		return
	case f.cfg.RemoteStates == nil:
		f.failed(part, errors.New("the next records are only in tiered storage, but remote.log.storage.url is not set on this broker"))
		return
	}
	part.state = restarting
	f.forget(part)
	f.cfg.RemoteStates.ReadState(part.id.TopicID, part.id.Index, func(state *RemoteState, err error) {
		if err != nil {
			err = fmt.Errorf("the next records are only in tiered storage, which cannot be read: %w", err)
		}
		f.continueRestart(part, err, func() error { return f.checkLineage(part, state, leaderStart) })
	})
}

// continueRestart runs the next step of a restart on the fetcher, unless the previous one failed with err.
func (f *fetcher) continueRestart(part *partition, err error, step func() error) {
	f.exec.Post(func() {
		if part.state != restarting {
			return
		}
		if err == nil {
			err = step()
		}
		if err != nil {
			f.failed(part, err)
		}
	})
}

// checkLineage asks the leader whether its log has the remote records. After an unclean election, tiered
// storage may still have those of an earlier leader.
func (f *fetcher) checkLineage(part *partition, state *RemoteState, leaderStart int64) error {
	if state.End <= max(part.next, leaderStart) {
		return fmt.Errorf("the leader no longer has offset %d, and tiered storage ends at offset %d", part.next, state.End)
	}
	return f.set.AskEpochEnd(f.leader, part.epoch, part.log.TopicPartition(), state.LastEpoch, func(end protocol.EpochEndOffset, err error) {
		// If the leader has LastEpoch at offset End-1, its log has the same records up to End.
		if err == nil && (end.Epoch != state.LastEpoch || end.EndOffset < state.End) {
			err = fmt.Errorf("tiered storage ends at offset %d in leader epoch %d, which is not in the leader's log",
				state.End, state.LastEpoch)
		}
		f.continueRestart(part, err, func() error { return f.restart(part, state, max(state.Start, leaderStart)) })
	})
}

// restart replaces the log with one that starts at logStart and has only the remote records.
func (f *fetcher) restart(part *partition, state *RemoteState, logStart int64) error {
	f.cfg.Yield("restarting a log")
	if err := part.writer().RestartAt(state.End, logStart, state.Epochs, state.Producers); err != nil {
		return err
	}
	f.cfg.Logger.Info("replica continues after the records in tiered storage", "topic", part.log.TopicPartition().Topic,
		"partition", part.id.Index, "leader", f.leader, "epoch", part.epoch, "from", part.next, "to", state.End, "logStartOffset", logStart)
	part.replica.Truncated()
	part.failing = false
	f.begin(part)
	return nil
}
