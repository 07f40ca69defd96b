package operations

// Health says whether the cluster needs attention.
type Health struct {
	Healthy bool `json:"healthy"`
	// Problems holds one sentence for each reason why the cluster is not healthy.
	Problems []string `json:"problems,omitzero"`
	// Warnings holds one sentence for each unsafe setting or file of a node, and each risk to the backup.
	// They do not make the cluster unhealthy.
	Warnings []string `json:"warnings,omitzero"`
	// Unchecked holds one sentence for each part of the cluster whose state is unknown, for example
	// because the controllers are Apache Kafka's.
	Unchecked []string `json:"unchecked,omitzero"`
	// Differences has the details of the problems and warnings about nodes that disagree.
	Differences []Difference `json:"differences,omitzero"`

	// An offline partition is also under min ISR and under-replicated.
	Offline         List[Partition] `json:"offline"`
	UnderMinISR     List[Partition] `json:"under_min_isr"`
	UnderReplicated List[Partition] `json:"under_replicated"`
	// UnmetRacks has the details of the warning about leader.preferred.racks.
	UnmetRacks List[UnmetRacks] `json:"unmet_racks,omitzero"`
	// Backup is nil if no broker has an object store, or the status is reduced.
	Backup *Backup `json:"backup,omitempty"`
}

// UnmetRacks is a topic whose leader.preferred.racks cannot be obeyed in full.
type UnmetRacks struct {
	Topic string `json:"topic"`
	// Unknown lists the first racks that no broker has.
	Unknown []string `json:"unknown,omitzero"`
	// Partitions counts those without a replica in the racks.
	Partitions int `json:"partitions"`
}

func (u UnmetRacks) topic() string { return u.Topic }

// Node is a broker, a controller, or both.
type Node struct {
	ID     int32 `json:"id"`
	Broker bool  `json:"broker"`
	Voter  bool  `json:"voter"`
	// Host and Port are a broker's address for the client's listener, or else a controller's address.
	Host string `json:"host,omitempty"`
	Port int32  `json:"port,omitempty"`
	Rack string `json:"rack,omitempty"`
	// Up is true if the node's process is running, as far as the active controller knows.
	Up    bool      `json:"up"`
	State NodeState `json:"state"`
	// AsBroker and AsController are empty if the node does not have that role.
	AsBroker     RoleStatus `json:"as_broker,omitempty"`
	AsController RoleStatus `json:"as_controller,omitempty"`
	// SilentMs is how long ago the active controller last heard from a node that is up, or NeverHeard.
	SilentMs int64 `json:"silent_ms"`
	// OfflineLogDirs counts the failed log directories. StalledLogDir is true while a disk hangs,
	// and FullLogDir while one rejects writes for lack of space.
	OfflineLogDirs int  `json:"offline_log_dirs,omitempty"`
	StalledLogDir  bool `json:"stalled_log_dir,omitempty"`
	FullLogDir     bool `json:"full_log_dir,omitempty"`
	// SlowLogDir and SlowLink are true while a disk or the network link is far slower than those of the other
	// brokers, and during the probation that follows. SlowCPU replaces both if the broker was short of CPU then.
	SlowLogDir bool `json:"slow_log_dir,omitempty"`
	SlowLink   bool `json:"slow_link,omitempty"`
	SlowCPU    bool `json:"slow_cpu,omitempty"`
	// Logins is empty for a node that is down, or runs Kafka.
	Logins Logins `json:"logins,omitzero"`
	// Replicas counts the node's replicas, and Leaders the partitions that it leads.
	Replicas int `json:"replicas"`
	Leaders  int `json:"leaders"`
	// SafeToStop is true if the node may be stopped now. Otherwise StopRisks holds one sentence for each reason.
	SafeToStop bool     `json:"safe_to_stop"`
	StopRisks  []string `json:"stop_risks,omitzero"`
	// StopWarnings holds one sentence for each outage that stopping the node causes even in a healthy
	// cluster, such as that of a partition with one replica. Waiting cannot avoid these outages, so they
	// do not affect SafeToStop.
	StopWarnings []string `json:"stop_warnings,omitzero"`
}

// NeverHeard is the SilentMs of a node that has not contacted the active controller since its election.
const NeverHeard = -1

// RoleStatus says how well a node does the work of a broker or of a controller.
type RoleStatus string

// The values of RoleStatus.
const (
	RoleUp       RoleStatus = "up"
	RoleDown     RoleStatus = "down"
	RoleFenced   RoleStatus = "fenced"   // a broker that runs but does not serve: it is starting, or its disks are full or stalled
	RoleStopping RoleStatus = "stopping" // a broker in controlled shutdown
	RoleLagging  RoleStatus = "lagging"  // a controller that runs but lacks recent metadata
	RoleUnknown  RoleStatus = "unknown"  // a controller whose state nobody has reported
)
