package metrics

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/group"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/cluster/replica"
	"kserver/internal/lag"
)

const (
	// lagClass is the connection class for requests that get offsets and timestamps from other partition
	// leaders.
	lagClass = "lag"
	// lagLoadTime limits the time that one round spends loading logs that have not been used since
	// startup. Later rounds load the rest.
	lagLoadTime = 500 * time.Millisecond
	// lagReadBytes is the largest read with which aborted records are skipped.
	lagReadBytes = 1 << 20
	// lagRequestTimeout is the timeout of a request to another broker.
	lagRequestTimeout = 5 * time.Second
)

// GroupLagConfig holds the components that a GroupLag reads. All fields are required.
type GroupLagConfig struct {
	NodeID   int32
	Groups   *group.Coordinator
	Replicas *replica.Manager
	Image    func() *metadata.MetadataImage
	Peers    peer.Client
	// Nodes returns the address of a broker.
	Nodes func(id int32) (peer.Node, bool)
	Now   func() time.Time
}

// GroupLag computes the lag of the groups that this broker coordinates. It implements lag.Source:
// it reads the partitions that this broker leads directly, and queries the leaders of the others.
type GroupLag struct {
	cfg     *GroupLagConfig
	others  lag.Leaders
	tracker *lag.Tracker

	round   sync.Mutex      // held by the running round
	stopped context.Context // ends when the broker stops
	stop    context.CancelFunc
}

// NewGroupLag returns a GroupLag. It does no work until Read is called.
func NewGroupLag(cfg GroupLagConfig) *GroupLag {
	s := &GroupLag{cfg: &cfg, others: lag.Leaders{Cluster: lagPeers{&cfg}}}
	s.tracker = lag.NewTracker(s, lag.Config{Now: cfg.Now})
	s.stopped, s.stop = context.WithCancel(context.Background())
	return s
}

// Close cancels the running round and waits for it: a log must not be read after its directory is released.
func (s *GroupLag) Close() {
	s.stop()
	s.round.Lock()
	defer s.round.Unlock()
}

// Read computes the lag of all groups that this broker coordinates.
func (s *GroupLag) Read(ctx context.Context) (lag.Report, error) {
	s.round.Lock()
	defer s.round.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.stopped, cancel)()
	if err := s.stopped.Err(); err != nil {
		return lag.Report{}, err
	}
	listed, err := await(ctx, func(reply func(*kmsg.ListGroupsResponse)) {
		s.cfg.Groups.ListGroups(kmsg.NewPtrListGroupsRequest(), reply)
	})
	if err == nil {
		err = kerr.ErrorForCode(listed.ErrorCode)
	}
	if err != nil {
		return lag.Report{}, fmt.Errorf("list groups: %w", err)
	}
	groups := make([]lag.Group, len(listed.Groups))
	for i := range listed.Groups {
		g := &listed.Groups[i]
		groups[i] = lag.Group{Name: g.Group, Type: g.GroupType, State: g.GroupState}
	}
	return s.tracker.Read(ctx, groups)
}

// await calls ask, and waits until ask delivers its result.
func await[T any](ctx context.Context, ask func(reply func(T))) (T, error) {
	replies := make(chan T, 1)
	ask(func(r T) { replies <- r })
	select {
	case r := <-replies:
		return r, nil
	case <-ctx.Done():
		var none T
		return none, ctx.Err()
	}
}

// Commits implements lag.Source.
func (s *GroupLag) Commits(ctx context.Context, groups []lag.Group) (map[string]map[lag.TopicPartition]lag.Commit, error) {
	fetch := kmsg.NewPtrOffsetFetchRequest()
	fetch.Version = 9 // topics by name
	describe := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	for _, g := range groups {
		if g.Share() {
			one := kmsg.NewDescribeShareGroupOffsetsRequestGroup()
			one.GroupID = g.Name
			describe.Groups = append(describe.Groups, one)
			continue
		}
		one := kmsg.NewOffsetFetchRequestGroup()
		one.Group = g.Name
		fetch.Groups = append(fetch.Groups, one)
	}
	commits := make(map[string]map[lag.TopicPartition]lag.Commit, len(groups))
	fetched, err := await(ctx, func(reply func(*kmsg.OffsetFetchResponse)) { s.cfg.Groups.OffsetFetch(fetch, reply) })
	if err != nil {
		return nil, err
	}
	for i := range fetched.Groups {
		g := &fetched.Groups[i]
		if err := kerr.ErrorForCode(g.ErrorCode); err != nil {
			continue // the group moved to another coordinator, which reports its lag
		}
		partitions := make(map[lag.TopicPartition]lag.Commit)
		for j := range g.Topics {
			t := &g.Topics[j]
			for k := range t.Partitions {
				if p := &t.Partitions[k]; p.ErrorCode == 0 && p.Offset >= 0 {
					partitions[lag.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = lag.Commit{Offset: p.Offset, Records: lag.Unknown}
				}
			}
		}
		commits[g.Group] = partitions
	}
	described, err := await(ctx, func(reply func(*kmsg.DescribeShareGroupOffsetsResponse)) {
		s.cfg.Groups.DescribeShareGroupOffsets(describe, reply)
	})
	if err != nil {
		return commits, err
	}
	for i := range described.Groups {
		g := &described.Groups[i]
		partitions := make(map[lag.TopicPartition]lag.Commit)
		for j := range g.Topics {
			t := &g.Topics[j]
			for k := range t.Partitions {
				if p := &t.Partitions[k]; p.ErrorCode == 0 && p.StartOffset >= 0 {
					partitions[lag.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = lag.Commit{Offset: p.StartOffset, Records: p.Lag}
				}
			}
		}
		commits[g.GroupID] = partitions
	}
	return commits, lag.AddAssigned(ctx, groups, commits, s.describe)
}

// describe passes a request of lag.AddAssigned to this broker's coordinator.
func (s *GroupLag) describe(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return await(ctx, func(reply func(kmsg.Response)) {
		switch req := req.(type) {
		case *kmsg.DescribeGroupsRequest:
			s.cfg.Groups.DescribeGroups(req, func(r *kmsg.DescribeGroupsResponse) { reply(r) })
		case *kmsg.ConsumerGroupDescribeRequest:
			s.cfg.Groups.ConsumerGroupDescribe(req, func(r *kmsg.ConsumerGroupDescribeResponse) { reply(r) })
		case *kmsg.StreamsGroupDescribeRequest:
			s.cfg.Groups.StreamsGroupDescribe(req, func(r *kmsg.StreamsGroupDescribeResponse) { reply(r) })
		default:
			panic(fmt.Sprintf("metrics: unexpected request %T", req))
		}
	})
}

// leader returns the partition tp if this broker is its leader.
func (s *GroupLag) leader(tp lag.TopicPartition) (*replica.Partition, bool) {
	p, err := s.cfg.Replicas.Partition(tp.Topic, tp.Partition)
	if err != nil || !p.Leadership().IsLeader {
		return nil, false
	}
	return p, true
}

// Extents implements lag.Source.
func (s *GroupLag) Extents(ctx context.Context, partitions []lag.TopicPartition) (map[lag.TopicPartition]lag.Extent, error) {
	extents := make(map[lag.TopicPartition]lag.Extent, len(partitions))
	var others []lag.TopicPartition
	began := s.cfg.Now()
	for _, tp := range partitions {
		if err := ctx.Err(); err != nil {
			return extents, err
		}
		p, here := s.leader(tp)
		if !here {
			others = append(others, tp)
			continue
		}
		if !p.Loaded() && s.cfg.Now().Sub(began) > lagLoadTime || p.Activate() != nil {
			continue
		}
		extents[tp] = lag.Extent{Start: p.Log().LogStartOffset(), End: p.HighWatermark()}
	}
	if len(others) == 0 {
		return extents, nil
	}
	found, err := s.others.Extents(ctx, others)
	maps.Copy(extents, found)
	return extents, err
}

// Times implements lag.Source.
func (s *GroupLag) Times(ctx context.Context, positions []lag.Position) (map[lag.Position]lag.Stamp, error) {
	times := make(map[lag.Position]lag.Stamp, len(positions))
	var (
		others []lag.Position
		buffer []byte
		errs   []error
	)
	for _, at := range positions {
		p, here := s.leader(at.TopicPartition)
		if !here {
			others = append(others, at)
			continue
		}
		if err := ctx.Err(); err != nil {
			return times, err
		}
		t, known, err := recordTime(p, at.Offset, &buffer)
		if err != nil {
			errs = append(errs, fmt.Errorf("read the timestamp at offset %d of partition %s: %w", at.Offset, p.TopicPartition(), err))
		} else if known {
			times[at] = t
		}
	}
	found, err := s.others.Times(ctx, others)
	maps.Copy(times, found)
	return times, errors.Join(append(errs, err)...)
}

// recordTime returns the timestamp of the first record at or after offset, as lag.Source.Times
// does. known is false if the record has no timestamp. The call may block on the
// disk.
func recordTime(p *replica.Partition, offset int64, buffer *[]byte) (at lag.Stamp, known bool, err error) {
	for size, skipped := 1, 0; offset < p.HighWatermark(); size, skipped = min(size*16, lagReadBytes), skipped+size {
		if skipped > lag.MaxSkippedBytes {
			return lag.Stamp{Next: offset, Partial: true}, true, nil
		}
		req := replica.FetchRequest{Offset: offset, MaxBytes: size, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1}
		if offset < p.Log().LastStableOffset() {
			req.Isolation = replica.ReadCommitted // to learn which transactions are aborted
		}
		read, _ := p.Read(&req, size, true, false)
		switch {
		case read.Err != nil:
			return at, false, read.Err
		case read.Range == nil:
			return at, !read.AwaitsRemote, nil
		}
		if cap(*buffer) < read.Range.Len() {
			*buffer = make([]byte, read.Range.Len())
		}
		batch := (*buffer)[:read.Range.Len()]
		_, err = read.Range.ReadAt(batch, read.Range.Offset())
		read.Range.Release()
		if err != nil {
			return at, false, err
		}
		var aborted []lag.Aborted
		for _, t := range read.Aborted {
			aborted = append(aborted, lag.Aborted{ProducerID: t.ProducerID, FirstOffset: t.FirstOffset})
		}
		ms, next, err := lag.FirstRecord(batch, offset, aborted...)
		switch {
		case err != nil:
			return at, false, err
		case lag.Found(ms):
			return lag.Stamp{Time: time.UnixMilli(ms), Next: offset, Unstable: req.Isolation != replica.ReadCommitted}, ms >= 0, nil
		case next <= offset:
			return at, false, nil // unexpected: the batch ends before offset
		}
		offset = next
	}
	return lag.Stamp{Next: offset}, true, nil
}

// lagPeers sends requests to partition leaders. It implements lag.Cluster.
type lagPeers struct{ cfg *GroupLagConfig }

// Topics implements lag.Cluster.
func (c lagPeers) Topics(_ context.Context, names []string) (map[string]lag.Topic, error) {
	image := c.cfg.Image()
	topics := make(map[string]lag.Topic, len(names))
	for _, name := range names {
		t, ok := image.Topic(name)
		if !ok {
			continue
		}
		leaders := make(map[int32]int32, len(t.Partitions))
		for i, p := range t.Partitions {
			// If this broker became the leader in the meantime, the next round covers the partition.
			if p != nil && p.Leader >= 0 && p.Leader != c.cfg.NodeID {
				leaders[int32(i)] = p.Leader
			}
		}
		topics[name] = lag.Topic{ID: t.ID, Leaders: leaders}
	}
	return topics, nil
}

// Send implements lag.Cluster.
func (c lagPeers) Send(ctx context.Context, broker int32, req kmsg.Request) (kmsg.Response, error) {
	node, ok := c.cfg.Nodes(broker)
	if !ok {
		return nil, peer.ErrUnreachable
	}
	type result struct {
		resp kmsg.Response
		err  error
	}
	req.SetVersion(req.MaxVersion())
	a, err := await(ctx, func(reply func(result)) {
		c.cfg.Peers.Send(node, lagClass, req, lagRequestTimeout, func(resp kmsg.Response, err error) { reply(result{resp, err}) })
	})
	return a.resp, errors.Join(err, a.err)
}
