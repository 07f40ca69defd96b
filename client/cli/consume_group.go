package cli

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client"
)

const (
	// commitInterval is how often the offsets of printed records are committed. They are also committed
	// when partitions are revoked, and at the end.
	commitInterval = time.Second
	// leaveTimeout limits the time to leave the group, which a user may be waiting for after Ctrl-C.
	leaveTimeout = 5 * time.Second
)

// assignment holds the partitions assigned to this member. The client changes it from its own
// goroutines.
type assignment struct {
	mu     sync.Mutex
	joined bool // the member has received an assignment
	mine   map[partitionID]bool
}

type partitionID struct {
	topic     string
	partition int32
}

func (a *assignment) change(list map[string][]int32, mine bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.joined = a.joined || mine
	for topic, partitions := range list {
		for _, partition := range partitions {
			if id := (partitionID{topic, partition}); mine {
				a.mine[id] = true
			} else {
				delete(a.mine, id)
			}
		}
	}
}

// now returns a copy of the current assignment, and whether the member has received an assignment yet.
func (a *assignment) now() (mine map[partitionID]bool, joined bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return maps.Clone(a.mine), a.joined
}

// joinGroup begins to read as a member of a group.
func joinGroup(s *session, c consumption) (*progress, *assignment, error) {
	ctx, cancel := context.WithTimeout(s.signals, s.conn.Timeout)
	defer cancel()
	if _, err := s.cluster.topics(ctx, c.topics...); err != nil {
		return nil, nil, err
	}
	a := &assignment{mine: make(map[partitionID]bool)}
	err := s.cluster.open(ctx, append(c.options(),
		kgo.ConsumerGroup(c.group), kgo.ConsumeTopics(c.topics...), kgo.ConsumeStartOffset(c.from.KgoOffset()),
		kgo.AutoCommitMarks(), kgo.AutoCommitInterval(commitInterval),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, list map[string][]int32) { a.change(list, true) }),
		kgo.OnPartitionsRevoked(func(ctx context.Context, cl *kgo.Client, list map[string][]int32) {
			if err := cl.CommitMarkedOffsets(ctx); err != nil {
				s.out.note("the offsets of the last printed records were not committed: %v", err)
			}
			a.change(list, false)
		}),
		kgo.OnPartitionsLost(func(_ context.Context, _ *kgo.Client, list map[string][]int32) { a.change(list, false) }),
	)...)
	return newProgress(c.bounded), a, err
}

// followGroup updates the progress to the member's current assignment.
func followGroup(s *session, c consumption, a *assignment, watched *progress) error {
	mine, joined := a.now()
	if !joined {
		return nil
	}
	watched.retain(mine)
	fresh := false
	for id := range mine {
		fresh = fresh || !watched.has(id.topic, id.partition)
	}
	if !fresh {
		return nil
	}
	ctx, cancel := context.WithTimeout(s.signals, s.conn.Timeout)
	defer cancel()
	e, err := client.ListExtent(ctx, s.cluster.adm, c.committed, nil, c.topics...)
	if err != nil {
		return err
	}
	from, _, err := client.Resolve(ctx, s.cluster.adm, c.from, e)
	if err != nil {
		return err
	}
	until, _, err := client.Resolve(ctx, s.cluster.adm, c.until, e)
	if err != nil {
		return err
	}
	commits, err := s.cluster.adm.FetchOffsets(ctx, c.group)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return err
	}
	for id := range mine {
		if watched.has(id.topic, id.partition) {
			continue
		}
		begin := from[id.topic][id.partition]
		if commit, ok := commits.Lookup(id.topic, id.partition); ok && commit.Err == nil && commit.At >= 0 {
			if commit.At >= e.Start[id.topic][id.partition] {
				begin = commit.At
			} else if begin > e.Start[id.topic][id.partition] { // otherwise gaps.check warns
				s.out.note("warning: %s/%d: the group's offset %d was deleted; beginning at %d", id.topic, id.partition, commit.At, begin)
			}
		}
		s.cluster.cl.ResumeFetchPartitions(map[string][]int32{id.topic: {id.partition}}) // it may have reached its end in an earlier assignment
		watched.add(id.topic, id.partition, begin, until[id.topic][id.partition])
	}
	return nil
}

// leave commits the offsets of the printed records and leaves the group. It gives up after
// leaveTimeout.
func (cc *clusterClient) leave() error {
	timeout := min(cc.conn.Timeout, leaveTimeout)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(cc.signals), timeout)
	defer cancel()
	left := make(chan error, 1)
	go func(cl *kgo.Client) { // a commit in progress can block the client beyond ctx
		err := cl.CommitMarkedOffsets(ctx)
		if err != nil {
			err = client.Failf(client.ExitFailed, "the offsets of the last printed records were not committed: %w", err)
		}
		left <- errors.Join(err, cl.LeaveGroupContext(ctx))
	}(cc.cl)
	select {
	case err := <-left:
		if !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
	case <-ctx.Done():
	}
	return client.Failf(client.ExitUnreachable,
		"%s did not respond within %s: the offsets of the last printed records may not be committed", cc.conn.Where(), timeout)
}
