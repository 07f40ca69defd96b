package configs

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"kserver/engine"
	"kserver/internal/machine"
	"kserver/protocol/recordbatch"
)

const (
	// leastRequestMemory is the minimum that queued.max.request.bytes=-1 resolves to: enough for some
	// large requests and many small ones.
	leastRequestMemory = 128 << 20
	// requestMemoryPerLoop lets one worker for each event loop validate a large compressed batch: that is
	// estimated at 16 MiB, and such tasks may use half of the request memory.
	requestMemoryPerLoop = 32 << 20
)

const keyOffsetsCodec = "offsets.topic.compression.codec"

// machineMemory is machine.Memory. Tests replace it.
var machineMemory = machine.Memory

// defaultGroupMemory resolves group.coordinator.max.bytes=0.
func defaultGroupMemory() int64 {
	memory, _ := machineMemory()
	return memory / 8
}

// defaultRequestMemory resolves queued.max.request.bytes=-1. The result grows with the event loops, up
// to an eighth of the usable memory: a container may see many cores and have little memory.
func defaultRequestMemory(n *Network, memory int64) int64 {
	return max(leastRequestMemory, int64(n.MaxRequestBytes)/4*5, min(int64(n.EventLoops)*requestMemoryPerLoop, memory/8))
}

// build creates the typed configuration and checks the values against each other. The result must
// not be used if there are problems.
func (p *parser) build() *Broker {
	if len(p.problems) > 0 {
		// A refused or malformed value has no entry. Use the default, so that the other checks can run.
		p.fillDefaults()
	}
	b := &Broker{values: p.values, LinkDir: p.text(LinkDirKey)}
	p.buildIdentity(b)
	p.buildNetwork(&b.Network)
	p.buildCluster(b)
	p.buildListeners(b)
	p.buildStorage(&b.Storage)
	p.placeMetadata(&b.Storage, b.Roles)
	p.placeJournal(&b.Storage)
	if err := b.Storage.checkCordoned(p.list(CordonedDirsKey), nil); err != nil {
		p.fail(CordonedDirsKey, err.Error(), "list only directories of log.dirs, or * for all")
	}
	p.buildRemote(b)
	p.buildTopics(b)
	b.bind()
	p.buildMetrics(&b.Metrics, &b.Network)
	b.SuperUsers = p.buildSuperUsers()
	b.Authorizer = p.buildAuthorizer(b.SuperUsers)
	p.checkGroups(b)
	p.buildHTTP(b)
	b.Audit = Audit{File: p.text("audit.log"), MaxBytes: p.long("audit.log.max.bytes")}
	p.checkRelations()
	if brokerFlush.check(b.staticFlush()) != nil {
		p.fail(brokerFlush.caching, fmt.Sprintf("contradicts %s=%d", brokerFlush.messages, p.long(brokerFlush.messages)),
			"delete one of them")
	}
	b.ClusterID = p.text("cluster.id")
	b.Scrub = Scrub{Interval: p.duration("log.scrub.interval.ms"), BytesPerSecond: p.long("log.scrub.io.max.bytes.per.second")}
	b.Tokens = Tokens{
		Secret: p.text("delegation.token.secret.key"), Lifetime: p.duration("delegation.token.expiry.time.ms"),
		MaxLifetime: p.duration("delegation.token.max.lifetime.ms"),
	}
	b.ShutdownTimeout = p.duration("shutdown.timeout.ms")
	return b
}

func (p *parser) duration(key string) time.Duration { return millis(p.long(key)) }

func (p *parser) buildIdentity(b *Broker) {
	node := p.long("node.id")
	if broker := p.long("broker.id"); p.isSet("broker.id") && broker != node {
		p.fail("broker.id", fmt.Sprintf("differs from node.id=%d", node), "set node.id only, to 0 or higher")
	}
	b.NodeID = int32(node)
	b.Rack = p.text("broker.rack")
	roles := p.list("process.roles")
	b.Roles = Roles{Broker: slices.Contains(roles, "broker"), Controller: slices.Contains(roles, "controller")}
}

func (p *parser) buildNetwork(n *Network) {
	*n = Network{
		Backend:            p.text("io.backend"),
		Sendfile:           p.boolean("sendfile.enable"),
		EventLoops:         p.integer("num.network.threads"),
		MaxRequestBytes:    p.integer("socket.request.max.bytes"),
		RequestMemoryBytes: p.long("queued.max.request.bytes"),
		IdleTimeout:        p.duration("connections.max.idle.ms"),
		OutputStallTimeout: p.duration("connection.output.stall.timeout.ms"),
		InputStallTimeout:  p.duration("connection.input.stall.timeout.ms"),
		RequestTimeout:     cmp.Or(p.duration("connection.request.timeout.ms"), -1),
		RequestMinRate:     p.integer("connection.request.min.bytes.per.second"),
		MaxPending:         p.integer("connection.max.pending.requests"),
		MaxQueuedOutput:    p.integer("connection.max.queued.output.bytes"),
		SendBufferBytes:    max(0, p.integer("socket.send.buffer.bytes")),
		ReceiveBufferBytes: max(0, p.integer("socket.receive.buffer.bytes")),
		ListenBacklog:      p.integer("socket.listen.backlog.size"),
		FetchMaxBytes:      p.integer("fetch.max.bytes"),
		FetchSessions:      p.integer("max.incremental.fetch.session.cache.slots"),
		MaxDescribed:       p.integer("max.request.partition.size.limit"),
		FailedLoginDelay:   p.duration("connection.failed.authentication.delay.ms"),
		ConnectTimeout:     p.duration("socket.connection.setup.timeout.ms"),
		ConnectTimeoutMax:  p.duration("socket.connection.setup.timeout.max.ms"),
		AnswerTimeout:      p.duration("request.timeout.ms"),
	}
	if !p.isSet("socket.send.buffer.bytes") {
		n.SendBufferMaxRTT = 250 * time.Microsecond // up to here, the default size allows 16 Gbit/s
	}
	if limits, key, err := connectionLimits(p.values); err != nil {
		p.fail(key, err.Error(), "correct it")
	} else {
		n.Connections = limits
	}
	if n.RequestMemoryBytes <= 0 {
		memory, _ := machine.Memory()
		n.RequestMemoryBytes = defaultRequestMemory(n, memory)
	} else if n.RequestMemoryBytes < int64(n.MaxRequestBytes) {
		p.fail("queued.max.request.bytes", fmt.Sprintf("is less than socket.request.max.bytes=%d, so the largest request could never be read", n.MaxRequestBytes),
			"raise it, or lower socket.request.max.bytes")
	}
	if n.EventLoops > maxEventLoops {
		p.fail("num.network.threads", fmt.Sprintf("is more than %d event loops", maxEventLoops), "use at most one per core")
	}
	if p.integer(workerThreads) > maxWorkers {
		p.fail(workerThreads, fmt.Sprintf("is more than %d threads", maxWorkers), "lower it")
	}
}

// maxNewPartitions is the maximum number of partitions of a new topic. A request writes at most
// 10,000 metadata records: one per partition, and some for the topic and its settings.
const maxNewPartitions = 9_990

// Limits that kserver adds where Kafka has none.
const (
	maxEventLoops = 256
	maxWorkers    = 1024
)

func (p *parser) buildStorage(s *Storage) {
	*s = Storage{
		Dirs:                    p.list("log.dirs"),
		LostDirs:                p.list("lost.log.dirs"),
		RecoveryThreads:         min(64, p.integer("num.recovery.threads.per.data.dir")),
		MaxOpenFiles:            p.integer("log.max.open.files"),
		PaceColdReads:           p.boolean("log.cold.read.pacing.enable"),
		RetentionCheckInterval:  p.duration("log.retention.check.interval.ms"),
		FirstRetentionDelay:     max(p.duration("log.initial.task.delay.ms"), time.Millisecond),
		RecoveryPointInterval:   p.duration("log.flush.offset.checkpoint.interval.ms"),
		MaxProducers:            p.integer("producer.state.max.entries"),
		ProducerIDCheckInterval: p.duration("producer.id.expiration.check.interval.ms"),
	}
	if !p.isSet("log.initial.task.delay.ms") {
		s.FirstRetentionDelay = min(s.FirstRetentionDelay, s.RetentionCheckInterval)
	}
	if s.MaxOpenFiles > 0 && s.MaxOpenFiles < 16 {
		p.fail("log.max.open.files", "must be 0 or at least 16", "")
	}
	var key string
	var err error
	if s.Cleaner, key, err = cleanerConfig(p.values); err != nil {
		p.fail(key, err.Error(), "choose another value, or delete the key")
	}
	s.StallTimeout = p.duration("log.dir.stall.timeout.ms")
	if s.JournalBytes = p.long("log.journal.max.bytes"); s.JournalBytes == 0 {
		s.JournalBytes = -1
	}
	switch reserve := p.long("log.dir.reserve.bytes"); reserve {
	case 0:
		s.ReserveBytes = -1
	case -1: // the engine's default
	default:
		s.ReserveBytes = reserve
	}
	if s.Dirs == nil {
		s.Dirs = p.list("log.dir")
	}
}

// placeJournal reads log.journal.dir.
func (p *parser) placeJournal(s *Storage) {
	const key = "log.journal.dir"
	if s.JournalDir = p.text(key); s.JournalDir == "" {
		return
	}
	inside := func(dir string) bool { return strings.HasPrefix(resolve(s.JournalDir)+"/", resolve(dir)+"/") }
	if slices.ContainsFunc(s.AllDirs(), inside) {
		p.fail(key, "it is in a log directory", "name a directory on another device, or delete the key")
	}
	if s.JournalBytes < engine.MinJournalBytes {
		p.fail(key, "log.journal.max.bytes disables the journal", "delete one of the keys")
	}
}

// placeMetadata reads metadata.log.dir. A dedicated controller that sets it needs no other directory.
func (p *parser) placeMetadata(s *Storage, roles Roles) {
	dir := p.text("metadata.log.dir")
	if dir == "" {
		return
	}
	if !roles.Broker && !p.isSet("log.dirs") && !p.isSet("log.dir") {
		s.Dirs = []string{dir}
	}
	if i := slices.IndexFunc(s.Dirs, func(other string) bool { return sameDir(dir, other) }); i >= 0 {
		dir = s.Dirs[i]
	}
	s.MetadataDir = dir
}

// sameDir reports whether two paths name one directory, which need not exist yet.
func sameDir(a, b string) bool { return resolve(a) == resolve(b) }

// resolve makes a path absolute, and follows the symbolic links in the part of it that exists.
func resolve(path string) string {
	if whole, err := filepath.Abs(path); err == nil {
		path = whole
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		return target
	}
	if parent := filepath.Dir(path); parent != path {
		return filepath.Join(resolve(parent), filepath.Base(path))
	}
	return path
}

func (p *parser) buildTopics(b *Broker) {
	b.Topics = Topics{
		NumPartitions:     int32(p.long("num.partitions")),
		ReplicationFactor: int16(min(p.long("default.replication.factor"), 1<<15-1)),
		FactorSet:         p.isSet("default.replication.factor"),
		AutoCreate:        p.boolean("auto.create.topics.enable"),
		Delete:            p.boolean("delete.topic.enable"),

		Internal: p.internalReplication(),

		AutoPartitions: -1, AutoReplicationFactor: -1,
	}
	if p.isSet("num.partitions") {
		b.Topics.AutoPartitions = b.Topics.NumPartitions
	}
	if b.Topics.FactorSet {
		b.Topics.AutoReplicationFactor = b.Topics.ReplicationFactor
	}
	p.checkNewTopics(b)
	b.Groups = Groups{
		MinSessionTimeout:     p.duration("group.min.session.timeout.ms"),
		MaxSessionTimeout:     p.duration("group.max.session.timeout.ms"),
		InitialRebalanceDelay: p.duration("group.initial.rebalance.delay.ms"),
		MaxSize:               p.integer("group.max.size"),
		Loaders:               p.integer("group.coordinator.threads"),
		Protocols:             p.list("group.coordinator.rebalance.protocols"),

		ConsumerMaxSize:         p.integer("group.consumer.max.size"),
		StreamsMaxSize:          p.integer("group.streams.max.size"),
		ConsumerAssignors:       p.consumerAssignors(),
		ConsumerPatternInterval: p.duration("group.consumer.regex.refresh.interval.ms"),
		ConsumerMigration:       strings.ToLower(p.text("group.consumer.migration.policy")),
	}
	b.Offsets = Offsets{
		Partitions:             int32(p.long("offsets.topic.num.partitions")),
		SegmentBytes:           p.integer("offsets.topic.segment.bytes"),
		CommitTimeout:          p.duration("offsets.commit.timeout.ms"),
		Retention:              millis(scale(p.long("offsets.retention.minutes"), minute)),
		KeepsUsable:            b.values[OffsetsRetention].setting.Layer == FromDefault,
		RetentionCheckInterval: p.duration("offsets.retention.check.interval.ms"),
		MaxMetadataBytes:       p.integer("offset.metadata.max.bytes"),
		Codec:                  recordbatch.Codec(p.long(keyOffsetsCodec)),
		MaxBytes:               cmp.Or(p.long("group.coordinator.max.bytes"), defaultGroupMemory()),
	}
	b.Offsets.MaxGrowthBytes = scale(max(b.Offsets.MaxBytes, defaultGroupMemory()), 2)
	b.Txns = Transactions{
		Partitions:     int32(p.long("transaction.state.log.num.partitions")),
		SegmentBytes:   p.integer("transaction.state.log.segment.bytes"),
		MaxTimeout:     p.duration("transaction.max.timeout.ms"),
		IDExpiration:   p.duration("transactional.id.expiration.ms"),
		AbortInterval:  p.duration("transaction.abort.timed.out.transaction.cleanup.interval.ms"),
		ExpiryInterval: p.duration("transaction.remove.expired.transaction.cleanup.interval.ms"),
		AddWait:        cmp.Or(p.duration("add.partitions.to.txn.retry.backoff.max.ms"), -1),
	}
	p.checkInternalTopic("offsets.topic")
	p.checkInternalTopic("transaction.state.log")
	b.Shares = p.buildShares()
}

// consumerAssignors returns the short names of group.consumer.assignors, which may also name Kafka's classes.
func (p *parser) consumerAssignors() (names []string) {
	const key, classes = "group.consumer.assignors", "org.apache.kafka.coordinator.group.assignor."
	for _, name := range p.list(key) {
		switch name {
		case "uniform", classes + "UniformAssignor":
			names = append(names, "uniform")
		case "range", classes + "RangeAssignor":
			names = append(names, "range")
		default:
			p.fail(key, fmt.Sprintf("names %q, but only uniform and range are supported", name), "delete it; kserver cannot load Java classes")
		}
	}
	return once(names)
}

// checkInternalTopic rejects settings with which an internal topic cannot be created.
func (p *parser) checkInternalTopic(prefix string) {
	if key, least := prefix+".segment.bytes", int64(1<<20); p.long(key) < least {
		p.fail(key, fmt.Sprintf("is less than %d, the minimum segment.bytes of a topic", least), "raise it")
	}
	if key := prefix + ".num.partitions"; p.long(key) > maxNewPartitions {
		p.fail(key, fmt.Sprintf("is more than %d, the maximum partition count of a new topic", maxNewPartitions), "lower it")
	}
}

// ampleSocketBuffer is the size from which a fixed socket buffer gets no notice. Kafka's sample server.properties sets 100 KiB.
const ampleSocketBuffer = 1 << 20

// checkNewTopics adds notices for defaults with which no topic can be created. They are not errors:
// Kafka also starts with them, and they are harmless if every request gives explicit values.
func (p *parser) checkNewTopics(b *Broker) {
	alone := b.Roles.Broker && b.Roles.Controller && len(b.Quorum.Voters) < 2 && len(b.Quorum.Others) == 0
	if n := b.Topics.ReplicationFactor; n > 1 && b.Topics.FactorSet && alone {
		p.notices = append(p.notices, fmt.Sprintf("default.replication.factor=%d: a single broker holds only one replica per partition, so topic creation fails unless the request sets replication factor 1; set it to 1", n))
	}
	if n := b.Topics.NumPartitions; n > maxNewPartitions {
		p.notices = append(p.notices, fmt.Sprintf("num.partitions=%d: a new topic can have at most %d partitions, so topic creation fails unless the request asks for fewer; lower it", n, maxNewPartitions))
	}
}

// checkRelations performs the checks that Kafka's KafkaConfig makes beyond the range of each key,
// for the keys that kserver supports.
func (p *parser) checkRelations() {
	for _, key := range []string{"log.retention.ms", "log.retention.minutes", "log.retention.hours"} {
		if v, ok := p.values[key].parsed.(int64); ok && v == 0 {
			p.fail(key, "must be -1 (unlimited) or at least 1", "correct it")
		}
	}
	for _, key := range []string{"default.replication.factor", "group.max.session.timeout.ms", "log.flush.offset.checkpoint.interval.ms"} {
		if p.long(key) < 1 {
			p.fail(key, "must be at least 1", "correct it")
		}
	}
	for _, key := range []string{"group.initial.rebalance.delay.ms", "group.min.session.timeout.ms", "offset.metadata.max.bytes"} {
		if p.long(key) < 0 {
			p.fail(key, "must be at least 0", "correct it")
		}
	}
	if codec := p.long(keyOffsetsCodec); codec < 0 || codec > int64(recordbatch.CodecZstd) {
		p.fail(keyOffsetsCodec, "is no codec", "use 0 for none, 1 for gzip, 2 for snappy, 3 for lz4, or 4 for zstd")
	}
	for _, pair := range [][2]string{
		{"group.min.session.timeout.ms", "group.max.session.timeout.ms"},
		{"group.streams.min.task.offset.interval.ms", "group.streams.task.offset.interval.ms"},
		{"group.streams.num.warmup.replicas", "group.streams.max.warmup.replicas"},
		{"replica.fetch.wait.max.ms", "replica.socket.timeout.ms"},
		{"replica.fetch.wait.max.ms", "replica.lag.time.max.ms"},
	} {
		switch least, most := p.long(pair[0]), p.long(pair[1]); {
		case least <= most:
		case p.isSet(pair[0]):
			p.fail(pair[0], fmt.Sprintf("is more than %s=%d", pair[1], most), "lower it, or raise the other setting")
		default:
			p.fail(pair[1], fmt.Sprintf("is less than %s=%d", pair[0], least), "raise it, or lower the other setting")
		}
	}
	if key := "group." + keyRackAwareTags; hasDuplicates(p.values[key].setting.Value) {
		p.fail(key, "has a tag twice", "list each tag once")
	}
	if p.long("connections.max.idle.ms") == 0 {
		p.fail("connections.max.idle.ms", "would close every connection at once", "set a timeout, or -1 to keep idle connections open")
	}
	for _, key := range []string{"socket.send.buffer.bytes", "socket.receive.buffer.bytes"} {
		if v := p.long(key); v < -1 || v == 0 {
			p.fail(key, "must be -1 or at least 1", "-1 uses the OS default")
		} else if p.isSet(key) && v > 0 && v < ampleSocketBuffer {
			p.notices = append(p.notices, fmt.Sprintf("%s=%d turns off the kernel's tuning of the buffer, and limits a connection "+
				"with a round trip of 2 ms to about %.3g MB/s: remove the setting", key, v, float64(v)/2e3))
		}
	}
	if dirs := p.list("log.dirs"); slices.Contains(dirs, "") {
		p.fail("log.dirs", "has an empty item", "separate directories by single commas")
	}
}
