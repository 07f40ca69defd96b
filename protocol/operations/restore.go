package operations

// MaxRestoreBytes limits the JSON of a Restore request.
const MaxRestoreBytes = 512 << 10

// Restore is the request that brings back the metadata that Kafka's APIs cannot set. What the cluster
// has already is kept, so the request may be repeated. An empty request only asks for the result.
type Restore struct {
	Topic *RestoredTopic `json:"topic,omitempty"`
	User  *RestoredUser  `json:"user,omitempty"`
	// NextProducerID is the lowest producer id that the cluster may hand out from now on.
	NextProducerID int64 `json:"nextProducerId,omitempty"`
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
	// Ends has, for each partition, the offset after the last record in the bucket.
	Ends []int64 `json:"ends"`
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
	// Changes describes how the topic or the user differs from the request.
	Changes []string `json:"changes,omitempty"`
}
