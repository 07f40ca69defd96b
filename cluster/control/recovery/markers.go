package recovery

import (
	"cmp"
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"kserver/engine/vfs"
)

// A Marker is a file next to the metadata log that controls the next start. It holds a message for the operator.
type Marker string

// The markers.
const (
	// Fenced keeps a node from starting after the quorum was recovered without it. Otherwise two old voters would
	// form their old quorum again whenever they cannot reach the recovered cluster.
	Fenced Marker = "kserver-fenced"
	// SecondCluster keeps a controller from starting after it has formed a second cluster by mistake. Otherwise it
	// would accept writes until the other controllers contact it again.
	SecondCluster Marker = "kserver-second-cluster"
	// Rejoin makes the next start set the metadata log aside.
	Rejoin Marker = "kserver-rejoin"
)

const maxMarkerBytes = 64 << 10

// ErrNotFenced is returned by Markers.Unfence for a node that is not fenced.
var ErrNotFenced = errors.New("this node is not fenced")

// Path returns the path of the marker in a log directory.
func (k Marker) Path(dir string) string { return filepath.Join(dir, string(k)) }

// Markers reads and writes the markers of a node.
type Markers struct {
	FS vfs.FS
	// Dirs lists all log directories of the node, and Offline those that have failed. The markers in the latter
	// need not be readable, because a node does not start without the directory of its metadata log.
	Dirs, Offline []string
	// Controller is true if SecondCluster applies.
	Controller bool
}

// Mark is a marker that was found in Dir. The zero value lets the node start.
type Mark struct {
	Marker      Marker
	Dir, Reason string
}

// Write stores a marker durably. dir is the log directory with the metadata log.
func (m Markers) Write(k Marker, dir, reason string) error {
	return vfs.ReplaceFileDurably(m.FS, dir, k.Path(dir), []byte(reason+"\n"))
}

// Check returns the marker that decides the next start. If it finds none, it fails unless it could examine all
// directories that are not offline.
func (m Markers) Check() (_ Mark, unknown error) {
	for _, dir := range m.Dirs {
		for _, k := range []Marker{Fenced, SecondCluster, Rejoin} {
			_, err := m.FS.Stat(k.Path(dir))
			if vfs.IsNotExist(err) || k == SecondCluster && !m.Controller || err != nil && slices.Contains(m.Offline, dir) {
				continue
			} else if err != nil {
				unknown = err
				break
			}
			text, err := vfs.ReadFile(m.FS, k.Path(dir), maxMarkerBytes)
			return Mark{k, dir, cmp.Or(strings.TrimSpace(string(text)), k.Path(dir)+" exists; see docs/cluster/recover.md")}, err
		}
	}
	return Mark{}, unknown
}

// Unfence lets a fenced node join the recovered cluster at its next start. It may be repeated.
func (m Markers) Unfence() error {
	mark, err := m.Check()
	if mark.Marker != Fenced && mark.Marker != Rejoin {
		return errors.Join(ErrNotFenced, err)
	}
	if mark.Marker == Fenced {
		if err := m.FS.Rename(Fenced.Path(mark.Dir), Rejoin.Path(mark.Dir)); err != nil {
			return err
		}
	}
	return m.FS.SyncDir(mark.Dir)
}

// Rejoined removes the marker from dir, after it has made all earlier changes to that directory durable.
func (m Markers) Rejoined(dir string) error {
	if err := m.FS.SyncDir(dir); err != nil {
		return err
	}
	if err := m.FS.Remove(Rejoin.Path(dir)); err != nil {
		return err
	}
	return m.FS.SyncDir(dir)
}
