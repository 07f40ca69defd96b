package interop

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/interop/broker"
	"kserver/interop/tools"
)

// linkName is the name of a test's link.
const linkName = "prod"

// site is the source or the target of a link. It has the clients and checks of a cluster that is migrated.
type site struct {
	migration
	printed []byte // by the link commands
}

// siteAt connects to running brokers.
func siteAt(t *testing.T, addr string) *site {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), migrationTimeout)
	t.Cleanup(cancel)
	client := newKgoAt(t, addr)
	return &site{migration: migration{t: t, ctx: ctx, begin: time.Now(), addr: addr, client: client, admin: kadm.NewClient(client)}}
}

// startSite starts a cluster of kserver, unless one of the changes chooses Kafka.
func startSite(t *testing.T, size int, changes ...func(*broker.Spec)) *site {
	t.Helper()
	if suite.spec.Kind != broker.Kserver {
		t.Skip("kserver is not what is tested")
	}
	nodes := startClusterWith(t, size, func(spec *broker.Spec) {
		if size == 1 {
			clear(spec.Settings) // they ask for three replicas
		}
		for _, change := range changes {
			change(spec)
		}
	})
	retryEOF(nodes...)
	s := siteAt(t, addresses(nodes))
	s.brokers = nodes
	s.awaitBrokers(size)
	return s
}

func withSettings(settings map[string]string) func(*broker.Spec) {
	return func(spec *broker.Spec) { maps.Copy(spec.Settings, settings) }
}

// withKafka chooses a release of Apache Kafka. One before 3.0 gets a ZooKeeper.
func withKafka(t *testing.T, release string) func(*broker.Spec) {
	return func(spec *broker.Spec) {
		_, err := tools.LocateServer(release)
		available(t, err)
		spec.Kind, spec.Release, spec.Heap = broker.Apache, release, "256m"
		spec.Settings["log.cleaner.dedupe.buffer.size"] = "8388608"
		if strings.HasPrefix(release, "2.") {
			spec.ZooKeeper = restartableWith(t, func(s *broker.Spec) { s.Kind, s.Release = broker.ZooKeeper, release }).Addr()
			spec.Settings["zookeeper.session.timeout.ms"], spec.Settings["zookeeper.connection.timeout.ms"] = "9000", "120000"
		}
	}
}

// link runs a kserver link command on the test's link. The command has to succeed.
func (s *site) link(verb string, flags ...string) {
	s.t.Helper()
	if err := s.tryLink(verb, flags...); err != nil {
		s.t.Fatal(err)
	}
}

// tryLink is like link, but returns the output of a failed command as an error.
func (s *site) tryLink(verb string, flags ...string) error {
	s.t.Helper()
	args := append([]string{"link", verb, linkName, "-b", s.addr, "--timeout", testTimeout.String()}, flags...)
	out, err := exec.CommandContext(s.ctx, suite.spec.Binary, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("kserver link %s: %w\n%s", verb, err, out)
	}
	s.printed = append(s.printed, out...)
	s.logf("kserver link %s has succeeded", verb)
	return nil
}

// await is like eventually, but polls less often, and gives up if a client has failed.
func (s *site) await(what string, ok func() error) {
	s.t.Helper()
	eventually(s.t, what, func() error {
		if s.clientFailed.Load() {
			s.t.FailNow()
		}
		err := ok()
		if err != nil {
			time.Sleep(loadInterval)
		}
		return err
	})
}

func (s *site) awaitBrokers(n int) {
	s.t.Helper()
	s.await(fmt.Sprint(n, " brokers"), func() error {
		metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(s.ctx, s.client) // kadm would answer from its cache
		if err == nil && len(metadata.Brokers) != n {
			err = fmt.Errorf("the brokers are %v", metadata.Brokers)
		}
		return err
	})
}

// create creates topics on all brokers, and waits until they have leaders.
func (s *site) create(partitions int32, settings map[string]*string, topics ...string) {
	s.t.Helper()
	created, err := s.admin.CreateTopics(s.ctx, partitions, int16(len(s.brokers)), settings, topics...)
	s.must(err, created.Error())
	s.offsets(logEnds, topics...)
}

// trim deletes the records of partition 0 before an offset.
func (s *site) trim(topic string, offset int64) {
	s.t.Helper()
	s.await("the deletion of records", func() error {
		deleted, err := s.admin.DeleteRecords(s.ctx, kadm.OffsetsList{{Topic: topic, At: offset}}.Offsets())
		return errors.Join(err, deleted.Error())
	})
}

// offsetKind lists one offset of each partition.
type offsetKind func(*kadm.Client, context.Context, ...string) (kadm.ListedOffsets, error)

var (
	logStarts  offsetKind = (*kadm.Client).ListStartOffsets
	stableEnds offsetKind = (*kadm.Client).ListCommittedOffsets
	logEnds    offsetKind = (*kadm.Client).ListEndOffsets
)

// offsets waits until all partitions of the topics answer.
func (s *site) offsets(kind offsetKind, topics ...string) map[topicPartition]int64 {
	s.t.Helper()
	var listed kadm.ListedOffsets
	s.await("the offsets", func() (err error) {
		listed, err = kind(s.admin, s.ctx, topics...)
		return errors.Join(err, listed.Error())
	})
	offsets := make(map[topicPartition]int64)
	listed.Each(func(o kadm.ListedOffset) { offsets[topicPartition{o.Topic, o.Partition}] = o.Offset })
	return offsets
}

// awaitOffsets waits until every partition has at least the wanted offset.
func (s *site) awaitOffsets(kind offsetKind, want map[topicPartition]int64, topics ...string) {
	s.t.Helper()
	s.await("the offsets to advance", func() error {
		got := s.offsets(kind, topics...)
		for p, offset := range want {
			if at, found := got[p]; !found || at < offset {
				return fmt.Errorf("%v is at %d (exists: %t), want %d", p, at, found, offset)
			}
		}
		return nil
	})
}

// awaitStable waits until the markers of all ended transactions are written.
func (s *site) awaitStable(topics ...string) {
	s.t.Helper()
	s.awaitOffsets(stableEnds, s.offsets(logEnds, topics...), topics...)
}

// awaitCopy waits until the mirrors have reached the present start and end of the source's topics.
func (s *site) awaitCopy(source *site, topics ...string) {
	s.t.Helper()
	s.awaitOffsets(logEnds, source.offsets(logEnds, topics...), topics...)
	s.awaitOffsets(logStarts, source.offsets(logStarts, topics...), topics...)
}

// read returns the records of each partition, up to at least its present end, which must be a record or a transaction marker.
func (s *site) read(level kgo.IsolationLevel, topics ...string) map[topicPartition][]record {
	s.t.Helper()
	starts, unread := s.offsets(logStarts, topics...), s.offsets(logEnds, topics...)
	maps.DeleteFunc(unread, func(p topicPartition, end int64) bool { return starts[p] == end })
	client := newKgoAt(s.t, s.addr, kgo.ConsumeTopics(topics...), kgo.FetchIsolationLevel(level), kgo.KeepControlRecords())
	defer client.Close()
	got := make(map[topicPartition][]record)
	for ctx := testContext(s.t); len(unread) > 0; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			s.t.Fatalf("%v before the ends %v", err, unread)
		}
		for r := range fetches.RecordsAll() {
			p := topicPartition{r.Topic, r.Partition}
			if !r.Attrs.IsControl() {
				got[p] = append(got[p], fromKgo(r))
			}
			if r.Offset+1 >= unread[p] {
				delete(unread, p)
			}
		}
	}
	return got
}
