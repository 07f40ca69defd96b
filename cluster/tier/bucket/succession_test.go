package bucket

import (
	"testing"

	"kserver/cluster/metadata"
)

// restartAt lets the brokers 1 and 2 stop, and starts them again at these places.
func (w *world) restartAt(places ...string) (brokers []*Bucket) {
	w.apply(&metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: 1}}, &metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: 2}})
	before := []*Bucket{w.established(), w.start("A")}
	for _, b := range before {
		b.Close()
	}
	w.elect(2)
	w.nodes = 0
	for _, place := range places {
		b := w.open(w.store)
		b.cfg.Place = place
		b.Start("A")
		brokers = append(brokers, b)
	}
	return brokers
}

func TestMovedBrokerWaitsForOneThatHasStayed(t *testing.T) {
	w := newWorld(t)
	brokers := w.restartAt("elsewhere", "")
	w.clock.Advance(peerWait)
	for _, b := range brokers {
		w.expectWrites(b, nil)
		w.expectCause(b, "")
	}
}

func TestCloneOfSeveralBrokersNeverWrites(t *testing.T) {
	w := newWorld(t)
	brokers := w.restartAt("elsewhere", "far away")
	for _, reason := range []error{ErrWatching, ErrOtherCopy, ErrOtherCopy} {
		w.clock.Advance(Silence)
		for _, b := range brokers {
			w.expectWrites(b, reason)
		}
	}
}
