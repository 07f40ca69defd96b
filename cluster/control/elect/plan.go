package elect

import (
	"time"

	"kserver/cluster/control/evidence"
	"kserver/cluster/metadata"
)

// Plan plans changes to the partitions of one image. It should get at most one intent for each partition.
type Plan struct {
	Image *metadata.MetadataImage

	// Drains and Questions are what the brokers must be asked. Their responses call for a new plan.
	Drains    []evidence.Drain
	Questions map[metadata.PartitionID]evidence.Question
	// Heartbeats holds the brokers whose next heartbeat calls for a new plan.
	Heartbeats map[int32]bool
	// Undecided means that the outcome of a request depends on those responses.
	Undecided bool
	// Lost and Witnesses are explained in departures.go.
	Lost, Witnesses []metadata.ReplicaID

	evidence *evidence.View
	settings Settings
	now      time.Time
	// witnessed holds the partitions whose new leader was in doubt, and says whether a comparison has shown it to be complete.
	witnessed map[metadata.PartitionID]bool
	// Unused holds the partitions of which a comparison has found no trace of any record on any replica.
	Unused map[metadata.PartitionID]bool
}

// NewPlan returns an empty plan. now is on the clock of the evidence.
func NewPlan(image *metadata.MetadataImage, known *evidence.View, settings Settings, now time.Time) *Plan {
	return &Plan{
		Image: image, evidence: known, settings: settings, now: now,
		Questions: map[metadata.PartitionID]evidence.Question{}, Heartbeats: map[int32]bool{}, witnessed: map[metadata.PartitionID]bool{},
		Unused: map[metadata.PartitionID]bool{},
	}
}
