package load

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/cmd/kbench/internal/pace"
)

// ShareGroup is a share group (KIP-932) of the real driver. Each poll of a member accepts the records of its previous one.
type ShareGroup struct {
	Groups
	ackFailure atomic.Pointer[error]
}

// JoinShareGroup starts o.Consumers members, and waits until they have their partitions. The group's share.auto.offset.reset decides
// where they start. The caller must close the group.
func JoinShareGroup(ctx context.Context, o *ConsumeOptions, name string) (*ShareGroup, error) {
	clients, abandon := context.WithCancel(context.WithoutCancel(ctx))
	endless := *o
	endless.AtEnd = AtEndWait // no member sees all records of a partition, so Run finds the end
	g := &ShareGroup{Groups: Groups{o: &endless, abandon: abandon}}
	for range o.Consumers {
		client, err := o.newClient(kgo.WithContext(clients), kgo.ShareGroup(name), kgo.ConsumeTopics(o.Topic),
			kgo.MetadataMinAge(groupMetadata), kgo.ShareAckCallback(g.acknowledged))
		if err != nil {
			g.Close()
			return nil, err
		}
		g.members = append(g.members, &member{client: client})
	}
	if err := g.awaitAssignments(ctx, name); err != nil {
		g.Close()
		return nil, fmt.Errorf("join the share group %s: %w", name, err)
	}
	return g, nil
}

func (g *ShareGroup) acknowledged(_ *kgo.Client, results kgo.ShareAckResults) {
	if err := results.Error(); err != nil {
		g.ackFailure.CompareAndSwap(nil, &err)
	}
}

// awaitAssignments asks the coordinator, because the client does not tell its assignment.
func (g *ShareGroup) awaitAssignments(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, groupTimeout)
	defer cancel()
	for admin := kadm.NewClient(g.members[0].client); ; {
		groups, err := admin.DescribeShareGroups(ctx, name)
		if err != nil {
			return err
		}
		group := groups[name]
		waiting := func(m kadm.ShareGroupMember) bool { return m.MemberEpoch != group.GroupEpoch || len(m.Assignment) == 0 }
		if len(group.Members) == len(g.members) && !slices.ContainsFunc(group.Members, waiting) {
			return nil
		}
		if denied(group.Err) {
			return group.Err
		}
		if err := pace.Sleep(ctx, groupPoll); err != nil {
			return cmp.Or(group.Err, err)
		}
	}
}

// Run consumes until ctx or the meter's window ends, or as many records have arrived as lie between From and To.
func (g *ShareGroup) Run(ctx context.Context, m *Meter) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var left atomic.Int64
	for partition, to := range g.o.To {
		left.Add(to - g.o.From[partition])
	}
	g.o.Visit = func(int, int32, int64, []byte, int64) error {
		if left.Add(-1) == 0 {
			stop()
		}
		return nil
	}
	if err := g.Groups.Run(ctx, m); err != nil {
		return err
	}
	if failure := g.ackFailure.Load(); failure != nil {
		return fmt.Errorf("acknowledge records: %w", *failure)
	}
	return nil
}
