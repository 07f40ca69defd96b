package controller

import (
	"fmt"
	"maps"
	"slices"

	"kserver/cluster/metadata"
	"kserver/protocol/operations"
)

// judgeLeaderRacks warns of the topics whose leader.preferred.racks cannot be obeyed. Any goroutine may call it.
func judgeLeaderRacks(image *metadata.MetadataImage, h *operations.Health) {
	known, unknown, stranded := map[string]bool{}, map[string]bool{}, 0
	for _, b := range image.Brokers() {
		if b.Rack != nil {
			known[*b.Rack] = true
		}
	}
	for t := range image.Topics() {
		racks := metadata.LeaderRacks(t.Configs)
		if racks == nil {
			continue
		}
		unmet := operations.UnmetRacks{Topic: t.Name}
		for _, rack := range racks {
			if !known[rack] && len(unmet.Unknown) < maxNamedRacks {
				rack = fmt.Sprintf("%.100s", rack)
				unknown[rack], unmet.Unknown = true, append(unmet.Unknown, rack)
			}
		}
		for _, p := range t.Partitions {
			if !slices.ContainsFunc(p.Replicas, func(id int32) bool { return image.InRacks(id, racks) }) {
				unmet.Partitions++
			}
		}
		if stranded += unmet.Partitions; unmet.Partitions > 0 || unmet.Unknown != nil {
			h.UnmetRacks.Add(unmet)
		}
	}
	if names := slices.Sorted(maps.Keys(unknown)); len(names) > 0 {
		names = names[:min(len(names), maxNamedRacks)]
		h.Warnings = append(h.Warnings, fmt.Sprintf("%s names racks that no broker has: %q", metadata.LeaderRacksKey, names))
	}
	if stranded > 0 {
		h.Warnings = append(h.Warnings, "some partitions have no replica in their "+metadata.LeaderRacksKey+", so they are led from other racks")
	}
}

// maxNamedRacks bounds the text that topics' settings can add to a status.
const maxNamedRacks = 5
