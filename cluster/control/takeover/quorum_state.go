package takeover

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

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

// KafkaState is what Kafka has stored in QuorumStateFile.
type KafkaState struct {
	Epoch int32
	// Voters holds the sorted ids of the voters of a static quorum. It is empty in a dynamic quorum.
	Voters []int32
}

// ReadKafkaState returns the state of the Kafka node that owns the metadata log in dir. found is false if
// Kafka has never run there, or is locked out.
func ReadKafkaState(fsys vfs.FS, dir string) (s KafkaState, found bool, err error) {
	path := filepath.Join(dir, QuorumStateFile)
	b, err := vfs.ReadFile(fsys, path, MaxQuorumStateBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return s, false, nil
	}
	if err != nil {
		return s, false, err
	}
	var state struct {
		Epoch  *int32 `json:"leaderEpoch"`
		Owner  string `json:"owner"`
		Voters []struct {
			ID int32 `json:"voterId"`
		} `json:"currentVoters"`
	}
	if err := json.Unmarshal(b, &state); err != nil || state.Epoch == nil || *state.Epoch < 0 {
		return s, false, fmt.Errorf("%s is corrupt: it does not tell in which epoch this voter has voted", path)
	}
	s.Epoch = *state.Epoch
	for _, v := range state.Voters {
		s.Voters = append(s.Voters, v.ID)
	}
	slices.Sort(s.Voters)
	return s, state.Owner == "", nil
}

// LockOutKafka keeps Kafka from starting on the metadata log in dir.
func LockOutKafka(fsys vfs.FS, dir string) error {
	return vfs.ReplaceFileDurably(fsys, dir, filepath.Join(dir, QuorumStateFile), []byte(LockedOut))
}
