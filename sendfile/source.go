package sendfile

// Source is a file that supplies byte ranges of a response. Its owner (the log) keeps the file
// pinned until Release.
//
// All methods are called by the event loop that sends the range. The wake function passed to Ready
// may be called from any goroutine.
type Source interface {
	// Fd returns the descriptor for sendfile(2), which stays open until Release. It returns -1 if
	// there is none (an in-memory file system); the bytes are then read with ReadAt.
	Fd() int

	// ReadAt fills p from byte offset off, as io.ReaderAt does.
	ReadAt(p []byte, off int64) (int, error)

	// Ready reports whether n bytes at offset off can be sent without waiting for the disk. If it
	// returns false, it has started to load the range, and calls wake exactly once when loading has
	// succeeded or failed. That call may come from any goroutine, even before Ready returns.
	// Calling wake after Release is harmless.
	Ready(off int64, n int, wake func()) bool

	// Missed reports that Ready was wrong about n bytes at off: sending them took as long as a disk
	// read. It may also be called for a range that was slow for another reason.
	Missed(off int64, n int)

	// Release ends the use of the range. It is called exactly once.
	Release()
}
