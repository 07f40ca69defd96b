package engine

import (
	"errors"
	"testing"

	"kserver/engine/vfs"
)

// TestSetClusterID checks that a node that joins a cluster stores the cluster's id.
func TestSetClusterID(t *testing.T) {
	const id = "MkU3OEVBNTcwNTJENDM2Qg"
	mem := vfs.NewMem()
	cfg := Config{FS: mem, Dirs: []string{"/a", "/b"}, Clock: newManualClock(), DiskReserveBytes: -1, Stepped: true, JoinsCluster: true}
	open := func() *LogManager {
		m, err := OpenLogManager(cfg)
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
	for range 2 { // also when it was stopped before it could join
		m := open()
		if got := m.ClusterID(); got != "" {
			t.Errorf("a node that has not joined belongs to %q", got)
		}
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
	}
	m := open()
	before := m.Dirs()[1].ID
	for range 2 {
		if err := m.SetClusterID(id); err != nil || m.ClusterID() != id {
			t.Fatalf("%q, %v", m.ClusterID(), err)
		}
	}
	if err := m.SetClusterID("AAAAAAAAAAAAAAAAAAAAAA"); !errors.Is(err, errWrongOwner) {
		t.Errorf("another cluster's id: %v", err)
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	m = open()
	defer m.Close()
	if m.ClusterID() != id || m.Dirs()[1].ID != before {
		t.Errorf("after a restart: cluster %q, directory %x", m.ClusterID(), m.Dirs()[1].ID)
	}
}
