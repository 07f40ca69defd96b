package planner

import "slices"

// Cluster is the input of Plan. If two choices are equally good, the order of the lists decides.
type Cluster struct {
	Brokers    []Broker
	Partitions []Partition
}

// Broker is a broker that has replicas or may get some.
type Broker struct {
	ID    int32
	Rack  string // empty for none
	State State
	// Dirs holds the log directories that are online. It is empty if they are unknown; every replica then fits.
	Dirs []Dir
}

// Dir is a log directory. A replica needs its space in one of them.
type Dir struct {
	// Capacity is the disk space for replicas in bytes. Used is the part that is in use, including the bytes
	// that replicas have yet to copy. Leaving is the part of Used that will be free without another move.
	Capacity, Used, Leaving int64
	// Closed directories get no new replicas.
	Closed bool
}

// UnknownDir stands for a log directory that is not in Broker.Dirs.
const UnknownDir = -1

// State says whether a broker gets new replicas and keeps its old ones.
type State int8

const (
	// Closed brokers keep their replicas and get no new ones: they are restarting, in maintenance or
	// cordoned. A broker that is not listed is closed and has no rack.
	Closed State = iota
	// Active brokers share the load.
	Active
	// Draining brokers lose all their replicas, because an operator said so.
	Draining
	// Gone brokers have been down for so long that their replicas are created again on other brokers.
	Gone
)

// Partition is one partition of the cluster.
type Partition struct {
	Topic string
	// Replicas starts with the preferred leader, unless LeaderRacks passes it over. For a partition that is Moving, it is the target.
	Replicas []int32
	// Dirs is parallel to Replicas, and holds indexes into Broker.Dirs. If it is nil, they are all 0.
	Dirs []int
	// Bytes is the size of one replica, or 0 if it is unknown.
	Bytes int64
	// Peak is a larger size that the replica had lately and will reach again, or 0. Bytes are evened out by
	// it, because retention and compaction make sizes rise and fall. The first three goals need space only for Bytes.
	Peak int64
	// InSync is the size of the ISR, or 0 if the partition has no leader that can be copied.
	InSync int
	// OutOfSync lists the Replicas that are not in the ISR. A move completes only when MinISR of its replicas are.
	OutOfSync []int32
	MinISR    int
	// Lost lists the Replicas whose log directories have been offline for so long that they are created again.
	Lost []int32
	// Moving is true while a reassignment is in progress. The partition then gets no other move.
	Moving bool
	Pin    Pin
	// LeaderRacks is leader.preferred.racks. If there are replicas in these racks, the first of them is the preferred leader.
	LeaderRacks []string
	// Held is true if the leader was chosen by its traffic. It then moves only for the first four goals,
	// and the last goal is given up.
	Held bool
}

// Pin restricts the reasons for which a partition moves.
type Pin int8

const (
	// Free partitions move for any reason.
	Free Pin = iota
	// Pinned partitions only leave brokers that are gone or draining, and disks that are lost or full.
	Pinned
	// Excluded partitions only leave brokers that are draining.
	Excluded
	// Displaced partitions are pinned, but have had to leave the brokers that were chosen for them. They also
	// move to spread over the racks.
	Displaced
)

// Options tunes Plan.
type Options struct {
	// EvacuateOnly plans only the moves of the first goal.
	EvacuateOnly bool
	// SpreadTopics copies replicas until each topic is spread evenly.
	SpreadTopics bool
	// MaxDiskPercent is the disk use up to which a log directory gets replicas. One that is five points above
	// it gives replicas away. 0 means no limit but the capacity.
	MaxDiskPercent int
	// TolerancePercent is the acceptable difference between the bytes of two brokers, in percent of the
	// mean. A difference up to ToleranceBytes is always acceptable. If TolerancePercent is 0, bytes are not
	// evened out: use that while sizes are missing.
	TolerancePercent int
	ToleranceBytes   int64
}

// Result is the output of Plan. For a balanced cluster it is empty.
type Result struct {
	// Moves can start now. The most urgent come first, and no partition appears twice.
	Moves []Move
	// Later forecasts the moves that follow when Moves and the moves in progress have completed. It is only
	// for display, and may name a partition several times.
	Later []Move
	// Stuck lists the partitions that must leave a broker, a lost disk or a rack, and cannot move.
	Stuck []Stuck
}

// Any reports whether one of Moves and Later satisfies f.
func (r *Result) Any(f func(Move) bool) bool {
	return slices.ContainsFunc(r.Moves, f) || slices.ContainsFunc(r.Later, f)
}

// Move replaces replicas of a partition or, if it has no Copies, only reorders them.
type Move struct {
	// Partition is an index into Cluster.Partitions.
	Partition int
	From, To  []int32
	// Copies lists the replicas that the move creates. If the only one is on a broker of From, it replaces that
	// broker's replica on a lost disk, and To equals From.
	Copies []Copy
	Reason Reason
	// Paired is true if this move helps only together with the next one. Start both or neither.
	Paired bool
}

// Copy is a new replica. Dir is an index into Broker.Dirs, or UnknownDir.
type Copy struct {
	Broker int32
	Dir    int
}

// Reason says why a partition moves.
type Reason string

// The reasons for a move, in the order of the goals.
const (
	BrokerGone     Reason = "a broker is gone"
	DiskLost       Reason = "a disk has failed"
	BrokerDraining Reason = "a broker is draining"
	OutOfSpace     Reason = "a disk is full"
	SpreadRacks    Reason = "spread over racks"
	DiskFull       Reason = "a disk is too full"
	SpreadTopic    Reason = "spread the topic"
	EvenReplicas   Reason = "even out replicas"
	EvenBytes      Reason = "even out bytes"
	EvenLeaders    Reason = "even out leaders"
	PreferRacks    Reason = "list the leader in a preferred rack first"
)

// Stuck is a partition whose replica on Broker must move but cannot.
type Stuck struct {
	// Partition is an index into Cluster.Partitions.
	Partition int
	Broker    int32
	Reason    Reason
	Obstacle  Obstacle
}

// Obstacle says why a partition cannot move.
type Obstacle string

// The obstacles.
const (
	NoLeader   Obstacle = "the partition has no leader to copy from, or a damaged one"
	NoBroker   Obstacle = "every other available broker already has a replica of the partition"
	NoSpace    Obstacle = "no suitable broker has enough disk space"
	IsExcluded Obstacle = "the topic is excluded from balancing"
	IsPinned   Obstacle = "the partition is pinned"
	NoRack     Obstacle = "some brokers have no broker.rack"
	IsClosed   Obstacle = "a broker that the move needs is down, in maintenance or cordoned"
)
