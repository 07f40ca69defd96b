package sim

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"kserver/cluster/configs"
)

const (
	clientListener, controllerListener = "PLAINTEXT", "CONTROLLER"
	clientPort, controllerPort         = 9092, 9093
	dataDir                            = "/data"
	hostPrefix                         = "node"
)

// tuning holds the settings that differ between the nodes of a cluster.
type tuning struct {
	timeouts
	// Unsynced selects Kafka's default flush setting: the broker acknowledges records before it syncs them.
	Unsynced bool
}

// drawTuning chooses random settings for a node. The heartbeat interval is short enough for the
// session timeout of any controller.
func (w *world) drawTuning(r role) tuning {
	t := tuning{timeouts: pick(w, w.shape.Timeouts...), Unsynced: r.broker() && w.chance(w.shape.Unsynced)}
	for _, other := range w.shape.Timeouts {
		t.Heartbeat = min(t.Heartbeat, other.Heartbeat)
	}
	return t
}

// settings are the lines of a node's configuration file.
type settings []configs.Setting

func (s *settings) set(value any, keys ...string) {
	for _, key := range keys {
		*s = append(*s, configs.FlagSetting(key, fmt.Sprint(value)))
	}
}

func (m *machine) host() string { return fmt.Sprint(hostPrefix, m.id) }

// config is the configuration for the next start of the node.
func (m *machine) config() *configs.Broker {
	var s settings
	m.setIdentity(&s)
	m.w.shape.setCommon(&s)
	if m.tuning.Session != defaultTimeouts.Session { // only the default yields to other evidence
		s.set(m.tuning.Session, "broker.session.timeout.ms")
	}
	s.set(m.tuning.Heartbeat, "broker.heartbeat.interval.ms")
	s.set(m.tuning.Election, "controller.quorum.election.timeout.ms")
	s.set(m.tuning.ReplicaLag, "replica.lag.time.max.ms")
	if m.tuning.Unsynced {
		s.set(int64(math.MaxInt64), "log.flush.interval.messages")
	}
	cfg, err := configs.ParseBroker(slices.Concat(s, m.w.overrides, m.overrides)...)
	if err != nil {
		m.w.failf("node %d rejects its configuration: %w", m.id, err)
	} else {
		cfg.Remote.CacheBytes = 64 << 10 // below the key's minimum, so that the small chunks of a simulation are evicted
	}
	return cfg
}

// setIdentity adds the node's id, roles and listeners, and the settings that locate the controllers.
func (m *machine) setIdentity(s *settings) {
	s.set(m.id, "node.id")
	s.set(m.role, "process.roles")
	s.set(strings.Join(m.dirs(), ","), "log.dirs")
	if len(m.lost) > 0 {
		s.set(strings.Join(m.lost, ","), "lost.log.dirs")
	}
	var listeners []string
	if m.role.broker() {
		listeners = append(listeners, fmt.Sprintf("%s://%s:%d", clientListener, m.host(), clientPort))
		if rack := m.rack(); rack != "" {
			s.set(rack, "broker.rack")
		}
	}
	if m.role.controller() {
		listeners = append(listeners, fmt.Sprintf("%s://%s:%d", controllerListener, m.host(), controllerPort))
	}
	s.set(strings.Join(listeners, ","), "listeners")

	var voters, addresses []string
	for _, c := range m.w.withRole(controllerRole) {
		address := fmt.Sprintf("%s:%d", c.host(), controllerPort)
		voters, addresses = append(voters, fmt.Sprint(c.id, "@", address)), append(addresses, address)
	}
	if m.w.dynamicQuorum {
		s.set(strings.Join(addresses, ","), "controller.quorum.bootstrap.servers")
	} else {
		s.set(strings.Join(voters, ","), "controller.quorum.voters")
	}
}

// setCommon adds the settings that are equal on all nodes.
func (sh *shape) setCommon(s *settings) {
	s.set(partitions, "num.partitions", "offsets.topic.num.partitions", "transaction.state.log.num.partitions",
		"share.coordinator.state.topic.num.partitions")
	if sh.Replicas > 0 {
		s.set(sh.Replicas, "default.replication.factor", "offsets.topic.replication.factor", "transaction.state.log.replication.factor",
			"share.coordinator.state.topic.replication.factor")
		s.set(sh.MinISR, "min.insync.replicas", "transaction.state.log.min.isr", "share.coordinator.state.topic.min.isr")
	}
	s.set(sessionTimeout.Milliseconds(), "group.consumer.session.timeout.ms", "group.consumer.min.session.timeout.ms",
		"group.share.session.timeout.ms", "group.share.min.session.timeout.ms",
		"group.streams.session.timeout.ms", "group.streams.min.session.timeout.ms")
	s.set(500, "group.initial.rebalance.delay.ms", "group.streams.initial.rebalance.delay.ms")
	s.set(5000, "group.share.record.lock.duration.ms", "group.share.min.record.lock.duration.ms")
	s.set(10, "group.share.delivery.count.limit")
	s.set(stallTimeout.Milliseconds(), "log.dir.stall.timeout.ms")
	s.set(sh.Latency == 0, "replica.slow.exclusion.enable") // as the manual advises for distant sites
	s.set(sh.Fetchers, "num.replica.fetchers")
	s.set(sh.JournalBytes, "log.journal.max.bytes")
	if sh.JournalBytes > 0 && sh.JournalAway {
		s.set(journalDir, "log.journal.dir")
	}
	s.set(sh.TxnCheckMs, "transaction.abort.timed.out.transaction.cleanup.interval.ms")
	s.set(sh.Balances, "balancer.enable")
	s.set(balancerDelay.Milliseconds(), "balancer.delay.ms")
	s.set(healDelay.Milliseconds(), "balancer.heal.delay.ms")
	s.set(sh.MaxMoves, "balancer.max.moves.per.broker")
	if sh.Incidents {
		s.set(reserveBytes, "log.dir.reserve.bytes")
		s.set(1000, "log.segment.delete.delay.ms")
		s.set(bulkBytes, "replica.fetch.max.bytes", "replica.fetch.response.max.bytes")
		s.set(moveRate, "replica.move.throttled.rate")
	}
	if sh.Authorizer {
		s.set("org.apache.kafka.metadata.authorizer.StandardAuthorizer", "authorizer.class.name")
		s.set(fmt.Sprintf("User:%s;User:%s", clientUser, controllerUser), "super.users")
		s.set(sh.AllowEveryone, "allow.everyone.if.no.acl.found")
	}
	if sh.Compacts {
		s.set(3000, "log.roll.ms")
		s.set(1000, "log.cleaner.backoff.ms", "log.cleaner.delete.retention.ms", "log.segment.delete.delay.ms")
		s.set(0.01, "log.cleaner.min.cleanable.ratio")
		s.set(2<<20, "log.cleaner.dedupe.buffer.size")
		s.set(64<<10, "log.cleaner.io.buffer.size")
	}
	if sh.Tiered {
		s.set("file:///store", configs.RemoteURL) // the nodes get world.store in its place
		s.set(500, "remote.log.manager.task.interval.ms", "log.initial.task.delay.ms")
		s.set(2000, "remote.log.upload.max.delay.ms")
		s.set(5000, "remote.log.backup.interval.ms", "remote.log.delete.grace.ms")
		s.set(backupRetention.Milliseconds(), configs.BackupRetention)
		s.set(2, "remote.log.manager.copier.thread.pool.size", "remote.log.reader.threads")
	}
	if sh.Tiered || sh.Snapshots {
		s.set(2000, "log.retention.check.interval.ms")
	}
	if sh.Snapshots {
		s.set(2000, "metadata.log.segment.ms")
		s.set(2000, "metadata.log.max.record.bytes.between.snapshots")
		s.set(0, "metadata.max.retention.bytes")
	}
}
