package interop

import (
	"errors"
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kserver/interop/broker"
)

var restartKafka = flag.Bool("migration.kafka", false, "TestMigration restarts Kafka instead of replacing it, to compare the pauses")

// TestMigration replaces every node of an Apache Kafka cluster with kserver, by the steps of the manual,
// while an idempotent producer, a transactional copier, groups of every protocol and an admin client run.
// Nothing may be lost or repeated, and offsets, ACLs, users, quotas and settings must stay as they are. The
// test logs the longest pause of writes and of admin requests at each step.
//
// The migrations do not run in parallel with other tests, because each needs much of the machine.
func TestMigration(t *testing.T) {
	for _, layout := range []kafkaLayout{
		{release: "4.4.0", dynamic: true}, {release: "4.4.0", dedicated: true}, {release: "4.3.1"}, {release: "3.9.1"},
	} {
		t.Run(layout.String(), func(t *testing.T) { testMigration(t, startMigration(t, layout)) })
	}
}

func testMigration(t *testing.T, m *migration) {
	m.fill()
	w, changes := m.startWriter(), m.startMetadataWriter()
	readers := m.startReaders()
	// progress waits until every client has done work that began after the call.
	progress := func() {
		t.Helper()
		m.awaitCount("metadata changes", changes.acked, changes.acked()+2)
		m.awaitCount("acknowledged records", w.acked, w.acked()+300)
		for _, r := range readers {
			m.awaitRead(r, w)
		}
	}
	progress()
	m.logf("all clients are running")
	m.awaitTrimmed()
	before, producerIDs := m.describe(), make(map[int64]bool)
	m.wantNewProducerIDs(producerIDs)

	var writePause, adminPause time.Duration
	w.longestPause()
	changes.longestPause()
	afterStep := func(b *broker.Broker) {
		t.Helper()
		progress()
		writes, admin := w.longestPause().Round(time.Millisecond), changes.longestPause().Round(time.Millisecond)
		m.logf("node %d is replaced: writes paused for %v at most, admin requests for %v", b.ID(), writes, admin)
		writePause, adminPause = max(writePause, writes), max(adminPause, admin)
		same(t, "the cluster's state", m.describe(), before)
		m.wantNewProducerIDs(producerIDs)
	}
	if *restartKafka {
		for _, b := range m.nodes() {
			m.toKafka(b)
			m.awaitInSync()
			afterStep(b)
		}
	} else {
		m.followManual(afterStep)
		progress()
	}

	total := w.stop(t)
	changes.stop()
	for _, r := range readers {
		m.awaitRead(r, w)
		r.finish(w)
	}
	m.wantWritten(loadWritten, w)
	m.wantChanges(changes)
	m.wantCleanLogs()
	if m.dedicated {
		m.wantAccessControl()
	}
	m.logf("Kafka %s: the longest pause of writes was %v, of admin requests %v (%d records, %d metadata changes)",
		m.kafkaLayout, writePause, adminPause, total, changes.acked())
}

// TestMigrationMovesSharePartitions moves the leaders of a share group's partitions from node to node: among
// Kafka brokers, and again after each replacement. Every partition must be delivered after every move.
//
// franz-go before 1.22.3 fails among Kafka brokers. A former leader answers an acknowledgement with
// UNKNOWN_TOPIC_OR_PARTITION and zeros as the current leader, and the client then waits for a broker 0.
func TestMigrationMovesSharePartitions(t *testing.T) {
	m := startMigration(t, kafkaLayout{release: "4.4.0", dynamic: true})
	w := m.startWriter()
	r := m.startShareGroup()
	moves := 0
	move := func(times int) {
		t.Helper()
		for range times {
			moves++
			m.rotateLeaders(loadWritten, moves)
			m.awaitCount("acknowledged records", w.acked, w.acked()+100)
			m.awaitRead(r, w)
		}
	}
	m.awaitRead(r, w)
	move(30)
	m.followManual(func(*broker.Broker) { move(10) })
	w.stop(t)
	m.awaitRead(r, w)
	r.finish(w)
	m.wantCleanLogs()
}

// rotateLeaders makes node (p+shift)%migrationSize+1 the preferred leader of each partition p, and waits until it leads.
func (m *migration) rotateLeaders(topic string, shift int) {
	m.t.Helper()
	var assignments kadm.AlterPartitionAssignmentsReq
	var partitions kadm.TopicsSet
	for p := range int32(groupPartitions) {
		var replicas []int32
		for i := range int32(migrationSize) {
			replicas = append(replicas, (p+int32(shift)+i)%migrationSize+1)
		}
		assignments.Assign(topic, p, replicas)
		partitions.Add(topic, p)
	}
	altered, err := m.admin.AlterPartitionAssignments(m.ctx, assignments)
	m.must(err, altered.Error())
	_, err = m.admin.ElectLeaders(m.ctx, kadm.ElectPreferredReplica, partitions)
	m.must(err)
	eventually(m.t, "the new leaders", func() error {
		metadata, err := m.admin.Metadata(m.ctx, topic)
		for p, replicas := range assignments[topic] {
			if leader := metadata.Topics[topic].Partitions[p].Leader; leader != replicas[0] {
				return errors.Join(err, fmt.Errorf("partition %d has the leader %d, want %d", p, leader, replicas[0]))
			}
		}
		return nil
	})
}

// followManual checks the cluster, takes each step that kserver migrate status names, and raises the feature
// levels. It calls replaced whenever the cluster has recovered from the replacement of a node.
func (m *migration) followManual(replaced func(*broker.Broker)) {
	t := m.t
	t.Helper()
	m.command(append([]string{"migrate", "check"}, m.controllerFlags...)...)
	status, wayBack := m.awaitStatus(), "open"
	for range m.nodes() {
		next := status.Next
		if next.Action != "replace" && next.Action != "takeover" || status.WayBack != wayBack {
			t.Fatalf("the status is %+v, want a node to replace, and the way back %s", status, wayBack)
		}
		b := m.nodes()[next.Node-1]
		if b.Kind() != broker.Apache {
			t.Fatalf("the next step is %+v, but that node runs kserver", next)
		}
		m.command(append([]string{"migrate", "check", "--config", b.PropertiesFile()}, m.controllerFlags...)...)
		if next.Action == "takeover" {
			m.toKserver(b, consent)
			wayBack = "closed"
		} else {
			m.toKserver(b)
		}
		status = m.awaitStatus()
		replaced(b)
	}
	if status.Next.Action == "replace" || status.WayBack != "closed" {
		t.Fatalf("all nodes run kserver, but the status is %+v", status)
	}
	m.command("cluster", "features", "--latest")
	awaitStep := func(action string) {
		eventually(t, "the step "+action, func() error { // the broker that is asked may lag
			if status := m.awaitStatus(); status.Next.Action != action {
				return fmt.Errorf("the status is %+v", status)
			}
			return nil
		})
	}
	awaitStep("enable-balancer")
	m.command("config", "set", "broker", "default", "balancer.enable=false")
	awaitStep("done")
}
