//go:build e2e

package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/cluster/schemalog"
	"kserver/internal/testkit"
	"kserver/protocol"
	"kserver/schema/catalog"
	"kserver/schema/store"
	"kserver/security/certificates/certificatestest"
)

const schemasTopic = protocol.SchemasTopic

var (
	servesRegistry = []string{"schema.registry.listeners", "http://127.0.0.1:0"}
	compactOnly    = map[string]*string{"cleanup.policy": new("compact")}
)

func keyed(keys ...string) (records []catalog.Record) {
	for _, key := range keys {
		records = append(records, catalog.Record{Key: []byte(key), Value: []byte("v")})
	}
	return records
}

// readSchemaLog returns the keys from a position to the end. That of a tombstone begins with a minus.
func readSchemaLog(ctx context.Context, b *Broker, at store.Position) (keys []string, _ store.Position, _ error) {
	for {
		records, next, end, err := b.schemaLog.Read(ctx, at, 0)
		if err != nil {
			return keys, at, err
		}
		for r, err := range records {
			if err != nil {
				return keys, at, err
			}
			if r.Value == nil {
				r.Key = append([]byte("-"), r.Key...)
			}
			keys = append(keys, string(r.Key))
		}
		if at = next; at.Offset >= end {
			return keys, at, nil
		}
	}
}

// wantSchemaLog and appendToSchemaLog wait for a leader, as the store does. A busy machine can outlast the first connection attempt.
func wantSchemaLog(t *testing.T, b *Broker, from store.Position, want string) (next store.Position) {
	t.Helper()
	var keys []string
	var err error
	waitFor(t, "the leader of the schemas", func() bool {
		keys, next, err = readSchemaLog(testContext(t), b, from)
		return !errors.Is(err, store.ErrNoLeader)
	})
	if got := strings.Join(keys, " "); err != nil || got != want {
		t.Fatalf("node %d read %q, want %q: %v", b.cfg.Broker.NodeID, got, want, err)
	}
	return next
}

func appendToSchemaLog(t *testing.T, b *Broker, at store.Position, want error, records ...catalog.Record) {
	t.Helper()
	var err error
	waitFor(t, "the leader of the schemas", func() bool {
		err = b.schemaLog.Append(testContext(t), at, records)
		return errors.Is(err, want) || !errors.Is(err, store.ErrNoLeader)
	})
	if !errors.Is(err, want) {
		t.Fatalf("append at %d on node %d: %v, want %v", at.Offset, b.cfg.Broker.NodeID, err, want)
	}
}

func TestSchemaLogOnOneNode(t *testing.T) {
	t.Parallel()
	b := startBroker(t, "epoll", t.TempDir(), "num.partitions", "3")
	defer stopBroker(t, b)
	ctx, cl := testContext(t), client(t, b, kgo.DefaultProduceTopic(schemasTopic))
	start := wantSchemaLog(t, b, store.Position{}, "")
	if _, exists := b.image().Topic(schemasTopic); exists {
		t.Fatal("a read has created the topic")
	}
	appendToSchemaLog(t, b, start, nil, catalog.Record{Key: []byte("a"), Value: []byte{}}, catalog.Record{Key: []byte("b")})
	appendToSchemaLog(t, b, start, store.ErrConflict, keyed("lost")...)
	at := wantSchemaLog(t, b, start, "a -b")
	appendToSchemaLog(t, b, at, store.ErrTooLarge, catalog.Record{Key: []byte("big"), Value: make([]byte, 8<<20)})

	// Another registry writes as a client, which also wakes a waiting read.
	polled := make(chan int, 1)
	go func() {
		_, next, _, _ := b.schemaLog.Read(ctx, at, time.Hour)
		polled <- int(next.Offset - at.Offset)
	}()
	watching(t, b, schemasTopic, 1)
	if err := cl.ProduceSync(ctx, kgo.KeyStringRecord("c", strings.Repeat("compressed", 100))).FirstErr(); err != nil || <-polled != 1 {
		t.Fatal(err)
	}
	appendToSchemaLog(t, b, at, store.ErrConflict, keyed("lost")...)
	at = wantSchemaLog(t, b, at, "c")

	txn := client(t, b, kgo.DefaultProduceTopic(schemasTopic), kgo.TransactionalID("other"))
	for key, commit := range map[string]kgo.TransactionEndTry{"aborted": kgo.TryAbort, "committed": kgo.TryCommit} {
		if err := errors.Join(txn.BeginTransaction(), txn.ProduceSync(ctx, kgo.KeyStringRecord(key, "v")).FirstErr()); err != nil {
			t.Fatal(err)
		}
		if keys, _, err := readSchemaLog(ctx, b, at); err != nil || slices.Contains(keys, key) {
			t.Fatalf("during the transaction: %v, %v", keys, err)
		}
		if err := txn.EndTransaction(ctx, commit); err != nil {
			t.Fatal(err)
		}
	}
	p, _ := b.replicas.Partition(schemasTopic, 0)
	waitFor(t, "the markers", func() bool { return p.Log().LastStableOffset() == at.Offset+4 })
	at = wantSchemaLog(t, b, at, "committed")
	appendToSchemaLog(t, b, at, nil, keyed("d")...)
	at = wantSchemaLog(t, b, at, "d")

	for _, wrong := range []store.Position{
		{Topic: at.Topic, Offset: at.Offset + 1, Epoch: at.Epoch},
		{Topic: at.Topic, Offset: at.Offset, Epoch: at.Epoch + 1},
		{Topic: [16]byte{1}, Offset: at.Offset, Epoch: at.Epoch},
	} {
		if _, _, err := readSchemaLog(ctx, b, wrong); !errors.Is(err, store.ErrDiverged) {
			t.Errorf("read at %+v: %v", wrong, err)
		}
		appendToSchemaLog(t, b, wrong, store.ErrDiverged, keyed("lost")...)
	}
}

// A load crosses the holes of compaction, but a reader that compaction has overtaken loads again.
func TestSchemaLogAfterCompaction(t *testing.T) {
	t.Parallel()
	b := startBroker(t, "epoll", t.TempDir())
	defer stopBroker(t, b)
	createTopic(t, client(t, b), schemasTopic, 1, map[string]*string{
		"cleanup.policy": new("compact"), "internal.segment.bytes": new("100"), "min.cleanable.dirty.ratio": new("0"),
	})
	var positions []store.Position
	var at store.Position
	for _, keys := range []string{"a", "b c", "b", "d", "d", "e"} {
		appendToSchemaLog(t, b, at, nil, keyed(strings.Fields(keys)...)...)
		at = wantSchemaLog(t, b, at, keys)
		positions = append(positions, at)
	}
	waitFor(t, "compaction", func() bool {
		err := b.logs.RunCompaction()
		keys, end, _ := readSchemaLog(testContext(t), b, store.Position{})
		return err == nil && end == at && strings.Join(keys, " ") == "a c b d e"
	})
	if _, _, err := readSchemaLog(testContext(t), b, positions[0]); !errors.Is(err, store.ErrDiverged) {
		t.Errorf("a reader before a hole: %v", err)
	}
	wantSchemaLog(t, b, positions[4], "e")
}

func TestSchemaLogRefusesUnfitTopic(t *testing.T) {
	t.Parallel()
	b := startBroker(t, "epoll", t.TempDir(), servesRegistry...)
	defer stopBroker(t, b)
	ctx, cl := testContext(t), client(t, b)
	admin := kadm.NewClient(cl)
	refused := func(advice string) {
		t.Helper()
		_, _, err := readSchemaLog(ctx, b, store.Position{})
		for _, err := range []error{err, b.schemaLog.Append(ctx, store.Position{}, keyed("a"))} {
			if err == nil || !strings.Contains(err.Error(), advice) {
				t.Errorf("%v, want %q", err, advice)
			}
		}
		if _, err := admin.DeleteTopic(ctx, schemasTopic); err != nil {
			t.Fatal(err)
		}
	}
	createTopic(t, cl, schemasTopic, 2, compactOnly)
	refused("has 2 partitions")
	createTopic(t, cl, schemasTopic, 1, nil)
	refused("set cleanup.policy=compact")
	createTopic(t, cl, schemasTopic, 1, map[string]*string{"retention.ms": new("-1")})
	appendToSchemaLog(t, b, store.Position{}, nil, keyed("a", "b")...)
	var first kadm.Offsets
	first.AddOffset(schemasTopic, 0, 1, -1)
	if deleted, err := admin.DeleteRecords(ctx, first); err != nil || deleted.Error() != nil {
		t.Fatal(err, deleted)
	}
	refused("before offset 1 were deleted")
}

// The topic is protected while a broker serves the registry. Otherwise it may be another registry's.
func TestSchemasTopicIsProtected(t *testing.T) {
	t.Parallel()
	for _, serves := range []bool{true, false} {
		settings := []string{"num.partitions", "3"}
		if serves {
			settings = append(settings, servesRegistry...)
		}
		b := startBroker(t, "epoll", t.TempDir(), settings...)
		defer stopBroker(t, b)
		ctx, cl := testContext(t), client(t, b)
		admin := kadm.NewClient(cl)
		created := make(chan error, 1)
		b.control.EnsureTopic(schemasTopic, func(err error) { created <- err }) // as for a client's Metadata request
		if err := <-created; err != nil || (len(b.topic(t, schemasTopic).Partitions) == 1) != serves {
			t.Fatalf("serves %v: %v, %+v", serves, err, b.topic(t, schemasTopic))
		}
		if !serves {
			if _, err := admin.DeleteTopic(ctx, schemasTopic); err != nil {
				t.Fatal(err)
			}
			createTopic(t, cl, schemasTopic, 1, compactOnly)
		}
		for _, policy := range []*string{nil, new("compact,delete")} {
			if got := alter(t, cl, kmsg.ConfigResourceTypeTopic, schemasTopic, "cleanup.policy", policy); (got != "") != serves {
				t.Errorf("serves %v: retention: %q", serves, got)
			}
		}
		alterSettings(t, cl, kmsg.ConfigResourceTypeTopic, schemasTopic, "cleanup.policy", "compact", "max.message.bytes", "5000000")
		if grown, err := admin.CreatePartitions(ctx, 1, schemasTopic); err != nil || (grown.Error() != nil) != serves {
			t.Errorf("serves %v: more partitions: %v, %v", serves, grown, err)
		}
		if _, err := admin.DeleteTopic(ctx, schemasTopic); errors.Is(err, kerr.PolicyViolation) != serves {
			t.Errorf("serves %v: deletion: %v", serves, err)
		}
	}
}

// The topic begins with the brokers that there are, and grows with the cluster.
func TestSchemasTopicGrows(t *testing.T) {
	t.Parallel()
	c := newRestartable(t, "PLAINTEXT", []string{"broker,controller", "broker"}, servesRegistry...)
	c.start(1)
	appendToSchemaLog(t, c.nodes[0], store.Position{}, nil, keyed("a")...)
	c.start(2)
	wantSchemaLog(t, c.nodes[1], store.Position{}, "a")
	waitFor(t, "a second replica", func() bool { return len(c.nodes[0].topic(t, schemasTopic).Partitions[0].ISR) == 2 })
}

// Writers on all nodes append their position while the leadership moves. Each record must be at the offset
// for which it was planned, and every acknowledged record must stay.
func TestSchemaLogWhileLeadersChange(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 3)
	ctx, before := testContext(t), nodes[1].image()
	appendToSchemaLog(t, nodes[0], store.Position{}, nil, keyed("0/first")...)
	for _, b := range nodes {
		wantSchemaLog(t, b, store.Position{}, "0/first")
	}

	// A broker whose metadata lacks the topic must not report an empty log.
	known, lookups := nodes[1].schemaLog, 0
	lagging := &schemalog.Log{NodeID: known.NodeID, Peers: known.Peers, Nodes: known.Nodes, Leader: &schemalog.Leader{
		Replicas: known.Replicas, Clock: known.Clock, Image: func() *metadata.MetadataImage {
			if lookups++; lookups <= 3 {
				return before
			}
			return known.Image()
		},
	}, InTouch: known.InTouch}
	if _, next, _, err := lagging.Read(ctx, store.Position{}, 0); err != nil || next.Offset != 1 {
		t.Fatalf("with old metadata: offset %d, %v", next.Offset, err)
	}

	var writers sync.WaitGroup
	var stop atomic.Bool
	var acknowledged sync.Map
	var newest atomic.Int64 // the offset of an acknowledged record
	for i, b := range slices.Concat(nodes, nodes) {
		writers.Go(func() {
			var at store.Position
			for !stop.Load() && ctx.Err() == nil {
				floor := newest.Load()
				_, next, err := readSchemaLog(ctx, b, at)
				if at = next; errors.Is(err, store.ErrDiverged) || err == nil && at.Offset <= floor {
					t.Errorf("read up to offset %d after %d was acknowledged: %v", at.Offset, floor, err)
				}
				key := fmt.Sprintf("%d/%d", at.Offset, i)
				if err == nil && b.schemaLog.Append(ctx, at, keyed(key)) == nil {
					acknowledged.Store(key, at.Offset)
					newest.Store(at.Offset)
				}
			}
		})
	}
	defer writers.Wait()
	defer stop.Store(true)
	admin := kadm.NewClient(client(t, nodes[0]))
	for _, leader := range []int32{1, 2, 3, 1} {
		moveLeader(t, admin, nodes[0], schemasTopic, 0, leader)
		goal := newest.Load() + 10
		waitFor(t, "appends", func() bool { return newest.Load() > goal })
	}
	stop.Store(true)
	writers.Wait()
	keys, _, err := readSchemaLog(ctx, nodes[2], store.Position{})
	if err != nil {
		t.Fatal(err)
	}
	for offset, key := range keys {
		if !strings.HasPrefix(key, fmt.Sprint(offset, "/")) {
			t.Fatalf("offset %d has the record %s", offset, key)
		}
	}
	for key, offset := range acknowledged.Range {
		if i := offset.(int64); i >= int64(len(keys)) || keys[i] != key {
			t.Errorf("the acknowledged record %s is lost", key)
		}
	}
}

// frozenPeer replaces one node with a function.
type frozenPeer struct {
	peer.Client
	id     int32
	answer func(done func(kmsg.Response, error))
}

func (f frozenPeer) Send(to peer.Node, class string, req kmsg.Request, timeout time.Duration, done func(kmsg.Response, error)) {
	if to.ID == f.id {
		f.answer(done)
		return
	}
	f.Client.Send(to, class, req, timeout, done)
}

// A leader that was paused or cut off does not know that it has been replaced.
func TestSchemaLogOfReplacedLeader(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 3)
	appendToSchemaLog(t, nodes[0], store.Position{}, nil, keyed("a")...)
	admin := kadm.NewClient(client(t, nodes[0]))
	moveLeader(t, admin, nodes[0], schemasTopic, 0, 1)
	awaitMetadata(t, nodes)
	at := wantSchemaLog(t, nodes[2], store.Position{}, "a")
	known, before := nodes[2].schemaLog, nodes[2].image()
	moveLeader(t, admin, nodes[0], schemasTopic, 0, 2)
	awaitMetadata(t, nodes)
	appendToSchemaLog(t, nodes[1], at, nil, keyed("b")...)

	var image atomic.Pointer[metadata.MetadataImage]
	// behind returns the log of a broker with the metadata from before the move.
	behind := func(peers peer.Client, inTouch bool) *schemalog.Log {
		image.Store(before)
		return &schemalog.Log{
			NodeID: -1, Peers: peers, Nodes: known.Nodes, InTouch: func() bool { return inTouch },
			Leader: &schemalog.Leader{Clock: known.Clock, Image: image.Load},
		}
	}
	emptyPage := func(done func(kmsg.Response, error)) {
		done(&protocol.SchemaLogResponse{Result: make([]byte, 45)}, nil)
	}
	unreachable := func(done func(kmsg.Response, error)) { done(nil, peer.ErrUnreachable) }
	oldLeader := frozenPeer{known.Peers, 1, emptyPage}
	cutOff := frozenPeer{frozenPeer{oldLeader, 2, unreachable}, 3, unreachable}
	for name, peers := range map[string]peer.Client{"paused": oldLeader, "cut off": cutOff} {
		if _, _, _, err := behind(peers, false).Read(testContext(t), store.Position{}, 0); !errors.Is(err, store.ErrNoLeader) {
			t.Errorf("read from a leader that was %s: %v", name, err)
		}
	}
	if _, _, _, err := behind(cutOff, true).Read(testContext(t), store.Position{}, 0); err != nil {
		t.Errorf("only the followers are unreachable: %v", err)
	}

	// An append does not wait for the old leader, and its outcome is open.
	silent := frozenPeer{known.Peers, 1, func(func(kmsg.Response, error)) { image.Store(known.Image()) }}
	old, _ := before.Topic(schemasTopic)
	at.Epoch = old.Partitions[0].LeaderEpoch // not the first append of the epoch, which asks all brokers
	err := behind(silent, true).Append(testContext(t), at, keyed("c"))
	if !errors.Is(err, peer.ErrTimeout) || errors.Is(err, store.ErrNoLeader) {
		t.Errorf("append: %v", err)
	}
}

// A new leader that cannot tell yet what is committed serves no read.
func TestSchemaLogOfNewLeader(t *testing.T) {
	t.Parallel()
	c := newRestartable(t, "PLAINTEXT", []string{"controller", "broker", "broker"}, "min.insync.replicas", "2")
	c.start(1, 2, 3)
	awaitMetadata(t, c.nodes)
	appendToSchemaLog(t, c.nodes[1], store.Position{}, nil, keyed("a")...)
	awaitMetadata(t, c.nodes)
	leader := int(c.nodes[1].topic(t, schemasTopic).Partitions[0].Leader)
	follower := 5 - leader
	at := wantSchemaLog(t, c.nodes[follower-1], store.Position{}, "a")
	c.stop(follower)
	b := c.nodes[leader-1]
	p, _ := b.replicas.Partition(schemasTopic, 0)
	waitFor(t, "a smaller ISR", func() bool { return p.Leadership().ISR == 1 })
	appendToSchemaLog(t, b, at, store.ErrNoLeader, keyed("lost")...)
	wantSchemaLog(t, b, store.Position{}, "a")

	// The record is above the high watermark, as one is that only the previous leader knew to be committed.
	req := produceRequest(t, schemasTopic, 1, 20*time.Second, "")
	req.Topics[0].Partitions[0].Records = batchOfRecords(t, 0, &kgo.Record{Key: []byte("b"), Value: []byte("v")})
	conn := dialRaw(t, b)
	conn.send(1, req)
	if code := conn.produced(1, req).ErrorCode; code != 0 {
		t.Fatal(code)
	}
	c.stop(leader)
	c.start(leader)
	b = c.nodes[leader-1]
	waitFor(t, "the leader", func() bool { return b.topic(t, schemasTopic).Partitions[0].Leader == int32(leader) })
	if keys, _, err := readSchemaLog(testContext(t), b, store.Position{}); !errors.Is(err, store.ErrNoLeader) {
		t.Errorf("read %v, %v", keys, err)
	}
	c.start(follower)
	waitFor(t, "both records", func() bool {
		keys, _, _ := readSchemaLog(testContext(t), b, store.Position{})
		return len(keys) == 2
	})
}

// Brokers that have nothing but ClusterAction create, append and read the topic over SASL_SSL.
func TestSchemaLogWithClusterAction(t *testing.T) {
	t.Parallel()
	authority := certificatestest.New(t, "Ours")
	c := newRestartable(t, "SASL_SSL", []string{"controller", "broker", "broker"}, slices.Concat(
		withTLS(t, authority, 3), testkit.OpenACLs, scramLogin("node", "secret"), []string{
			"listener.security.protocol.map", "SASL_SSL:SASL_SSL,CONTROLLER:SASL_SSL", "sasl.enabled.mechanisms", "SCRAM-SHA-256",
		})...)
	c.start(1, 2, 3)
	admin := kadm.NewClient(client(t, c.nodes[1], certified(t, authority, authority.Issue(t, "client", nil)),
		kgo.SASL(scram.Auth{User: "node", Pass: "secret"}.AsSha256Mechanism())))
	closed := kadm.NewACLs().Allow("User:other").AllowHosts("*").Topics("*").Operations(kadm.OpRead)
	if _, err := admin.CreateACLs(testContext(t), closed.ResourcePatternType(kadm.ACLPatternLiteral)); err != nil {
		t.Fatal(err)
	}
	allowOnCluster(t, admin, []kadm.ACLOperation{kadm.OpClusterAction}, "User:node")
	awaitMetadata(t, c.nodes)
	appendToSchemaLog(t, c.nodes[1], store.Position{}, nil, keyed("a")...)
	at := wantSchemaLog(t, c.nodes[2], store.Position{}, "a")
	appendToSchemaLog(t, c.nodes[2], at, nil, keyed("b")...)
	wantSchemaLog(t, c.nodes[1], at, "b")
}

// A broker knows the ids that the topic may lose, even if no client has asked it for a schema.
func TestRegistryFollowsFromTheStart(t *testing.T) {
	t.Parallel()
	c := newRestartable(t, "PLAINTEXT", []string{"broker,controller", "broker"}, servesRegistry...)
	c.start(1, 2)
	if !c.nodes[1].Schemas().Stats().Started {
		t.Fatal("the store has not started")
	}
	registerRecord(t, c.nodes[0], "a", "A")
	waitFor(t, "the schema", func() bool { return c.nodes[1].Schemas().Stats().Schemas == 1 })
}

// The first change after an unclean election may come before any broker has noticed the loss.
func TestIDsAfterUncleanElection(t *testing.T) {
	t.Parallel()
	c := newRestartable(t, "PLAINTEXT", []string{"controller", "broker", "broker", "broker"},
		"offsets.topic.replication.factor", "2", "min.insync.replicas", "1")
	c.start(1, 2, 3)
	awaitMetadata(t, c.nodes)
	registerRecord(t, c.nodes[1], "a", "A")
	c.stop(3)
	c.start(4)
	lost := registerRecord(t, c.nodes[3], "b", "B")
	c.nodes[3].Schemas().Close() // it knows the id, and never notices the loss
	c.stop(2)
	c.start(3)
	admin := kadm.NewClient(client(t, c.nodes[2]))
	waitFor(t, "the unclean election", func() bool {
		_, _ = admin.ElectLeaders(testContext(t), kadm.ElectLiveReplica, kadm.TopicsSet{schemasTopic: {0: {}}})
		topic, ok := c.nodes[2].image().Topic(schemasTopic)
		return ok && topic.Partitions[0].Leader == 3
	})
	if v := registerRecord(t, c.nodes[2], "c", "C"); v.ID <= lost.ID {
		t.Errorf("id %d is given again", v.ID)
	}
}
