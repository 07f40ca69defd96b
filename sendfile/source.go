package sendfile

// Source is a file that supplies byte ranges of a response. Its owner (the log) keeps the file
// pinned until Release.
//
// All methods are called by the event loop that sends the range. The wake function passed to Ready
// may be called from any goroutine.
type Source interface {
	// SendTo sends up to n bytes at offset off to a socket, with the results of Send. A source without a
	// descriptor (an in-memory file system) returns ErrUnsupported; its bytes are then read with ReadAt.
	//
	// The socket refers to the file's pages until the peer has the bytes, which may be long after Release.
	// The source must ensure that those bytes never change.
	SendTo(sockFd int, off int64, n int) (sent int, err error)

	// ReadAt fills p from byte offset off, as io.ReaderAt does.
	ReadAt(p []byte, off int64) (int, error)

	// Ready reports whether n bytes at offset off can be sent without waiting for the disk. If it
	// returns false, it has started to load the range, and calls wake exactly once when loading has
	// succeeded or failed. That call may come from any goroutine, even before Ready returns.
	// Calling wake after Release is harmless.
	Ready(off int64, n int, wake func()) bool

	// Release ends the use of the range. It is called exactly once.
	Release()
}
