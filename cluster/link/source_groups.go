package link

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/group"
	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/protocol/operations"
)

const (
	groupsClass = "groups"
	// maxGroupBytes limits the memory of the groups of a source, and that of their offsets.
	maxGroupBytes = 64 << 20
	// entryBytes is the size of a group or an offset without its strings.
	entryBytes = 100
	// groupSample is the number of groups whose permissions a trial checks.
	groupSample = 4 * groupsAtOnce
)

var (
	errManyGroups      = errors.New("the source has too many groups or offsets: select fewer with --groups")
	errTwoCoordinators = errors.New("two brokers of the source give different offsets for it: try again when they agree")

	errHiddenGroups = stopf("the source may hide groups from the link's user: allow it Describe on all groups, or name them with --groups")
)

// sourceGroup is a group of the source.
type sourceGroup struct {
	name   string
	broker int32  // its coordinator
	state  string // "" before Kafka 2.6
	// share means that it is a share group, and untold that the source cannot give its start offsets.
	share, untold bool
	// consumes tells consumers from other users of groups, such as Kafka Connect. committed means that it has an offset in any topic.
	consumes, committed bool
	// offsets is sorted by topic and partition.
	offsets []group.CopiedOffset
	// progress has an entry for each offset of a share group.
	progress map[operations.Partition]shareProgress
	// fault says why the offsets are unknown.
	fault error
}

// groups lists the selected groups, by name, and adds the others to o. A group occurs once for each broker that lists it.
// It never asks for a coordinator, because that may create a topic. It adds the brokers that do not respond to down.
func (s *source) groups(t *serial.Task, selects selection, o *omissions, down map[int32]error) (groups []*sourceGroup, _ error) {
	bytes, unmatched := 0, slices.Concat(selects.groups, selects.notGroups)
	ids := s.brokerIDs()
	for _, id := range ids {
		resp, err := ask[*kmsg.ListGroupsResponse](t, s, channel{id, groupsClass}, kmsg.NewPtrListGroupsRequest())
		if err != nil {
			// A minority may be cut off from its cluster, and give old offsets that nobody contradicts.
			if down[id] = err; 2*len(down) > len(ids) {
				return nil, err
			}
			continue
		}
		if err := refusal(resp.ErrorCode, "Describe on the groups"); err != nil {
			o.fault("", "", unknownGroups(id, err))
		}
		for _, g := range resp.Groups {
			if unmatched = unmatched.without(g.Group); !selects.group(g.Group) {
				o.unselected.Add(operations.Reason{Group: g.Group, Reason: "it is excluded, or --groups does not name it"})
				continue
			}
			if bytes += entryBytes + len(g.Group) + len(g.GroupState); bytes > maxGroupBytes {
				return nil, errManyGroups
			}
			groups = append(groups, &sourceGroup{
				name: g.Group, broker: id, state: g.GroupState,
				share: g.ProtocolType == "share", consumes: slices.Contains([]string{"consumer", "streams", "share"}, g.ProtocolType),
			})
		}
	}
	for _, re := range unmatched {
		o.notice("", "", "the link's user sees no group at the source that matches "+re.String()+
			": correct the pattern, or allow Describe on the group")
	}
	slices.SortStableFunc(groups, func(a, b *sourceGroup) int { return strings.Compare(a.name, b.name) })
	return groups, nil
}

func unknownGroups(broker int32, err error) error {
	return fmt.Errorf("the groups of broker %d are unknown: %w", broker, err)
}

// distinct keeps one entry for each of the sorted groups. A former coordinator may still list a group, and refuse its offsets.
func distinct(groups []*sourceGroup) (kept []*sourceGroup) {
	for _, g := range groups {
		if len(kept) == 0 || kept[len(kept)-1].name != g.name {
			kept = append(kept, g)
			continue
		}
		switch first := kept[len(kept)-1]; {
		case g.fault != nil || errors.Is(first.fault, errTwoCoordinators):
		case first.fault == nil && !reflect.DeepEqual(first.offsets, g.offsets):
			first.offsets, first.fault = nil, errTwoCoordinators
		case first.fault != nil || strings.EqualFold(first.state, "Empty"): // members on either broker count
			*first = *g
		}
	}
	return kept
}

// readOffsets fills in a group's offsets in the given topics, and returns their size. With stable, an offset that waits
// for a transaction is a fault of the group. err concerns the whole broker.
func (s *source) readOffsets(t *serial.Task, g *sourceGroup, topics map[string]*mirror, stable bool) (bytes int, err error) {
	var code int16
	if g.share {
		code, err = s.fetchShareStarts(t, g, topics)
	} else {
		code, err = s.fetchOffsets(t, g, topics, stable)
	}
	for _, o := range g.offsets {
		bytes += offsetBytes(o)
	}
	slices.SortFunc(g.offsets, func(a, b group.CopiedOffset) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	g.fault = refusal(code, "Describe on the group")
	if g.fault != nil {
		g.offsets = nil
	}
	return bytes, err
}

// fetchOffsets adds the committed offsets to g, and returns the first error code of the response.
func (s *source) fetchOffsets(t *serial.Task, g *sourceGroup, topics map[string]*mirror, stable bool) (code int16, _ error) {
	const lastForOneGroup = 7
	req := &kmsg.OffsetFetchRequest{Version: lastForOneGroup, Group: g.name, RequireStable: stable}
	r, err := s.query(t, channel{g.broker, groupsClass}, req)
	if err != nil {
		return 0, err
	}
	resp := r.(*kmsg.OffsetFetchResponse)
	code, g.committed = resp.ErrorCode, len(resp.Topics) > 0
	for _, topic := range resp.Topics {
		for i := 0; i < len(topic.Partitions) && topics[topic.Topic] != nil; i++ {
			p := &topic.Partitions[i]
			if code = cmp.Or(code, p.ErrorCode); p.Offset >= 0 && p.Partition >= 0 {
				o := group.CopiedOffset{Topic: topic.Topic, Partition: p.Partition, Offset: p.Offset}
				o.Metadata = []byte(*cmp.Or(p.Metadata, new("")))
				g.offsets = append(g.offsets, o)
			}
		}
	}
	return code, nil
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

// hidesGroups reports whether the link is to copy all groups, and its user may not describe all. Lists silently leave those out.
func (l *link) hidesGroups(t *serial.Task) (bool, error) {
	const anyGroup = "kserver.link.any.group"
	if len(l.Settings.Groups) > 0 || !l.selects.group(anyGroup) {
		return false, nil
	}
	err := errors.New("the brokers of the source are unknown")
	ids := l.source.brokerIDs()
	for _, id := range ids[:min(len(ids), len(ids)/2+1)] { // a snapshot does without half of them at most
		var described *kmsg.DescribeGroupsResponseGroup
		if described, err = l.source.describeGroup(t, id, anyGroup); err == nil {
			return protocol.ErrorCode(described.ErrorCode) == protocol.GroupAuthorizationFailed, nil
		}
	}
	return false, err
}
