package publish

import (
	"log/slog"
	"slices"
	"testing"

	"kserver/cluster/metadata"
)

// steps implements serial.Executor: functions run when the test says so.
type steps []func()

func (s *steps) Post(f func()) { *s = append(*s, f) }

func (s *steps) run() {
	for len(*s) > 0 {
		f := (*s)[0]
		*s = (*s)[1:]
		f()
	}
}

// TestFirstPublished: a node begins with the metadata that has its registration. In what was before that, it may lead
// what others lead by now.
func TestFirstPublished(t *testing.T) {
	var exec steps
	var published []int64
	topics := 0
	f := New(Config{
		Publish: func(d *metadata.Delta, image *metadata.MetadataImage) error {
			published = append(published, image.Version)
			topics += len(d.Topics())
			return nil
		},
		Failed:   func(err error) { t.Error(err) },
		Executor: &exec, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
	})
	topic := func(offset int64, name string) {
		f.Committed(metadata.Committed{BaseOffset: offset, LastOffset: offset, Records: []metadata.Record{
			&metadata.TopicRecord{Name: name, ID: metadata.UUID{byte(offset + 1)}},
		}})
	}
	topic(0, "a")
	before := f.Latest() // as the broker looks at it before it registers
	topic(1, "b")
	f.Latest()
	topic(2, "c")
	f.OpenAt(3)
	exec.run()
	topic(3, "d")
	exec.run()
	if len(published) != 1 || published[0] != 3 || topics != 4 {
		t.Errorf("versions %d with %d new topics were published, want version 3 with 4", published, topics)
	}
	if before.TopicCount() != 1 {
		t.Errorf("an image that was handed out has %d topics now, want 1", before.TopicCount())
	}
}

// TestCloseWaitsForChange: who closes the follower closes next what a change works on.
func TestCloseWaitsForChange(t *testing.T) {
	var exec steps
	var happened []string
	f := New(Config{
		Publish: func(*metadata.Delta, *metadata.MetadataImage) error {
			happened = append(happened, "change")
			return nil
		},
		Failed:   func(err error) { t.Error(err) },
		Executor: &exec, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
	})
	f.OpenAt(0)
	for offset := range int64(2) { // the second change has not begun
		f.Committed(metadata.Committed{BaseOffset: offset, LastOffset: offset, Records: []metadata.Record{metadata.NoOpRecord{}}})
	}
	f.Close(func() { happened = append(happened, "closed") })
	exec.run()
	if want := []string{"change", "closed"}; !slices.Equal(happened, want) {
		t.Errorf("%q, want %q", happened, want)
	}
}
