package console

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kserver/internal/lag"
)

// lagAge is how long the lag of all groups is cached.
const lagAge = 5 * time.Second

// consumption says which groups consume which topics, and how far they are. It is computed once for
// each lagAge, so that a page only looks up its rows.
type consumption struct {
	byGroup map[string]groupLag
	byTopic map[string][]groupRow // each group with its lag in that topic, sorted by name
}

// groupLag is the lag of a group in all its topics, or in one.
type groupLag struct {
	// Records and Behind cover the partitions with a committed offset or a consumer. They are negative
	// if the lag is known for none.
	Records int64
	Behind  time.Duration
	// Parts counts the partitions with a committed offset, and Unreadable those whose lag is
	// unknown. Uncommitted counts the other partitions of the same topics, and of subscribed topics.
	Parts, Unreadable, Uncommitted int
	// Expired counts the records that were deleted before the group consumed them.
	Expired int64
	// UnknownAssignment is set if the members may hold further partitions.
	UnknownAssignment bool
}

// unknownLag is the lag of a group whose offsets have not been read.
var unknownLag = groupLag{Records: lag.Unknown, Behind: lag.Unknown, Parts: lag.Unknown}

// highLag is the time lag at which the console starts to warn about a group.
const highLag = 5 * time.Minute

// High reports whether the lag deserves a warning.
func (l groupLag) High() bool { return l.Behind >= highLag }

// Partitions counts the partitions of the group's topics.
func (l groupLag) Partitions() int { return l.Parts + l.Uncommitted }

func newGroupLag(lags []lag.Lag, uncommitted int, unknownAssignment bool) groupLag {
	sum := lag.Sum(lags)
	if sum.Unknown == sum.Partitions {
		sum.Records = lag.Unknown
	}
	l := groupLag{Records: sum.Records, Behind: sum.Age(), Unreadable: sum.Unknown, Uncommitted: uncommitted, Expired: sum.Expired}
	l.UnknownAssignment = unknownAssignment
	for i := range lags {
		if lags[i].Committed == lag.Unknown {
			l.Uncommitted++
		} else {
			l.Parts++
		}
	}
	return l
}

// consumedTopics splits a group's lags by topic. Subscribed topics are included even without lags.
func consumedTopics(lags []lag.Lag, subscribed []string) map[string][]lag.Lag {
	topics := make(map[string][]lag.Lag)
	for _, topic := range subscribed {
		topics[topic] = nil
	}
	for ofTopic := range (&lag.GroupLag{Lags: lags}).Topics {
		topics[ofTopic[0].Topic] = ofTopic
	}
	return topics
}

// add adds a group, whose members subscribe to the given topics.
func (c consumption) add(m *metadata, line groupLine, g *lag.GroupLag, subscribed []string) {
	total := 0
	for topic, lags := range consumedTopics(g.Lags, subscribed) {
		uncommitted := max(len(m.partitionsOf(topic))-len(lags), 0)
		total += uncommitted
		c.byTopic[topic] = append(c.byTopic[topic], groupRow{line, newGroupLag(lags, uncommitted, g.UnknownAssignment)})
	}
	c.byGroup[g.Name] = newGroupLag(g.Lags, total, g.UnknownAssignment)
}

// consumption returns the consumption of all groups that the user may describe. It waits only briefly,
// and then fails with web.ErrPending. The result is shared and must not be modified.
func (v *visit) consumption(m *metadata) (consumption, error) {
	c, commands := v.cluster, v.handler.commands
	return c.consumption.Get(v.ctx, c.scaled(lagAge), c.bulkWait(), func(ctx context.Context) (consumption, error) {
		groups, err := c.groupLines(ctx, commands, c.scaled(metadataAge))
		if err != nil {
			return consumption{}, err
		}
		all, lines := make([]lag.Group, len(groups)), make(map[string]groupLine, len(groups))
		for i, g := range groups {
			all[i], lines[g.Name] = lag.Group{Name: g.Name, Type: g.Type, State: g.State}, g
		}
		subscribed, err := subscriptions(ctx, kadm.NewClient(c.bulk), groups)
		if err != nil {
			v.handler.logger.Debug("console cannot describe all groups", "err", err)
		}
		found := consumption{byGroup: make(map[string]groupLag, len(groups)), byTopic: make(map[string][]groupRow)}
		err = c.bulkLag.Each(ctx, all, func(g *lag.GroupLag) { found.add(m, lines[g.Name], g, subscribed[g.Name]) })
		if err != nil && len(found.byGroup) == 0 { // if only some brokers or groups did not respond, show the others
			return consumption{}, err
		}
		for _, rows := range found.byTopic {
			slices.SortFunc(rows, func(a, b groupRow) int { return strings.Compare(a.Name, b.Name) })
		}
		return found, nil
	})
}

// subscriptions returns the topics that the members of each group consume. After an error, the result
// has the groups that could be described.
func subscriptions(ctx context.Context, admin *kadm.Client, groups []groupLine) (map[string][]string, error) {
	byType := make(map[string][]string)
	for _, g := range groups {
		if g.State != "Empty" {
			byType[g.Type] = append(byType[g.Type], g.Name)
		}
	}
	topics := make(map[string][]string)
	var errs []error
	// Without names, these calls would describe all groups.
	if names := byType["classic"]; len(names) > 0 {
		described, err := admin.DescribeGroups(ctx, names...)
		for name, g := range described {
			topics[name] = g.JoinTopics()
		}
		errs = append(errs, err)
	}
	if names := byType["consumer"]; len(names) > 0 {
		described, err := admin.DescribeConsumerGroups(ctx, names...)
		for name, g := range described { // a subscription by pattern shows only in the assignment
			topics[name] = slices.AppendSeq(g.SubscribedTopics(), maps.Keys(g.AssignedPartitions()))
		}
		errs = append(errs, err)
	}
	if names := byType["share"]; len(names) > 0 {
		described, err := admin.DescribeShareGroups(ctx, names...)
		for name, g := range described {
			topics[name] = g.SubscribedTopics()
		}
		errs = append(errs, err)
	}
	return topics, errors.Join(errs...)
}
