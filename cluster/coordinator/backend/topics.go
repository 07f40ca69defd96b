package backend

import (
	"iter"
	"math"

	"kserver/cluster/coordinator/group"
	"kserver/cluster/metadata"
	"kserver/protocol/operations"
)

// TopicInfo describes a topic to the group coordinator.
func TopicInfo(t *metadata.Topic) group.TopicInfo {
	return group.TopicInfo{Name: t.Name, ID: t.ID, Partitions: int32(len(t.Partitions))}
}

// Topics lets the group coordinator resolve topics. It implements group.Topics.
type Topics struct {
	Image func() *metadata.MetadataImage
}

// TopicByName implements group.Topics.
func (m Topics) TopicByName(name string) (group.TopicInfo, bool) {
	t, ok := m.Image().Topic(name)
	if !ok {
		return group.TopicInfo{}, false
	}
	return TopicInfo(t), true
}

// TopicByID implements group.Topics.
func (m Topics) TopicByID(id [16]byte) (group.TopicInfo, bool) {
	t, ok := m.Image().TopicByID(id)
	if !ok {
		return group.TopicInfo{}, false
	}
	return TopicInfo(t), true
}

// TopicsFrom implements group.Topics.
func (m Topics) TopicsFrom(name string) iter.Seq[group.TopicInfo] {
	return func(yield func(group.TopicInfo) bool) {
		for t := range m.Image().TopicsFrom(name) {
			if !yield(TopicInfo(t)) {
				return
			}
		}
	}
}

// Version implements group.Topics.
func (m Topics) Version() int64 { return m.Image().Version }

// Mirroring implements group.Config.Mirroring.
func (m Topics) Mirroring(name string) group.Mirroring {
	image := m.Image()
	t, ok := image.Topic(name)
	if !ok {
		return group.Mirroring{}
	}
	mirror := image.Mirror(t)
	if mirror.State == operations.Mirroring {
		mirror.StoppedMs = math.MaxInt64
	}
	if mirror.FirstEpoch > 0 { // it was created as a mirror, so no offset is older, whatever the clocks say
		mirror.SinceMs = 0
	}
	result := group.Mirroring{SinceMs: mirror.SinceMs, UntilMs: mirror.StoppedMs}
	for _, cut := range image.Cuts(t) {
		result.Cuts = append(result.Cuts, group.Cut{Start: cut.Start, End: cut.Offset})
	}
	return result
}
