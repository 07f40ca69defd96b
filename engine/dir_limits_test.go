package engine

import (
	"bytes"
	"log/slog"
	"os"
	"strings"
	"testing"
)

func TestVolumeWithoutCountersIsReported(t *testing.T) {
	for journalBytes, want := range map[int64]int{MinJournalBytes: 1, -1: 0} {
		dir, err := os.MkdirTemp("/dev/shm", "kserver")
		if err != nil {
			t.Skip(err)
		}
		defer os.RemoveAll(dir)
		var log bytes.Buffer
		m, err := OpenLogManager(Config{
			Dirs: []string{dir}, JournalBytes: journalBytes, DiskReserveBytes: -1, Logger: slog.New(slog.NewTextHandler(&log, nil)),
		})
		must(t, err)
		must(t, m.Close())
		if strings.Count(log.String(), "no block device with I/O counters") != want {
			t.Errorf("with a journal of %d bytes, the log is:\n%s", journalBytes, &log)
		}
	}
}
