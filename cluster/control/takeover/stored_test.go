package takeover

import (
	"io"
	"strings"
	"testing"

	"kserver/cluster/control/snapshots"
	"kserver/engine/vfs"
)

// emptyLog is a log without records that starts at an offset.
type emptyLog int64

func (l emptyLog) Read(int64, int) ([]byte, error) { return nil, io.EOF }
func (l emptyLog) Start() int64                    { return int64(l) }
func (l emptyLog) End() int64                      { return int64(l) }

// TestLostSnapshot: the snapshot held all records of this voter.
func TestLostSnapshot(t *testing.T) {
	if _, err := ReadStored(snapshots.Dir{FS: vfs.OS, Path: t.TempDir()}, emptyLog(7)); err == nil || !strings.Contains(err.Error(), "no snapshot covers") {
		t.Errorf("a voter without its records: %v", err)
	}
}
