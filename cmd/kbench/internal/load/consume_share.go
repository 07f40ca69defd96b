package load

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cmd/kbench/internal/pace"
)

// ShareGroup is a share group (KIP-932) of the real driver. Each poll of a member accepts the records of its previous one.
type ShareGroup struct {
	Groups
	name       string
	ackFailure atomic.Pointer[error]
}

// JoinShareGroup starts o.Consumers members, and waits until they have their partitions. The group's share.auto.offset.reset decides
// where they start. The caller must close the group.
func JoinShareGroup(ctx context.Context, o *ConsumeOptions, name string) (*ShareGroup, error) {
	clients, abandon := context.WithCancel(context.WithoutCancel(ctx))
	endless := *o
	endless.AtEnd = AtEndWait // no member sees all records of a partition, so Run finds the end
	g := &ShareGroup{Groups: Groups{o: &endless, abandon: abandon}, name: name}
	for range o.Consumers {
		client, err := o.newClient(kgo.WithContext(clients), kgo.ShareGroup(name), kgo.ConsumeTopics(o.Topic),
			kgo.MetadataMinAge(groupMetadata), kgo.ShareAckCallback(g.acknowledged))
		if err != nil {
			g.Close()
			return nil, err
		}
		g.members = append(g.members, &member{client: client})
	}
	if err := g.awaitAssignments(ctx); err != nil {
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
func (g *ShareGroup) awaitAssignments(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, groupTimeout)
	defer cancel()
	for admin := kadm.NewClient(g.members[0].client); ; {
		groups, err := admin.DescribeShareGroups(ctx, g.name)
		if err != nil {
			return err
		}
		group := groups[g.name]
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

// Run consumes until ctx or the meter's window ends, or the group has accepted all records below To.
func (g *ShareGroup) Run(ctx context.Context, m *Meter) error {
	ctx, stop := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		defer stop()
		for last := int64(-1); pace.Sleep(ctx, groupPoll) == nil; {
			records := m.Counts().AllRecords
			if records == last && g.atEnd(ctx) { // only while idle, so that asking costs the broker nothing in the measurement
				return
			}
			last = records
		}
	})
	err := g.Groups.Run(ctx, m)
	stop()
	watcher.Wait()
	if failure := g.ackFailure.Load(); err == nil && failure != nil {
		return fmt.Errorf("acknowledge records: %w", *failure)
	}
	return err
}

// atEnd asks the coordinator. Counting records would not do: markers and compacted records have offsets, and others arrive twice.
func (g *ShareGroup) atEnd(ctx context.Context) bool {
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	req.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: g.name}}
	resp, err := req.RequestWith(ctx, g.members[0].client)
	if err != nil {
		return false
	}
	reached := map[int32]int64{}
	for _, group := range resp.Groups {
		for _, t := range group.Topics {
			for _, p := range t.Partitions {
				reached[p.Partition] = p.StartOffset
			}
		}
	}
	for partition, end := range g.o.To {
		if max(g.o.From[partition], reached[partition]) < end {
			return false
		}
	}
	return true
}
