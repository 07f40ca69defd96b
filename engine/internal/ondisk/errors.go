package ondisk

import "errors"

// Package engine exports these errors too.
var (
	// ErrCorrupt means that the contents of a file are invalid.
	ErrCorrupt = errors.New("corrupt log")

	// ErrWouldBlock means that a non-blocking read needs bytes that are not in the page cache.
	ErrWouldBlock = errors.New("the call would wait for the disk")
)
