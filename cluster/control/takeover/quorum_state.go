package takeover

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"kserver/engine/vfs"
)

const (
	// QuorumStateFile is where Kafka keeps its epoch and vote, in the directory of the metadata log.
	QuorumStateFile = "quorum-state"
	// MaxQuorumStateBytes limits how much of that file is read. It is one line with the voters.
	MaxQuorumStateBytes = 1 << 20
)

// LockedOut is the content of QuorumStateFile past the point of no return. Kafka reads that file before it
// writes anything, and refuses to start if the version is unknown.
const LockedOut = `{"data_version":32767,"clusterId":"","leaderId":-1,"leaderEpoch":0,"votedId":-1,"appliedOffset":0,"currentVoters":[],` +
	`"owner":"kserver","note":"kserver has taken over this quorum: start kserver on this directory, not Kafka"}`

// KafkaEpoch returns the last epoch of the Kafka node that owns the metadata log in dir. found is false if
// Kafka has never run there, or is locked out.
func KafkaEpoch(fsys vfs.FS, dir string) (epoch int32, found bool, err error) {
	path := filepath.Join(dir, QuorumStateFile)
	b, err := vfs.ReadFile(fsys, path, MaxQuorumStateBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, false, nil
	}
	if err != nil {
		return 0, false, err
	}
	var state struct {
		Epoch *int32 `json:"leaderEpoch"`
		Owner string `json:"owner"`
	}
	if err := json.Unmarshal(b, &state); err != nil || state.Epoch == nil || *state.Epoch < 0 {
		return 0, false, fmt.Errorf("%s is corrupt: it does not tell in which epoch this voter has voted", path)
	}
	return *state.Epoch, state.Owner == "", nil
}

// LockOutKafka keeps Kafka from starting on the metadata log in dir.
func LockOutKafka(fsys vfs.FS, dir string) error {
	return vfs.ReplaceFileDurably(fsys, dir, filepath.Join(dir, QuorumStateFile), []byte(LockedOut))
}
