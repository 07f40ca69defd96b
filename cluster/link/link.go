package link

import (
	"cmp"
	"errors"
	"log/slog"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/internal/loglimit"
	"kserver/internal/serial"
	"kserver/internal/throttle"
	"kserver/protocol/operations"
)

const (
	// tick is how soon a link takes up new work.
	tick = 100 * time.Millisecond
	// refreshInterval is the shortest time between two reads of the source's topics, ACLs and groups.
	refreshInterval = 5 * time.Second
)

// link is this broker's part of one link.
type link struct {
	metadata.Link
	m               *Manager
	logger          *slog.Logger
	warned          loglimit.Limiter[string]
	tasks           serial.Tasks
	selects         selection
	ever            selection // has only metadata.Link.Forwarded
	source          *source
	rate            throttle.Throttle
	readReservation throttle.Reservation // of ReadLinkSource

	// Lists are replaced and never changed, so a task can keep one while it waits.
	mirrors  []*mirror    // by name, including the promoted ones
	led      []*partition // those that this broker leads, until they are promoted
	ledByID  map[metadata.PartitionID]*partition
	fetchers map[fetcherKey]*fetcher
	outboxes map[int32]*outbox // by broker of the source
	// forwardBytes is the memory of the batches that wait for a hold or for the source.
	forwardBytes int
	// forwardsSinceMs is when this broker learned which mirrors forward.
	forwardsSinceMs int64
	joins           joins
	returns         returns
	sync            syncState // of the coordinator
	// described is when syncTopics has last compared the settings of all mirrors. Zero makes that due.
	described time.Time
	// leftOut names, by topic, the settings of the source that its last comparison has not taken.
	leftOut map[string]error

	// Any goroutine reads these.
	name       string
	bytes      atomic.Int64
	latest     atomic.Pointer[operations.LinkStatus]
	configured atomic.Pointer[configuration]
}

// configuration is a copy of a link's fields.
type configuration struct {
	metadata.Link
	selection
}

// mirror is a topic of the link in one image. It never changes, so any goroutine may read it.
type mirror struct {
	*metadata.Topic
	metadata.Mirror
	// These are from its settings.
	compacted              bool
	tombstoneLife          int64
	forwards, hasForwarded bool
	traffic                *traffic // the same in all images
	link                   *link
}

func (l *link) newMirror(t *metadata.Topic, note metadata.Mirror) *mirror {
	counts := new(traffic)
	if known := l.m.mirror(t.ID); known != nil {
		counts = known.traffic
	}
	forwards, hasForwarded := l.selects.forwards(t.Name), l.ever.forwards(t.Name)
	return &mirror{t, note, configs.MirrorCompacted(t.Configs), tombstoneLife(t.Configs), forwards, hasForwarded, counts, l}
}

func (m *mirror) copies() bool { return m.State == operations.Mirroring }

func (m *mirror) partition(index int) operations.Partition {
	return operations.Partition{Topic: m.Name, Index: int32(index)}
}

func (m *mirror) partitionID(index int) metadata.PartitionID {
	return metadata.PartitionID{TopicID: m.ID, Index: int32(index)}
}

// newLink returns a link that can ask its source, but copies nothing before start.
func (m *Manager) newLink(stored metadata.Link) *link {
	l := &link{
		m: m, name: stored.Name, logger: m.cfg.Logger.With("link", stored.Name), fetchers: map[fetcherKey]*fetcher{},
		tasks: serial.Tasks{Clock: m.cfg.Clock, Executor: m.requests.Executor}, leftOut: map[string]error{},
		outboxes: map[int32]*outbox{}, joins: joins{asked: map[string][]func(groupState){}, groups: map[string]*joiningGroup{}},
	}
	l.configure(stored)
	return l
}

func (l *link) start() {
	l.tasks.Go(l.keepRouting)
	l.tasks.Go(l.keepSupervising)
	l.tasks.Go(l.keepSyncing)
	l.tasks.Go(l.keepReturning)
}

func (l *link) stop() {
	l.tasks.Stop()
	l.source.close()
}

func (l *link) configure(to metadata.Link) {
	moved := !slices.Equal(l.Settings.Source, to.Settings.Source) || l.Settings.SourceConfig != to.Settings.SourceConfig
	resumed := l.State == operations.LinkPaused && to.State == operations.LinkActive // the file may have changed
	if l.source == nil || moved || resumed {
		if l.source != nil {
			l.source.close()
		}
		for _, box := range l.outboxes {
			box.quota.forget()
		}
		l.source = newSource(l.m, func() (*Connection, error) { return l.m.cfg.Connect(to.Name, &to.Settings, to.SourceCluster) })
	}
	if !slices.Equal(l.Settings.Forward, to.Settings.Forward) {
		l.forwardsSinceMs = l.m.nowMs()
	}
	l.Link, l.described = to, time.Time{}
	l.selects, _ = newSelection(&to.Settings) // checkSettings has accepted them
	l.ever.forward, _ = compile(to.Forwarded) // and these, earlier
	l.configured.Store(&configuration{to, l.selects})
	l.rate.SetRate(float64(cmp.Or(to.Settings.Rate, math.MaxInt64)))
}

// update follows a change of the metadata.
func (l *link) update(image *metadata.MetadataImage, stored metadata.Link) {
	if stored.Revision != l.Revision {
		l.configure(stored)
	}
	before := l.ledByID
	for _, p := range l.led {
		p.wanted = false
	}
	l.mirrors, l.led, l.ledByID = nil, nil, make(map[metadata.PartitionID]*partition, len(before))
	for topic, note := range image.Mirrors(&l.Link) {
		m, ends, histories := l.newMirror(topic, note), image.MirrorEnds(topic.ID), image.MirrorHistories(topic)
		l.mirrors = append(l.mirrors, m)
		for i, state := range m.Partitions {
			if state.Leader != l.m.cfg.NodeID || !m.ReadOnly() {
				continue
			}
			hosted, err := l.m.cfg.Replicas.Partition(m.Name, int32(i))
			if err != nil || hosted.TopicID() != m.ID { // the replicas have a later image, which will come here too
				continue
			}
			p := before[m.partitionID(i)]
			if p == nil || p.log.Partition != hosted || p.epoch != state.LeaderEpoch {
				if p = newPartition(m.partitionID(i), hosted, state.LeaderEpoch, image.MirrorCurrent(m.ID)); i < len(ends) {
					p.storedEnd = ends[i]
				}
			}
			p.stored = histories[i]
			// A topic that has become a mirror in place has no first copy, and a stored link may have ends without a history.
			if p.history = p.history.Merge(histories[i]); m.FirstEpoch == 0 || (histories[i] == metadata.MirrorHistory{} && p.storedEnd > 0) {
				p.history.CaughtUp = 1
			}
			if reason := image.MirrorFailure(p.id); reason != "" {
				p.problem = stop{reason, true}
			}
			p.of, p.wanted = m, l.State == operations.LinkActive && m.State == operations.Mirroring
			p.forwarding.traffic = m.traffic
			p.forwarding.setForwards(m.forwards)
			l.led, l.ledByID[p.id] = append(l.led, p), p
		}
	}
}

// mirrorsIn returns the mirrors that are in a state.
func (l *link) mirrorsIn(state operations.MirrorState) []*mirror {
	return slices.DeleteFunc(slices.Clone(l.mirrors), func(m *mirror) bool { return m.State != state })
}

// keepRouting gives each partition to a fetcher of its leader at the source. It also checks the partitions that have one: a
// leader that is cut off from its cluster reports no error.
func (l *link) keepRouting(t *serial.Task) {
	for checked := l.m.now(); ; t.Sleep(tick) {
		now := l.m.now()
		checkAll := now.Sub(checked).Abs() >= refreshInterval
		if checkAll {
			checked = now
		}
		var due []*partition
		var names []string
		for _, p := range l.led {
			if p.copies() && (p.fetching && checkAll || !p.fetching && !now.Before(p.retryAt)) {
				due, names = append(due, p), append(names, p.of.Name)
			}
		}
		if len(due) == 0 {
			continue
		}
		c, err := l.source.catalog(t, slices.Compact(names), false)
		for _, p := range due {
			if err == nil {
				l.reroute(p, c)
			} else if !p.fetching {
				l.fail(p, err)
			}
		}
	}
}

// reroute believes that a partition is gone or has an older leader only after several responses, because one broker may be stale.
func (l *link) reroute(p *partition, c *catalog) {
	const proof = 5
	r, err := c.route(p.name(), p.of.SourceID)
	if older := err == nil && r.epoch >= 0 && r.epoch < p.sourceEpoch; !older && !isStop(err) {
		p.misses = 0
	} else if p.misses++; p.misses < proof {
		r, err = route{}, errors.New("a broker of the source does not show the partition, or shows a former leader")
	}
	if l.chooseOrigin(p, r); err == nil {
		p.sourceEpoch = r.epoch
	}
	switch {
	case p.fetching || !p.copies(): // a fetcher notices a new route
	case err != nil:
		l.fail(p, err)
	default:
		l.assign(p)
	}
}

// fail notes why a partition does not copy, and schedules its next attempt.
func (l *link) fail(p *partition, err error) {
	p.retryAt = l.m.now().Add(p.backoff.Next())
	if !p.copies() {
		return
	}
	if isStop(err) && !isStop(p.problem) && l.warned.Allow(p.of.Name, l.m.now()) {
		l.logger.Warn("a mirror has stopped", "topic", p.of.Name, "partition", p.id.Index, "reason", sentence(err))
	}
	p.problem = err
}

// spend counts bytes that were read from the source, and returns the reservation of the reader's next request.
func (l *link) spend(bytes int) throttle.Reservation {
	l.bytes.Add(int64(bytes))
	return l.rate.Reserve(bytes, l.m.now())
}

// fetchBytes returns the size of a fetch. Under a rate limit, one response for each fetcher is about a second's worth.
func (l *link) fetchBytes(most int) int {
	most = min(most, int(cmp.Or(l.source.tuning.MaxBytes, math.MaxInt32)))
	return int(min(int64(most), 1+cmp.Or(l.Settings.Rate, math.MaxInt32)/int64(1+len(l.fetchers))))
}

// minFetchBytes returns fetch.min.bytes. It does not apply while producers wait for the fetches.
func (l *link) minFetchBytes() int32 {
	if len(l.Settings.Forward) > 0 {
		return 1
	}
	return max(l.source.tuning.MinBytes, 1)
}
