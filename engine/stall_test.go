package engine

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"kserver/engine/vfs"
	"kserver/internal/clock"
)

// slowFS delays the writes of files, as a frozen or slow file system does.
type slowFS struct {
	vfs.FS
	mu    sync.Mutex
	until time.Time     // no write completes before this time
	each  time.Duration // delay of every write
}

func (s *slowFS) set(frozen, each time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.until, s.each = time.Now().Add(frozen), each
}

func (s *slowFS) Create(path string) (vfs.File, error) {
	f, err := s.FS.Create(path)
	return slowWrites{f, s}, err
}

func (s *slowFS) OpenReadWrite(path string, create bool) (vfs.File, error) {
	f, err := s.FS.OpenReadWrite(path, create)
	return slowWrites{f, s}, err
}

type slowWrites struct {
	vfs.File
	fs *slowFS
}

func (f slowWrites) WriteAt(p []byte, off int64) (int, error) {
	f.fs.mu.Lock()
	wait := max(time.Until(f.fs.until), f.fs.each)
	f.fs.mu.Unlock()
	time.Sleep(wait)
	return f.File.WriteAt(p, off)
}

func TestStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = 10 * time.Second
		fsys := &slowFS{FS: vfs.NewMem()}
		// No checkpoint may wait for the lock of a blocked append: that would stop the virtual clock.
		m, err := OpenLogManager(Config{
			Dirs: []string{"/d"}, FS: fsys, StallTimeout: timeout, ScrubInterval: -1, Cleaner: CleanerConfig{Disabled: true},
			CheckpointInterval: time.Hour, RetentionCheckInterval: time.Hour, ProducerIDExpirationCheckInterval: time.Hour,
		})
		if err != nil {
			t.Fatal(err)
		}
		defer m.Close()
		l := create(t, m, TopicPartition{Topic: "t"}, DefaultLogConfig())
		waitDurable(t, l, appendBatch(t, l, batchSpec{TS: 1}).LastOffset+1)
		// stalledFor makes one append, and measures how long the directory is stalled within the next minute.
		stalledFor := func(frozen, each time.Duration) (from, to time.Duration) {
			fsys.set(frozen, each)
			batch := batchSpec{TS: 1}.Build(t)
			go func() {
				if _, err := l.AppendAsLeader(batch, AppendOptions{LeaderEpoch: 1}); err != nil {
					t.Error(err)
				}
			}()
			for at := time.Second; at <= time.Minute; at += time.Second {
				time.Sleep(time.Second)
				synctest.Wait()
				if appends, _ := m.DiskWait(); at < frozen && appends != at {
					t.Errorf("an append has waited for %v, not %v", at, appends)
				}
				if m.Stalled() && from == 0 {
					from = at
				}
				if m.Dirs()[0].Stalled {
					to = at
				}
			}
			return from, to
		}
		if from, _ := stalledFor(0, timeout*9/10); from != 0 {
			t.Errorf("a slow disk is stalled after %v", from)
		}
		const frozen = 21 * time.Second
		from, first := stalledFor(frozen, 0)
		if from < timeout || from > timeout*6/5 || first < frozen || first > frozen+timeout {
			t.Errorf("frozen for %v: stalled from %v to %v", frozen, from, first)
		}
		if _, second := stalledFor(frozen, 0); second <= first || second >= time.Minute {
			t.Errorf("the first stall ended after %v, the second after %v", first, second)
		}
	})
}

// A loop writes to an isolated directory only in an attempt, and never to a coordinator's log.
func TestAppendThatMayHang(t *testing.T) {
	m, err := OpenLogManager(Config{
		Dirs: []string{"/a", "/b"}, MetadataDir: "/m", FS: vfs.NewMem(), StallTimeout: time.Hour, Stepped: true,
		Clock: clock.NewManual(time.Unix(1, 0)), InternalTopic: func(topic string) bool { return topic == "internal" },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	for i, tc := range []struct {
		topic string
		place Place
		want  error
	}{{"t", InAttempt, nil}, {"t", OnLoop, ErrWouldBlock}, {"internal", InAttempt, ErrWouldBlock}} {
		l := create(t, m, TopicPartition{Topic: tc.topic, Partition: int32(i)}, DefaultLogConfig())
		appendBatch(t, l, batchSpec{TS: 1})
		o := AppendOptions{LeaderEpoch: l.LatestEpoch(), Place: tc.place}
		if _, err := l.AppendAsLeader(batchSpec{TS: 1}.Build(t), o); !errors.Is(err, tc.want) {
			t.Errorf("%+v: %v", tc, err)
		}
		err := dirOf(l).WithSlot(func() error { _, err := l.AppendAsLeader(batchSpec{TS: 1}.Build(t), o); return err })
		if !errors.Is(err, ErrWouldBlock) {
			t.Errorf("%+v, while no slot is free: %v", tc, err)
		}
	}
}
