package evidence

import (
	"time"

	"kserver/cluster/metadata"
	"kserver/protocol/operations"
)

// Broker is the evidence about one broker.
type Broker struct {
	timing heartbeatTiming
	// unanswered counts the heartbeats whose responses are waiting for a commit.
	unanswered int
	// published is the metadata offset visible to the broker's requests, from its last heartbeat.
	published int64
	// deposed is the offset of the last change that took a partition's leadership from the broker.
	deposed int64
	// replaced is the incarnation that a newer registration displaced.
	replaced  metadata.UUID
	dirs      Dirs
	timings   timingMeter
	logins    operations.Logins
	session   session
	departure departure
}

// session is the part of a Broker that ends when it is fenced.
type session struct {
	heard      time.Time // of the last heartbeat; zero if there is no session
	seen       time.Time // when another broker last heard from it
	registered time.Time // or the start of this term, if that is later
	// acksOne means that it is in metadata.Lease.AcksOne.
	acksOne bool
	// reported is set by the first heartbeat.
	reported bool
	// awaited means that a plan waits for its next heartbeat.
	awaited bool
	// refuses means that it has refused a connection from the controller since its last heartbeat.
	refuses bool
	// unreachable lists the brokers that it cannot reach, and refusing those that refuse its connections.
	unreachable, refusing []int32
	// handovers holds the partitions that it is to drain.
	handovers map[metadata.PartitionID]*handover
	damage    map[metadata.PartitionID]Damage
	store     *metadata.StoreReport
	// unavailable is as in metadata.BrokerReport.
	unavailable []metadata.PartitionID
	// storeWrites is StoreReport.Writes at the last call of MarkUploads.
	storeWrites int64
}

func (s *session) open() bool { return !s.heard.IsZero() }

// Dirs returns the state of the broker's log directories in its last heartbeat.
func (b *Broker) Dirs() Dirs { return b.dirs }

// Logins returns the report on logins in the last heartbeat.
func (b *Broker) Logins() operations.Logins { return b.logins }

// Unavailable returns the replicas that served nothing at the last heartbeat.
func (b *Broker) Unavailable() []metadata.PartitionID { return b.session.unavailable }

// Damage returns the damaged replicas in the last heartbeat.
func (b *Broker) Damage() map[metadata.PartitionID]Damage { return b.session.damage }

// Store returns the report on the object store in the last heartbeat, or nil.
func (b *Broker) Store() *metadata.StoreReport { return b.session.store }

// Dirs is the state of a broker's log directories.
type Dirs struct {
	Offline       int
	Full, Stalled metadata.DirSet
}

// Impaired reports whether a directory that is online cannot take records.
func (d Dirs) Impaired() bool { return d.Full.Any() || d.Stalled.Any() }

// PartlyStalled reports whether a disk hangs while the rest of the broker works.
func (d Dirs) PartlyStalled() bool { return d.Stalled.Any() && !d.Stalled.All }

// Damage is a broker's last report about a replica.
type Damage struct {
	metadata.DamageReport
	// LastWithheld is the last DamageReport.Withheld that was set.
	LastWithheld *int64
}
