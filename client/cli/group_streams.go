package cli

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
)

// memberTasks are the tasks of a member of a streams group, as subtopology_partition, the way Kafka Streams names them.
type memberTasks struct {
	Active  []string `json:"active"`
	Standby []string `json:"standby"`
}

// describeStreamsGroup describes a streams group. It returns false if there is no streams group of
// this name.
func (cc *clusterClient) describeStreamsGroup(ctx context.Context, g *groupDescription) (bool, error) {
	if _, ok := cc.served[int16(kmsg.StreamsGroupDescribe)]; !ok {
		return false, nil
	}
	req := kmsg.NewPtrStreamsGroupDescribeRequest()
	req.Groups = []string{g.Name}
	// kgo does not route this request to the coordinator by itself.
	coordinator := cc.adm.FindGroupCoordinators(ctx, g.Name)[g.Name]
	if coordinator.Err != nil {
		return false, coordinator.Err
	}
	resp, err := req.RequestWith(ctx, cc.cl.Broker(int(coordinator.NodeID)))
	if err != nil {
		return false, err
	}
	if len(resp.Groups) != 1 {
		return false, fmt.Errorf("group %s: the StreamsGroupDescribe response has %d groups", g.Name, len(resp.Groups))
	}
	d := &resp.Groups[0]
	switch err := kerr.ErrorForCode(d.ErrorCode); {
	case notOfThisProtocol(err):
		return false, nil
	case err != nil:
		return false, client.ResponseError("group "+g.Name, err, deref(d.ErrorMessage))
	}
	g.Type, g.State, g.Assignor, g.Coordinator = "streams", d.State, "sticky", coordinator.NodeID
	sources := make(map[string][]string) // by subtopology
	var all []string
	if d.Topology != nil {
		for _, t := range d.Topology.Subtopologies {
			list := slices.Clone(t.SourceTopics)
			for _, topic := range t.RepartitionSourceTopics {
				list = append(list, topic.Topic)
			}
			sources[t.SubtopologyID] = list
			all = append(all, list...)
		}
	}
	topics, err := cc.adm.ListTopics(ctx, all...)
	if err != nil {
		return false, err
	}
	for i := range d.Members {
		m := &d.Members[i]
		assigned := make(kadm.TopicsSet)
		subscribed := make(map[string]bool)
		for _, task := range m.Assignment.ActiveTasks {
			for _, topic := range sources[task.SubtopologyID] {
				subscribed[topic] = true
				for _, p := range task.Partitions {
					if int(p) < len(topics[topic].Partitions) { // source topics can differ in their partition counts
						assigned.Add(topic, p)
					}
				}
			}
		}
		g.addMember(groupMember{
			ID: m.MemberID, Instance: deref(m.InstanceID), Client: m.ClientID, Host: m.ClientHost, Topics: slices.Sorted(maps.Keys(subscribed)),
			Tasks: &memberTasks{taskNames(m.Assignment.ActiveTasks), taskNames(m.Assignment.StandbyTasks)},
		}, assigned)
	}
	return true, nil
}

func taskNames(tasks []kmsg.TaskIDs) []string {
	out := []string{}
	for _, t := range tasks {
		for _, p := range t.Partitions {
			out = append(out, fmt.Sprintf("%s_%d", t.SubtopologyID, p))
		}
	}
	return out
}

// String shows the tasks in one field, standby tasks in parentheses.
func (t *memberTasks) String() string {
	out := slices.Clone(t.Active)
	for _, name := range t.Standby {
		out = append(out, "("+name+")")
	}
	return strings.Join(out, " ")
}
