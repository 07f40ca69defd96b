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

// state is a voter's persistent state. It is flushed before any message that depends on it is sent.
type state struct {
	Term uint64 `json:"term"`
	Vote uint64 `json:"vote"` // raft's id of the node voted for in Term; 0 for none
	// Members is the member list after the last membership change that this node has committed; Applied
	// is the index of that change. If this controller joined an existing cluster, Since is the index of
	// the member list that it started with.
	Members []Member `json:"members"`
	Applied uint64   `json:"applied"`
	Since   uint64   `json:"since,omitempty"`
	// Replaced means that a snapshot is about to replace the whole log.
	Replaced bool `json:"replaced,omitempty"`
	// Remembers means that this node has all entries it acknowledged, so it may vote.
	Remembers bool `json:"remembers"`
	// Lost means that this node has set a corrupt log aside, and has not caught up since. Its cluster exists,
	// even if all logs are empty.
	Lost bool `json:"lost,omitempty"`
	// Bounds means that no entry of the log has an epoch above Term. It is false after a broker has appended to the log.
	Bounds bool `json:"bounds,omitempty"`
	// JoinedIn is the term in which Remembers became true after a disk loss. The node votes only in later terms.
	JoinedIn uint64 `json:"joined_in,omitempty"`
	// FromKafka means that this voter was one of Kafka's, and that Kafka's snapshots end among Kafka's entries.
	FromKafka bool `json:"from_kafka,omitempty"`
}

// stateFile is the state on disk: one line of JSON and its checksum.
type stateFile struct {
	State    json.RawMessage `json:"state"`
	Checksum uint32          `json:"checksum"`
}

// StateFile is the name of the state file, in the log directory that holds the metadata log.
const StateFile = "kserver-quorum"

// maxStateBytes limits the size of the state file.
const maxStateBytes = 64 << 10

// ErrState means that the state file is damaged. Without its stored vote, the voter could vote twice in a term.
var ErrState = errors.New("quorum: the quorum state file is corrupt")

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

// MarkCopy marks the metadata log as a copy of another quorum's log, by writing an empty state file at
// path if there is none. Without the file, a controller would treat the log as its own.
func MarkCopy(fsys vfs.FS, path string) error {
	s, found, err := readState(fsys, path)
	if err != nil || found && !s.Bounds {
		return err
	}
	s.Bounds = false
	return s.write(fsys, path)
}

// MarkLost prepares the state file at path for an empty log. The controller keeps its term, its vote and the
// members, and does not vote until it has caught up. A corrupt file is replaced.
func MarkLost(fsys vfs.FS, path string) error {
	s, _, err := readState(fsys, path)
	if err != nil && !errors.Is(err, ErrState) {
		return err
	}
	s.Lost, s.Remembers, s.Applied, s.Since = true, false, 0, max(s.Applied, s.Since)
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
