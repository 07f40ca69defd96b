package sim

import (
	"testing"
	"time"
)

// TestLateMarkers: a marker that arrives after its coordinator has timed out and resent it does not
// end a later transaction. With transaction version 1, all transactions of a client have the same
// epoch, so a marker does not identify its transaction.
func TestLateMarkers(t *testing.T) {
	t.Parallel()
	const late = 30*time.Second + 150*time.Millisecond // a little more than request.timeout.ms
	const enough = 100                                 // transactions
	for seed := range variants(8) {
		w := newWorld(Config{Seed: seed})
		w.begin(plainShape(3))
		w.consume(partition{topicName, 0}) // ensures that the topic whose offsets the transactions commit exists
		for i := range int32(partitions) {
			w.transact(txnTopic, true)
			w.transact(txnTopic, true)
			w.readCommitted(partition{txnTopic, i})
		}
		w.run(2*time.Second, nil)
		for _, m := range w.machines {
			w.net.Slow("transaction-markers", m.id, late)
		}
		w.run(time.Second, nil)
		w.heal()
		w.run(late+time.Second, nil)
		w.run(time.Second, func() bool { return w.counts.Transactions >= enough }) // most seeds have enough by now
		w.healing = true
		if !w.await(time.Minute, func() bool { return w.waitingClients() == "" }) {
			t.Fatalf("seed %d: clients have not come to an end", seed)
		}
		if n := w.counts.Transactions; n < enough {
			t.Errorf("seed %d: %d transactions are committed", seed, n)
		}
		if found := w.judged(); len(found) > 0 {
			t.Errorf("seed %d: %v", seed, found)
		}
	}
}
