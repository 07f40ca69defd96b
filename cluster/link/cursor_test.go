package link

import (
	"errors"
	"testing"
)

func TestCompactionAfterTombstonesMayHaveExpired(t *testing.T) {
	for _, c := range []struct {
		name                       string
		end, nowMs                 int64
		stored, stops, waits, late bool
	}{
		{name: "in time", end: 200, nowMs: 1000},
		{name: "late, from an idle source", end: 100, nowMs: 1001, waits: true, late: true},
		{name: "late, as the metadata knows", end: 100, nowMs: 1001, stored: true, late: true},
		{name: "late, from a source that has got records", end: 101, nowMs: 1001, stored: true, stops: true},
	} {
		at := cursor{firstEnd: 100, end: c.end, safeUntilMs: 1000}
		if c.stored {
			at.stored.Late = 1
		}
		if err := at.admitCompaction(5, c.nowMs); isStop(err) != c.stops || errors.Is(err, errLate) != c.waits || at.late != c.late {
			t.Errorf("%s: %v, late: %t", c.name, err, at.late)
		}
	}
}

func TestTopicsThatStreamsPurges(t *testing.T) {
	for topic, want := range map[string]bool{
		"app-words-repartition":                                            true,
		"app-join-subscription-registration-topic":                         true,
		"app-join-subscription-response-topic":                             true,
		"app-KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-0000000006-topic":    true,
		"app-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-0000000014-topic":        true,
		"app-KTABLE-FK-JOIN-SUBSCRIPTION-STATE-STORE-0000000010-changelog": false,
		"app-repartition-audit":                                            false,
		"orders-topic":                                                     false,
	} {
		if got := new(selection).skips(topic); got != want {
			t.Errorf("%s: skips is %t", topic, got)
		}
	}
}
