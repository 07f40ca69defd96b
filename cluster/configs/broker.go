package configs

import (
	"os"
	"path/filepath"
	"slices"
	"time"

	"kserver/engine"
	"kserver/protocol/recordbatch"
	"kserver/security/acl"
)

// Broker is the effective configuration of a node. Every value is typed, and validated on its own
// and against the other values. A Broker is immutable and safe for concurrent use. Field comments
// name the key. Durations are capped at a century.
type Broker struct {
	NodeID    int32  // node.id, or broker.id
	ClusterID string // cluster.id; if "", the id in the log directories, or a new one
	Rack      string // broker.rack; "" is none
	Roles     Roles  // process.roles

	// InitialUsers are the first SCRAM users of a new cluster (cluster.initial.scram.users).
	InitialUsers []ScramUser
	// InitialRelease is the Kafka release whose feature levels a new cluster gets (cluster.initial.release.version).
	InitialRelease string
	// LinkDir holds the client properties files of cluster links (cluster.link.config.dir).
	LinkDir string

	Quorum      Quorum
	Replication Replication
	Session     Session
	Balancer    Balancer

	Network Network
	Storage Storage
	Remote  Remote
	Topics  Topics
	Groups  Groups
	Offsets Offsets
	Txns    Transactions
	Shares  Shares
	Metrics Metrics
	Tokens  Tokens

	Console  Console
	Registry Registry

	Scrub Scrub

	// Authorizer checks requests against the ACLs (authorizer.class.name, super.users,
	// allow.everyone.if.no.acl.found). Nil allows every request.
	Authorizer *acl.Authorizer
	// SuperUsers (super.users) is also set without an authorizer: they may read the secrets for a recovery.
	SuperUsers []acl.Principal
	Audit      Audit

	// ShutdownTimeout (shutdown.timeout.ms) limits how long a shutdown waits for requests in flight.
	ShutdownTimeout time.Duration

	// Notices are messages for the operator about settings that have no effect or were overridden.
	Notices []string

	values map[string]value

	// start is the static configuration from which this one was derived, or nil if there are no
	// dynamic settings. shared and own are the cluster-wide and per-broker dynamic settings (see
	// Live).
	start       *Broker
	shared, own map[string]string
	suspended   map[string]string // per-broker settings that a lost secret leaves without effect; they are not in own
}

// Audit configures the audit log of logins, denied requests and changes.
type Audit struct {
	File     string // audit.log; AuditToLog selects the broker's own log, "" disables auditing
	MaxBytes int64  // audit.log.max.bytes
}

// AuditToLog is the value of Audit.File that selects the broker's own log.
const AuditToLog = "log"

// Network holds the settings of listeners and connections.
type Network struct {
	// Listeners are the listeners for clients and brokers. A broker has at least one; other nodes
	// have none.
	Listeners []Listener
	// Advertised are the addresses sent to clients. Port 0 means the port that the listener is bound to.
	Advertised []Listener
	// Controller are the listeners in controller.listener.names. A controller has at least one,
	// unless it is the only controller.
	Controller []Listener
	// ControllerAddress is the advertised address of the first Controller listener, or zero if
	// there is none.
	ControllerAddress Listener
	// InterBroker is the name of the inter-broker listener, one of Listeners. It is "" on a
	// dedicated controller.
	InterBroker string
	// ToController is the name of the listener that this node uses to connect to controllers: the first
	// name in controller.listener.names.
	ToController string
	// Security holds the security settings of Listeners and Controller, by listener name. On a
	// broker-only node it also has an entry for ToController. ConsoleListener and RegistryListener
	// have an entry if they use HTTPS.
	Security map[string]Security

	Backend            string        // io.backend: auto, io_uring or epoll
	Sendfile           bool          // sendfile.enable
	EventLoops         int           // num.network.threads
	Workers            int           // num.io.threads: threads for requests that may wait for the disk
	MaxRequestBytes    int           // socket.request.max.bytes
	RequestMemoryBytes int64         // queued.max.request.bytes, resolved: always positive
	IdleTimeout        time.Duration // connections.max.idle.ms; negative disables the timeout
	OutputStallTimeout time.Duration // connection.output.stall.timeout.ms
	InputStallTimeout  time.Duration // connection.input.stall.timeout.ms
	RequestTimeout     time.Duration // connection.request.timeout.ms; negative disables the timeout
	RequestMinRate     int           // connection.request.min.bytes.per.second
	MaxPending         int           // connection.max.pending.requests
	MaxQueuedOutput    int           // connection.max.queued.output.bytes
	SendBufferBytes    int           // socket.send.buffer.bytes; 0 uses the OS default
	SendBufferMaxRTT   time.Duration // SendBufferBytes applies only to peers this near; 0, to all peers, if the key is set
	ReceiveBufferBytes int           // socket.receive.buffer.bytes; 0 uses the OS default
	ListenBacklog      int           // socket.listen.backlog.size
	FetchMaxBytes      int           // fetch.max.bytes
	FetchSessions      int           // max.incremental.fetch.session.cache.slots
	MaxDescribed       int           // max.request.partition.size.limit
	FailedLoginDelay   time.Duration // connection.failed.authentication.delay.ms
	ConnectTimeout     time.Duration // socket.connection.setup.timeout.ms, of connections to other nodes
	ConnectTimeoutMax  time.Duration // socket.connection.setup.timeout.max.ms
	AnswerTimeout      time.Duration // request.timeout.ms, for requests to other nodes

	Connections ConnectionLimits
}

// Storage holds the log settings that are not per topic (for those, see ResolveTopic).
type Storage struct {
	Dirs                    []string             // log.dirs, or log.dir; at least one
	MetadataDir             string               // metadata.log.dir, spelled as in Dirs if it is one of them; "" if not set
	LostDirs                []string             // lost.log.dirs
	Cordoned                []string             // cordoned.log.dirs, spelled as in Dirs
	MoveRate                int64                // replica.alter.log.dirs.io.max.bytes.per.second
	RecoveryThreads         int                  // num.recovery.threads.per.data.dir
	MaxOpenFiles            int                  // log.max.open.files; 0 follows the limit of open files
	PaceColdReads           bool                 // log.cold.read.pacing.enable
	JournalBytes            int64                // log.journal.max.bytes; negative disables the journal
	JournalDir              string               // log.journal.dir; "" if not set
	StallTimeout            time.Duration        // log.dir.stall.timeout.ms
	ReserveBytes            int64                // log.dir.reserve.bytes; 0 selects the default, negative disables the reserve
	RetentionCheckInterval  time.Duration        // log.retention.check.interval.ms
	FirstRetentionDelay     time.Duration        // log.initial.task.delay.ms; positive
	RecoveryPointInterval   time.Duration        // log.flush.offset.checkpoint.interval.ms
	Cleaner                 engine.CleanerConfig // log.cleaner.*
	ProducerIDExpiration    time.Duration        // producer.id.expiration.ms
	MaxProducers            int                  // producer.state.max.entries; 0 selects the default
	ProducerIDCheckInterval time.Duration        // producer.id.expiration.check.interval.ms
}

// IsolatesDirs reports whether a log directory may hang while the others stay in service.
func (s *Storage) IsolatesDirs() bool { return len(s.Dirs) > 1 && s.StallTimeout > 0 }

// AllDirs returns every directory that the node uses, beginning with the directory for the metadata log.
func (s *Storage) AllDirs() []string {
	if s.MetadataDir == "" {
		return s.Dirs
	}
	others := slices.DeleteFunc(slices.Clone(s.Dirs), func(dir string) bool { return dir == s.MetadataDir })
	return append([]string{s.MetadataDir}, others...)
}

// Scrub configures the background verification of record checksums.
type Scrub struct {
	Interval       time.Duration // log.scrub.interval.ms; negative disables scrubbing
	BytesPerSecond int64         // log.scrub.io.max.bytes.per.second
}

// Topics holds the settings for topic creation and deletion.
type Topics struct {
	NumPartitions     int32 // num.partitions
	ReplicationFactor int16 // default.replication.factor
	FactorSet         bool  // as in InternalReplication
	// Internal holds the replication settings of each topic in InternalTopics, by topic name.
	Internal          map[string]InternalReplication
	AutoCreate        bool // auto.create.topics.enable
	Delete            bool // delete.topic.enable
	MinInsyncReplicas int  // min.insync.replicas; 0 if it is not set

	// AutoPartitions and AutoReplicationFactor are what this broker requests when it auto-creates a
	// topic: NumPartitions and ReplicationFactor if they are set explicitly, or else -1 for the
	// defaults of the active controller.
	AutoPartitions        int32
	AutoReplicationFactor int16
}

// Groups holds the settings of the group coordinator. For the timeouts of groups with server-side
// assignment, see GroupTimes.
type Groups struct {
	MinSessionTimeout     time.Duration // group.min.session.timeout.ms
	MaxSessionTimeout     time.Duration // group.max.session.timeout.ms
	InitialRebalanceDelay time.Duration // group.initial.rebalance.delay.ms
	MaxSize               int           // group.max.size
	Loaders               int           // group.coordinator.threads: partitions loaded at the same time
	Protocols             []string      // group.coordinator.rebalance.protocols

	ConsumerMaxSize         int           // group.consumer.max.size
	StreamsMaxSize          int           // group.streams.max.size
	ConsumerAssignors       []string      // group.consumer.assignors, the default first
	ConsumerPatternInterval time.Duration // group.consumer.regex.refresh.interval.ms
	ConsumerMigration       string        // group.consumer.migration.policy, in lower case
}

// Offsets holds the settings of __consumer_offsets and of committed offsets.
type Offsets struct {
	Partitions             int32             // offsets.topic.num.partitions
	SegmentBytes           int               // offsets.topic.segment.bytes
	CommitTimeout          time.Duration     // offsets.commit.timeout.ms
	Retention              time.Duration     // offsets.retention.minutes
	KeepsUsable            bool              // that key is not set, so an offset stays while it can be used
	RetentionCheckInterval time.Duration     // offsets.retention.check.interval.ms
	MaxMetadataBytes       int               // offset.metadata.max.bytes
	Codec                  recordbatch.Codec // offsets.topic.compression.codec
	// MaxBytes is group.coordinator.max.bytes, resolved. MaxGrowthBytes is twice that or twice its default, whichever is more.
	MaxBytes, MaxGrowthBytes int64
}

// Transactions holds the settings of __transaction_state and of transactional ids.
type Transactions struct {
	Partitions     int32         // transaction.state.log.num.partitions
	SegmentBytes   int           // transaction.state.log.segment.bytes
	MaxTimeout     time.Duration // transaction.max.timeout.ms
	IDExpiration   time.Duration // transactional.id.expiration.ms
	AbortInterval  time.Duration // transaction.abort.timed.out.transaction.cleanup.interval.ms
	ExpiryInterval time.Duration // transaction.remove.expired.transaction.cleanup.interval.ms
	Verify         bool          // transaction.partition.verification.enable
	AddWait        time.Duration // add.partitions.to.txn.retry.backoff.max.ms; negative means no wait
}

// Tokens holds the settings of delegation tokens.
type Tokens struct {
	Secret      string        // delegation.token.secret.key; "" disables tokens
	Lifetime    time.Duration // delegation.token.expiry.time.ms
	MaxLifetime time.Duration // delegation.token.max.lifetime.ms
}

// Metrics holds the settings of the metrics endpoint and of client telemetry.
type Metrics struct {
	Listeners         []Listener // metrics.listeners; empty disables the endpoint
	Partitions        bool       // metrics.partitions: export per-partition series
	ProfilesSocket    string     // profiles.socket; empty disables the profiles
	TelemetryMaxBytes int        // telemetry.max.bytes
	// Open is true if everyone may read the metrics. Otherwise a scraper on another machine needs Logins, and Describe on the cluster.
	Open   bool
	Logins Logins
}

// Value returns the effective value of a broker key as text. ok is false for null, and for a key
// that is neither set nor in the table. A secret is returned as "[hidden]".
func (b *Broker) Value(key string) (text string, ok bool) {
	v := b.values[key]
	if v.text == nil {
		return "", false
	}
	return *v.text, true
}

// longest caps every duration in a Broker at a century, so that adding one to a time cannot overflow.
const longest = 100 * 365 * 24 * time.Hour

// millis turns milliseconds into a Duration between -longest and longest.
func millis(ms int64) time.Duration {
	const most = int64(longest / time.Millisecond)
	return time.Duration(max(-most, min(ms, most))) * time.Millisecond
}

// HoldsData reports whether a node has run on these directories before. One of them suffices, because a disk may be new or have failed.
func (s *Storage) HoldsData() bool {
	return slices.ContainsFunc(s.AllDirs(), func(dir string) bool {
		_, err := os.Stat(filepath.Join(dir, engine.MetaPropertiesFile))
		return err == nil
	})
}
