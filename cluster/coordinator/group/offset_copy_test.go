package group_test

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/group"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

const day = 24 * time.Hour

// copier is a link that copies the offset of the group g in the partition t-0.
type copier struct {
	*script
	mirroring group.Mirroring
	// These are for group.Return.
	forwardsSinceMs int64
	activeAtSource  []string
}

func withCopier(t *testing.T, run func(*copier)) {
	synctest.Test(t, func(t *testing.T) {
		c := &copier{script: newScript(t), mirroring: group.Mirroring{UntilMs: math.MaxInt64}}
		c.cfg.Mirroring = func(string) group.Mirroring { return c.mirroring }
		c.restart()
		run(c)
		c.coordinator.Close()
	})
}

// do runs a directive of TestScripts.
func (c *copier) do(line string) {
	cmd, arguments, err := datadriven.ParseLine(line)
	if err != nil {
		c.t.Fatal(err)
	}
	c.run(c.t, &datadriven.TestData{Cmd: cmd, CmdArgs: arguments})
}

// copy copies an offset that was read at a time relative to now.
func (c *copier) copy(offset int64, read time.Duration) {
	from := &group.Copy{Group: "g", Offsets: []group.CopiedOffset{{Topic: "t", Offset: offset}}, ReadMs: c.time.Now().Add(read).UnixMilli()}
	c.coordinator.CopyOffsets(from, func(group.Copied) {})
	synctest.Wait()
}

// lack reports for some time that the source lacks the offset.
func (c *copier) lack(d time.Duration) {
	for step := c.coordinator.AbsenceInterval(); d > 0; d -= step {
		c.time.Advance(step)
		c.coordinator.NoteAbsence(group.Absence{Reading: group.Reading{Group: "g", Topic: "t"}, ForMs: step.Milliseconds()},
			func(protocol.ErrorCode) {})
		synctest.Wait()
	}
}

// expect checks the offset that consumers and the metrics get. It is -1 for none.
func (c *copier) expect(want int64) {
	c.t.Helper()
	fetched, measured := int64(-1), int64(-1)
	c.coordinator.OffsetFetch(&kmsg.OffsetFetchRequest{Version: 7, Group: "g"}, func(r *kmsg.OffsetFetchResponse) {
		for _, t := range r.Topics {
			fetched = t.Partitions[0].Offset
		}
	})
	c.coordinator.EachOffset("g", func(p group.Progress) { measured = p.Offset })
	if synctest.Wait(); fetched != want || measured != want {
		c.t.Errorf("consumers get offset %d and the metrics %d, want %d", fetched, measured, want)
	}
}

func (c *copier) cutAt(offset int64) {
	c.mirroring = group.Mirroring{UntilMs: c.time.Now().UnixMilli(), Cuts: []group.Cut{{End: offset}}}
}

func TestCopyFromTheFutureIsReplaced(t *testing.T) {
	withCopier(t, func(c *copier) {
		key := kmsg.OffsetCommitKey{Version: 1, Group: "g", Topic: "t"}
		value := kmsg.OffsetCommitValue{Version: 4, Offset: 5, LeaderEpoch: -2, CommitTimestamp: c.time.Now().Add(day).UnixMilli()}
		b := recordbatch.NewBuilder(recordbatch.BuilderConfig{})
		b.Append(0, key.AppendTo(nil), value.AppendTo(nil))
		c.appendRaw(b)
		c.restart()
		c.copy(900, -time.Second) // a late request, from before a reset at the source
		c.expect(5)
		c.do("advance 5s")
		c.restart()
		c.copy(6, -time.Second)
		c.expect(6)
	})
}

func TestLateCopyReplacesNothing(t *testing.T) {
	withCopier(t, func(c *copier) {
		c.copy(5, 0)
		for _, read := range []time.Duration{-time.Second, day} {
			c.copy(900, read)
			c.expect(5)
		}
	})
}

// A subscription may be older than the mirror.
func TestCopyYieldsOnlyToAnAssignment(t *testing.T) {
	for assignment, want := range map[string]int64{"has+u-0": 6, "has+u-0+t-0": 5, "unreadable": 5} {
		withCopier(t, func(c *copier) {
			c.copy(5, 0)
			c.do("join a client=a proto=(range:sub+t+u) v=3")
			c.do("advance 3s")
			c.do("sync a member=a-1 gen=1 assign=(a-1:" + assignment + ")")
			c.copy(6, 0)
			c.expect(want)
		})
	}
}

func TestCopyIsLoweredToTheCut(t *testing.T) {
	withCopier(t, func(c *copier) {
		c.copy(500, 0)
		c.cutAt(300)
		c.expect(300)
		c.restart()
		c.expect(300)
		c.do("advance 10m")
		c.mirroring.Cuts = nil // as after a failback
		c.restart()
		c.expect(300)
		c.cutAt(300)
		c.do("commit a topics=(t-0:400)")
		c.do("advance 10m")
		c.expect(400)
	})
}

func TestCutLeavesAnOpenTransactionAlone(t *testing.T) {
	withCopier(t, func(c *copier) {
		c.copy(500, 0)
		c.cutAt(300)
		c.do("txn producer=1 topics=(t-0:310)")
		c.restart()
		c.do("advance 10m")
		c.do("marker producer=1 commit")
		c.restart()
		c.expect(310)
	})
}

func TestAbsentCopyExpires(t *testing.T) {
	withCopier(t, func(c *copier) {
		c.copy(5, 0)
		c.lack(6 * day)
		c.copy(5, 0) // the group is back
		c.lack(6 * day)
		c.time.Advance(30 * day) // an outage
		c.restart()
		c.lack(day)
		c.expect(5)
		c.lack(2 * time.Hour)
		c.expect(-1)
		if bytes := c.coordinator.Metrics().Bytes.Load(); bytes != 0 {
			t.Errorf("%d bytes remain", bytes)
		}
	})
}

func TestAbsenceExpiresNothingInUseHere(t *testing.T) {
	for _, use := range []string{"commit a topics=(t-0:5)", "consume a topics=(t)"} {
		withCopier(t, func(c *copier) {
			c.cfg.OffsetsRetention = func() time.Duration { return time.Minute }
			c.cfg.OffsetsRetentionCheckInterval = time.Second
			c.restart()
			c.copy(5, 0)
			c.lack(45 * time.Second)
			c.do(use)
			c.lack(30 * time.Second)
			c.expect(5)
		})
	}
}

func TestDowngradeAssignsNoWithheldMirror(t *testing.T) {
	withCopier(t, func(c *copier) {
		c.do("config delay=0 mirror=t")
		c.copy(5, 0)
		c.do("join a client=a proto=(range:sub+t+u) v=3")
		c.do("sync a member=a-1 gen=1 assign=(a-1:has+u-0+u-1)")
		c.do("consume n topics=(u)")
		c.do("consume n epoch=-1")
		c.copy(6, 0)
		c.expect(6)
	})
}
