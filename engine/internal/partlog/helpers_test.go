package partlog

import (
	"log/slog"
	"testing"
	"time"

	"kserver/engine/internal/background"
	"kserver/engine/internal/commit"
	"kserver/engine/internal/disk"
	"kserver/engine/internal/segment"
	"kserver/engine/producer"
	"kserver/engine/vfs"
	"kserver/internal/clock"
	"kserver/protocol/recordbatch"
)

// soleOwner is the Owner of a directory with one log. It keeps no files of its own.
type soleOwner struct{ log *Log }

func (o *soleOwner) Logs() []*Log                     { return []*Log{o.log} }
func (o *soleOwner) Current(TopicPartition) *Log      { return o.log }
func (*soleOwner) CheckNameFree(*Log) error           { return nil }
func (*soleOwner) ClaimName(*Log) error               { return nil }
func (*soleOwner) NoteFlushPolicy(string, *LogConfig) {}
func (*soleOwner) NoteCut(string) error               { return nil }
func (*soleOwner) Appended(int, int64)                {}

// newTestLog returns an empty log in memory, without a manager. No background work runs.
func newTestLog(t *testing.T, cfg LogConfig) *Log {
	const path, maxProducers, maxOpenFiles = "/data", 100, 16
	env := &Env{Producers: producer.NewBudget(maxProducers, func() {}), MaxProducers: maxProducers}
	env.Env = disk.Env{
		Clock: clock.NewManual(time.UnixMilli(1)), Logger: slog.New(slog.DiscardHandler), Runner: &background.Stepped{},
		Reserve: func(int64) int64 { return -1 },
	}
	env.FS = disk.NewFS(vfs.NewMem(), &env.Env, path, func() {})
	env.Pool = segment.NewPool(env.FS, maxOpenFiles, 0, env.Runner.NewGroup().Go)
	must(t, env.FS.MkdirAll(path))
	owner := new(soleOwner)
	d := NewDir(env, path, owner)
	d.Committer = commit.New(d.Dir, commit.Config{})
	owner.log = d.NewLog(TopicPartition{Topic: "t"}, &[16]byte{1}, cfg, Created)
	return owner.log
}

// appendValue appends a batch with one record of size bytes.
func appendValue(t *testing.T, l *Log, size int) {
	t.Helper()
	builder := recordbatch.NewBuilder(recordbatch.BuilderConfig{})
	builder.Append(1, nil, make([]byte, size))
	b, err := builder.Build()
	must(t, err)
	_, err = l.AppendAsLeader(b, AppendOptions{})
	must(t, err)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
