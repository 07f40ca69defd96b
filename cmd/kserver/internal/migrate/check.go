package migrate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/cluster/configs"
)

// Check lists what would block the migration of a cluster, or change with it.
func (t Target) Check(ctx context.Context, cl *kgo.Client) (*Report, error) {
	s, err := t.examine(ctx, cl)
	if err != nil {
		return nil, err
	}
	r := NewReport()
	r.Add(Blocker, "cluster", s.Blockers...)
	r.Add(Unchecked, "cluster", Decide(&s.Cluster).Unchecked...)
	if s.Leader == none {
		if len(s.Blockers) == 0 {
			r.Add(Blocker, "health", "no active controller responds")
		}
		r.Add(Unchecked, "cluster", "the quorum, partitions, topics and groups: they are checked once a KRaft controller responds")
	} else {
		r.Add(Blocker, "health", slices.Concat(s.unready(), s.Problems)...)
		if voters := len(s.voters()); voters%2 == 0 && !s.takenOver() {
			r.Add(Warning, "restart", evenQuorum(voters)+": add or remove a voter, or replace two voters together with an outage")
		}
		s.checkTopics(ctx, r)
		s.checkGroups(ctx, r)
	}
	s.checkNodes(ctx, r)
	return r, ctx.Err()
}

// checkTopics reviews the topics' settings, and finds the outages that replacing one broker at a time cannot avoid.
func (s *survey) checkTopics(ctx context.Context, r *Report) {
	described, failed := describe(ctx, s.broker(s.describer()), kmsg.ConfigResourceTypeTopic, s.topics.Names(), nil)
	for _, topic := range s.topics.Names() {
		if err := failed[topic]; err != nil {
			r.addAbout("topic", topic, Blocker, "settings", unreadable(err))
			continue
		}
		overrides := slices.DeleteFunc(slices.Clone(described[topic]), func(e configs.Entry) bool { return e.Name == tieredKey })
		r.addRemarks("topic", topic, configs.ReviewOverrides(overrides))
		if outage := restartOutage(s.topics[topic], described[topic]); outage != "" && slices.ContainsFunc(s.Nodes, runsKafkaBroker) {
			r.addAbout("topic", topic, Warning, "restart", outage)
		}
	}
}

func runsKafkaBroker(n Node) bool { return n.Broker && n.Answer == Kafka }

// restartOutage says what the restart of one broker does to a topic whose replicas are all in sync.
func restartOutage(t kadm.TopicDetail, settings []configs.Entry) string {
	minISR, _ := strconv.Atoi(valueOf(settings, "min.insync.replicas"))
	outage := ""
	for _, p := range t.Partitions {
		if len(p.Replicas) == 1 {
			return "a partition with a single replica is offline while its broker is replaced; add replicas with kserver topic alter --replicas"
		}
		if len(p.Replicas) <= minISR {
			outage = "acks=all fails while a broker is replaced, because min.insync.replicas requires every replica"
		}
	}
	return outage
}

func unreadable(err error) string { return "the settings cannot be read: " + err.Error() }

// checkGroups reviews the groups' settings. Kafka has them since 4.0, and can list the groups that have some since 4.1.
func (s *survey) checkGroups(ctx context.Context, r *Report) {
	id := s.describer()
	var groups []string
	var err error
	switch a := s.answers[id]; {
	case a.serves(int16(kmsg.ListConfigResources), 1):
		groups, err = listConfiguredGroups(ctx, s.broker(id))
	case !a.before4():
		var listed kadm.ListedGroups
		listed, err = kadm.NewClient(s.cl).ListGroups(ctx)
		groups = listed.Groups()
	}
	if err != nil {
		r.Add(Blocker, "settings", "the groups cannot be listed: "+client.Explain(client.Cause(err)).Error())
	}
	described, failed := describe(ctx, s.broker(id), kmsg.ConfigResourceTypeGroupConfig, groups, nil)
	for _, group := range slices.Sorted(maps.Keys(failed)) {
		r.addAbout("group", group, Blocker, "settings", unreadable(failed[group]))
	}
	for _, group := range slices.Sorted(maps.Keys(described)) {
		r.addRemarks("group", group, configs.ReviewOverrides(described[group]))
	}
}

func listConfiguredGroups(ctx context.Context, broker kmsg.Requestor) (groups []string, err error) {
	req := kmsg.NewPtrListConfigResourcesRequest()
	req.ResourceTypes = []int8{int8(kmsg.ConfigResourceTypeGroupConfig)}
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	for _, resource := range resp.ConfigResources {
		groups = append(groups, resource.Name)
	}
	return groups, kerr.ErrorForCode(resp.ErrorCode)
}

// checkNodes reviews the settings of the nodes that still run Kafka.
func (s *survey) checkNodes(ctx context.Context, r *Report) {
	for _, n := range s.Nodes {
		if runs := s.runs(&n); runs == KServer || runs == Standby || !n.Broker && !n.Voter {
			continue
		}
		name := fmt.Sprint(n.ID)
		entries, err := s.settingsOf(ctx, &n)
		switch {
		case err == nil:
			r.addRemarks("node", name, configs.ReviewDescribed(entries))
			r.addAbout("node", name, Unchecked, "settings", "certificates, JAAS logins and other secrets, which Kafka does not show: "+checkFile)
		case n.Broker:
			r.addAbout("node", name, Blocker, "settings", unreadable(err))
		default:
			r.addAbout("node", name, Unchecked, "settings", unreadable(err)+"; give --controller-config, or "+checkFile)
		}
		if a, ok := s.answers[n.ID]; ok && n.Broker {
			r.Add(Warning, "clients", a.clientWarnings()...)
		}
		if n.Broker { // Kafka 4 no longer writes them, but still reads them
			r.Add(Unchecked, "clients", "records in the formats from before Kafka 0.11, which kserver cannot read: kserver inspect --verify finds them")
		}
		if n.Broker && !s.takenOver() && valueOf(entries, authorizerKey) != "" {
			r.Add(Unchecked, "cluster", "the brokers' own user: unless it is a super user, it needs Alter and Create on the cluster "+
				"while Kafka's controllers run")
		}
	}
}

// clientWarnings names the clients that work with this broker of Kafka, and not with kserver.
func (a answer) clientWarnings() (warnings []string) {
	if a.before4() {
		warnings = append(warnings, "like Kafka 4, kserver does not serve clients of the record formats from before Kafka 0.11, "+
			"such as kafka-node and lua-resty-kafka; to find them, see docs/from-kafka.md")
	}
	if !a.serves(int16(kmsg.ListConfigResources), 1) { // before Kafka 4.1
		warnings = append(warnings, "like Kafka 4.1, kserver stores offsets in a version that Burrow before 1.9.5 cannot read, "+
			"nor kminion before 2.2.15 with scrapeMode offsetsTopic")
	}
	return warnings
}

const checkFile = "run kserver migrate check --config FILE on the node"

func (s *survey) settingsOf(ctx context.Context, n *Node) ([]configs.Entry, error) {
	if n.Answer != Kafka {
		return nil, errors.New("the node does not answer")
	}
	if n.Broker {
		return describeNode(ctx, s.broker(n.ID), n.ID, nil)
	}
	return describeNode(ctx, controller{s.Controllers, n.Address}, n.ID, nil)
}
