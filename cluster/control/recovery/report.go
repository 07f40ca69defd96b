package recovery

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/protocol"
)

// Request holds the arguments of DescribeLogs.
type Request struct {
	// SnapshotAfter asks a broker-only node for Report.Snapshot, if its metadata is newer than this.
	SnapshotAfter *Position `json:"snapshot_after,omitempty"`
	// WithSecrets allows Report.Snapshot to have secrets. The node that responds sets it, never the sender.
	WithSecrets bool `json:"-"`
}

// Report is what a node has on its disks. It is the result of DescribeLogs.
type Report struct {
	Node int32 `json:"node"`
	// Directory is the id of the log directory with the metadata log.
	Directory  metadata.UUID       `json:"directory"`
	Generation protocol.Generation `json:"generation"`
	Position   Position            `json:"position"`
	// Controller is true if the node has the controller role. CanVote is true if it is a voter that has
	// all entries it acknowledged.
	Controller bool `json:"controller"`
	CanVote    bool `json:"can_vote"`
	// Leader is the quorum leader that the node is in contact with, or -1.
	Leader   int32     `json:"leader"`
	Replicas []Replica `json:"replicas,omitempty"`
	// Logins names the credentials that the node needs to connect to other nodes.
	Logins []configs.ScramLogin `json:"logins,omitempty"`
	// Snapshot is the metadata at Position, in the format of a snapshot file.
	Snapshot []byte `json:"snapshot,omitempty"`
	// Redacted replaces Snapshot if secrets were removed.
	Redacted []byte `json:"redacted_snapshot,omitempty"`
}

// Position is the end of a metadata log. End is 0 if the log is empty.
type Position struct {
	Epoch int32 `json:"epoch"`
	End   int64 `json:"end_offset"`
}

// Compare orders two logs as Raft does: by the epoch of the last record, and then by length.
func (p Position) Compare(other Position) int {
	return cmp.Or(cmp.Compare(p.Epoch, other.Epoch), cmp.Compare(p.End, other.End))
}

// SnapshotID returns the id of a snapshot at this position.
func (p Position) SnapshotID() metadata.SnapshotID {
	return metadata.SnapshotID{EndOffset: p.End, Epoch: p.Epoch}
}

// Replica is a usable log of a partition.
type Replica struct {
	Topic     string        `json:"topic"`
	TopicID   metadata.UUID `json:"topic_id"`
	Partition int32         `json:"partition"`
	// Epoch is the leader epoch of the last record, or -1 if the log has none. For a leader it is the
	// current leader epoch.
	Epoch int32 `json:"epoch"`
	End   int64 `json:"end_offset"`
	// Leads is true if the broker is running and leads the partition, so that End may still grow.
	Leads bool `json:"leads,omitempty"`
}

// Answer is the result of asking one node for its Report.
type Answer struct {
	// Node is negative for a bootstrap address.
	Node    int32
	Address string
	// Report is nil after an error. Running is true if the error proves that a controller runs at the address.
	Report  *Report
	Err     error
	Running bool
}

// ReportOf decodes the result of a DescribeLogs request.
func ReportOf(r kmsg.Response, err error) (*Report, error) {
	if errors.Is(err, peer.ErrUnsupported) {
		return nil, errors.New("it runs Apache Kafka")
	}
	if err != nil {
		return nil, err
	}
	resp := r.(*protocol.DescribeLogsResponse)
	if resp.ErrorCode != 0 {
		return nil, fmt.Errorf("DescribeLogs failed with %s", protocol.ErrorCode(resp.ErrorCode))
	}
	var report Report
	if err := json.Unmarshal(resp.Result, &report); err != nil {
		return nil, err
	}
	return &report, nil
}
