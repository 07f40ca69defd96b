package link

import (
	"slices"

	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// describeHistory adds what the metadata and the leader know of a partition's past.
func describeHistory(p *operations.MirrorPartition, stored, reported metadata.MirrorHistory) {
	h := stored.Merge(reported)
	p.Doubts, p.OvertakenAt = h.Doubts, h.OvertakenAt
	p.Unverified = h.Doubts > h.Verified
}

// planVerified returns the steps that store the results of kserver link verify.
func (l *link) planVerified(results []operations.VerifiedPartition) (steps []metadata.MirrorStep, _ error) {
	for _, r := range results {
		i := slices.IndexFunc(l.mirrors, func(m *mirror) bool { return m.Name == r.Topic })
		if i < 0 || r.Index < 0 || int(r.Index) >= len(l.mirrors[i].Partitions) {
			return nil, protocol.Errorf(protocol.ResourceNotFound, "The link has no partition %d of %.250q.", r.Index, r.Topic)
		}
		m := l.mirrors[i]
		at := slices.IndexFunc(steps, func(s metadata.MirrorStep) bool { return s.Topic == m.ID })
		if at < 0 {
			at, steps = len(steps), append(steps, m.newStep())
		}
		steps[at].Histories[r.Index] = metadata.MirrorHistory{Doubts: r.Doubts, Verified: r.Doubts}
	}
	return steps, nil
}
