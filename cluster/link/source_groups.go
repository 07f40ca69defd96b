package link

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/group"
	"kserver/internal/serial"
	"kserver/protocol"
)

const (
	groupsClass = "groups"
	// maxGroupBytes limits the memory of the groups of a source, and that of their offsets.
	maxGroupBytes = 64 << 20
	// entryBytes is the size of a group or an offset without its strings.
	entryBytes = 100
)

var errManyGroups = errors.New("the source has too many groups or offsets: select fewer with --groups")

// sourceGroup is a group of the source.
type sourceGroup struct {
	name   string
	broker int32  // its coordinator
	state  string // "" before Kafka 2.6
	share  bool
	// offsets is sorted by topic and partition.
	offsets []group.CopiedOffset
}

// groups lists the selected groups, by name. It never asks for a coordinator, because that may create a topic.
func (s *source) groups(t *serial.Task, selects func(string) bool) (groups []*sourceGroup, _ error) {
	bytes := 0
	for _, id := range s.brokerIDs() {
		resp, err := ask[*kmsg.ListGroupsResponse](t, s, channel{id, groupsClass}, kmsg.NewPtrListGroupsRequest())
		if err == nil {
			err = refusal(resp.ErrorCode, "Describe on the groups")
		}
		if err != nil {
			return nil, err
		}
		for _, g := range resp.Groups {
			if !selects(g.Group) {
				continue
			}
			if bytes += entryBytes + len(g.Group) + len(g.GroupState); bytes > maxGroupBytes {
				return nil, errManyGroups
			}
			groups = append(groups, &sourceGroup{name: g.Group, broker: id, state: g.GroupState, share: g.ProtocolType == "share"})
		}
	}
	slices.SortStableFunc(groups, func(a, b *sourceGroup) int { return strings.Compare(a.name, b.name) })
	return groups, nil
}

// readOffsets fills in a group's offsets in the given topics, and returns their size. With stable, an offset that waits
// for a transaction is a fault of the group. err concerns the whole broker.
func (s *source) readOffsets(t *serial.Task, g *sourceGroup, topics map[string]*mirror, stable bool) (bytes int, fault, err error) {
	const lastForOneGroup = 7
	req := &kmsg.OffsetFetchRequest{Version: lastForOneGroup, Group: g.name, RequireStable: stable}
	r, err := s.exchange(t, channel{g.broker, groupsClass}, req, askTimeout, nil)
	if err != nil {
		return 0, nil, err
	}
	resp := r.(*kmsg.OffsetFetchResponse)
	code := resp.ErrorCode
	for _, topic := range resp.Topics {
		for i := 0; i < len(topic.Partitions) && topics[topic.Topic] != nil; i++ {
			p := &topic.Partitions[i]
			if code = cmp.Or(code, p.ErrorCode); p.Offset >= 0 && p.Partition >= 0 {
				o := group.CopiedOffset{Topic: topic.Topic, Partition: p.Partition, Offset: p.Offset}
				o.Metadata = []byte(*cmp.Or(p.Metadata, new("")))
				g.offsets, bytes = append(g.offsets, o), bytes+offsetBytes(o)
			}
		}
	}
	slices.SortFunc(g.offsets, func(a, b group.CopiedOffset) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	if code != 0 {
		g.offsets = nil
	}
	return bytes, refusal(code, "Describe on the group"), nil
}

func offsetBytes(o group.CopiedOffset) int { return entryBytes + len(o.Topic) + 2*len(o.Metadata) }

// describeGroup asks one broker about a group.
func (s *source) describeGroup(t *serial.Task, broker int32, name string) (*kmsg.DescribeGroupsResponseGroup, error) {
	resp, err := ask[*kmsg.DescribeGroupsResponse](t, s, channel{broker, groupsClass}, &kmsg.DescribeGroupsRequest{Groups: []string{name}})
	if err != nil || len(resp.Groups) != 1 {
		return nil, cmp.Or(err, errOmitted)
	}
	return &resp.Groups[0], nil
}

// hasMembers reports whether a group is, or may be, in use.
func (s *source) hasMembers(t *serial.Task, g *sourceGroup) bool {
	if g.state == "" {
		if described, err := s.describeGroup(t, g.broker, g.name); err == nil {
			g.state = described.State
		}
	}
	return !strings.EqualFold(g.state, "Empty")
}

// checkGroupsVisible fails if groups may be missing from the source's lists, which silently leave out those that the user
// may not describe and those without a coordinator.
func (l *link) checkGroupsVisible(t *serial.Task) error {
	const anyGroup = "kserver.link.any.group"
	s := l.source
	c, err := s.catalog(t, []string{protocol.ConsumerOffsetsTopic}, false)
	if err != nil {
		return err
	}
	if topic := c.topics[protocol.ConsumerOffsetsTopic]; topic != nil &&
		slices.ContainsFunc(topic.leaders, func(l leader) bool { return l.broker < 0 }) {
		return errors.New("some groups have no coordinator at the source")
	}
	if len(l.Settings.Groups) > 0 || !l.selects.group(anyGroup) {
		return nil
	}
	described, err := s.describeGroup(t, s.brokerIDs()[0], anyGroup)
	if err == nil && protocol.ErrorCode(described.ErrorCode) == protocol.GroupAuthorizationFailed {
		return errors.New("the source may hide groups from the link's user: allow it Describe on all groups, or name them with --groups")
	}
	return err
}
