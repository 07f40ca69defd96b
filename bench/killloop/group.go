package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cmd/kbench/integrity"
)

const (
	groupMembers   = 2
	commitInterval = 200 * time.Millisecond
	// memberTimeout is how long the group waits for a member that could not leave.
	memberTimeout = 6 * time.Second
)

// group is a consumer group that reads the topic during the faults. Every record must reach a
// member, and no member may start before an offset whose commit was acknowledged.
type group struct {
	o       *options
	addrs   []string
	members []*member // the oldest first

	mu        sync.Mutex
	seen      []integrity.RangeSet // offsets that reached a member, by partition
	again     int64                // records that were consumed more than once
	committed []int64              // acknowledged, by partition
	wrong     error
}

type member struct {
	client *kgo.Client
	ended  chan struct{}
	// floor holds the offsets that were committed when the member was assigned its partitions.
	floor []int64
}

func startGroup(ctx context.Context, o *options, addrs []string) (*group, error) {
	g := &group{o: o, addrs: addrs, seen: make([]integrity.RangeSet, o.partitions), committed: make([]int64, o.partitions)}
	for range groupMembers {
		if err := g.join(ctx); err != nil {
			g.close()
			return nil, err
		}
	}
	return g, nil
}

// join adds a member.
func (g *group) join(ctx context.Context) (err error) {
	m := &member{ended: make(chan struct{})}
	m.client, err = kgo.NewClient(append(clientOptions(g.o, g.addrs),
		kgo.ConsumerGroup("killloop"), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.SessionTimeout(memberTimeout), kgo.HeartbeatInterval(memberTimeout/6),
		kgo.AutoCommitInterval(commitInterval), kgo.AutoCommitCallback(g.acknowledged),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) {
			g.mu.Lock()
			defer g.mu.Unlock()
			m.floor = append([]int64(nil), g.committed...)
		}),
		kgo.AdjustFetchOffsetsFn(func(_ context.Context, fetched map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
			g.begins(m.floor, fetched[topic])
			return fetched, nil
		}),
	)...)
	if err != nil {
		return fmt.Errorf("consumer: %w", err)
	}
	g.members = append(g.members, m)
	go func() {
		defer close(m.ended)
		for {
			fetches := m.client.PollFetches(ctx)
			if fetches.IsClientClosed() || ctx.Err() != nil {
				return
			}
			fetches.EachPartition(g.read)
		}
	}()
	return nil
}

// replace removes the oldest member and adds a new one.
func (g *group) replace(ctx context.Context) error {
	if err := g.join(ctx); err != nil {
		return err
	}
	oldest := g.members[0]
	g.members = g.members[1:]
	oldest.leave()
	return nil
}

func (g *group) close() {
	for _, m := range g.members {
		m.leave()
	}
	g.members = nil
}

// leave stops a member. The member leaves the group if the coordinator responds in time.
func (m *member) leave() {
	ctx, cancel := context.WithTimeout(context.Background(), memberTimeout)
	defer cancel()
	_ = m.client.LeaveGroupContext(ctx) // on failure, its session expires
	m.client.Close()
	<-m.ended
}

// fail stores the first error. The caller holds mu.
func (g *group) fail(err error) {
	if g.wrong == nil {
		g.wrong = err
	}
}

// read records the offsets of one poll.
func (g *group) read(p kgo.FetchTopicPartition) {
	g.mu.Lock()
	defer g.mu.Unlock()
	seen := &g.seen[p.Partition]
	for _, r := range p.Records {
		if seen.Contains(r.Offset) {
			g.again++
		} else if err := seen.Add(r.Offset, r.Offset); err != nil {
			g.fail(fmt.Errorf("partition %d: %w", p.Partition, err))
		}
	}
}

// acknowledged records the offsets that the coordinator has committed.
func (g *group) acknowledged(_ *kgo.Client, req *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse, err error) {
	if err != nil {
		return
	}
	refused := map[int32]bool{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			refused[p.Partition] = p.ErrorCode != 0
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			if no, answered := refused[p.Partition]; answered && !no {
				g.committed[p.Partition] = max(g.committed[p.Partition], p.Offset)
			}
		}
	}
}

// begins checks where a member begins to read.
func (g *group) begins(floor []int64, at map[int32]kgo.Offset) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for p, offset := range at {
		if got := offset.EpochOffset().Offset; floor[p] > 0 && got < floor[p] {
			g.fail(fmt.Errorf("partition %d: the group's offset is %d, although %d was committed", p, got, floor[p]))
		}
	}
}

// check waits until the group has read everything, and returns its errors.
func (g *group) check(ctx context.Context) error {
	ends, err := endOffsets(ctx, g.addrs[0], g.o.partitions)
	if err != nil {
		return err
	}
	err = until(ctx, func() error {
		g.mu.Lock()
		defer g.mu.Unlock()
		for p, end := range ends {
			if n := g.seen[p].Len(); n != end {
				return fmt.Errorf("partition %d: the group has consumed only %d of %d records", p, n, end)
			}
		}
		return nil
	})
	g.mu.Lock()
	defer g.mu.Unlock()
	return errors.Join(g.wrong, err)
}
