package share

import (
	"testing"
	"time"

	"kserver/cluster/coordinator/share/deadletter"
	"kserver/cluster/coordinator/share/state"
)

func TestDeadLetterCauses(t *testing.T) {
	l := &limits{deliveries: 2, locks: 100, lock: time.Second, deadLetters: true}
	f := newInFlight(0, []state.Batch{{First: 0, Last: 4, State: state.Available, Deliveries: 1}})
	f.acquire(&acquisition{member: "a", until: noon, log: batches(0, 5), records: 5, batch: 5}, l)
	if _, err := f.acknowledge("a", []AckBatch{{0, 3, []int8{ackReject, ackRelease, ackGap, ackAccept}}}, noon, l); err != nil {
		t.Fatal(err)
	}
	f.expire(noon, l)
	expect(t, "before the state is written", f.deadLetters(l), nil)
	c, _ := f.beginWrite()
	f.endWrite(true, noon, l)
	expect(t, "afterwards", f.deadLetters(l), []deadletter.Run{
		{First: 0, Last: 0, Deliveries: 2, Rejected: true}, {First: 1, Last: 1, Deliveries: 2}, {First: 4, Last: 4, Deliveries: 2},
	})

	stored := append(c.batches, state.Batch{First: 5, Last: 5, State: state.Archiving, Deliveries: 1})
	expect(t, "on the next leader", newInFlight(c.start, stored).deadLetters(l), []deadletter.Run{
		{First: 0, Last: 1, Deliveries: 2}, {First: 4, Last: 4, Deliveries: 2}, {First: 5, Last: 5, Deliveries: 1, Rejected: true},
	})
}
