//go:build e2e

package main

import (
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/client/cli"
	"kserver/cluster/configs"
	"kserver/cluster/metrics"
	"kserver/internal/testkit"
	"kserver/internal/testkit/testport"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

func userOf(t *testing.T, address string) user {
	return user{t, []string{cli.EnvBootstrap + "=" + address}}
}

func clientOf(t *testing.T, address string, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(append(options, kgo.SeedBrokers(address))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}

// keepWriting produces numbered values to orders until stop, which returns the offset of each.
func keepWriting(t *testing.T, cl *kgo.Client, name string) (stop func() map[int64]string) {
	var stopped atomic.Bool
	var running sync.WaitGroup
	acked := map[int64]string{}
	running.Go(func() {
		for i := 0; !stopped.Load(); i++ {
			r := &kgo.Record{Topic: "orders", Value: fmt.Append(nil, name, i)}
			if err := cl.ProduceSync(t.Context(), r).FirstErr(); err != nil {
				t.Errorf("%s: %v", r.Value, err)
				return
			}
			acked[r.Offset] = string(r.Value)
		}
	})
	stop = func() map[int64]string {
		stopped.Store(true)
		running.Wait()
		return acked
	}
	t.Cleanup(func() { stop() })
	return stop
}

func (u user) awaitEndAbove(offset int64) (end int64) {
	u.t.Helper()
	testkit.Slow.Eventually(u.t, "further records", func() error {
		_, stdout, stderr := u.execute(words("consume orders --from -1 -e --columns offset")...)
		if _, err := fmt.Sscan(stdout, &end); err != nil || end <= offset {
			return errors.New(stdout + stderr)
		}
		return nil
	})
	return end
}

// The producers neither repeat a request nor get an error, so the promotion has held theirs.
func TestPromotionUnderLoad(t *testing.T) {
	t.Parallel()
	source, address, _ := linkSource(t)
	endpoint := "http://" + testport.Address(t)
	u, _ := serveWith(t, "log.dirs", t.TempDir(), "metrics.listeners", endpoint)
	_, target, _ := strings.Cut(u.environ[0], "=")
	u.run(exitOK, words("link create prod --topics .* --forward orders --source "+address)...)
	u.awaitMirrored(6)
	u.contains(exitFailed, "produce users -k k -v d", "read-only mirror")
	u.run(exitOK, words("produce orders -v d")...)
	u.prints("3\td\n", words("consume orders --from 3 -e --columns offset,value")...)
	source.prints("3\td\n", words("consume orders --from 3 -e --columns offset,value")...)
	u.awaitOutput(`"forwarded_records": 1,`, words("link status prod -o json")...)
	u.contains(exitOK, "link status prod", "forward orders", "FORWARDED DIRECT LAST-DIRECT-RECORD", "none in the ")
	expectHTTP(t, endpoint+metrics.Path, http.StatusOK, `kserver_link_forwarded_records_total{link="prod",topic="orders"} 1`)
	expectHTTP(t, endpoint+metrics.Path, http.StatusOK, `kserver_link_direct_records_total{link="prod",topic="orders"} 0`)

	stops := []func() map[int64]string{
		keepWriting(t, clientOf(t, target, kgo.ProducerLinger(0)), "idempotent"),
		keepWriting(t, clientOf(t, target, kgo.ProducerLinger(0), kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.LeaderAck())), "plain"),
		keepWriting(t, clientOf(t, address), "direct"),
	}
	u.contains(exitFailed, "link promote prod", "topic orders: partition 0: the source still gets records directly")
	stops[2]()
	u.awaitOutput("2 topics promoted", words("link promote prod")...)
	cut := source.awaitEndAbove(0)
	u.awaitEndAbove(cut + 10)

	want := map[int64]string{}
	for _, stop := range stops {
		for offset, value := range stop() {
			want[offset] = value
		}
	}
	var lines strings.Builder
	for offset := range int64(len(want)) {
		fmt.Fprintf(&lines, "%d\t%s\n", 4+offset, want[4+offset])
	}
	u.prints(lines.String(), words("consume orders --from 4 -e --columns offset,value")...)
	if end := source.awaitEndAbove(0); end != cut {
		t.Errorf("the source's last offset has moved from %d to %d", cut, end)
	}
}

// sequenceOf sends single batches of one idempotent producer over one connection.
type sequenceOf struct {
	t          *testing.T
	cl         *kgo.Client
	id         int64
	valueBytes int
}

func newSequence(t *testing.T, address string) sequenceOf {
	cl := clientOf(t, address)
	id, _, err := cl.ProducerID(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return sequenceOf{t: t, cl: cl, id: id}
}

func (s sequenceOf) exchange(sequence int32) *kmsg.ProduceResponse {
	s.t.Helper()
	b := recordbatch.NewBuilder(recordbatch.BuilderConfig{Producer: &recordbatch.Producer{ID: s.id, BaseSequence: sequence}})
	b.Append(1000, nil, make([]byte, s.valueBytes))
	batch, err := b.Build()
	if err != nil {
		s.t.Fatal(err)
	}
	req := kmsg.NewPtrProduceRequest()
	req.TimeoutMillis, req.Topics = 30_000, []kmsg.ProduceRequestTopic{{
		Topic: "orders", TopicID: s.topicID(), Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}},
	}}
	resp, err := req.RequestWith(s.t.Context(), s.cl.SeedBrokers()[0])
	if err != nil {
		s.t.Fatal(err)
	}
	return resp
}

func (s sequenceOf) send(sequence int32) (protocol.ErrorCode, int64, string) {
	s.t.Helper()
	p := s.exchange(sequence).Topics[0].Partitions[0]
	if p.ErrorMessage == nil {
		return protocol.ErrorCode(p.ErrorCode), p.BaseOffset, ""
	}
	return protocol.ErrorCode(p.ErrorCode), p.BaseOffset, *p.ErrorMessage
}

func (s sequenceOf) topicID() [16]byte {
	resp, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("orders")}}}).RequestWith(s.t.Context(), s.cl)
	if err != nil {
		s.t.Fatal(err)
	}
	return resp.Topics[0].TopicID
}

func (s sequenceOf) refused(sequence int32, want protocol.ErrorCode, why string) {
	s.t.Helper()
	if code, _, message := s.send(sequence); code != want || !strings.Contains(message, why) {
		s.t.Fatalf("sequence %d: %s: %s, want %s and %q", sequence, code, message, want, why)
	}
}

func (s sequenceOf) storedAt(sequence int32, want int64) {
	s.t.Helper()
	testkit.Slow.Eventually(s.t, "an acknowledgement", func() error {
		code, offset, message := s.send(sequence)
		if code == protocol.None && offset != want {
			s.t.Fatalf("sequence %d has offset %d, want %d", sequence, offset, want)
		} else if code != protocol.None {
			return errors.New(message)
		}
		return nil
	})
}

func TestForwardedSequences(t *testing.T) {
	t.Parallel()
	_, address, stop := linkSource(t)
	target := startBroker(t)
	u, older := userOf(t, target), newSequence(t, target)
	u.run(exitOK, words("link create prod --topics orders --forward .* --source "+address)...)
	u.awaitMirrored(3)
	older.refused(0, protocol.PolicyViolation, "Restart the producer")

	s := newSequence(t, target)
	u.run(exitOK, words("link pause prod")...)
	s.refused(0, protocol.NotEnoughReplicas, "does not copy")
	u.run(exitOK, words("link resume prod")...)
	u.run(exitOK, words("produce orders -v d")...)
	s.refused(1, protocol.NotEnoughReplicas, "must be sent again first") // the source would take any first sequence
	s.storedAt(0, 4)
	s.storedAt(1, 5)
	s.storedAt(0, 4)
	s.refused(3, protocol.OutOfOrderSequenceNumber, "source responds")

	transactor := clientOf(t, target, kgo.TransactionalID("t"))
	err := errors.Join(transactor.BeginTransaction(), transactor.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
	if !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("a transaction: %v", err)
	}

	stop()
	u.awaitOutput("interrupted", words("link status prod")...)
	s.refused(2, protocol.NotEnoughReplicas, "cannot forward")
	u.contains(exitOK, "link failover prod", "no acknowledged one is missing")
	s.storedAt(1, 5)
	s.storedAt(2, 6)
}

// The first response is that of a batch which no longer fits. All others wait for the source.
func TestForwardingToASlowSource(t *testing.T) {
	t.Parallel()
	source, target := newOddSource(t, "delete", 0), startBroker(t)
	respond := sync.OnceFunc(func() { close(source.produces) })
	defer respond()
	u := userOf(t, target)
	u.run(exitOK, words("link create prod --topics orders --forward orders --source "+source.address.String())...)
	u.awaitMirrored(1)
	const producers = 36
	messages := make(chan string)
	var sequences []sequenceOf
	for range producers {
		s := newSequence(t, target)
		s.valueBytes = 1_000_000
		sequences = append(sequences, s)
	}
	for _, s := range sequences {
		go func() {
			_, _, message := s.send(0)
			messages <- message
		}()
	}
	if first := <-messages; !strings.Contains(first, "too many records wait") {
		t.Errorf("the first response says: %s", first)
	}
	respond()
	for range producers - 1 {
		<-messages
	}
	sequences[0].refused(0, protocol.RequestTimedOut, "It may have stored them") // the memory is free again
}

// The source confirms a record, and never lets the mirror have it.
func TestForwardingToASourceThatWithholds(t *testing.T) {
	t.Parallel()
	source, u := newOddSource(t, "delete", 0), startCluster(t)
	close(source.produces)
	u.start(2, "broker")
	target := u.start(3, "broker")
	u.run(exitOK, words("link create prod --topics orders --forward orders --replication-factor 3 --source "+source.address.String())...)
	u.awaitMirrored(1)
	var stored atomic.Int64
	source.change(func() {
		source.edit = func(r kmsg.Response) {
			if resp, ok := r.(*kmsg.ProduceResponse); ok {
				partitions := []kmsg.ProduceResponseTopicPartition{{BaseOffset: stored.Add(1)}}
				resp.Topics = []kmsg.ProduceResponseTopic{{Topic: "orders", Partitions: partitions}}
			}
		}
	})
	r := &kgo.Record{Topic: "orders"}
	err := clientOf(t, target, kgo.DisableIdempotentWrite(), kgo.RecordRetries(0)).ProduceSync(t.Context(), r).FirstErr()
	if err != nil || r.Offset != 1 || stored.Load() != 1 {
		t.Errorf("offset %d, stored %d times: %v", r.Offset, stored.Load(), err)
	}
	u.run(exitOK, words("link alter prod --forward=")...)
	u.contains(exitOK, "link failover prod", "partition orders/0: acknowledged forwarded records that are missing", "at most 1")
}

func TestForwardedTopicsStayTheSources(t *testing.T) {
	t.Parallel()
	_, address, stop := linkSource(t)
	target := startBroker(t)
	u, cl := userOf(t, target), clientOf(t, target, client.PrivateAPIs()...)
	u.run(exitOK, words("link create prod --topics .* --forward orders.* --source "+address)...)
	stop()
	u.run(exitOK, words("topic delete orders")...)
	topics := []kmsg.MetadataRequestTopic{{Topic: new("orders")}, {Topic: new("own")}}
	req := &kmsg.MetadataRequest{AllowAutoTopicCreation: true, Topics: topics}
	if _, err := req.RequestWith(t.Context(), cl); err != nil {
		t.Fatal(err)
	}
	u.awaitOutput("own", words("topic list")...)
	u.run(client.ExitNotFound, words("topic describe orders")...)
	u.contains(exitFailed, "topic create orders", "Link prod forwards topics of this name")

	u.run(exitOK, words("link alter prod --exclude-groups g")...)
	u.contains(exitOK, "link status prod", "forward orders.* exclude-groups g")
	u.contains(exitOK, "link alter prod --forward=", "forward orders.* -> none")
	u.contains(exitOK, "link status prod", "topics .* exclude-groups g")
}

func TestForwardingNeedsWriteAndNoLoop(t *testing.T) {
	t.Parallel()
	source, ann := adminAndAnn(t)
	_, home, _ := strings.Cut(ann.environ[0], "=")
	middle := startBroker(t, configs.FlagSetting("cluster.link.config.dir", filepath.Join(home, ".config/kserver/profiles")))
	u := userOf(t, middle)
	source.run(exitOK, words("produce orders -v a")...)
	source.run(exitOK, words("acl add --user ann --group * describe")...)
	source.run(exitOK, words("acl add --user ann --topic orders read describe_configs")...)
	const create = "link create prod --source-config ann.properties --topics orders --forward orders"
	u.contains(exitFailed, create+" --dry-run", "topic orders: the source denies the link's user Write")
	source.run(exitOK, words("acl add --user ann --topic orders write")...)
	u.run(exitOK, words(create)...)
	u.awaitMirrored(1)
	s := newSequence(t, middle)
	s.storedAt(0, 1)

	source.run(exitOK, words("acl remove --user ann --topic orders write")...)
	s.refused(1, protocol.NotEnoughReplicas, "denies the link's user Write")
	u.contains(exitOK, "link status prod", "the source denies the forwarded records of 1 topic")

	u.contains(exitFailed, "link delete prod --delete-mirrors", "move the producers back")

	third := userOf(t, startBroker(t))
	third.contains(exitFailed, "link create next --topics orders --forward .* --source "+middle,
		"topic orders: it is a mirror at the source too")
}

// member consumes orders in the group billing, and passes on the offsets that it reads.
func member(t *testing.T, address string, options ...kgo.Opt) (_ *kgo.Client, offsets <-chan int64) {
	usual := []kgo.Opt{kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit()}
	cl := clientOf(t, address, append(usual, options...)...)
	read := make(chan int64, 100)
	go func() {
		for t.Context().Err() == nil {
			fetches := cl.PollFetches(t.Context())
			if fetches.IsClientClosed() {
				return
			}
			fetches.EachRecord(func(r *kgo.Record) { read <- r.Offset })
		}
	}()
	return cl, read
}

func expectOffsets(t *testing.T, offsets <-chan int64, want ...int64) {
	t.Helper()
	for _, offset := range want {
		testkit.Slow.Eventually(t, "a record", func() error {
			if len(offsets) == 0 {
				return errors.New("none was read")
			}
			return nil
		})
		if got := <-offsets; got != offset {
			t.Fatalf("a member reads offset %d, want %d", got, offset)
		}
	}
}

// unknownAssignor is an assignor whose assignments the broker must not change.
type unknownAssignor struct{ kgo.GroupBalancer }

func (unknownAssignor) ProtocolName() string { return "unknown" }

func TestGroupFollows(t *testing.T) {
	t.Parallel()
	for name, options := range map[string][]kgo.Opt{
		"classic":  nil,
		"consumer": {kgo.ServerSideBalancer()},
		"refused":  {kgo.Balancers(unknownAssignor{kgo.RangeBalancer()})},
		"failover": nil,
		"excluded": nil,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, address, stop := linkSource(t)
			old, readThere := member(t, address, options...)
			commit := func(want ...int64) {
				expectOffsets(t, readThere, want...)
				if err := old.CommitUncommittedOffsets(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			expectOffsets(t, readThere, 0, 1, 2)
			target := startBroker(t)
			u := userOf(t, target)
			u.run(exitOK, words("link create prod --topics orders --source "+address)...)
			_, readHere := member(t, target, options...)
			admin := clientOf(t, target)
			testkit.Slow.Eventually(t, "a member that waits", func() error { // the group has no offset yet
				why, err := client.WhyMembersWait(t.Context(), admin, "billing")
				if why == "" {
					return fmt.Errorf("no member waits: %w", err)
				}
				return nil
			})
			commit()
			u.awaitOutput("members wait for link prod: it still has members at the source", words("group describe billing")...)
			u.awaitOutput("COMMITTED", words("group describe billing")...)
			if name == "refused" {
				u.contains(exitOK, "group describe billing", "members 0")
			} else {
				u.awaitOutput("members      1", words("group describe billing")...)
			}
			u.prints("a\n", words("consume orders --group trial -n 1")...)

			source.run(exitOK, words("produce orders -v d")...)
			if name == "excluded" {
				u.run(exitOK, words("link alter prod --exclude-groups billing")...)
				expectOffsets(t, readHere, 3)
				return
			}
			if name == "failover" {
				u.awaitMirrored(4)
				stop()
				u.awaitOutput("the source cannot be asked", words("group describe billing")...)
				u.prints("a\n", words("consume orders --group second-trial -n 1")...)
				u.run(exitOK, words("link failover prod")...)
				expectOffsets(t, readHere, 3)
				return
			}
			commit(3)
			old.Close()
			source.run(exitOK, words("produce orders -v e")...)
			expectOffsets(t, readHere, 4)
			u.contains(exitOK, "group describe billing", "type "+strings.Replace(name, "refused", "classic", 1), "members 1")
		})
	}
}

func TestAMemberOfALocalTopicWaitsForAMirror(t *testing.T) {
	t.Parallel()
	for name, options := range map[string][]kgo.Opt{"classic": nil, "consumer": {kgo.ServerSideBalancer()}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, address, _ := linkSource(t)
			old, read := member(t, address)
			expectOffsets(t, read, 0, 1, 2)
			if err := old.CommitUncommittedOffsets(t.Context()); err != nil {
				t.Fatal(err)
			}
			target := startBroker(t)
			u := userOf(t, target)
			u.run(exitOK, words("link create prod --topics orders --source "+address)...)
			u.run(exitOK, words("produce own -v x")...)
			u.awaitOutput("orders", words("group describe billing")...)
			moved, read := member(t, target, append(options, kgo.ConsumeTopics("own"))...)
			expectOffsets(t, read, 0)
			moved.AddConsumeTopics("orders")
			u.awaitOutput("it still has members at the source", words("group describe billing")...)
			old.Close()
			source.run(exitOK, words("produce orders -v d")...)
			testkit.Slow.Eventually(t, "the new record", func() error {
				if len(read) == 0 || <-read != 3 { // a rejoin may repeat the local record
					return errors.New("it was not read")
				}
				return nil
			})
		})
	}
}

func TestASubscriptionOlderThanTheMirrorWaits(t *testing.T) {
	t.Parallel()
	for name, options := range map[string][]kgo.Opt{
		"classic":  nil,
		"consumer": {kgo.ServerSideBalancer()},
		"pattern":  {kgo.ServerSideBalancer(), kgo.ConsumeRegex()},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, address, _ := linkSource(t)
			old, readThere := member(t, address)
			expectOffsets(t, readThere, 0, 1, 2)
			if err := old.CommitUncommittedOffsets(t.Context()); err != nil {
				t.Fatal(err)
			}
			u, _ := serveWith(t, "log.dirs", t.TempDir(), "group.consumer.min.heartbeat.interval.ms", "100",
				"group.consumer.heartbeat.interval.ms", "100")
			_, target, _ := strings.Cut(u.environ[0], "=")
			u.run(exitOK, words("topic create own")...)
			topics := []kgo.Opt{kgo.ConsumeTopics("own", "orders"), kgo.MetadataMinAge(time.Second / 10), kgo.MetadataMaxAge(time.Second)}
			_, readHere := member(t, target, slices.Concat(options, topics)...)
			u.awaitOutput("Stable", words("group describe billing")...)

			u.run(exitOK, words("link create prod --topics orders --source "+address)...)
			u.awaitOutput("it still has members at the source", words("group describe billing")...)
			old.Close()
			source.run(exitOK, words("produce orders -v d")...)
			expectOffsets(t, readHere, 3)
		})
	}
}

// A second site's consumers start without the source, and those of its own topics whatever the source's do.
func TestGroupsThatDoNotFollow(t *testing.T) {
	t.Parallel()
	source, address, stop := linkSource(t)
	source.prints("a\n", words("consume orders --group standby -n 1")...)
	_, read := member(t, address)
	expectOffsets(t, read, 0)
	u := userOf(t, startBroker(t))
	u.run(exitOK, words("link create prod --topics orders --source "+address)...)
	u.run(exitOK, words("produce own -v x")...)
	u.prints("x\n", words("consume own --group billing -n 1")...)
	u.awaitOutput("orders", words("group describe standby")...)
	stop()
	u.prints("b\n", words("consume orders --group standby -n 1")...)
}
