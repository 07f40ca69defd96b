//go:build e2e

package cluster

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kserver/cluster/control/quorum"
	"kserver/cluster/control/snapshots"
	"kserver/cluster/control/takeover"
	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/internal/testkit"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
	"kserver/security/certificates/certificatestest"
)

// These tests need no JVM: they rewrite the directories of a stopped cluster as Kafka would have left them. The tests in
// interop take over from Kafka itself.

func (c *restartable) metadataLogDir(id int) string {
	return filepath.Join(c.config(id).Broker.Storage.AllDirs()[0], protocol.ClusterMetadataTopic+"-0")
}

// editMetadataLog opens the metadata log of a stopped node.
func (c *restartable) editMetadataLog(id int, edit func(*engine.Log) error) {
	c.t.Helper()
	logs, err := engine.OpenLogManager(engine.Config{FS: vfs.OS, Dirs: c.config(id).Broker.Storage.AllDirs(), NodeID: int32(id)})
	if err != nil {
		c.t.Fatal(err)
	}
	log, err := logs.CreateMetadataLog(engine.TopicPartition{Topic: protocol.ClusterMetadataTopic}, metadata.MetadataTopicID, quorum.LogConfig())
	if err == nil {
		err = log.Load()
	}
	if err == nil {
		err = edit(log)
	}
	if err = errors.Join(err, logs.Close()); err != nil {
		c.t.Fatal(err)
	}
}

// asKafkaBatch returns a batch with the same offsets as Kafka would have written it.
func asKafkaBatch(b recordbatch.Batch, beginsEpoch bool) (recordbatch.Batch, error) {
	if beginsEpoch {
		builder := recordbatch.NewBuilder(recordbatch.BuilderConfig{Control: true, PartitionLeaderEpoch: b.PartitionLeaderEpoch()})
		builder.Append(0, []byte{0, 0, 0, 2}, []byte{0, 0}) // a LeaderChangeMessage
		control, err := builder.Build()
		control.SetBaseOffset(b.BaseOffset())
		return control, err
	}
	c, err := metadata.DecodeBatch(b)
	if err != nil {
		return nil, err
	}
	for i, r := range c.Records {
		if _, own := r.(*metadata.QuorumRecord); own {
			c.Records[i] = metadata.NoOpRecord{}
		}
	}
	return metadata.EncodeBatches(c.Records, b.BaseOffset(), b.PartitionLeaderEpoch(), c.Time)
}

// giveToKafka makes the directories of stopped nodes look like Kafka's.
func (c *restartable) giveToKafka(ids ...int) {
	c.t.Helper()
	for _, id := range ids {
		epoch := int32(0)
		c.editMetadataLog(id, func(log *engine.Log) error {
			var rewritten []byte
			for next := int64(0); next < log.LogEndOffset(); {
				b, err := log.ReadBatches(next, 1)
				if err == nil {
					b, err = asKafkaBatch(b, recordbatch.Batch(b).PartitionLeaderEpoch() > epoch)
				}
				if err != nil {
					return err
				}
				next, epoch, rewritten = recordbatch.Batch(b).NextOffset(), recordbatch.Batch(b).PartitionLeaderEpoch(), append(rewritten, b...)
			}
			err := log.TruncateFullyAndStartAt(0)
			if err == nil {
				_, err = log.AppendAsFollower(rewritten, math.MaxInt32)
			}
			return err
		})
		c.writeKafkaState(id, epoch)
	}
}

func (c *restartable) writeKafkaState(id int, epoch int32) {
	c.t.Helper()
	dir := c.metadataLogDir(id)
	var voters []string
	for _, v := range c.config(id).Broker.Quorum.Voters {
		voters = append(voters, fmt.Sprintf(`{"voterId":%d}`, v.ID))
	}
	state := fmt.Appendf(nil, `{"clusterId":"","leaderId":-1,"leaderEpoch":%d,"votedId":-1,"currentVoters":[%s],"data_version":0}`,
		epoch, strings.Join(voters, ","))
	if err := errors.Join(
		os.RemoveAll(filepath.Join(dir, "..", quorum.StateFile)), os.WriteFile(filepath.Join(dir, takeover.QuorumStateFile), state, 0o600),
	); err != nil {
		c.t.Fatal(err)
	}
}

// writeKafkaSnapshot stores the image of a running node, without a Raft state, on a stopped one.
func (c *restartable) writeKafkaSnapshot(id, from int) metadata.SnapshotID {
	c.t.Helper()
	image := c.nodes[from-1].image()
	snapshot := metadata.SnapshotID{EndOffset: image.Version + 1, Epoch: c.nodes[from-1].control.Quorum.Status().Epoch}
	if _, err := (snapshots.Dir{FS: vfs.OS, Path: c.metadataLogDir(id)}).Save(snapshot, metadata.Snapshot{Image: image}, time.Time{}); err != nil {
		c.t.Fatal(err)
	}
	return snapshot
}

// kafkaCanStart reports whether the way back is open on a node.
func (c *restartable) kafkaCanStart(id int) bool {
	c.t.Helper()
	_, found, err := takeover.ReadKafkaState(vfs.OS, c.metadataLogDir(id))
	if err != nil {
		c.t.Fatal(err)
	}
	return found
}

// startInBackground starts a node in the background. wait returns when it serves.
func (c *restartable) startInBackground(id int) (log *testkit.Log, wait func()) {
	log, cfg := &testkit.Log{}, c.config(id)
	cfg.Logger = logger(c.t, int32(id), log)
	var starting sync.WaitGroup
	starting.Go(func() { c.startWith(cfg) })
	c.t.Cleanup(starting.Wait)
	return log, starting.Wait
}

// TestTakeoverNeedsConsent: dedicated controllers with SCRAM over TLS, and with ClusterAction from an ACL in Kafka's log.
func TestTakeoverNeedsConsent(t *testing.T) {
	t.Parallel()
	authority := certificatestest.New(t, "Ours")
	c := newRestartable(t, "SASL_SSL", []string{"controller", "controller", "controller", "broker"}, slices.Concat(
		withTLS(t, authority, 4), testkit.OpenACLs, scramLogin("node", "secret"), []string{
			"listener.security.protocol.map", "SASL_SSL:SASL_SSL,CONTROLLER:SASL_SSL", "sasl.enabled.mechanisms", "SCRAM-SHA-256",
		})...)
	c.start(1, 2, 3, 4)
	login := func(opts ...kgo.Opt) *kgo.Client {
		return client(t, c.nodes[3], append(opts, certified(t, authority, authority.Issue(t, "client", nil)),
			kgo.SASL(scram.Auth{User: "node", Pass: "secret"}.AsSha256Mechanism()))...)
	}
	cl := login()
	allowOnCluster(t, kadm.NewClient(cl), []kadm.ACLOperation{kadm.OpAll}, "User:node")
	awaitMetadata(t, c.nodes)
	c.stop(1) // it lags from here on
	createFilled(t, c, cl, "late", 1, 3)
	c.stop(4, 2, 3)
	c.giveToKafka(1, 2, 3, 4)

	log, wait1 := c.startInBackground(1)
	_, wait2 := c.startInBackground(2)
	waitFor(t, "the advice", func() bool { return log.Has("restart one of these nodes with controller.takeover.enable=true") })
	if !c.kafkaCanStart(1) || !c.kafkaCanStart(2) {
		t.Error("Kafka is locked out without consent")
	}
	c.set(3, takeover.Setting, "true")
	c.start(3, 4)
	wait1()
	wait2()
	createFilled(t, c, login(), "new", 1, 1)
	for id := 1; id <= 3; id++ {
		waitFor(t, "the lockout", func() bool { return !c.kafkaCanStart(id) })
	}

	// The cluster id is in the log now, so a controller with a new disk learns it.
	c.stop(4, 3, 2, 1)
	c.set(1, "log.dirs", t.TempDir())
	c.start(1, 2, 3, 4)
	awaitMetadata(t, c.nodes)
	if got := login(kgo.ConsumeTopics("late")).PollRecords(testContext(t), 3); got.NumRecords() != 3 {
		t.Errorf("%d records: %v", got.NumRecords(), got.Err())
	}
}

// TestLastVoterAfterTakeover: the last voter has followed the new leader as Kafka, and has perhaps taken a snapshot.
func TestLastVoterAfterTakeover(t *testing.T) {
	t.Parallel()
	for _, snapshot := range []bool{false, true} {
		t.Run(fmt.Sprint("snapshot=", snapshot), func(t *testing.T) {
			t.Parallel()
			c := newRestartable(t, "PLAINTEXT", testkit.AllCombined(3))
			c.start(1, 2, 3)
			createFilled(t, c, client(t, c.nodes[0]), "old", 3, 2)
			c.stop(3, 2, 1)
			c.giveToKafka(1, 2, 3)
			c.set(2, takeover.Setting, "true")
			c.start(1, 2, 3)
			createOnNodes(t, c.nodes, client(t, c.nodes[0]), "new", 5, 3, nil)
			c.kill(3)
			c.writeKafkaState(3, 1)
			if snapshot {
				c.writeKafkaSnapshot(3, 1)
			}

			log, wait := c.startInBackground(3)
			if wait(); t.Failed() {
				return
			}
			waitFor(t, "the vote of node 3", func() bool { return c.nodes[2].control.Quorum.Status().Voting })
			if rejoined := log.Has("moved the metadata log aside"); snapshot && !rejoined {
				t.Error("the node continues a snapshot whose index it cannot know")
			}
			if _, err := os.Stat(filepath.Join(c.metadataLogDir(3), takeover.QuorumStateFile)); err != nil {
				t.Errorf("node 3 votes, and nothing keeps Kafka from starting on it: %v", err)
			}
			c.stop(1)
			createOnNodes(t, c.nodes[1:], client(t, c.nodes[2]), "last", 1, 2, nil)
		})
	}
}

// TestStandbyRefusals: a directory that cannot take part in a takeover stays Kafka's.
func TestStandbyRefusals(t *testing.T) {
	t.Parallel()
	c := newRestartable(t, "PLAINTEXT", []string{"controller", "broker"})
	c.start(1, 2)
	createFilled(t, c, client(t, c.nodes[1]), "old", 1, 2)
	c.stop(2, 1)
	c.giveToKafka(1, 2)
	refuses := func(want string) {
		t.Helper()
		if _, err := newBroker(c.config(1)); err == nil || !strings.Contains(err.Error(), want) || !c.kafkaCanStart(1) {
			t.Fatalf("want %q: %v; Kafka can start: %v", want, err, c.kafkaCanStart(1))
		}
	}
	refuses("see docs/cluster/replace-kafka.md")
	c.set(1, takeover.Setting, "true")

	if _, err := recoverWith(t, c.config(1), true); err == nil || !strings.Contains(err.Error(), "has not taken over") {
		t.Errorf("recovery: %v", err)
	}

	damaged := filepath.Join(c.metadataLogDir(1), metadata.SnapshotID{EndOffset: 1, Epoch: 1}.FileName())
	if err := os.WriteFile(damaged, []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	refuses("snapshot is corrupt")
	if err := os.Remove(damaged); err != nil {
		t.Fatal(err)
	}

	setLevel := func(level int16) {
		c.editMetadataLog(1, func(log *engine.Log) error {
			record := &metadata.FeatureLevelRecord{Name: metadata.MetadataVersionFeature, Level: level}
			b, err := metadata.EncodeBatches([]metadata.Record{record}, log.LogEndOffset(), log.LatestEpoch(), 0)
			if err == nil {
				_, err = log.AppendAsFollower(b, math.MaxInt32)
			}
			return err
		})
	}
	setLevel(metadata.MetadataVersion + 1)
	refuses("metadata.version")
	setLevel(metadata.MetadataVersion)

	c.start(1, 2)
	createFilled(t, c, client(t, c.nodes[1]), "new", 1, 1)
	if c.kafkaCanStart(1) {
		t.Error("the only voter leads, and Kafka can still start")
	}
}

// TestStandbyWithOtherVoters: a majority of other voters than Kafka's would commit while Kafka's quorum does.
func TestStandbyWithOtherVoters(t *testing.T) {
	t.Parallel()
	c := newRestartable(t, "PLAINTEXT", slices.Repeat([]string{"controller"}, 5))
	c.start(1, 2, 3, 4, 5)
	awaitMetadata(t, c.nodes)
	c.stop(5, 4, 3, 2, 1)
	c.giveToKafka(1, 2)
	var voters []string
	for _, v := range c.config(1).Broker.Quorum.Voters {
		voters = append(voters, fmt.Sprintf("%d@%s:%d", v.ID, v.Host, v.Port))
	}
	c.setAll(takeover.Setting, "true")

	c.set(1, "controller.quorum.voters", voters[0])
	b, err := newBroker(c.config(1))
	if c.nodes[0] = b; err == nil || !strings.Contains(err.Error(), "[1 2 3 4 5]") || !c.kafkaCanStart(1) {
		t.Fatalf("as the only voter: %v; Kafka can start: %v", err, c.kafkaCanStart(1))
	}

	c.setAll("controller.quorum.voters", strings.Join(voters[:3], ","))
	for id := 1; id <= 2; id++ {
		log := attemptStart(t, c.config(id))
		defer func() {
			if log.giveUp() == nil {
				t.Errorf("node %d serves", id)
			}
		}()
		waitFor(t, "the advice", func() bool { return log.Has("a majority of the voters runs kserver, but") || id == 1 })
		waitFor(t, "the reason", func() bool { return log.Has("[1 2 3 4 5]") })
	}
	if !c.kafkaCanStart(1) || !c.kafkaCanStart(2) {
		t.Error("two of five voters have begun a takeover")
	}
}
