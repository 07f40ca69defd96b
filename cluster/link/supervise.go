package link

import (
	"math"
	"slices"
	"strings"
	"time"

	"kserver/cluster/metadata"
	"kserver/internal/serial"
	"kserver/protocol/operations"
)

// superviseInterval is the time between two rounds of reports while no promotion has just begun.
const superviseInterval = 2 * time.Second

// keepSupervising is the coordinator's work that needs no source: it stores what the leaders report, and completes promotions.
func (l *link) keepSupervising(t *serial.Task) {
	for last := (time.Time{}); ; t.Sleep(tick) {
		now, nowMs := l.m.now(), l.m.nowMs()
		promoting := func(m *mirror) bool { return m.ReadOnly() && nowMs < inMs(m.StoppedMs, time.Minute) }
		switch {
		case !l.m.coordinates():
			l.latest.Store(nil)
		case now.Sub(last).Abs() >= superviseInterval || slices.ContainsFunc(l.mirrors, promoting):
			last = now
			l.supervise(t)
		}
	}
}

func (l *link) supervise(t *serial.Task) {
	v := l.gather(t)
	status := l.status(v, false)
	if before := l.latest.Swap(&status); before != nil && len(before.Problems) > 0 && len(status.Problems) > 0 {
		if l.warned.Allow("", l.m.now()) {
			l.logger.Warn("a link needs attention: run kserver link status", "problems", strings.Join(status.Problems, "; "))
		}
	}
	var steps []metadata.MirrorStep
	for _, m := range l.mirrors {
		if step, due := l.nextStep(v, m); due {
			steps = append(steps, step)
		}
	}
	for _, run := range chunks(steps, chunkBytes, func(s metadata.MirrorStep) int { return 500 + 200*s.Partitions + 500*len(s.Failures) }) {
		if _, err := l.m.change(t, &metadata.LinkChange{Link: l.Link, Steps: run}); err != nil {
			l.logger.Debug("cannot store the progress of a link: will retry", "err", err)
			return
		}
	}
}

// nextStep returns what the metadata should learn about a mirror.
func (l *link) nextStep(v *view, m *mirror) (step metadata.MirrorStep, due bool) {
	if !m.ReadOnly() {
		return step, false
	}
	image, settled, currentMs := l.m.image(), true, int64(math.MaxInt64)
	step, histories := m.newStep(), image.MirrorHistories(m.Topic)
	var cuts []metadata.Cut
	for i := range m.Partitions {
		p := v.of(m, i)
		settled, currentMs = settled && p.Settled == m.State, min(currentMs, p.CurrentMs)
		cuts = append(cuts, metadata.Cut{
			Offset: p.End, SourceEnd: p.SourceEnd, ContactMs: p.ContactMs, OpenTxns: int64(p.OpenTxns), Exposed: p.Exposed,
		})
		if m.Failover {
			cuts[i].Start = p.Start
		}
		if histories[i].Merge(p.History) != histories[i] {
			step.Histories[int32(i)] = p.History
		}
		if p.Final && image.MirrorFailure(m.partitionID(i)) == "" {
			step.Failures[int32(i)] = p.Problem
		}
	}
	switch {
	case settled && m.State == operations.MirrorStopping:
		step.To, step.Cuts = operations.MirrorSealing, cuts
	case settled && m.State == operations.MirrorSealing:
		step.To, step.Unset = operations.MirrorPromoted, l.unpinned(m)
	case m.State == operations.Mirroring && currentMs > image.MirrorCurrent(m.ID)+m.checkpointMs():
		step.CurrentMs = currentMs
		for _, c := range cuts {
			step.Ends = append(step.Ends, c.Offset)
		}
	}
	return step, step.To != "" || step.CurrentMs != 0 || len(step.Failures)+len(step.Histories) > 0
}

func (m *mirror) newStep() metadata.MirrorStep {
	return metadata.MirrorStep{
		Topic: m.ID, Partitions: len(m.Partitions), Failures: map[int32]string{}, Histories: map[int32]metadata.MirrorHistory{},
	}
}

// checkpointMs is how old the stored metadata.MetadataImage.MirrorCurrent may get. A new leader has that much less time to catch up.
func (m *mirror) checkpointMs() int64 {
	if !m.compacted {
		return time.Hour.Milliseconds()
	}
	return min(m.tombstoneLife/10, time.Hour.Milliseconds())
}
