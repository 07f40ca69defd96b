package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
)

func newGroupCommand(environ []string) *cobra.Command {
	cmd := parent(&cobra.Command{
		Use:        "group",
		Aliases:    []string{"groups"},
		SuggestFor: []string{"consumer-group", "consumer-groups"},
		Short:      "List and describe consumer groups, reset their offsets, or delete them",
	})
	c := newConnection(cmd, environ)
	c.outputFlag(cmd)
	cmd.AddCommand(newGroupListCommand(c), newGroupDescribeCommand(c), newGroupResetCommand(c), newGroupDeleteCommand(c))
	return cmd
}

// groupLine is a row of group list. Fields that an old broker does not report are "".
type groupLine struct {
	Name         string `json:"name"`
	Type         string `json:"type"`
	State        string `json:"state"`
	ProtocolType string `json:"protocol_type"`
	*groupLag           // only with --lag
}

// groupLag is the lag of a group in group list. Unknown values are null.
type groupLag struct {
	Lag        *int64   `json:"lag"`
	LagSeconds *float64 `json:"lag_seconds"`
	// UnknownAssignment is set if the members may hold further partitions.
	UnknownAssignment bool `json:"unknown_assignment,omitempty"`
	lagGaps
}

func newGroupListCommand(c *connection) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List the groups of the cluster; with --lag, find those that are behind",
		Example: "  kserver group list\n  kserver group list --lag",
		Args:    exactly(),
	}
	withLag := cmd.Flags().Bool("lag", false, "also show each group's lag, in records and in time")
	cmd.RunE = c.admin(nil, func(ctx context.Context, s *session, _ []string) error {
		list, err := s.cluster.listGroups(ctx)
		if err != nil {
			return err
		}
		headings := "GROUP TYPE STATE PROTOCOL"
		if *withLag {
			headings += " LAG BEHIND NOTE"
			addLag(ctx, s, list)
		}
		return s.out.show(list, func(w io.Writer) error {
			rows := make([][]string, len(list))
			for i, g := range list {
				if rows[i] = []string{g.Name, g.Type, g.State, g.ProtocolType}; *withLag {
					rows[i] = append(rows[i], number(g.Lag), ago(g.LagSeconds), g.Note)
				}
			}
			return Table(w, headings, rows)
		})
	})
	return cmd
}

// listGroups asks every broker for the groups it coordinates.
func (cc *clusterClient) listGroups(ctx context.Context) ([]groupLine, error) {
	list := []groupLine{}
	for _, shard := range cc.cl.RequestSharded(ctx, kmsg.NewPtrListGroupsRequest()) {
		if shard.Err != nil {
			return nil, shard.Err
		}
		resp, ok := shard.Resp.(*kmsg.ListGroupsResponse)
		if !ok {
			return nil, fmt.Errorf("unexpected response %T to ListGroups", shard.Resp)
		}
		if err := brokerError(fmt.Sprintf("groups of broker %d", shard.Meta.NodeID), resp.ErrorCode, nil); err != nil {
			return nil, err
		}
		for _, g := range resp.Groups {
			list = append(list, groupLine{Name: g.Group, Type: strings.ToLower(g.GroupType), State: g.GroupState, ProtocolType: g.ProtocolType})
		}
	}
	slices.SortFunc(list, func(a, b groupLine) int { return strings.Compare(a.Name, b.Name) })
	return list, nil
}

// groupMember is a member of a group and what it is assigned.
type groupMember struct {
	ID         string               `json:"id"`
	Instance   string               `json:"instance,omitempty"`
	Client     string               `json:"client"`
	Host       string               `json:"host"`
	Partitions []memberPartition    `json:"partitions"`
	Topics     []string             `json:"topics"` // the subscription
	Tasks      *memberTasks         `json:"tasks,omitempty"`
	assigned   map[partitionID]bool // the same as Partitions
}

type memberPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
}

// groupOffset is a group's position in a partition. Unknown values are null.
type groupOffset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Committed *int64 `json:"committed"`
	Start     *int64 `json:"start"`
	End       *int64 `json:"end"`
	// Lag is the end offset minus the committed offset or, if a member holds the partition and the group has no
	// offset in the topic, minus the start offset.
	Lag *int64 `json:"lag"`
	// LagSeconds is the age of the first record that the group has not read, 0 if it has read all.
	LagSeconds *float64 `json:"lag_seconds"`
	Member     string   `json:"member,omitempty"`
	Metadata   string   `json:"metadata,omitempty"`
	client     string
	host       string
}

// groupDescription is the output of group describe.
type groupDescription struct {
	Name        string        `json:"name"`
	Type        string        `json:"type"`
	State       string        `json:"state"`
	Assignor    string        `json:"assignor"`
	Coordinator int32         `json:"coordinator"`
	Members     []groupMember `json:"members"`
	Offsets     []groupOffset `json:"offsets"`
	// Lag is the sum of the known lags.
	Lag int64 `json:"lag"`
	// LagSeconds is the maximum over the partitions, null if none is known.
	LagSeconds *float64 `json:"lag_seconds"`
	// Waiting says why its members wait for a cluster link.
	Waiting string `json:"waiting,omitempty"`
	lagGaps
}

// active reports whether the group has members that would overwrite its offsets.
func (g groupDescription) active() bool { return len(g.Members) > 0 }

func newGroupDescribeCommand(c *connection) *cobra.Command {
	cmd := &cobra.Command{
		Use:               "describe GROUP...",
		Short:             "Show the state, members, offsets and lag of groups",
		Example:           "  kserver group describe billing\n  kserver group describe billing --output json",
		Args:              names("group"),
		ValidArgsFunction: c.groupNames(0),
	}
	cmd.RunE = c.admin(nil, func(ctx context.Context, s *session, names []string) error {
		described := []groupDescription{}
		var failures tally
		for _, name := range names {
			g, err := s.cluster.describeGroup(ctx, name)
			if err == nil {
				err = s.cluster.addOffsets(ctx, &g)
			}
			if err == nil {
				g.Waiting, err = client.WhyMembersWait(ctx, s.cluster.cl, name)
			}
			if failures.add(err) {
				described = append(described, g)
			}
		}
		err := s.out.show(described, func(w io.Writer) error {
			for i, g := range described {
				if i > 0 {
					fmt.Fprintln(w)
				}
				if err := g.print(w); err != nil {
					return err
				}
			}
			return nil
		})
		return errors.Join(err, failures.err())
	})
	return cmd
}

// describeGroup describes a group without its offsets. It tries the newer group protocols first, if
// the broker supports them, and then the classic one.
func (cc *clusterClient) describeGroup(ctx context.Context, name string) (groupDescription, error) {
	g := groupDescription{Name: name, Members: []groupMember{}}
	if err := cc.need(ctx, "describing groups", kmsg.DescribeGroups); err != nil {
		return g, err
	}
	cc.findCoordinator(ctx, name)
	if _, ok := cc.served[int16(kmsg.ConsumerGroupDescribe)]; ok {
		described, err := cc.adm.DescribeConsumerGroups(ctx, name)
		if err != nil {
			return g, err
		}
		switch d, ok := described[name]; {
		case !ok || notOfThisProtocol(d.Err):
		case d.Err != nil:
			return g, client.ResponseError("group "+name, d.Err, "")
		default:
			g.Type, g.State, g.Assignor, g.Coordinator = "consumer", d.State, d.AssignorName, d.Coordinator.NodeID
			for _, m := range d.Members {
				g.addMember(groupMember{ID: m.MemberID, Instance: deref(m.InstanceID), Client: m.ClientID, Host: m.ClientHost, Topics: m.SubscribedTopics}, m.Assignment)
			}
			return g, nil
		}
	}
	if found, err := cc.describeStreamsGroup(ctx, &g); found || err != nil {
		return g, err
	}
	described, err := cc.adm.DescribeGroups(ctx, name)
	if err != nil {
		return g, err
	}
	d := described[name]
	switch {
	case errors.Is(d.Err, kerr.GroupIDNotFound) && (d.ErrMessage == "" || strings.Contains(d.ErrMessage, "not found")), d.Err == nil && d.State == "Dead":
		return g, client.Failf(client.ExitNotFound, "there is no group %s; kserver group list lists all groups", name)
	case errors.Is(d.Err, kerr.GroupIDNotFound):
		text := "group " + name + " has a type that this command cannot describe, such as a share group; kserver group list shows its type"
		if why, _ := client.WhyMembersWait(ctx, cc.cl, name); why != "" { // it is only an addition
			text += "; its " + why
		}
		return g, client.Failf(client.ExitFailed, "%s", text)
	case d.Err != nil:
		return g, client.ResponseError("group "+name, d.Err, d.ErrMessage)
	}
	g.Type, g.State, g.Assignor, g.Coordinator = "classic", d.State, d.Protocol, d.Coordinator.NodeID
	for _, m := range d.Members {
		assigned := make(kadm.TopicsSet)
		if a, ok := m.Assigned.AsConsumer(); ok {
			for _, t := range a.Topics {
				assigned.Add(t.Topic, t.Partitions...)
			}
		}
		var topics []string
		if j, ok := m.Join.AsConsumer(); ok {
			topics = j.Topics
		}
		g.addMember(groupMember{ID: m.MemberID, Instance: deref(m.InstanceID), Client: m.ClientID, Host: m.ClientHost, Topics: topics}, assigned)
	}
	return g, nil
}

// notOfThisProtocol reports whether the describe request of a group protocol has found no such group. A broker may
// advertise the request although the protocol is switched off, as Kafka 3.9 does by default.
func notOfThisProtocol(err error) bool {
	return errors.Is(err, kerr.GroupIDNotFound) || errors.Is(err, kerr.UnsupportedVersion)
}

func (g *groupDescription) addMember(m groupMember, assigned kadm.TopicsSet) {
	m.Topics, m.Partitions, m.assigned = orEmpty(m.Topics), []memberPartition{}, make(map[partitionID]bool)
	for _, t := range assigned.Sorted() {
		for _, p := range t.Partitions {
			m.Partitions = append(m.Partitions, memberPartition{t.Topic, p})
			m.assigned[partitionID{t.Topic, p}] = true
		}
	}
	g.Members = append(g.Members, m)
}

// coordinatorLookups is how many brokers are asked for the coordinator of a group.
const coordinatorLookups = 3

// findCoordinator caches the group's coordinator in the client. By itself the client asks one random
// broker, and fails if that broker is down. The next request reports any error.
func (cc *clusterClient) findCoordinator(ctx context.Context, group string) {
	for range coordinatorLookups {
		_, err := cc.adm.DescribeGroups(ctx, group)
		if _, unreachable := errors.AsType[*kadm.ShardErrors](err); !unreachable {
			return
		}
	}
}

func (g groupDescription) print(w io.Writer) error {
	total := humanize.Comma(g.Lag)
	if g.UnknownPartitions > 0 && !slices.ContainsFunc(g.Offsets, func(o groupOffset) bool { return o.Lag != nil }) {
		total = "-"
	}
	_, err := fmt.Fprintf(w, "group        %s\ntype         %s\nstate        %s\nassignor     %s\ncoordinator  %d\nmembers      %d\nlag          %s\nbehind       %s\n",
		visible(g.Name), g.Type, g.State, cmp.Or(visible(g.Assignor), "-"), g.Coordinator, len(g.Members), total, cmp.Or(ago(g.LagSeconds), "-"))
	if err != nil {
		return err
	}
	if g.Waiting != "" {
		fmt.Fprintf(w, "waiting      %s\n", visible(g.Waiting))
	}
	if g.Note != "" {
		fmt.Fprintf(w, "note         %s\n", g.Note)
	}
	if len(g.Offsets) > 0 {
		fmt.Fprintln(w)
		rows := make([][]string, len(g.Offsets))
		for i, o := range g.Offsets {
			rows[i] = []string{o.Topic, fmt.Sprint(o.Partition), number(o.Committed), number(o.End), number(o.Lag), ago(o.LagSeconds), o.client, o.host}
		}
		if err := Table(w, "TOPIC PARTITION COMMITTED END LAG BEHIND CLIENT HOST", rows); err != nil {
			return err
		}
	}
	if len(g.Members) == 0 {
		return nil
	}
	fmt.Fprintln(w)
	rows := make([][]string, len(g.Members))
	if g.Type == "streams" {
		for i, m := range g.Members {
			rows[i] = []string{m.ID, m.Client, m.Host, m.Tasks.String()}
		}
		return Table(w, "MEMBER CLIENT HOST TASKS", rows)
	}
	for i, m := range g.Members {
		rows[i] = []string{m.ID, m.Instance, m.Client, m.Host, fmt.Sprint(len(m.Partitions)), strings.Join(m.Topics, ",")}
	}
	return Table(w, "MEMBER INSTANCE CLIENT HOST PARTITIONS SUBSCRIBED", rows)
}
