package operations

// Backup says what a restore from the cluster's bucket would lack.
type Backup struct {
	// RecoveryPoint is nil if no broker has reported it.
	RecoveryPoint *RecoveryPoint `json:"recovery_point,omitempty"`
	// Unprotected lists the topics whose new records do not reach the bucket.
	Unprotected List[UnprotectedTopic] `json:"unprotected"`
	// Each lag is the age of the oldest change that the bucket lacks: of tiered topics, compacted topics, group
	// offsets and the metadata. They leave out the brokers in Unreported.
	RecordsLagMs   int64 `json:"records_lag_ms"`
	SnapshotsLagMs int64 `json:"snapshots_lag_ms"`
	OffsetsLagMs   int64 `json:"offsets_lag_ms"`
	MetadataLagMs  int64 `json:"metadata_lag_ms"` // LagUnknown if no broker has reported
	// Unreported lists the brokers that are down or have no store.
	Unreported []int32        `json:"unreported,omitempty"`
	Problems   []StoreProblem `json:"problems,omitempty"`
	// Refused counts the partitions that are not uploaded, because their logs lack records that the bucket has.
	Refused int `json:"refused,omitempty"`
}

// LagUnknown stands for a lag that no broker has reported.
const LagUnknown = -1

// UnprotectedTopic is a topic that a restore brings back without its recent records.
type UnprotectedTopic struct {
	Topic string `json:"topic"`
	// Chosen is true if the topic's own settings switch tiering or uploads off.
	Chosen bool `json:"chosen"`
}

func (t UnprotectedTopic) topic() string { return t.Topic }

// StoreProblem says why a broker does not write to the object store.
type StoreProblem struct {
	Broker int32  `json:"broker"`
	Text   string `json:"text"`
	// Misplaced is true if only an operator can end the problem.
	Misplaced bool `json:"misplaced"`
}
