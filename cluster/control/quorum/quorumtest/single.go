package quorumtest

import (
	"crypto/rand"
	"log/slog"
	"testing"

	"kserver/cluster/control/loader"
	"kserver/cluster/control/quorum"
	"kserver/cluster/metadata"
	"kserver/engine/vfs"
	"kserver/internal/clock"
	"kserver/internal/serial"
)

// Single is a single-voter quorum together with the image built from its log.
type Single struct {
	*loader.MetadataLoader
	Quorum *quorum.Quorum

	executor serial.Executor // of Quorum
}

// Callbacks holds the optional callbacks of a Single.
type Callbacks struct {
	Leading func(epoch int32, image *metadata.MetadataImage)
	Lost    func()
	Publish func(*metadata.Delta, *metadata.MetadataImage) error
}

// New creates a voter on log; call Quorum.Start to run it. It stops at the end of the test, or on Stop.
func New(t testing.TB, log *Log, c Callbacks) *Single {
	t.Helper()
	failed := func(err error) { t.Logf("quorum: %v", err) }
	s := &Single{executor: serial.New()}
	s.MetadataLoader = loader.New(loader.Config{
		Publish: func(d *metadata.Delta, image *metadata.MetadataImage) error {
			if c.Publish == nil {
				return nil
			}
			return c.Publish(d, image)
		},
		Failed: failed, Executor: serial.New(), Logger: slog.New(slog.DiscardHandler),
	})
	var err error
	s.Quorum, err = quorum.Open(quorum.Config{
		Self: quorum.Member{ID: 1}, Voters: []quorum.Member{{ID: 1}}, Log: log, FS: vfs.NewMem(), StatePath: "/quorum", Dir: "/",
		Image: s.Latest, Restored: func(*metadata.MetadataImage) {}, Background: serial.New(),
		Send: func(quorum.Member, quorum.Message) {}, Suggest: func(quorum.Change) {}, Changed: func() {}, Committed: s.Committed, Current: func() {},
		Leading: func(epoch int32) {
			s.OpenAt(0)
			if c.Leading != nil {
				c.Leading(epoch, s.Latest())
			}
		},
		Following: func(int32, int32) {
			if c.Lost != nil {
				c.Lost()
			}
		},
		Failed: failed, Clock: clock.System, Executor: s.executor, Random: rand.Reader,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Stop)
	return s
}

// Status is like Quorum.Status, which is published after the callbacks, but never older than the image.
func (s *Single) Status() quorum.Status {
	status := make(chan quorum.Status, 1)
	s.executor.Post(func() { status <- s.Quorum.Status() })
	return <-status
}

// Stop stops the voter. When it returns, the caller owns the log again.
func (s *Single) Stop() {
	closed := make(chan struct{}, 1)
	s.Quorum.Close(func() { s.MetadataLoader.Close(func() { closed <- struct{}{} }) })
	<-closed
}
