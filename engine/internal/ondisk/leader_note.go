package ondisk

// LeaderNote is the note that this broker has led an under-replicated partition.
type LeaderNote struct {
	TopicID        []byte `json:"topicId"`
	Partition      int32  `json:"partition"`
	LeaderEpoch    int32  `json:"leaderEpoch"`
	PartitionEpoch int32  `json:"partitionEpoch"`
	// MetadataOffset is the last metadata record that the leader had applied, or 0 if that is unknown.
	MetadataOffset int64 `json:"metadataOffset"`
	// End is an offset that the log had reached by then. Nothing above it was committed together with a replica outside the ISR.
	End int64 `json:"end"`
	// Sent is the end of the records that were sent since then to brokers that count as down, or 0.
	Sent int64 `json:"sent,omitempty"`
	// ReplicatedTo is the high watermark when all replicas were last in sync, or 0 if that is unknown.
	ReplicatedTo int64 `json:"replicatedTo,omitempty"`
	// Sole means that the leader was the only member of the ISR.
	Sole bool `json:"-"`
}
