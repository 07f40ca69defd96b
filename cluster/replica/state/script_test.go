package state

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"kserver/cluster/metadata"
)

// TestScripts runs the scripts in testdata on broker 1; script.run lists the commands. Each prints what it has decided, and the
// offsets up to which writes are then due. The flag -rewrite updates the expected output.
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		s := &script{now: 1_000_000, lease: true, minISR: 1}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			decided := s.run(arguments{t, d})
			s.Advance(s.minISR)
			if broken := s.brokenInvariant(); broken != "" {
				d.Fatalf(t, "it must hold that %s", broken)
			}
			return strings.TrimSpace(fmt.Sprintf("%s\nacks=all: %d, acks=1: %d", decided, s.HighWatermark(), s.Acknowledgeable(s.lease)))
		})
	})
}

// maxLag is replica.lag.time.max.ms.
const maxLag = 30_000

// script is the state with what its owner knows.
type script struct {
	Replication
	end, now       int64
	lease          bool
	minISR         int
	partitionEpoch int32
	proposed       []int32
}

type arguments struct {
	t *testing.T
	*datadriven.TestData
}

func (a arguments) number(key string, otherwise int64) int64 {
	a.MaybeScanArgs(a.t, key, &otherwise)
	return otherwise
}

func (a arguments) brokers(key string) (ids []int32) {
	var list []int
	a.MaybeScanArgs(a.t, key, &list)
	for _, id := range list {
		ids = append(ids, int32(id))
	}
	return ids
}

func (s *script) run(a arguments) (decided string) {
	eligible := func(id int32, _ int64) bool { return !slices.Contains(a.brokers("fenced"), id) }
	switch a.Cmd {
	case "lead":
		s.Lead(s.metadata(a), s.end, s.now)
	case "follow":
		s.Follow(s.metadata(a))
	case "min-isr":
		s.minISR = int(a.number("n", 1))
	case "append": // and sync, unless it is unsynced
		if s.end = a.number("to", 0); a.number("acks", -1) == 1 {
			s.AppendedAlone(s.partition.LeaderEpoch, s.end)
		}
		if !a.HasArg("unsynced") {
			s.Synced(s.end)
		}
	case "sync":
		s.Synced(s.end)
	case "truncate":
		s.end = a.number("to", 0)
		s.Truncated(s.end, min(s.end, s.highWatermark))
	case "response":
		if !s.LeaderResponded(int32(a.number("epoch", 0)), a.number("high-watermark", 0), true) {
			return "ignored"
		}
	case "fetch":
		return s.fetch(a)
	case "wait":
		s.now += a.number("ms", 0)
	case "review":
		return s.review(eligible)
	case "accept":
		s.partitionEpoch++
		s.Accepted(s.proposed, s.partitionEpoch, 0, s.end, s.now)
	case "reject":
		s.Rejected(s.now)
	case "lease":
		s.lease = !a.HasArg("lapses")
	case "drain":
		hopeless := func(id int32, _ time.Duration) bool { return slices.Contains(a.brokers("hopeless"), id) }
		decided = [...]string{Draining: "draining", Drained: "drained", Abandoned: "abandoned"}[s.Drain(s.now, eligible, hopeless)]
		if s.ELRIsUndrained(false) {
			decided += ", but the ELR lacks records"
		}
	case "end-drain":
		s.EndDrain()
	case "hold":
		s.Hold(s.end)
	case "resume":
		s.Resume()
	default:
		a.Fatalf(a.t, "unknown command %s", a.Cmd)
	}
	return decided
}

func (s *script) metadata(a arguments) *metadata.Partition {
	s.partitionEpoch++
	return &metadata.Partition{
		Leader: 1, LeaderEpoch: int32(a.number("epoch", 0)), PartitionEpoch: s.partitionEpoch,
		Replicas: a.brokers("replicas"), ISR: a.brokers("isr"), ELR: a.brokers("elr"),
	}
}

func (s *script) fetch(a arguments) string {
	synced := a.number("synced", 0)
	out, err := s.Fetched(Fetch{
		Follower: int32(a.number("by", 0)), BrokerEpoch: a.number("broker-epoch", 7), Synced: synced, Next: a.number("next", synced),
		Report: a.HasArg("report"), Excluded: a.HasArg("slow"),
	}, s.end, s.now)
	switch {
	case err != nil:
		return "refused: " + err.Error()
	case out.MayJoin:
		return "the ISR needs a review"
	}
	return ""
}

func (s *script) review(eligible Eligibility) string {
	isr, _ := s.Review(s.end, s.now, maxLag, eligible)
	if isr == nil {
		return "no change"
	}
	s.proposed = nil
	for _, m := range isr {
		s.proposed = append(s.proposed, m.ID)
	}
	return fmt.Sprint("proposes ", s.proposed)
}
