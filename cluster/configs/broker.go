package configs

import (
	"slices"
	"time"

	"kserver/engine"
	"kserver/security/acl"
)

// Broker is the effective configuration of a node: every value typed, checked against its bounds and against the
// others. It is immutable and safe for concurrent use. Fields name the key they come from; durations are a century
// at most.
type Broker struct {
	NodeID    int32  // node.id, or broker.id
	ClusterID string // cluster.id; "" takes the data directory's, or a new one
	Rack      string // broker.rack; "" is none
	Roles     Roles  // process.roles

	// InitialUsers are the first SCRAM users of a new cluster (cluster.initial.scram.users).
	InitialUsers []ScramUser

	Quorum      Quorum
	Replication Replication
	Session     Session

	Network Network
	Storage Storage
	Topics  Topics
	Groups  Groups
	Offsets Offsets
	Txns    Transactions
	Shares  Shares
	Metrics Metrics
	Console Console
	Tokens  Tokens

	Scrub Scrub

	// Authorizer decides who may do what (authorizer.class.name, super.users, allow.everyone.if.no.acl.found); nil where
	// everybody may do everything.
	Authorizer *acl.Authorizer
	Audit      Audit

	// ShutdownTimeout (shutdown.timeout.ms) bounds how long a stop waits for requests in flight.
	ShutdownTimeout time.Duration

	// Notices are sentences for the operator: settings without effect, values overridden.
	Notices []string

	values map[string]value

	// start is the configuration this one was derived from by settings made at run time, nil when there are none;
	// shared and own are those settings (see Live).
	start       *Broker
	shared, own map[string]string
}

// Audit is where logins, refusals and changes are written down.
type Audit struct {
	File     string // audit.log; AuditToLog is the broker's own log, "" nowhere
	MaxBytes int64  // audit.log.max.bytes
}

// AuditToLog is the Audit.File that stands for the broker's own log.
const AuditToLog = "log"

// Network holds what the listeners and connections need.
type Network struct {
	// Listeners are the ones to open for clients and brokers. At least one on a broker, else none.
	Listeners []Listener
	// Advertised are the addresses handed to clients. Port 0 stands for the port its listener gets.
	Advertised []Listener
	// Controller are the listeners to open for requests to the controller: those of
	// controller.listener.names. At least one on a controller that is not the only one.
	Controller []Listener
	// ControllerAddress is where other nodes reach the first of Controller; the zero value without any.
	ControllerAddress Listener
	// InterBroker names the listener brokers use among themselves. It is one of Listeners, "" on a
	// node that is no broker.
	InterBroker string
	// ToController names the listener by which this node reaches controllers: the first of
	// controller.listener.names.
	ToController string
	// Security is how each of Listeners and of Controller is protected, by name. On a node that is no
	// controller it also has the first of controller.listener.names, by which it reaches them.
	Security map[string]Security

	Backend            string        // io.backend: auto, io_uring or epoll
	Sendfile           bool          // sendfile.enable
	EventLoops         int           // num.network.threads
	Workers            int           // num.io.threads: threads for requests that may wait for the disk
	MaxRequestBytes    int           // socket.request.max.bytes
	RequestMemoryBytes int64         // queued.max.request.bytes, resolved: always positive
	IdleTimeout        time.Duration // connections.max.idle.ms; negative never closes
	OutputStallTimeout time.Duration // connection.output.stall.timeout.ms
	InputStallTimeout  time.Duration // connection.input.stall.timeout.ms
	RequestTimeout     time.Duration // connection.request.timeout.ms; negative never closes
	RequestMinRate     int           // connection.request.min.bytes.per.second
	MaxPending         int           // connection.max.pending.requests
	MaxQueuedOutput    int           // connection.max.queued.output.bytes
	SendBufferBytes    int           // socket.send.buffer.bytes; 0 leaves it to the system
	ReceiveBufferBytes int           // socket.receive.buffer.bytes; 0 leaves it to the system
	ListenBacklog      int           // socket.listen.backlog.size
	FetchMaxBytes      int           // fetch.max.bytes
	FetchSessions      int           // max.incremental.fetch.session.cache.slots
	MaxDescribed       int           // max.request.partition.size.limit
	FailedLoginDelay   time.Duration // connection.failed.authentication.delay.ms
	ConnectTimeout     time.Duration // socket.connection.setup.timeout.ms, of connections to other nodes
	ConnectTimeoutMax  time.Duration // socket.connection.setup.timeout.max.ms
	AnswerTimeout      time.Duration // request.timeout.ms: how long another node may take to answer

	Connections ConnectionLimits
}

// Storage holds what the log needs besides the configuration of each topic (see Broker.TopicDefaults).
type Storage struct {
	Dirs                    []string             // log.dirs, or log.dir; at least one
	MetadataDir             string               // metadata.log.dir, spelled as in Dirs if it is one of them; "" if not set
	LostDirs                []string             // lost.log.dirs
	RecoveryThreads         int                  // num.recovery.threads.per.data.dir
	MaxOpenFiles            int                  // log.max.open.files
	JournalBytes            int64                // log.journal.max.bytes; negative is no journal
	StallTimeout            time.Duration        // log.dir.stall.timeout.ms
	ReserveBytes            int64                // log.dir.reserve.bytes; 0 is the default, negative no reserve
	RetentionCheckInterval  time.Duration        // log.retention.check.interval.ms
	RecoveryPointInterval   time.Duration        // log.flush.offset.checkpoint.interval.ms
	Cleaner                 engine.CleanerConfig // log.cleaner.*
	ProducerIDExpiration    time.Duration        // producer.id.expiration.ms
	ProducerIDCheckInterval time.Duration        // producer.id.expiration.check.interval.ms
}

// AllDirs returns every directory that the node uses. The first is the one for the metadata log.
func (s *Storage) AllDirs() []string {
	if s.MetadataDir == "" {
		return s.Dirs
	}
	others := slices.DeleteFunc(slices.Clone(s.Dirs), func(dir string) bool { return dir == s.MetadataDir })
	return append([]string{s.MetadataDir}, others...)
}

// Scrub is how the checksums of all records are compared in the background.
type Scrub struct {
	Interval       time.Duration // log.scrub.interval.ms; negative is never
	BytesPerSecond int64         // log.scrub.io.max.bytes.per.second
}

// Topics holds what topic creation and deletion need.
type Topics struct {
	NumPartitions     int32 // num.partitions
	ReplicationFactor int16 // default.replication.factor
	// Internal has the replication of each of InternalTopics, by name.
	Internal          map[string]InternalReplication
	AutoCreate        bool // auto.create.topics.enable
	Delete            bool // delete.topic.enable
	MinInsyncReplicas int  // min.insync.replicas

	// AutoPartitions and AutoReplicationFactor are what this broker asks for when it creates a topic on first use: the
	// two values above where its own configuration sets them, else -1 for those of the active controller.
	AutoPartitions        int32
	AutoReplicationFactor int16
}

// Groups holds what groups need of the broker. The times of groups that the coordinator assigns to are in GroupTimes.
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

// Offsets holds what __consumer_offsets and committed offsets need.
type Offsets struct {
	Partitions             int32         // offsets.topic.num.partitions
	SegmentBytes           int           // offsets.topic.segment.bytes
	CommitTimeout          time.Duration // offsets.commit.timeout.ms
	Retention              time.Duration // offsets.retention.minutes
	RetentionCheckInterval time.Duration // offsets.retention.check.interval.ms
	MaxMetadataBytes       int           // offset.metadata.max.bytes
}

// Transactions holds what __transaction_state and transactional ids need.
type Transactions struct {
	Partitions     int32         // transaction.state.log.num.partitions
	SegmentBytes   int           // transaction.state.log.segment.bytes
	MaxTimeout     time.Duration // transaction.max.timeout.ms
	IDExpiration   time.Duration // transactional.id.expiration.ms
	AbortInterval  time.Duration // transaction.abort.timed.out.transaction.cleanup.interval.ms
	ExpiryInterval time.Duration // transaction.remove.expired.transaction.cleanup.interval.ms
	Verify         bool          // transaction.partition.verification.enable
	AddWait        time.Duration // add.partitions.to.txn.retry.backoff.max.ms; negative is not at all
}

// Tokens holds what delegation tokens need.
type Tokens struct {
	Secret      string        // delegation.token.secret.key; "" is no tokens
	Lifetime    time.Duration // delegation.token.expiry.time.ms
	MaxLifetime time.Duration // delegation.token.max.lifetime.ms
}

// Metrics holds where the broker's metrics are read, and what clients may push of theirs.
type Metrics struct {
	Listeners         []Listener // metrics.listeners; none, when nobody is to read them
	Partitions        bool       // metrics.partitions: series of single partitions
	TelemetryMaxBytes int        // telemetry.max.bytes
}

// Console holds where web pages are served, and by which names.
type Console struct {
	Listeners []Listener // console.listeners; none, when there is no console
	Hosts     []string   // console.hosts
}

// Value returns the effective value of a broker key as text; ok is false for null and for a key nobody set that
// is not in the table. A secret is "[hidden]".
func (b *Broker) Value(key string) (text string, ok bool) {
	v := b.values[key]
	if v.text == nil {
		return "", false
	}
	return *v.text, true
}

// longest is the longest time in a Broker: a century. So a time can be added to the clock, whatever was configured.
const longest = 100 * 365 * 24 * time.Hour

// millis turns milliseconds into a Duration between -longest and longest.
func millis(ms int64) time.Duration {
	const most = int64(longest / time.Millisecond)
	return time.Duration(max(-most, min(ms, most))) * time.Millisecond
}
