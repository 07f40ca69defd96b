package recovery

import (
	"errors"
	"path/filepath"
	"strings"

	"kserver/engine/vfs"
)

// The markers are files next to the metadata log of a node that has learned of a later generation. Each
// holds a message for the operator.
const (
	// fencedFile keeps the node from starting. Without it, two old voters would form their old quorum
	// again whenever they cannot reach the recovered cluster.
	fencedFile = "kserver-fenced"
	// rejoinFile makes the next start set the metadata log aside.
	rejoinFile = "kserver-rejoin"

	maxMarkerBytes = 64 << 10
)

// ErrNotFenced is returned by Markers.Unfence for a node that is not fenced.
var ErrNotFenced = errors.New("this node is not fenced")

// Markers reads and writes the markers of a node.
type Markers struct {
	FS vfs.FS
	// Dirs lists all log directories of the node.
	Dirs []string
}

// Fence marks the node as fenced. dir is the log directory with the metadata log.
func (m Markers) Fence(dir, reason string) error { return m.write(dir, fencedFile, reason) }

// Rejoin marks the metadata log in the log directory dir as outdated.
func (m Markers) Rejoin(dir, reason string) error { return m.write(dir, rejoinFile, reason) }

func (m Markers) write(dir, name, reason string) error {
	return vfs.ReplaceFileDurably(m.FS, dir, filepath.Join(dir, name), []byte(reason+"\n"))
}

// Fenced returns the reason why the node is fenced, or "" if it is not.
func (m Markers) Fenced() (reason string, err error) {
	dir, found := m.find(fencedFile)
	if !found {
		return "", nil
	}
	return m.read(dir, fencedFile)
}

// RejoinReason returns the reason that Rejoin has written to dir.
func (m Markers) RejoinReason(dir string) (string, error) { return m.read(dir, rejoinFile) }

func (m Markers) read(dir, name string) (string, error) {
	text, err := vfs.ReadFile(m.FS, filepath.Join(dir, name), maxMarkerBytes)
	return strings.TrimSpace(string(text)), err
}

// Unfence lets a fenced node join the recovered cluster at its next start. It may be repeated.
func (m Markers) Unfence() error {
	if dir, found := m.find(fencedFile); found {
		if err := m.FS.Rename(filepath.Join(dir, fencedFile), filepath.Join(dir, rejoinFile)); err != nil {
			return err
		}
	}
	dir, found := m.find(rejoinFile)
	if !found {
		return ErrNotFenced
	}
	return m.FS.SyncDir(dir)
}

// Rejoining returns the log directory whose metadata log is outdated, if there is one.
func (m Markers) Rejoining() (dir string, found bool) { return m.find(rejoinFile) }

// Rejoined removes the marker from dir, after it has made all earlier changes to that directory durable.
func (m Markers) Rejoined(dir string) error {
	if err := m.FS.SyncDir(dir); err != nil {
		return err
	}
	if err := m.FS.Remove(filepath.Join(dir, rejoinFile)); err != nil {
		return err
	}
	return m.FS.SyncDir(dir)
}

// find returns the directory that has a marker. It skips directories that cannot be read, because a
// node does not start without the directory of its metadata log.
func (m Markers) find(name string) (dir string, found bool) {
	for _, dir := range m.Dirs {
		if _, err := m.FS.Stat(filepath.Join(dir, name)); err == nil {
			return dir, true
		}
	}
	return "", false
}
