package metrics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/group"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/cluster/replica"
	"kserver/engine"
	"kserver/internal/lag"
)

const (
	// lagClass is the connection class for requests that get offsets and timestamps from other partition
	// leaders.
	lagClass = "lag"
	// lagLoadTime limits the time that one round spends loading logs that have not been used since
	// startup. Later rounds load the rest.
	lagLoadTime = 500 * time.Millisecond
	// lagRecent is the age below which commits do not order their groups, so that running groups keep their series.
	lagRecent = 10 * time.Second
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
	tracker *lag.Tracker

	round   sync.Mutex // held by the running round, which owns others and began
	others  lag.Leaders
	began   time.Time
	stopped context.Context // ends when the broker stops
	stop    context.CancelFunc
}

// NewGroupLag returns a GroupLag. It does no work until Each is called.
func NewGroupLag(cfg GroupLagConfig) *GroupLag {
	s := &GroupLag{cfg: &cfg}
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

// Each is lag.Tracker.Each for all groups that this broker coordinates, with the most recent commits first.
func (s *GroupLag) Each(ctx context.Context, f func(*lag.GroupLag)) error {
	return s.each(ctx, s.tracker, f)
}

func (s *GroupLag) each(ctx context.Context, tracker *lag.Tracker, f func(*lag.GroupLag)) error {
	s.round.Lock()
	defer s.round.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.stopped, cancel)()
	if err := s.stopped.Err(); err != nil {
		return err
	}
	type listed struct {
		lag.Group
		commitMs int64
	}
	var all []listed
	recent := s.cfg.Now().Add(-lagRecent).UnixMilli()
	s.cfg.Groups.EachGroup(func(g kmsg.ListGroupsResponseGroup, commitMs int64) {
		if commitMs > recent || g.GroupState != "Empty" {
			commitMs = recent
		}
		all = append(all, listed{lag.Group{Name: g.Group, Type: g.GroupType, State: g.GroupState}, commitMs})
	})
	slices.SortFunc(all, func(a, b listed) int { return cmp.Or(cmp.Compare(b.commitMs, a.commitMs), cmp.Compare(a.Name, b.Name)) })
	groups := make([]lag.Group, len(all))
	for i, g := range all {
		groups[i] = g.Group
	}
	s.others, s.began = lag.Leaders{Cluster: &lagPeers{cfg: s.cfg}}, s.cfg.Now()
	return tracker.Each(ctx, groups, f)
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
func (s *GroupLag) Commits(ctx context.Context, groups []lag.GroupLag) error {
	sharesErr, now := lag.AddShareOffsets(ctx, groups, s.describe), s.cfg.Now().UnixMilli()
	since := func(ms int64) time.Duration { return time.Duration(max(1, now-ms)) * time.Millisecond } // 0 means subscribed
	for i := range groups {
		g := &groups[i]
		if !g.Share() {
			g.Found = s.cfg.Groups.EachOffset(g.Name, func(p group.Progress) {
				if l := g.Add(p.Topic, p.Partition, p.Offset); !p.Subscribed {
					l.Idle = since(p.CommitMs)
				}
			})
			continue
		}
		for j := range g.Lags {
			if !s.cfg.Groups.Subscribes(g.Name, g.Lags[j].Topic) {
				g.Lags[j].Idle = since(0)
			}
		}
	}
	return errors.Join(sharesErr, lag.AddAssigned(ctx, groups, s.describe))
}

// describe passes a request of package lag to this broker's coordinator.
func (s *GroupLag) describe(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return await(ctx, func(reply func(kmsg.Response)) {
		switch req := req.(type) {
		case *kmsg.DescribeGroupsRequest:
			s.cfg.Groups.DescribeGroups(req, func(r *kmsg.DescribeGroupsResponse) { reply(r) })
		case *kmsg.ConsumerGroupDescribeRequest:
			s.cfg.Groups.ConsumerGroupDescribe(req, func(r *kmsg.ConsumerGroupDescribeResponse) { reply(r) })
		case *kmsg.StreamsGroupDescribeRequest:
			s.cfg.Groups.StreamsGroupDescribe(req, func(r *kmsg.StreamsGroupDescribeResponse) { reply(r) })
		case *kmsg.DescribeShareGroupOffsetsRequest:
			s.cfg.Groups.DescribeShareGroupOffsets(req, func(r *kmsg.DescribeShareGroupOffsetsResponse) { reply(r) })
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
	for _, tp := range partitions {
		if err := ctx.Err(); err != nil {
			return extents, err
		}
		p, here := s.leader(tp)
		if !here {
			others = append(others, tp)
			continue
		}
		tooLateToLoad := !p.Loaded() && s.cfg.Now().Sub(s.began) > lagLoadTime
		if tooLateToLoad || p.Activate() != nil || p.HighWatermarkStale() {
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
		read, _ := p.Read(&req, size, true, engine.OnWorker)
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

// lagPeers sends requests to partition leaders in one round. It implements lag.Cluster.
type lagPeers struct {
	cfg    *GroupLagConfig
	failed sync.Map // the brokers that have not responded, and for which no further batch waits
}

// Topics implements lag.Cluster.
func (c *lagPeers) Topics(_ context.Context, names []string) (map[string]lag.Topic, error) {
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
func (c *lagPeers) Send(ctx context.Context, broker int32, req kmsg.Request) (kmsg.Response, error) {
	node, ok := c.cfg.Nodes(broker)
	if _, failed := c.failed.Load(broker); failed || !ok {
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
	if a.err != nil {
		c.failed.Store(broker, nil)
	}
	return a.resp, errors.Join(err, a.err)
}
