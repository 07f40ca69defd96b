package main

import (
	"fmt"
	"slices"
	"sync"
	"time"
)

// role is one of the two producers of a client library, or its consumer.
type role string

const (
	acksAll  role = "acks=all"
	acksOne  role = "acks=1"
	consumer role = "consumer"
)

var roles = []role{acksAll, acksOne, consumer}

// A lost record counts as acknowledged before a fault if the acknowledgement arrived in this window around the fault's start. An
// older record had time to be replicated.
const (
	replicationTime = time.Second
	responseTime    = 50 * time.Millisecond // for an acknowledgement that was on its way
)

// stream is the traffic of one producer or consumer in one partition.
type stream struct {
	client    string
	role      role
	partition int32
}

// record is a record that was given to a producer. Its key is its index in the ledger.
type record struct {
	partition int32
	sent      time.Time
}

// event is the acknowledgement of a record, or its arrival at a consumer.
type event struct {
	key int
	at  time.Time
}

// ledger records what the clients have sent, had acknowledged and consumed. It is safe for concurrent use.
type ledger struct {
	mu      sync.Mutex
	records []record
	events  map[stream][]event
	faults  []time.Time // when each kill, pause or cut began
}

func newLedger() *ledger { return &ledger{events: map[stream][]event{}} }

// add returns the key of a new record.
func (l *ledger) add(partition int32, now time.Time) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.records = append(l.records, record{partition, now})
	return len(l.records) - 1
}

// report records an event.
func (l *ledger) report(client string, r role, key int, now time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if key < 0 || key >= len(l.records) || !slices.Contains(roles, r) {
		return fmt.Errorf("%s reports an unknown record: %s %d", client, r, key)
	}
	s := stream{client, r, l.records[key].partition}
	l.events[s] = append(l.events[s], event{key, now})
	return nil
}

// fault records the start of a fault that may lose unreplicated records.
func (l *ledger) fault(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.faults = append(l.faults, now)
}

// flowing returns an error unless every steady stream has handled a record that was sent after since.
func (l *ledger) flowing(roles []role, since time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, client := range clientNames {
		for _, r := range roles {
			for p := range int32(steadyPartitions) {
				if !l.resumed(l.events[stream{client, r, p}], since) {
					return fmt.Errorf("%s, %s makes no progress in partition %d", client, r, p)
				}
			}
		}
	}
	return nil
}

func (l *ledger) resumed(events []event, since time.Time) bool {
	return slices.ContainsFunc(events, func(e event) bool { return l.records[e.key].sent.After(since) })
}

// losses counts the acknowledged records whose keys are not in kept.
func (l *ledger) losses(kept map[int]bool) *losses {
	l.mu.Lock()
	defer l.mu.Unlock()
	var n losses
	for s, events := range l.events {
		if s.role == consumer {
			continue
		}
		n.Acknowledged += len(events)
		for _, e := range events {
			justBefore := func(fault time.Time) bool {
				return fault.Sub(e.at) <= replicationTime && e.at.Sub(fault) <= responseTime
			}
			switch {
			case kept[e.key]:
			case s.role == acksAll:
				n.AcksAll++
			case slices.ContainsFunc(l.faults, justBefore):
				n.AcksOneBefore++
			default:
				n.AcksOneLater++
			}
		}
	}
	return &n
}

// period is the measured time.
type period struct {
	begin time.Time
	calm  time.Time // the incident's last step is over
	end   time.Time
}

// stopped returns the longest time without progress in any steady partition. The acknowledgement of a lost record is no progress.
// kept is nil if the read-back failed.
func (l *ledger) stopped(client string, r role, in period, kept map[int]bool) stop {
	l.mu.Lock()
	defer l.mu.Unlock()
	var longest time.Duration
	resumed := true
	for p := range int32(steadyPartitions) {
		progress := slices.DeleteFunc(slices.Clone(l.events[stream{client, r, p}]), func(e event) bool {
			return e.at.Before(in.begin) || e.at.After(in.end) || r != consumer && kept != nil && !kept[e.key]
		})
		last := in.begin
		for _, e := range progress {
			longest, last = max(longest, e.at.Sub(last)), e.at
		}
		longest = max(longest, in.end.Sub(last))
		resumed = resumed && l.resumed(progress, in.calm)
	}
	return stop{Seconds: longest.Seconds(), Resumed: resumed}
}
