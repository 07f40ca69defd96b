package background

import "io"

// EventLoop is a thread that never waits for the disk. It starts operations on files, and hears of their ends. netio.Loop documents
// the methods.
type EventLoop interface {
	UseFiles(work, skipped func(), mayHang bool)
	Submit(file interface{ Fd() int }, data []byte, position int64, done func(ran bool, err error))
}

// steppedEventLoop is the EventLoop of a simulation.
type steppedEventLoop struct {
	work     *steppedGroup
	inFlight *steppedGroup
}

func (e *steppedEventLoop) UseFiles(work, _ func(), _ bool) { e.work.Go(work) }

// Submit leaves a write in flight. A sync holds a lock that the only thread may need, so it ends at once.
func (e *steppedEventLoop) Submit(file interface{ Fd() int }, data []byte, position int64, done func(bool, error)) {
	if data == nil {
		done(true, file.(interface{ Sync() error }).Sync())
		return
	}
	e.inFlight.Go(func() {
		_, err := file.(io.WriterAt).WriteAt(data, position)
		done(true, err)
	})
}
