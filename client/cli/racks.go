package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"kserver/client"
	"kserver/protocol/operations"
)

// noteUnknownRacks names the racks in a topic's new leader.preferred.racks that no running broker has. It never fails a command.
func (s *session) noteUnknownRacks(ctx context.Context, settings map[string]string) {
	const key = "leader.preferred.racks"
	if settings[key] == "" {
		return
	}
	m, err := s.cluster.adm.BrokerMetadata(ctx)
	for item := range strings.SplitSeq(settings[key], ",") {
		rack := strings.TrimSpace(item)
		if err == nil && rack != "" && !slices.ContainsFunc(m.Brokers, func(b kadm.BrokerDetail) bool { return deref(b.Rack) == rack }) {
			s.out.note("%s: no running broker has the rack %q", key, rack)
		}
	}
}

// describeUnmet says why a topic's leaders may be outside its preferred racks.
func describeUnmet(u operations.UnmetRacks) string {
	var reasons []string
	if len(u.Unknown) > 0 {
		reasons = append(reasons, fmt.Sprintf("no broker in %q", u.Unknown))
	}
	if u.Partitions > 0 {
		reasons = append(reasons, count(u.Partitions, "partition")+" without a replica there")
	}
	return fmt.Sprintf("%s (%s)", u.Topic, strings.Join(reasons, "; "))
}

// noteRackless names the busiest consumers that read across racks because they do not say where they are.
func noteRackless(out *output, u client.Usage) {
	var names operations.List[string]
	for _, r := range u.Top([]string{"user", "client-id", "topic"}, "out") {
		name := fmt.Sprintf("%q of user %q", r.Client, r.User)
		if r.BytesOutNoRack > 0 && !slices.Contains(names.Items, name) {
			names.Add(name)
		}
	}
	for _, text := range firstNames(names, func(name string) string { return name }) {
		out.note("these consumers send no client.rack, so they read from the leaders in all racks: %s", text)
	}
}
