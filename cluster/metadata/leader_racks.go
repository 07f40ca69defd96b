package metadata

import (
	"slices"
	"strings"

	"kserver/internal/idset"
)

// LeaderRacksKey is the topic setting with the racks in which its leaders should be.
const LeaderRacksKey = "leader.preferred.racks"

// LeaderRacks returns the racks of LeaderRacksKey in a topic's settings, or nil.
func LeaderRacks(settings map[string]string) (racks []string) {
	for item := range strings.SplitSeq(settings[LeaderRacksKey], ",") {
		if rack := strings.TrimSpace(item); rack != "" {
			racks = append(racks, rack)
		}
	}
	return racks
}

// InRacks reports whether a broker is registered in one of the racks.
func (m *MetadataImage) InRacks(id int32, racks []string) bool {
	if len(racks) == 0 {
		return false
	}
	b, ok := m.Broker(id)
	return ok && b.Rack != nil && slices.Contains(racks, *b.Rack)
}

// PreferredLeaders returns the replicas that should lead a partition, the best first: those in the LeaderRacks of its
// topic or, if there are none, the first replica. The result must not be changed.
func (m *MetadataImage) PreferredLeaders(p *Partition, racks []string) []int32 {
	if len(racks) > 0 {
		if ids := idset.Select(p.Replicas, func(id int32) bool { return m.InRacks(id, racks) }); len(ids) > 0 {
			return ids
		}
	}
	return p.Replicas[:min(1, len(p.Replicas))]
}
