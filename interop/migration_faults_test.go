package interop

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"kserver/interop/broker"
)

// TestMigrationFaults takes the wrong turns of a migration on a cluster of combined nodes, while records
// and metadata changes are written. No acknowledged record or change may be lost, and no change may be
// acknowledged while neither Kafka nor kserver has a majority. The steps build on each other, because each
// start of Kafka takes seconds.
func TestMigrationFaults(t *testing.T) {
	// A killed broker can register again only when its session has expired.
	settings := map[string]string{"broker.session.timeout.ms": "4000", "broker.heartbeat.interval.ms": "500"}
	for _, layout := range []kafkaLayout{{release: "4.4.0", dynamic: true, settings: settings}, {release: "3.9.1", settings: settings}} {
		t.Run(layout.String(), func(t *testing.T) { testMigrationFaults(t, startMigration(t, layout)) })
	}
}

func testMigrationFaults(t *testing.T, m *migration) {
	const askConsent = "restart one of these nodes with " + consent
	one, two, three := m.brokers[0], m.brokers[1], m.brokers[2]
	m.fill()
	w, changes := m.startWriter(), m.startMetadataWriter()
	working := func() {
		t.Helper()
		m.awaitInSync()
		m.awaitCount("metadata changes", changes.acked, changes.acked()+2)
		m.awaitCount("acknowledged records", w.acked, w.acked()+300)
		m.wantChanges(changes)
	}
	working()

	m.logf("--- a standby is killed at each step of its start, and goes back to Kafka")
	stop(t, one)
	one.UseKserver()
	m.killAtEachStep(one)
	working()
	m.toKafka(one)
	working()

	m.logf("--- a majority of standbys waits for consent, and one of them goes back to Kafka")
	m.toKserver(two)
	working()
	stop(t, one)
	one.UseKserver()
	m.must(one.Launch())
	m.awaitOutput(one, askConsent)
	m.wantNoChanges(changes)
	m.toKafka(one)
	working()

	m.logf("--- a standby that lags has the consent, but no majority")
	stop(t, two)
	// Kafka writes a snapshot meanwhile, so the leader after the takeover must send node 2 a snapshot of Kafka's.
	m.awaitCount("metadata changes that node 2 lacks", changes.acked, changes.acked()+int(2*snapshotInterval/loadInterval))
	m.must(one.Kill())
	m.wantNoChanges(changes) // by its end, node 3 has stopped leading, and serves no log to node 2
	two.UseKserver(consent)
	m.must(two.Launch())
	m.wantNoChanges(changes)

	m.logf("--- both standbys are killed at each step of the takeover")
	m.must(two.Kill())
	one.UseKserver()
	m.killAtEachStep(one, two)
	working() // includes the broker of node 3, which is still Kafka

	m.logf("--- the last Kafka node is down for so long that it needs a snapshot of kserver's")
	m.must(three.Kill())
	m.awaitExpiry(one, two)
	m.must(three.Run(m.ctx))
	working()

	m.logf("--- Kafka refuses a directory past the point of no return")
	stop(t, two)
	two.UseKafka()
	if err := two.Run(m.ctx); err == nil {
		t.Fatal("Kafka starts on the directory of a kserver voter")
	}
	m.awaitOutput(two, "data_version (32767)") // the mark in its quorum-state

	m.logf("--- the last Kafka controller restarts, and forms no majority with a kserver voter")
	m.must(three.Kill(), three.Launch())
	m.awaitOutput(three, "Completed transition")
	m.wantNoChanges(changes)
	two.UseKserver() // the consent is not needed again
	m.must(two.Run(m.ctx))
	working()

	m.logf("--- the last node is killed at each step, and becomes a voter")
	stop(t, three)
	three.UseKserver()
	m.killAtEachStep(three)
	working()
	m.must(one.Kill())
	m.awaitCount("metadata changes by nodes 2 and 3", changes.acked, changes.acked()+2)
	m.must(one.Run(m.ctx))
	working()

	w.stop(t)
	m.wantWritten(loadWritten, w)
	// The last text is how Kafka exits when it is locked out.
	m.wantCleanLogs(askConsent, "Encountered fatal fault: caught exception")
}

// TestMigrationOfABrokerIsUndone starts Kafka on a metadata snapshot of kserver's. In a dynamic quorum, only that snapshot
// tells the broker where the controllers are.
func TestMigrationOfABrokerIsUndone(t *testing.T) {
	m := startMigration(t, kafkaLayout{release: "4.4.0", dynamic: true, dedicated: true})
	m.fill()
	w, b := m.startWriter(), m.brokers[0]
	for range 2 { // the second snapshot descends from the first
		m.toKserver(b)
		m.awaitOutput(b, "metadata snapshot written")
	}
	m.toKafka(b)
	m.awaitInSync()
	m.awaitCount("acknowledged records", w.acked, w.acked()+300)
	w.stop(t)
	m.wantWritten(loadWritten, w)
}

// wantNoChanges checks for some time that no metadata change is acknowledged. One may have been committed
// before the call.
func (m *migration) wantNoChanges(changes *metadataWriter) {
	m.t.Helper()
	before := changes.acked()
	time.Sleep(2 * changeTimeout) // several election timeouts of Kafka and of kserver
	if n := changes.acked() - before; n > 1 {
		m.t.Fatalf("%d metadata changes were acknowledged without a majority", n)
	}
}

// awaitOutput waits until the latest process of a node has logged a text.
func (m *migration) awaitOutput(b *broker.Broker, text string) {
	m.t.Helper()
	eventually(m.t, fmt.Sprintf("node %d to log %q", b.ID(), text), func() error {
		running := b.Running()
		out, err := b.Output()
		m.must(err)
		if strings.Contains(out, text) {
			return nil
		}
		if !running {
			m.t.Fatalf("node %d has exited without logging %q:\n%s", b.ID(), text, out)
		}
		return fmt.Errorf("see %s", b.LogFile())
	})
}

// logMessage finds the message of each line in kserver's log.
var logMessage = regexp.MustCompile(`(?m)^time=\S+ level=\S+ msg=("[^"]*"|\S+)`)

// killAtEachStep starts stopped kserver nodes. Whenever a node logs a message for the first time, it is
// killed and started again. The call returns when all nodes have started without a new message.
func (m *migration) killAtEachStep(nodes ...*broker.Broker) {
	m.t.Helper()
	type step struct {
		node    int32
		message string
	}
	killedAt := make(map[step]bool)
	// advance kills and restarts a node that has reached a new step, and reports whether the node has started.
	advance := func(b *broker.Broker) bool {
		running := b.Running()
		out, err := b.Output()
		m.must(err)
		if !running {
			m.t.Fatalf("node %d has exited:\n%s", b.ID(), out)
		}
		for _, match := range logMessage.FindAllStringSubmatch(out, -1) {
			if at := (step{b.ID(), match[1]}); !killedAt[at] {
				killedAt[at] = true
				m.must(b.Kill(), b.Launch())
				m.logf("node %d was killed after %s", at.node, at.message)
				return false
			}
		}
		return strings.Contains(out, "\nlistening ")
	}
	for _, b := range nodes {
		m.must(b.Launch())
	}
	// The next step can follow within milliseconds, so this polls more often than eventually does.
	for deadline, started := time.Now().Add(testTimeout), false; !started; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			m.t.Fatalf("the nodes do not start, see %s", nodes[0].LogFile())
		}
		started = true
		for _, b := range nodes {
			started = advance(b) && started
		}
	}
}
