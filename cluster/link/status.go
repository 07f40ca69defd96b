package link

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/dustin/go-humanize/english"

	"kserver/cluster/metadata"
	"kserver/internal/serial"
	"kserver/protocol/operations"
)

// overdue is the lag, and the age of the group offsets or of a promotion, from which a link has a problem.
const overdue = 5 * time.Minute

// view holds what the brokers have reported about a link.
type view struct {
	reports map[reportKey]progress
	traffic map[string]operations.MirrorTraffic // the sums of the brokers' counts
	sync    *syncReport                         // nil if the coordinator has not responded
	returns returnReport
}

type reportKey struct {
	metadata.PartitionID
	epoch int32
}

// gather asks all brokers for their progress.
func (l *link) gather(t *serial.Task) *view { return l.gatherAfter(t, &NodeRequest{}) }

// gatherAfter is gather with a request that has a Hold.
func (l *link) gatherAfter(t *serial.Task, req *NodeRequest) *view {
	v, brokers := &view{reports: map[reportKey]progress{}, traffic: map[string]operations.MirrorTraffic{}}, l.m.activeBrokers()
	req.Report = l.Name
	_ = serial.Each(t, len(brokers), brokers, func(t *serial.Task, id int32) error {
		if resp, err := l.m.askBroker(t, id, req); err == nil {
			for name, own := range resp.Traffic {
				sum := v.traffic[name]
				v.traffic[name] = operations.MirrorTraffic{Forwarded: sum.Forwarded + own.Forwarded, Direct: sum.Direct + own.Direct}
			}
			for _, p := range resp.Progress {
				v.reports[reportKey{metadata.PartitionID{TopicID: p.Topic, Index: p.Index}, p.Epoch}] = p
			}
			v.sync = cmp.Or(v.sync, resp.Sync)
			v.returns.add(resp.Returns)
		} else {
			v.returns.add(nil)
		}
		return nil
	})
	return v
}

// of returns the report of a partition's leader.
func (v *view) of(m *mirror, index int) progress {
	p, ok := v.reports[reportKey{m.partitionID(index), m.Partitions[index].LeaderEpoch}]
	if !ok {
		p.MirrorPartition = unknownPartition(int32(index))
		p.QuietMs, p.Exposed, p.Problem = operations.Unknown, operations.Unknown, "the mirror has no leader, or its leader has not reported"
	}
	if !m.hasForwarded {
		p.Exposed = 0
	}
	return p
}

// status describes the link, with or without the lists of partitions.
func (l *link) status(v *view, partitions bool) operations.LinkStatus {
	sync := cmp.Or(v.sync, &syncReport{
		OffsetsMs: operations.Unknown, Problems: []string{"its coordinator has not reported"},
		NotCopied: listOf([]operations.Reason{unknownOmissions}),
	})
	missing := l.missingRecords(v)
	s := operations.LinkStatus{
		Name: l.Name, State: l.State, SourceCluster: l.SourceCluster, Settings: l.Settings, Mirrors: []operations.MirrorStatus{},
		Groups: sync.Groups, OffsetsMs: sync.OffsetsMs, Problems: sync.Problems,
		NotCopied: concat(concat(listOf(missing.notices), sync.NotCopied), missing.unselected),
	}
	if slices.ContainsFunc(l.mirrors, func(m *mirror) bool { return m.forwards && m.copies() }) {
		s.Returned = &operations.ReturnedOffsets{Groups: len(v.returns.Groups), OffsetsMs: v.returns.AgeMs}
		s.NotCopied = concat(v.returns.Failures, s.NotCopied)
	}
	var stopped, waiting, stuck, denied, overQuota int
	for _, m := range l.mirrors {
		described := l.mirrorStatus(v, m)
		switch {
		case m.State == operations.Mirroring:
			s.MirrorLag = addLag(s.MirrorLag, described.MirrorLag)
			if described.Stopped > 0 {
				stopped++
			} else if described.Problem != "" {
				waiting++
			}
			if !v.all([]*mirror{m}, func(_ *mirror, _ int, own progress) bool { return !own.Denied }) {
				described.Problem = cmp.Or(described.Problem, deniesWrite)
				denied++
			}
			if !v.all([]*mirror{m}, func(_ *mirror, _ int, own progress) bool { return !own.OverQuota }) {
				overQuota++
			}
		case m.ReadOnly() && l.m.nowMs() > inMs(m.StoppedMs, time.Minute):
			stuck++
		case sync.Grown[m.Name] > 0:
			described.Problem = fmt.Sprintf("the source has records past the cut, which are not copied (offsets: %d)", sync.Grown[m.Name])
		}
		if !partitions {
			described.Partitions = nil
		}
		s.Mirrors = append(s.Mirrors, described)
	}
	problem := func(holds bool, format string, args ...any) {
		if holds {
			s.Problems = append(slices.Clip(s.Problems), fmt.Sprintf(format, args...))
		}
	}
	problem(l.State == operations.LinkPaused, "it is paused")
	problem(stopped > 0, "copying has stopped in %s", english.Plural(stopped, "topic", ""))
	problem(waiting > 0, "copying is interrupted in %s", english.Plural(waiting, "topic", ""))
	problem(denied > 0, "the source denies the forwarded records of %s", english.Plural(denied, "topic", ""))
	problem(overQuota > 0, "a quota of the source holds back the forwarded records of %s: raise it, then pause and resume the link",
		english.Plural(overQuota, "topic", ""))
	problem(s.Returned != nil && v.returns.Failures.Total > 0, "the offsets of %s are not copied back to the source",
		english.Plural(v.returns.Failures.Total, "group", ""))
	problem(stuck > 0, "the promotion of %s waits for replicas", english.Plural(stuck, "topic", ""))
	problem(len(sync.Grown) > 0, "the source has records past the cut in %s", english.Plural(len(sync.Grown), "topic", ""))
	problem(s.Ms > overdue.Milliseconds(), "it is more than %.0f minutes behind", overdue.Minutes())
	return s
}

func (l *link) mirrorStatus(v *view, m *mirror) operations.MirrorStatus {
	s := operations.MirrorStatus{
		Topic: m.Name, State: m.State, Failover: m.Failover,
		Compacted: m.compacted, PartitionCount: len(m.Partitions),
	}
	if m.forwards && m.copies() {
		s.Forwarding = v.trafficOf(m)
	}
	cuts, histories := l.m.image().Cuts(m.Topic), l.m.image().MirrorHistories(m.Topic)
	for i := range cmp.Or(len(cuts), len(m.Partitions)) {
		p := unknownPartition(int32(i))
		if m.ReadOnly() && i < len(m.Partitions) {
			p = v.of(m, i).MirrorPartition
		}
		if i < len(m.Partitions) {
			describeHistory(&p, histories[i], v.of(m, i).History)
		}
		if cuts != nil {
			cut := cuts[i]
			p.End, p.SourceEnd, p.ContactMs, p.OpenTxns, p.Exposed = cut.Offset, cut.SourceEnd, cut.ContactMs, int(cut.OpenTxns), cut.Exposed
			if p.SourceEnd >= 0 {
				p.Records = max(0, p.SourceEnd-p.End)
			}
		}
		if p.Problem != "" && (s.Problem == "" || p.Stopped && s.Stopped == 0) {
			s.Problem = fmt.Sprintf("partition %d: %s", i, p.Problem)
		}
		if p.Stopped {
			s.Stopped++
		}
		if p.Unverified {
			s.Unverified++
		}
		if p.OvertakenAt > 0 {
			s.Overtaken++
		}
		s.MirrorLag, s.Partitions = addLag(s.MirrorLag, p.MirrorLag), append(s.Partitions, p)
	}
	return s
}

func (v *view) trafficOf(m *mirror) *operations.MirrorTraffic {
	sum := v.traffic[m.Name]
	sum.QuietMs, sum.Recent = math.MaxInt64, &operations.RecentTraffic{LastDirectMs: operations.Unknown, WatchedMs: math.MaxInt64}
	for i := range m.Partitions {
		own := v.of(m, i)
		sum.QuietMs, sum.Recent = min(sum.QuietMs, own.QuietMs), addRecent(sum.Recent, own.Recent)
	}
	return &sum
}

// known returns result, unless x or y is operations.Unknown.
func known(x, y, result int64) int64 {
	if x < 0 || y < 0 {
		return operations.Unknown
	}
	return result
}

func addLag(a, b operations.MirrorLag) operations.MirrorLag {
	return operations.MirrorLag{
		Records: known(a.Records, b.Records, a.Records+b.Records), Ms: known(a.Ms, b.Ms, max(a.Ms, b.Ms)),
		ContactMs: known(a.ContactMs, b.ContactMs, max(a.ContactMs, b.ContactMs)),
	}
}
