package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/protocol/operations"
)

const leaderRacksKey = "leader.preferred.racks"

func racksIn(list string) []string {
	racks := strings.Split(list, ",")
	for i := range racks {
		racks[i] = strings.TrimSpace(racks[i])
	}
	return slices.DeleteFunc(racks, func(rack string) bool { return rack == "" })
}

// noteUnknownRacks names the racks in a topic's new leader.preferred.racks that no broker has. It never fails a command.
func (s *session) noteUnknownRacks(ctx context.Context, settings map[string]string) {
	if settings[leaderRacksKey] == "" {
		return
	}
	known := s.cluster.brokersByRack(ctx)
	for _, rack := range racksIn(settings[leaderRacksKey]) {
		if known != nil && known[rack] == nil {
			s.out.note("%s: no broker has the rack %q", leaderRacksKey, rack)
		}
	}
}

// brokersByRack returns the registered brokers that have a rack, or nil if the cluster does not list them.
func (cc *clusterClient) brokersByRack(ctx context.Context) map[string][]int32 {
	brokers, known, err := cc.registeredBrokers(ctx)
	if err != nil || !known {
		return nil
	}
	racks := map[string][]int32{}
	for _, b := range brokers {
		if rack := deref(b.Rack); rack != "" {
			racks[rack] = append(racks[rack], b.NodeID)
		}
	}
	return racks
}

// inLeaderRacks returns the brokers in the leader.preferred.racks of the partitions' topics, as far as the user may read those.
func (cc *clusterClient) inLeaderRacks(ctx context.Context, partitions []kadm.PartitionDetail) map[string][]int32 {
	racks, near := cc.brokersByRack(ctx), map[string][]int32{}
	if len(racks) == 0 {
		return nil
	}
	req := kmsg.NewPtrDescribeConfigsRequest()
	for topic := range setOf(partitions) {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: []string{leaderRacksKey},
		})
	}
	resp, err := req.RequestWith(ctx, cc.cl)
	for i := 0; err == nil && i < len(resp.Resources); i++ {
		r := &resp.Resources[i]
		for _, c := range r.Configs {
			for _, rack := range racksIn(deref(c.Value)) {
				near[r.ResourceName] = append(near[r.ResourceName], racks[rack]...)
			}
		}
	}
	return near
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
