package controller

import (
	"slices"
	"testing"
	"time"

	"kserver/cluster/metadata"
	"kserver/internal/clock"
	"kserver/protocol"
)

// TestSlowReplicas uses the list that a new controller inherits from the brokers.
func TestSlowReplicas(t *testing.T) {
	c := newDamageCase(t, 1, 2, 3, 4)
	c.topic("pair", 2, 3)
	c.onExecutor(func() { // a leader that runs Kafka keeps slow followers
		next, _ := c.draft.Broker(3)
		kserver := *next
		kserver.Features = metadata.BrokerFeatures()
		c.write("replace Kafka", &metadata.RegisterBrokerRecord{Broker: kserver})
	})
	beat := func(id int32, timings metadata.Timings, slow ...metadata.SlowPart) metadata.SlowSet {
		return metadata.DecodeSlowSet(&c.beatWith(id, metadata.BrokerReport{Timings: &timings, Slow: slow}).UnknownTags)
	}
	beat(3, metadata.Timings{}, metadata.SlowPart{Broker: 2, Dir: metadata.UUID{99}})
	c.expect("t", "2 0 [2 3 4]")
	if slow := beat(3, metadata.Timings{}, metadata.SlowPart{Broker: 2, Dir: metadata.UUID{2}}); len(slow) != 2 {
		t.Errorf("the response names %v", slow)
	}
	c.expect("t", "3 1 [3 4]")
	c.expect("pair", "3 1 [2 3]")
	beat(2, metadata.Timings{})
	if problems := c.described().Health.Problems; !slices.Contains(problems, "broker 2 has a slow disk") {
		t.Errorf("the problems are %q", problems)
	}
	propose := func(want protocol.ErrorCode, isr ...int32) {
		t.Helper()
		if code := protocol.ErrorCode(c.alter(c.t, 3, 1, c.partition("t").PartitionEpoch, isr...).ErrorCode); code != want {
			t.Errorf("ISR %v: %v, want %v", isr, code, want)
		}
	}
	propose(protocol.IneligibleReplica, 3, 4, 2)
	propose(protocol.None, 3, 2)
	propose(protocol.None, 3, 2, 4)
	c.expect("t", "3 1 [3 4]")
	if slow := beat(2, metadata.Timings{Exempt: true}); len(slow) > 0 {
		t.Errorf("switched off, the response names %v", slow)
	}
	propose(protocol.None, 3, 4, 2)
	c.expect("t", "3 1 [3 4 2]")
}

// A broker that is slow for lack of CPU is not said to have a slow disk, also not during its probation.
func TestSlowForLackOfCPU(t *testing.T) {
	now := clock.NewManual(time.Unix(1_000_000, 0))
	f := newFleetWith(t, func(c *Config) { c.Clock = now })
	commits := map[int32]metadata.Waits{}
	expect := func(commit time.Duration, shortOfCPU bool, want string) {
		t.Helper()
		for range 10 {
			for id, took := range map[int32]time.Duration{2: commit, 3: time.Millisecond, 4: time.Millisecond} {
				commits[id] = metadata.Waits{Count: commits[id].Count + 1, Total: commits[id].Total + took}
				timings := &metadata.Timings{Dirs: []metadata.DirWaits{{Dir: metadata.UUID{byte(id)}, Waits: commits[id]}}}
				f.beatWith(id, metadata.BrokerReport{Timings: timings, ShortOfCPU: shortOfCPU && id == 2})
			}
			now.Advance(time.Second)
		}
		if problems := f.described().Health.Problems; !slices.Equal(problems, []string{want}) {
			t.Errorf("the problems are %q, want %q", problems, want)
		}
	}
	const cpu = "broker 2 is far slower than the others for lack of CPU"
	expect(100*time.Millisecond, true, cpu)
	expect(time.Millisecond, false, cpu)
	slow := metadata.DecodeSlowSet(&f.beatWith(3, metadata.BrokerReport{Timings: new(metadata.Timings)}).UnknownTags)
	expect(100*time.Millisecond, false, "broker 2 has a slow disk")

	f = newFleetWith(t, func(c *Config) { c.Clock = now }) // the next controller learns the cause from the heartbeats
	f.beatWith(3, metadata.BrokerReport{Timings: new(metadata.Timings), Slow: slow})
	expect(time.Millisecond, false, cpu)
}
