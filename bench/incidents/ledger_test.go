package main

import (
	"testing"
	"time"
)

func at(ms int) time.Time { return time.UnixMilli(int64(ms)) }

// enter adds a record of the Java client with its event, and returns its key. The times are in milliseconds.
func enter(t *testing.T, l *ledger, r role, partition int32, sent, reported int) int {
	t.Helper()
	key := l.add(partition, at(sent))
	if err := l.report(java, r, key, at(reported)); err != nil {
		t.Fatal(err)
	}
	return key
}

func TestLosses(t *testing.T) {
	for name, c := range map[string]struct {
		role     role
		reported int
		kept     bool
		want     losses
	}{
		"kept":                      {acksAll, 5000, true, losses{Acknowledged: 1}},
		"only consumed":             {consumer, 5000, false, losses{}},
		"acks=all before a fault":   {acksAll, 4990, false, losses{Acknowledged: 1, AcksAll: 1}},
		"just before a fault":       {acksOne, 4990, false, losses{Acknowledged: 1, AcksOneBefore: 1}},
		"response on its way":       {acksOne, 5010, false, losses{Acknowledged: 1, AcksOneBefore: 1}},
		"before the second fault":   {acksOne, 8990, false, losses{Acknowledged: 1, AcksOneBefore: 1}},
		"sent before, acked during": {acksOne, 5100, false, losses{Acknowledged: 1, AcksOneLater: 1}},
		"long before a fault":       {acksOne, 2000, false, losses{Acknowledged: 1, AcksOneLater: 1}},
	} {
		l := newLedger()
		l.fault(at(5000))
		l.fault(at(9000))
		l.add(0, at(0)) // never acknowledged
		key := enter(t, l, c.role, 0, c.reported-200, c.reported)
		if got := *l.losses(map[int]bool{key: c.kept}); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestStopped(t *testing.T) {
	type ack struct {
		sent, at int
		lost     bool
	}
	for name, c := range map[string]struct {
		acks []ack // of partition 0; the others have one every second
		want stop
	}{
		"a gap":                 {[]ack{{0, 2000, false}, {8500, 9000, false}}, stop{7, true}},
		"a gap in the warm-up":  {[]ack{{-9000, -9000, false}, {0, 5000, false}, {8500, 9000, false}}, stop{5, true}},
		"a lost record":         {[]ack{{0, 5000, true}, {8500, 9000, false}}, stop{9, true}},
		"silent from the start": {nil, stop{10, false}},
		"silent to the end":     {[]ack{{0, 2000, false}}, stop{8, false}},
		"only old records":      {[]ack{{0, 9000, false}}, stop{9, false}},
		"resumed after the end": {[]ack{{8500, 11000, false}}, stop{10, false}},
	} {
		l, kept := newLedger(), map[int]bool{}
		for ms := 0; ms <= 10000; ms += 1000 {
			kept[enter(t, l, acksOne, 1, ms, ms)], kept[enter(t, l, acksOne, 2, ms, ms)] = true, true
		}
		for _, a := range c.acks {
			kept[enter(t, l, acksOne, 0, a.sent, a.at)] = !a.lost
		}
		if got := l.stopped(java, acksOne, period{at(0), at(8000), at(10000)}, kept); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestUnknownRecordIsAnError(t *testing.T) {
	if newLedger().report(java, acksOne, 0, at(0)) == nil {
		t.Error("the ledger accepts a record that was never sent")
	}
}
