package load

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/cmd/kbench/internal/pace"
)

const (
	// The intervals of a member are shorter than a client's defaults, so that a group forms quickly and a short run includes commits.
	groupHeartbeat = 500 * time.Millisecond
	groupCommit    = time.Second
	groupMetadata  = 250 * time.Millisecond

	// groupTimeout limits the wait for the assignments, which includes the creation of a new cluster's offsets topic.
	groupTimeout = 3 * time.Minute
	groupPoll    = 10 * time.Millisecond

	// leaveTimeout limits the wait for the members to leave. A client would retry for minutes if the coordinator does not respond.
	leaveTimeout = 2 * time.Second
)

// Groups are consumer groups of the real driver. Each group reads the whole topic and commits its
// offsets. Member i of group g is worker g*Consumers+i.
type Groups struct {
	o       *ConsumeOptions
	members []*member
	abandon context.CancelFunc // fails all requests of the members
}

type member struct {
	client   *kgo.Client
	assigned atomic.Int64 // number of partitions
}

// JoinGroups starts a classic consumer group of o.Consumers members under each name, and waits until every member has its partitions. There
// must be at least as many partitions as members. The members read from o.From, and never stop at o.To. The caller must close the groups.
func JoinGroups(ctx context.Context, o *ConsumeOptions, names []string) (*Groups, error) {
	clients, abandon := context.WithCancel(context.WithoutCancel(ctx))
	g := &Groups{o: o, abandon: abandon}
	for _, name := range names {
		for range o.Consumers {
			m, err := newMember(clients, o, name)
			if err != nil {
				g.Close()
				return nil, err
			}
			g.members = append(g.members, m)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, groupTimeout)
	defer cancel()
	for !g.stable() {
		if err := cmp.Or(g.denial(), pace.SleepUntil(ctx, pace.Now()+int64(groupPoll))); err != nil {
			g.Close()
			return nil, fmt.Errorf("join the consumer groups, such as %s: %w", names[0], err)
		}
	}
	return g, nil
}

// denial returns the error of a member that lacks an ACL. It drops fetched records, so the producers must not have started.
func (g *Groups) denial() error {
	for _, m := range g.members {
		var noWait context.Context
		if err := m.client.PollFetches(noWait).Err(); denied(err) {
			return err
		}
	}
	return nil
}

func newMember(ctx context.Context, o *ConsumeOptions, group string) (m *member, err error) {
	m = new(member)
	unassign := func(context.Context, *kgo.Client, map[string][]int32) { m.assigned.Store(0) } // the assignors revoke everything
	from, balancer := map[string]map[int32]int64{o.Topic: o.From}, kgo.RangeBalancer()
	if len(o.Others) > 0 { // ranges would give the first partition of every topic to one member
		maps.Copy(from, o.Others)
		balancer = kgo.RoundRobinBalancer()
	}
	m.client, err = o.newClient(
		kgo.WithContext(ctx),
		kgo.ConsumerGroup(group), kgo.ConsumeTopics(slices.Collect(maps.Keys(from))...), kgo.Balancers(balancer),
		kgo.HeartbeatInterval(groupHeartbeat), kgo.AutoCommitInterval(groupCommit), kgo.MetadataMinAge(groupMetadata),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
			m.assigned.Store(int64(len(slices.Concat(slices.Collect(maps.Values(partitions))...))))
		}),
		kgo.OnPartitionsRevoked(unassign), kgo.OnPartitionsLost(unassign),
		kgo.AdjustFetchOffsetsFn(func(_ context.Context, offsets map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
			for topic, partitions := range offsets {
				for partition, offset := range partitions {
					if offset.EpochOffset().Offset < 0 { // nothing is committed
						partitions[partition] = kgo.NewOffset().At(from[topic][partition])
					}
				}
			}
			return offsets, nil
		}))
	return m, err
}

// stable reports whether every member has partitions, and every group has all of them.
func (g *Groups) stable() bool {
	var sum int64
	for _, m := range g.members {
		n := m.assigned.Load()
		if n == 0 {
			return false
		}
		sum += n
	}
	partitions := len(g.o.Leaders)
	for _, from := range g.o.Others {
		partitions += len(from)
	}
	return sum == int64(len(g.members)/g.o.Consumers*partitions)
}

// Run consumes until ctx or the meter's window ends. The meter needs a worker for each member.
func (g *Groups) Run(ctx context.Context, m *Meter) error {
	return RunAll(ctx, len(g.members), func(ctx context.Context, i int) error {
		return poll(ctx, g.members[i].client, g.o, m, i, g.o.positions(g.o.partitions()))
	})
}

// Close makes the members leave their groups. Those that take longer than leaveTimeout stay members.
func (g *Groups) Close() {
	defer g.abandon()
	timer := time.AfterFunc(leaveTimeout, g.abandon)
	defer timer.Stop()
	var wg sync.WaitGroup
	for _, m := range g.members {
		wg.Go(m.client.Close)
	}
	wg.Wait()
}
