package ondisk

import "errors"

// Package engine exports these errors too.
var (
	// ErrCorrupt means that the contents of a file are invalid.
	ErrCorrupt = errors.New("corrupt log")

	// ErrStorage means that a log directory cannot take or return data. ErrDiskFull comes with it if space is the reason.
	ErrStorage  = errors.New("storage error")
	ErrDiskFull = errors.New("no space left for the append")

	// ErrLogClosed means that a log was deleted, or its manager was closed.
	ErrLogClosed = errors.New("log is closed")
)
