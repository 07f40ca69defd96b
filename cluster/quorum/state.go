package quorum

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"

	"kserver/engine/vfs"
)

// state is what a voter must not forget. It is written, and synced, before a message says so.
type state struct {
	Term uint64 `json:"term"`
	Vote uint64 `json:"vote"` // raft's id of the node voted for in Term; 0 for none
	// Members are the controllers after their last change that was committed here, in the entry Applied.
	// A controller that came later began with the list after the entry Since.
	Members []Member `json:"members"`
	Applied uint64   `json:"applied"`
	Since   uint64   `json:"since,omitempty"`
	// Replaced says that a snapshot is about to take the place of the whole log.
	Replaced bool `json:"replaced,omitempty"`
	// Remembers says that this node has what it once promised to keep: it may vote.
	Remembers bool `json:"remembers"`
	// JoinedIn is the term in which that came true after a disk was lost: it votes in later ones only.
	JoinedIn uint64 `json:"joined_in,omitempty"`
}

// stateFile is the state on disk: one line of JSON and its checksum.
type stateFile struct {
	State    json.RawMessage `json:"state"`
	Checksum uint32          `json:"checksum"`
}

// StateFile is the name of the file with the state, in the log directory of the metadata log.
const StateFile = "kserver-quorum"

// maxStateBytes bounds the file of the state.
const maxStateBytes = 64 << 10

// ErrState says that the file with this voter's vote is damaged. Without it the voter could vote twice.
var ErrState = errors.New("quorum: the file with this voter's vote is damaged")

// readState reads the state; found is false when there is no file.
func readState(fsys vfs.FS, path string) (s state, found bool, err error) {
	b, err := vfs.ReadFile(fsys, path, maxStateBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return s, false, nil
	}
	if err != nil {
		return s, false, err
	}
	var f stateFile
	if err := json.Unmarshal(b, &f); err != nil || crc32.ChecksumIEEE(f.State) != f.Checksum {
		return s, false, fmt.Errorf("%w: %s", ErrState, path)
	}
	if err := json.Unmarshal(f.State, &s); err != nil {
		return s, false, fmt.Errorf("%w: %s: %w", ErrState, path, err)
	}
	return s, true, nil
}

// MarkCopy notes that the log beside the file is a copy of other controllers' log, unless a controller has
// left its state there. Without that a controller would take the log for its own.
func MarkCopy(fsys vfs.FS, path string) error {
	s, found, err := readState(fsys, path)
	if err != nil || found {
		return err
	}
	return s.write(fsys, path)
}

// write replaces the file durably.
func (s *state) write(fsys vfs.FS, path string) error {
	b, err := json.Marshal(s)
	if err == nil {
		b, err = json.Marshal(stateFile{State: b, Checksum: crc32.ChecksumIEEE(b)})
	}
	if err != nil {
		return err
	}
	return vfs.ReplaceFileDurably(fsys, filepath.Dir(path), path, append(b, '\n'))
}

// StoredMembers returns the controllers in a state file: none if there is no file.
func StoredMembers(fsys vfs.FS, path string) ([]Member, error) {
	s, _, err := readState(fsys, path)
	return s.Members, err
}
