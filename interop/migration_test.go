package interop

import (
	"flag"
	"fmt"
	"testing"
	"time"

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
			m.awaitCount("records of the "+r.name, r.done, w.acked())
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
		m.awaitCount("records of the "+r.name, r.done, total)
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
	if status.Next.Action != "raise-features" || status.WayBack != "closed" {
		t.Fatalf("all nodes run kserver, but the status is %+v", status)
	}
	m.command("cluster", "features", "--latest")
	eventually(t, "the end of the migration", func() error { // the broker that is asked may lag
		if status := m.awaitStatus(); status.Next.Action != "done" {
			return fmt.Errorf("the status is %+v", status)
		}
		return nil
	})
}
