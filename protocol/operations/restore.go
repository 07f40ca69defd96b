package operations

import (
	"encoding/json"
	"time"
)

const (
	// MaxRestoreBytes limits the JSON of a Restore request.
	MaxRestoreBytes = 2 << 20
	// RetentionHold is how long retention.ms does not apply to a topic that was restored with records.
	RetentionHold = 24 * time.Hour
)

// Restore is the request that brings back the metadata that Kafka's APIs cannot set. What the cluster
// has already is kept, so the request may be repeated. An empty request only asks for the result.
type Restore struct {
	Topic *RestoredTopic `json:"topic,omitempty"`
	// Credentials are restored unless their user has a password, for any mechanism.
	Credentials []RestoredUser `json:"credentials,omitempty"`
	// NextProducerID is the lowest producer id that the cluster may hand out from now on.
	NextProducerID int64 `json:"nextProducerId,omitempty"`
	// ReservedSchemaID is the id up to which the schema registry gives no ids from now on, in any context.
	ReservedSchemaID int32 `json:"reservedSchemaId,omitempty"`
	// StoreID makes the store with this id the one that the cluster uses.
	StoreID string `json:"storeId,omitempty"`
	// Rehearsal turns a cluster without topics into one that never writes to the bucket. Such a cluster refuses
	// requests without this field.
	Rehearsal bool `json:"rehearsal,omitempty"`
	// ListTopics asks for Restored.Topics.
	ListTopics bool `json:"listTopics,omitempty"`
	// ValidateOnly checks the request, and changes nothing.
	ValidateOnly bool `json:"validateOnly,omitempty"`
}

// RestoredTopic is a topic whose records are in the bucket.
type RestoredTopic struct {
	Name    string            `json:"name"`
	ID      string            `json:"id"`
	Configs map[string]string `json:"configs,omitempty"`
	// ReplicationFactor is lowered if the cluster has fewer brokers. -1 selects the default.
	ReplicationFactor int16 `json:"replicationFactor"`
	// LeaderEpoch is the first leader epoch of all partitions.
	LeaderEpoch int32 `json:"leaderEpoch"`
	// Ends has, for each partition, the offset after the last restored record.
	Ends []int64 `json:"ends"`
	// Marks has each partition's state in the recovery point, or is nil for a restore of all that the bucket has. Commits has the
	// producers whose open transactions are committed in that point.
	Marks   []Mark  `json:"marks,omitempty"`
	Commits []int64 `json:"commits,omitempty"`
	// CopyOf is the name that the records had, if they are restored under another.
	CopyOf string `json:"copyOf,omitempty"`
	// ReplaceRegistry lets _schemas take the place of the one that the registry of a new cluster has created.
	ReplaceRegistry bool `json:"replaceRegistry,omitempty"`
}

// RestoredUser is a SCRAM credential as the metadata stores it.
type RestoredUser struct {
	Name       string `json:"name"`
	Mechanism  int8   `json:"mechanism"`
	Iterations int32  `json:"iterations"`
	Salt       []byte `json:"salt"`
	StoredKey  []byte `json:"storedKey"`
	ServerKey  []byte `json:"serverKey"`
}

// Restored is the result of Restore.
type Restored struct {
	// Identity is the name under which the cluster owns a bucket.
	Identity string `json:"identity"`
	// Offset is the last offset of the metadata log before the request.
	Offset int64 `json:"offset"`
	// StoreID and Position are the results of those methods of metadata.MetadataImage.
	StoreID  string          `json:"storeId,omitempty"`
	Position json.RawMessage `json:"position,omitempty"`
	// Ends has the offsets up to which the topic of the request was restored before, if it was.
	Ends []int64 `json:"ends,omitempty"`
	// Changes describes how the topic or the user differs from the request.
	Changes []string `json:"changes,omitempty"`
	// Rehearsal is true if the cluster was a rehearsal before the request.
	Rehearsal bool `json:"rehearsal,omitempty"`
	// Topics has the ids of all topics but the internal ones, by name. ACLs do not filter it.
	Topics map[string]string `json:"topics,omitempty"`
	// ConfiguredUsers are the users whose SCRAM passwords are in the controller's configuration.
	ConfiguredUsers []string `json:"configuredUsers,omitempty"`
}

// CheckRestore is the request with which a broker shows what it reads and serves. It changes nothing.
type CheckRestore struct {
	// Store asks for the fingerprint of the object that Probe names, or else of the bucket's owner.
	Store bool   `json:"store,omitempty"`
	Probe string `json:"probe,omitempty"`
	// Partitions asks the broker to read the last restored record of those that it leads.
	Partitions []RestoredPartition `json:"partitions,omitempty"`
}

// RestoredPartition is a partition that must serve its records up to the offset End (exclusive).
type RestoredPartition struct {
	TopicID string `json:"topicId"`
	Index   int32  `json:"index"`
	End     int64  `json:"end"`
}

// RestoreChecked is the result of CheckRestore.
type RestoreChecked struct {
	Fingerprint string `json:"fingerprint,omitempty"`
	// Partitions has an element for each one in the request, which is nil unless the broker leads it.
	Partitions []*PartitionChecked `json:"partitions,omitempty"`
	// ConfiguredUsers are the users whose SCRAM passwords are in the broker's configuration.
	ConfiguredUsers []string `json:"configuredUsers,omitempty"`
}

// PartitionChecked is the state of a restored partition on its leader.
type PartitionChecked struct {
	// LogEnd rises while the leader copies a snapshot.
	LogEnd int64 `json:"logEnd"`
	// Problem is empty if the leader serves the records.
	Problem string `json:"problem,omitempty"`
}
