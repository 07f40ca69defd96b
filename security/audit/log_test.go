package audit

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"kserver/internal/clock"
)

// record creates a log, passes it to f, and returns its lines.
func record(t *testing.T, f func(*Log, *clock.Manual)) (lines []map[string]any) {
	c := clock.NewManual(time.Unix(1_000_000, 0))
	l := New(c, func(b []byte) {
		var m map[string]any
		if err := json.Unmarshal(b, &m); err != nil || b[len(b)-1] != '\n' {
			t.Errorf("%q: %v", b, err)
		}
		lines = append(lines, m)
	})
	f(l, c)
	l.Close()
	l.Close()
	l.Record(Event{}) // after the log is closed
	return lines
}

func TestEqualEventsAreCounted(t *testing.T) {
	e := Event{Event: Refusal, Principal: "User:ann\n\"", Address: "10.0.0.1", Result: "TOPIC_AUTHORIZATION_FAILED"}
	other := e
	other.Address = "10.0.0.2"
	lines := record(t, func(l *Log, c *clock.Manual) {
		for range 5 {
			l.Record(e)
		}
		l.Record(other)
		c.Advance(interval)
		l.Record(e)
		l.Record(e)
	})
	var got []string
	for _, m := range lines {
		got = append(got, fmt.Sprint(m["address"], " ", m["repeated"]))
		if m["principal"] != e.Principal || m["time"] == nil {
			t.Errorf("%v", m)
		}
	}
	if want := []string{"10.0.0.1 <nil>", "10.0.0.2 <nil>", "10.0.0.1 4", "10.0.0.1 <nil>", "10.0.0.1 1"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

// Too many distinct events are neither kept nor written. The next line reports how many were dropped.
func TestVolumeIsBounded(t *testing.T) {
	written := make(chan struct{})
	count, missing := 0, 0
	c := clock.NewManual(time.Unix(1_000_000, 0))
	l := New(c, func(b []byte) {
		<-written // the disk is slow
		var m struct{ Missing int }
		if err := json.Unmarshal(b, &m); err != nil {
			t.Error(err)
		}
		count, missing = count+1, missing+m.Missing
	})
	const events = maxDistinctEvents + 1000
	for i := range events {
		l.Record(Event{Event: Login, Principal: fmt.Sprint(i)})
	}
	c.Advance(interval)
	close(written)
	for len(l.lines) > 0 {
		time.Sleep(time.Millisecond)
	}
	l.Record(Event{Event: Login, Principal: "last"})
	l.Close()
	if count > maxQueuedLines+3 || count+missing != events+1 {
		t.Errorf("%d lines, %d events missing, of %d", count, missing, events+1)
	}
}

// A broker without audit.log has a nil Log, and must not pay for it.
func TestNoLog(t *testing.T) {
	var l *Log
	if n := testing.AllocsPerRun(10, func() { l.Record(Event{Event: Login, Principal: "User:ann"}) }); n != 0 {
		t.Errorf("an event allocates %v times", n)
	}
	l.Close()
}

func TestFileRotates(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	f, err := OpenFile(path, 10, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{"one\n", "two\n", "three\n", "four\n"} {
		f.Write([]byte(line))
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	now, err := os.ReadFile(path)
	before, err2 := os.ReadFile(path + ".1")
	if err != nil || err2 != nil || string(now) != "four\n" || string(before) != "three\n" {
		t.Errorf("%v, %v: %q, before %q", err, err2, now, before)
	}
	info, err := os.Stat(path)
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", err, info.Mode())
	}
	var log strings.Builder
	if f, err = OpenFile(path, 10, slog.New(slog.NewTextHandler(&log, nil))); err != nil {
		t.Fatal(err)
	}
	if err := f.f.Close(); err != nil {
		t.Fatal(err)
	}
	f.Write([]byte("x\n"))
	f.Write([]byte("x\n"))
	if n := strings.Count(log.String(), "cannot write the audit log"); n != 1 {
		t.Errorf("%d messages: %s", n, log.String())
	}
}

// One request without any permission can name thousands of topics. Its refusals must not hide what others do.
func TestRefusalsLeaveRoomForSuccesses(t *testing.T) {
	written := make(chan struct{})
	var text strings.Builder
	l := New(clock.NewManual(time.Unix(1_000_000, 0)), func(b []byte) {
		<-written // the disk is slow
		text.Write(b)
	})
	for i := range 2 * maxDistinctEvents {
		l.Record(Event{Event: Refusal, Resource: fmt.Sprint(i), Result: "TOPIC_AUTHORIZATION_FAILED"})
	}
	l.Record(Event{Event: Login, Principal: "User:admin", Result: "NONE"})
	l.Record(Event{Event: Change, Principal: "User:admin", Request: "DeleteTopics", Result: "NONE"})
	close(written)
	l.Close()
	if n := strings.Count(text.String(), "User:admin"); n != 2 {
		t.Errorf("%d lines for a login and a change", n)
	}
}
