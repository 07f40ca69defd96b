//go:build e2e

package cluster

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/group"
	"kserver/cluster/coordinator/share/state"
	"kserver/cluster/coordinator/txn"
	"kserver/engine"
	"kserver/internal/testkit"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// subject is a new broker with the topic "t", and a connection to it.
type subject struct {
	*Broker
	t    *testing.T
	conn *rawConn
	want string // what the row expects, for settle
}

func newSubject(t *testing.T, settings ...string) *subject {
	b, _ := startNode(t, 1, append([]string{
		"offsets.topic.num.partitions", "1", "transaction.state.log.num.partitions", "1", "share.coordinator.state.topic.num.partitions", "1",
		"io.backend", "epoll", "group.initial.rebalance.delay.ms", "0",
	}, settings...)...)
	s := &subject{Broker: b, t: t, conn: dialRaw(t, b)}
	s.ensure("t")
	return s
}

// subjectWith makes a subject with the settings of a row.
func subjectWith(t *testing.T, settings string) *subject {
	words := strings.Fields(strings.ReplaceAll(settings, "=", " "))
	if len(words)%2 == 0 {
		return newSubject(t, words...)
	}
	s := newSubject(t)
	kind := map[string]kmsg.ConfigResourceType{"topic": kmsg.ConfigResourceTypeTopic, "group": kmsg.ConfigResourceTypeGroupConfig}[words[0]]
	if refusal := alter(t, client(t, s.Broker), kind, words[0][:1], words[1], &words[2]); refusal != "" {
		t.Fatal(refusal)
	}
	return s
}

func (s *subject) ensure(topic string) {
	done := make(chan error, 1)
	s.control.EnsureTopic(topic, func(err error) { done <- err })
	if err := <-done; err != nil {
		s.t.Fatal(err)
	}
}

// settle waits until something that the broker does in the background gives the expected result.
func (s *subject) settle(look func() any) any {
	waitFor(s.t, s.want, func() bool { return fmt.Sprint(look()) == s.want })
	return s.want
}

// exchange sends a request in a version and returns the response.
func exchange[R kmsg.Response](c *rawConn, version int16, req kmsg.Request) R {
	c.t.Helper()
	req.SetVersion(version)
	resp := req.ResponseKind()
	c.send(1, req)
	c.receive(1, resp)
	return resp.(R)
}

// coordinated retries a request until the coordinator of the internal topic has loaded.
func (s *subject) coordinated(topic string, request func() int16) (code protocol.ErrorCode) {
	s.ensure(topic)
	waitFor(s.t, "the coordinator", func() bool {
		code = protocol.ErrorCode(request())
		return code != protocol.CoordinatorLoadInProgress && code != protocol.CoordinatorNotAvailable && code != protocol.NotCoordinator
	})
	return code
}

// formLargeGroup returns the result of a rebalance whose record is larger than a batch, unless it is compressed.
func (s *subject) formLargeGroup() any {
	join := &kmsg.JoinGroupRequest{Group: "large", SessionTimeoutMillis: 60_000, RebalanceTimeoutMillis: 60_000, ProtocolType: "test",
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "p", Metadata: bytes.Repeat([]byte("a.topic,"), 1<<18)}}}
	var joined *kmsg.JoinGroupResponse
	s.coordinated(protocol.ConsumerOffsetsTopic, func() int16 {
		joined = exchange[*kmsg.JoinGroupResponse](s.conn, 3, join)
		return joined.ErrorCode
	})
	req := &kmsg.SyncGroupRequest{Group: join.Group, Generation: joined.Generation, MemberID: joined.MemberID}
	return protocol.ErrorCode(exchange[*kmsg.SyncGroupResponse](s.conn, 1, req).ErrorCode)
}

func (s *subject) initProducer(timeout int32) (resp *kmsg.InitProducerIDResponse, code protocol.ErrorCode) {
	req := &kmsg.InitProducerIDRequest{TransactionalID: new("x"), TransactionTimeoutMillis: timeout, ProducerID: -1, ProducerEpoch: -1}
	code = s.coordinated(txn.TopicName, func() int16 {
		resp = exchange[*kmsg.InitProducerIDResponse](s.conn, 4, req)
		return resp.ErrorCode
	})
	return resp, code
}

// produce appends one batch of n records to "t".
func (s *subject) produce(cfg recordbatch.BuilderConfig, n int) protocol.ErrorCode {
	return s.produceAt(time.Now(), cfg, n)
}

func (s *subject) produceAt(timestamp time.Time, cfg recordbatch.BuilderConfig, n int) protocol.ErrorCode {
	build := recordbatch.NewBuilder(cfg)
	for range n {
		build.Append(timestamp.UnixMilli(), nil, []byte("v"))
	}
	batch, err := build.Build()
	if err != nil {
		s.t.Fatal(err)
	}
	req := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 20_000}
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}
	if cfg.Transactional {
		req.TransactionID = new("x")
	}
	return protocol.ErrorCode(exchange[*kmsg.ProduceResponse](s.conn, 9, req).Topics[0].Partitions[0].ErrorCode)
}

func (s *subject) joinConsumerGroup(member string, assignor *string) protocol.ErrorCode {
	req := &kmsg.ConsumerGroupHeartbeatRequest{
		Group: "g", MemberID: member, RebalanceTimeoutMillis: 60_000, SubscribedTopicNames: []string{"t"}, ServerAssignor: assignor,
		Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}
	return s.coordinated(group.TopicName, func() int16 { return exchange[*kmsg.ConsumerGroupHeartbeatResponse](s.conn, 1, req).ErrorCode })
}

// shareFetcher returns a function by which a member of the share group "g" fetches "t" from its beginning.
func (s *subject) shareFetcher(member string) func(change func(*kmsg.ShareFetchRequest)) *kmsg.ShareFetchResponse {
	id, epoch, conn := s.topic(s.t, "t").ID, int32(0), dialRaw(s.t, s.Broker)
	beginShareGroup(s.t, s.Broker, id)
	return func(change func(*kmsg.ShareFetchRequest)) *kmsg.ShareFetchResponse {
		req := &kmsg.ShareFetchRequest{
			GroupID: new("g"), MemberID: &member, ShareSessionEpoch: epoch, MaxWaitMillis: 15_000,
			MaxBytes: 1 << 20, MaxRecords: 500, BatchSize: 500,
			Topics: []kmsg.ShareFetchRequestTopic{{TopicID: id, Partitions: []kmsg.ShareFetchRequestTopicPartition{{}}}},
		}
		if epoch++; change != nil {
			change(req)
		}
		return exchange[*kmsg.ShareFetchResponse](conn, 2, req)
	}
}

// acknowledging adds an acknowledgement of the first record to a share fetch.
func acknowledging(kind int8) func(*kmsg.ShareFetchRequest) {
	return func(req *kmsg.ShareFetchRequest) {
		p := &req.Topics[0].Partitions[0]
		p.AcknowledgementBatches = []kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{{AcknowledgeTypes: []int8{kind}}}
	}
}

// acquired returns the range of offsets that a share fetch acquired.
func acquired(resp *kmsg.ShareFetchResponse) string {
	if len(resp.Topics) == 0 || len(resp.Topics[0].Partitions[0].AcquiredRecords) == 0 {
		return "nothing"
	}
	ranges := resp.Topics[0].Partitions[0].AcquiredRecords
	return fmt.Sprint(ranges[0].FirstOffset, "-", ranges[len(ranges)-1].LastOffset)
}

func segmentBytesOf(topic string) func(*subject) any {
	return func(s *subject) any {
		s.ensure(topic)
		return s.topic(s.t, topic).Configs["segment.bytes"]
	}
}

// segmentsJustBeforeRoll counts the segments of "t" after two records that are a millisecond less than segment.ms apart.
func segmentsJustBeforeRoll(s *subject) any {
	alter(s.t, client(s.t, s.Broker), kmsg.ConfigResourceTypeTopic, "t", "segment.ms", new("3600000"))
	now := time.Now()
	s.produceAt(now.Add(time.Millisecond-time.Hour), recordbatch.BuilderConfig{}, 1)
	s.produceAt(now, recordbatch.BuilderConfig{}, 1)
	log, _ := s.logs.Log(engine.TopicPartition{Topic: "t"})
	return len(log.Segments())
}

// acceptedForGroup probes whether a group may have a setting.
func acceptedForGroup(key, value string) func(*subject) any {
	return func(s *subject) any {
		return alter(s.t, client(s.t, s.Broker), kmsg.ConfigResourceTypeGroupConfig, "g", key, &value) == ""
	}
}

func shareLockMillis(s *subject) any {
	s.produce(recordbatch.BuilderConfig{}, 1)
	return s.shareFetcher("a")(nil).AcquisitionLockTimeoutMillis
}

func firstShareFetch(s *subject) any {
	for range 3 {
		s.produce(recordbatch.BuilderConfig{}, 50)
	}
	return acquired(s.shareFetcher("a")(nil))
}

// afterTwoReleases returns what a member acquires after it has released the first record twice and a
// second record has arrived.
func afterTwoReleases(s *subject) any {
	const release = 2
	s.produce(recordbatch.BuilderConfig{}, 1)
	fetch := s.shareFetcher("a")
	fetch(nil)
	for _, more := range []bool{false, true} {
		fetch(func(req *kmsg.ShareFetchRequest) {
			acknowledging(release)(req)
			req.MaxBytes, req.MaxRecords, req.MaxWaitMillis = 0, 0, 0
		})
		if !more {
			fetch(nil)
		}
	}
	s.produce(recordbatch.BuilderConfig{}, 1)
	return acquired(fetch(nil))
}

// TestSettingsChangeBehaviour runs each probe on a broker without the settings and on one with them. A setting after
// the word "topic" is for the topic "t", and one after "group" for the group "g".
func TestSettingsChangeBehaviour(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		settings      string
		without, with any
		probe         func(*subject) any
	}{
		{"offsets.topic.segment.bytes=2000000", 104857600, 2000000, segmentBytesOf(group.TopicName)},
		{"transaction.state.log.segment.bytes=2000000", 104857600, 2000000, segmentBytesOf(txn.TopicName)},
		{"share.coordinator.state.topic.segment.bytes=2000000", 104857600, 2000000, segmentBytesOf(state.TopicName)},
		{"log.roll.jitter.hours=1", 1, 2, segmentsJustBeforeRoll},
		{"log.roll.jitter.ms=3600000", 1, 2, segmentsJustBeforeRoll},
		{"topic segment.jitter.ms=3600000", 1, 2, segmentsJustBeforeRoll},
		{"share.coordinator.state.topic.prune.interval.ms=10", false, true, func(s *subject) any {
			id := s.topic(s.t, "t").ID
			beginShareGroup(s.t, s.Broker, id)
			s.shareClient.Initialize(state.Key{Group: "g", Topic: id}, 2, 0, func(*protocol.Error) {}) // replaces the first record
			log, _ := s.logs.Log(engine.TopicPartition{Topic: state.TopicName})
			return s.settle(func() any { return log.LogStartOffset() > 0 })
		}},
		{"telemetry.max.bytes=2000", 1048576, 2000, func(s *subject) any {
			alter(s.t, client(s.t, s.Broker), kmsg.ConfigResourceTypeClientMetrics, "all", "metrics", new("*"))
			return exchange[*kmsg.GetTelemetrySubscriptionsResponse](s.conn, 0, &kmsg.GetTelemetrySubscriptionsRequest{}).TelemetryMaxBytes
		}},
		{"max.incremental.fetch.session.cache.slots=0", true, false, func(s *subject) any {
			req := &kmsg.FetchRequest{ReplicaID: -1}
			req.Topics = []kmsg.FetchRequestTopic{{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{{}}}}
			return exchange[*kmsg.FetchResponse](s.conn, 11, req).SessionID != 0
		}},
		{"log.flush.offset.checkpoint.interval.ms=10", false, true, func(s *subject) any {
			s.produce(recordbatch.BuilderConfig{}, 3)
			return s.settle(func() any {
				text, _ := os.ReadFile(filepath.Join(s.cfg.Broker.Storage.Dirs[0], "recovery-point-offset-checkpoint"))
				return strings.Contains(string(text), "\nt 0 ")
			})
		}},

		{"offsets.topic.compression.codec=4", protocol.UnknownServerError, protocol.None, (*subject).formLargeGroup},
		{"transaction.max.timeout.ms=1000", protocol.None, protocol.InvalidTransactionTimeout, func(s *subject) any {
			_, code := s.initProducer(2000)
			return code
		}},
		{"transactional.id.expiration.ms=1 transaction.remove.expired.transaction.cleanup.interval.ms=10", 1, 0, func(s *subject) any {
			s.initProducer(60_000)
			return s.settle(func() any {
				return len(exchange[*kmsg.ListTransactionsResponse](s.conn, 0, kmsg.NewPtrListTransactionsRequest()).TransactionStates)
			})
		}},
		{"transaction.partition.verification.enable=false", protocol.InvalidTxnState, protocol.None, func(s *subject) any {
			resp, _ := s.initProducer(60_000)
			return s.produce(recordbatch.BuilderConfig{Producer: &recordbatch.Producer{ID: resp.ProducerID}, Transactional: true}, 1)
		}},
		{"producer.id.expiration.ms=1 producer.id.expiration.check.interval.ms=10", 1, 0, func(s *subject) any {
			s.produce(recordbatch.BuilderConfig{Producer: &recordbatch.Producer{ID: 7}}, 1)
			req := &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: "t", Partitions: []int32{0}}}}
			return s.settle(func() any {
				return len(exchange[*kmsg.DescribeProducersResponse](s.conn, 0, req).Topics[0].Partitions[0].ActiveProducers)
			})
		}},

		{"group.coordinator.rebalance.protocols=classic", true, false, func(s *subject) any {
			keys := exchange[*kmsg.ApiVersionsResponse](s.conn, 0, &kmsg.ApiVersionsRequest{}).ApiKeys
			return slices.ContainsFunc(keys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == int16(kmsg.ConsumerGroupHeartbeat) })
		}},
		{"group.consumer.assignors=range", protocol.None, protocol.UnsupportedAssignor, func(s *subject) any {
			return s.joinConsumerGroup("a", new("uniform"))
		}},
		{"group.consumer.max.size=1", protocol.None, protocol.GroupMaxSizeReached, func(s *subject) any {
			s.joinConsumerGroup("a", nil)
			return s.joinConsumerGroup("b", nil)
		}},
		{"group.consumer.migration.policy=disabled", protocol.None, protocol.InconsistentGroupProtocol, func(s *subject) any {
			s.joinConsumerGroup("a", nil)
			subscription := kmsg.ConsumerMemberMetadata{Topics: []string{"t"}}
			return protocol.ErrorCode(exchange[*kmsg.JoinGroupResponse](s.conn, 3, &kmsg.JoinGroupRequest{
				Group: "g", SessionTimeoutMillis: 45_000, RebalanceTimeoutMillis: 45_000, ProtocolType: "consumer",
				Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}},
			}).ErrorCode)
		}},

		{"group.share.max.size=1", protocol.None, protocol.GroupMaxSizeReached, func(s *subject) (code any) {
			for _, member := range []string{"a", "b"} {
				req := &kmsg.ShareGroupHeartbeatRequest{GroupID: "g", MemberID: member, SubscribedTopicNames: []string{"t"}}
				code = s.coordinated(group.TopicName, func() int16 { return exchange[*kmsg.ShareGroupHeartbeatResponse](s.conn, 1, req).ErrorCode })
			}
			return code
		}},
		{"group.share.max.share.sessions=1", protocol.None, protocol.ShareSessionLimitReached, func(s *subject) any {
			a, b, atOnce := s.shareFetcher("a"), s.shareFetcher("b"), func(req *kmsg.ShareFetchRequest) { req.MaxWaitMillis = 0 }
			a(atOnce)
			return protocol.ErrorCode(b(atOnce).ErrorCode)
		}},
		{"group.share.min.delivery.count.limit=4", true, false, acceptedForGroup("share.delivery.count.limit", "3")},
		{"group.share.max.delivery.count.limit=6", true, false, acceptedForGroup("share.delivery.count.limit", "7")},
		{"group.share.min.partition.max.record.locks=200", true, false, acceptedForGroup("share.partition.max.record.locks", "199")},
		{"group.share.max.partition.max.record.locks=3000", true, false, acceptedForGroup("share.partition.max.record.locks", "3001")},
		{"group.share.min.record.lock.duration.ms=20000", true, false, acceptedForGroup("share.record.lock.duration.ms", "19999")},
		{"group.share.max.record.lock.duration.ms=40000", true, false, acceptedForGroup("share.record.lock.duration.ms", "40001")},
		{"group.share.record.lock.duration.ms=20000", 30000, 20000, shareLockMillis},
		{"group share.record.lock.duration.ms=20000", 30000, 20000, shareLockMillis},
		{"group.share.partition.max.record.locks=100", "0-149", "0-99", firstShareFetch},
		{"group share.partition.max.record.locks=100", "0-149", "0-99", firstShareFetch},
		{"group.share.delivery.count.limit=2", "0-1", "1-1", afterTwoReleases},
		{"group share.delivery.count.limit=2", "0-1", "1-1", afterTwoReleases},
		{"group share.isolation.level=read_committed", "0-1", "0-0", func(s *subject) any {
			s.produce(recordbatch.BuilderConfig{}, 1)
			appendTxn(s.t, s.Broker, "t", 7, 0, false, "open")
			waitFor(s.t, "the high watermark", func() bool { return s.latestOffset(-1, 0) == 2 })
			return acquired(s.shareFetcher("a")(nil))
		}},
		{"group share.renew.acknowledge.enable=false", protocol.None, protocol.InvalidRecordState, func(s *subject) any {
			const renew = 4
			s.produce(recordbatch.BuilderConfig{}, 1)
			fetch := s.shareFetcher("a")
			fetch(nil)
			return protocol.ErrorCode(fetch(func(req *kmsg.ShareFetchRequest) {
				acknowledging(renew)(req)
				req.IsRenewAck, req.MaxBytes, req.MaxRecords, req.MaxWaitMillis = true, 0, 0, 0
			}).Topics[0].Partitions[0].AcknowledgeErrorCode)
		}},
	} {
		t.Run(test.settings, func(t *testing.T) {
			for settings, want := range map[string]any{"": test.without, test.settings: test.with} {
				s := subjectWith(t, settings)
				s.want = fmt.Sprint(want)
				if got := fmt.Sprint(test.probe(s)); got != s.want {
					t.Errorf("with the settings %q: %s, want %s", settings, got, s.want)
				}
			}
		})
	}
}

// TestAuditLogMaxBytes: a full audit log is rotated.
func TestAuditLogMaxBytes(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "audit")
	s := newSubject(t, "audit.log", path, "audit.log.max.bytes", "4096")
	cl := client(t, s.Broker)
	for i := range 40 {
		alter(t, cl, kmsg.ConfigResourceTypeGroupConfig, fmt.Sprint("g", i), "share.auto.offset.reset", new("earliest"))
	}
	waitFor(t, "the earlier file", func() bool {
		_, err := os.Stat(path + ".1")
		return err == nil
	})
}

// TestAutoCreationUsesBrokerDefaults: an auto-created topic gets num.partitions and
// default.replication.factor from the broker that received the request if that broker sets them, and
// otherwise from the controller.
func TestAutoCreationUsesBrokerDefaults(t *testing.T) {
	t.Parallel()
	asController, asBroker := dedicatedSettings(t)
	startNode(t, 1, append(asController, "num.partitions", "2", "default.replication.factor", "1")...)
	plain, _ := startNode(t, 2, asBroker...)
	own, _ := startNode(t, 3, append(asBroker, "num.partitions", "3", "default.replication.factor", "2")...)
	for b, want := range map[*Broker]string{plain: "2 x 1", own: "3 x 2"} {
		name := fmt.Sprint("t", b.cfg.Broker.NodeID)
		req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}, AllowAutoTopicCreation: true}
		exchange[*kmsg.MetadataResponse](dialRaw(t, b), 9, req)
		waitFor(t, name, func() bool {
			_, ok := b.image().Topic(name)
			return ok
		})
		partitions := b.topic(t, name).Partitions
		if got := fmt.Sprint(len(partitions), " x ", len(partitions[0].Replicas)); got != want {
			t.Errorf("%s has %s partitions and replicas, want %s", name, got, want)
		}
	}
}

func TestRefusedAutoCreationsAreLoggedOnce(t *testing.T) {
	t.Parallel()
	log := new(testkit.Log)
	b := start(t, Config{Logger: logger(t, 1, log)}, "log.dirs", t.TempDir(), "default.replication.factor", "2")
	stopLater(t, b)
	for i := range 20 {
		req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new(fmt.Sprint("t", i))}}, AllowAutoTopicCreation: true}
		exchange[*kmsg.MetadataResponse](dialRaw(t, b), 9, req)
	}
	if n := strings.Count(log.String(), "cannot create a topic"); n != 1 {
		t.Errorf("%d warnings:\n%s", n, log)
	}
}

func TestAnySessionTimeout(t *testing.T) {
	t.Parallel()
	b := startBroker(t, "epoll", t.TempDir(), "group.min.session.timeout.ms", "0", "offsets.topic.replication.factor", "1")
	stopLater(t, b)
	cl := client(t, b)
	req := &kmsg.JoinGroupRequest{
		Group: "g", SessionTimeoutMillis: 1, RebalanceTimeoutMillis: 1,
		ProtocolType: "p", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "n"}},
	}
	if resp, err := req.RequestWith(testContext(t), cl); err != nil || protocol.ErrorCode(resp.ErrorCode) != protocol.MemberIDRequired {
		t.Errorf("%+v, %v", resp, err)
	}
}

// TestControlledShutdownSetting: only with controlled.shutdown.enable does a broker tell the controller that it stops.
func TestControlledShutdownSetting(t *testing.T) {
	t.Parallel()
	asController, asBroker := dedicatedSettings(t)
	silently := append(slices.Clip(asBroker), "controlled.shutdown.enable", "false")
	controller, _ := startNode(t, 1, asController...)
	startNode(t, 2, silently...) // a node that the others can hand over to
	_, stopSilently := startNode(t, 3, silently...)
	_, stop := startNode(t, 4, asBroker...)
	told := func(id int32) bool {
		b, _ := controller.image().Broker(id)
		return b.InControlledShutdown
	}
	stop()
	waitFor(t, "the controlled shutdown", func() bool { return told(4) })
	if stopSilently(); told(3) {
		t.Error("the broker without controlled shutdown has told the controller")
	}
}

// TestControllerMechanism: a broker authenticates to the controller with
// sasl.mechanism.controller.protocol, not with the first mechanism that it has a password for.
func TestControllerMechanism(t *testing.T) {
	t.Parallel()
	const prefix, module = "listener.name.controller.", "org.apache.kafka.common.security."
	asController, asBroker := dedicatedSettings(t)
	shared := []string{
		"listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
		prefix + "scram-sha-512.sasl.jaas.config", module + `scram.ScramLoginModule required username="node" password="p";`,
	}
	startNode(t, 1, slices.Concat(asController, shared, []string{"sasl.enabled.mechanisms", "SCRAM-SHA-512"})...)
	broker, _ := startNode(t, 2, slices.Concat(asBroker, shared, []string{
		prefix + "plain.sasl.jaas.config", module + `plain.PlainLoginModule required username="node" password="p";`,
		"sasl.mechanism.controller.protocol", "SCRAM-SHA-512",
	})...)
	if _, err := kadm.NewClient(client(t, broker, kgo.RequestRetries(0))).ListBrokers(testContext(t)); err != nil {
		t.Error(err)
	}
}

func TestFirstRetention(t *testing.T) {
	t.Parallel()
	for settings, want := range map[string]time.Duration{
		"log.retention.check.interval.ms 300000":                          30 * time.Second,
		"log.retention.check.interval.ms 100":                             100 * time.Millisecond,
		"log.retention.check.interval.ms 100 log.initial.task.delay.ms 0": time.Millisecond,
		"log.initial.task.delay.ms 3600000":                               time.Hour,
	} {
		b, _ := startNode(t, 1, strings.Fields(settings)...)
		if got := b.cfg.Broker.Storage.FirstRetentionDelay; got != want {
			t.Errorf("%s: %v, want %v", settings, got, want)
		}
	}
}
