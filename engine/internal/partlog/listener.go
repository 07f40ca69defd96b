package partlog

// DurableListener is notified about the durable end offset of one log. See Log.SetDurableListener.
type DurableListener interface {
	// Durable signals that the durable end offset has advanced; read it with DurableEndOffset. The
	// offset is not passed, because a truncation may already have lowered it.
	Durable()
	// Failed signals that no more records will become durable, because the log's directory is offline
	// (ErrStorage), or the log was deleted or closed (ErrLogClosed).
	Failed(err error)
}

// LogStartListener is a DurableListener that is also notified about the log start offset.
type LogStartListener interface {
	DurableListener
	// LogStartMoved reports the new log start offset. It may be called with the log's append lock
	// held, so it has the same restrictions as Durable.
	LogStartMoved(start int64)
}

// logStartMoved notifies the listener. viewMu must not be held.
func (l *Log) logStartMoved(start int64) {
	listener, ok := l.currentListener().(LogStartListener)
	if ok {
		listener.LogStartMoved(start)
	}
}

// ReplicatedListener is a DurableListener that knows the other replicas of the log.
type ReplicatedListener interface {
	DurableListener
	// FullyReplicated reports whether every assigned replica has all records below the high watermark.
	// Otherwise compaction keeps expired tombstones and transaction markers: a replica that misses
	// them would serve deleted keys, and aborted records as committed. No lock of the log is held.
	FullyReplicated() bool
}

// LazyListener is a DurableListener that leaves a log alone until it is used.
type LazyListener interface {
	DurableListener
	// Activate counts as such a use, after which the listener keeps the high watermark current. No lock of the log is held.
	Activate() error
}
