package records

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client"
)

const (
	// fillsAtOnce is how many partitions are read at the same time when a search begins.
	fillsAtOnce = 8
	// firstBytes is the total size of the first fetches from all partitions, and minPiece the minimum
	// for each partition.
	firstBytes = 64 << 20
	minPiece   = 16 << 10
	// freeBytes is how many bytes a search reads without throttling, which is enough for a page. After
	// that, each read is followed by an equally long pause, which leaves half of the brokers' disk
	// time to other clients.
	freeBytes = 8 << 20
	// maxPause limits one pause.
	maxPause = 100 * time.Millisecond
	// minTimestamp is the lowest number that is taken for a time since 1970, if no partition has that offset.
	minTimestamp = 1e9
)

var searches = make(chan struct{}, searchesAtOnce)

// Search finds records. It stops when ctx is done, when it has found enough, or at its cost limit; the
// result then has the place to continue from. An invalid query returns a *QueryError.
func Search(ctx context.Context, cl *kgo.Client, q Query) (Result, error) {
	select {
	case searches <- struct{}{}:
		defer func() { <-searches }()
	case <-ctx.Done():
		return Result{}, ctx.Err()
	}
	s, err := begin(ctx, cl, q)
	if err != nil {
		return Result{}, err
	}
	result, err := s.run(ctx)
	if err != nil {
		return result, err
	}
	ctx, cancel := context.WithTimeout(ctx, detailTime)
	defer cancel()
	if !q.Committed {
		_ = findOutcomes(ctx, cl, q.Topic, result.Records) // the records say what is unknown
	}
	s.topic.decodeLarge(ctx, result.Records, q.Schemas)
	return result, nil
}

// search is a search in progress.
type search struct {
	topic   *topic
	cursors []*cursor
	resumed map[int32]int64 // the offsets of Query.At
	want    *matcher
	limit   int
	back    bool
	began   time.Time
	budget  budget
	result  Result
}

// budget limits the cost of a search.
type budget struct {
	records, bytes int64
	time           time.Duration
}

// begin finds out where to search.
func begin(ctx context.Context, cl *kgo.Client, q Query) (*search, error) {
	want, err := newMatcher(q)
	if err != nil {
		return nil, err
	}
	t, err := openTopic(ctx, cl, q.Topic, q.Committed)
	if err != nil {
		return nil, err
	}
	for _, partition := range q.Partitions {
		if _, ok := t.detail.Partitions[partition]; !ok {
			return nil, &QueryError{fmt.Sprintf("the topic has no partition %d, only 0 to %d", partition, len(t.detail.Partitions)-1)}
		}
	}
	at, recreated, err := t.resume(q)
	if err != nil {
		return nil, err
	}
	places, err := locate(ctx, cl, q, at)
	if err != nil {
		return nil, err
	}
	if q.Most <= 0 || q.Most > searchRecords {
		q.Most = searchRecords
	}
	if q.Time <= 0 || q.Time > searchTime {
		q.Time = searchTime
	}
	t.pieceBytes = int32(min(max(firstBytes/max(len(places), 1), minPiece), pieceBytes))
	s := &search{
		topic: t, want: want, limit: min(max(q.Limit, 1), maxLimit), back: q.Back,
		began: time.Now(), budget: budget{q.Most, searchBytes, q.Time}, resumed: at, result: Result{Recreated: recreated},
	}
	for _, p := range places {
		c := &cursor{
			topic: t, partition: p.Partition, back: q.Back, want: want, held: heldBytes / len(places), window: firstWindow,
			start: p.Start, end: p.End, read: p.At, place: p.At, until: s.began.Add(q.Time),
		}
		s.cursors = append(s.cursors, c)
	}
	for _, partition := range t.detail.Partitions.Numbers() {
		asked := len(q.Partitions) == 0 || slices.Contains(q.Partitions, partition)
		if asked && !slices.ContainsFunc(places, func(p client.Place) bool { return p.Partition == partition }) {
			s.result.Leaderless = append(s.result.Leaderless, partition)
		}
	}
	s.result.Begin = s.place()
	return s, nil
}

// resume returns the offsets of q.At. There are none without it, or if it is a place in an earlier topic with this name.
func (t *topic) resume(q Query) (at map[int32]int64, recreated bool, _ error) {
	if q.At == "" {
		return nil, false, nil
	}
	p, err := parsePlace(q.At)
	if err != nil {
		return nil, false, err
	}
	if p.topic != t.detail.ID {
		return nil, true, nil
	}
	return p.offsets, false, nil
}

// locate finds where the search begins in each partition. at is the result of resume.
func locate(ctx context.Context, cl *kgo.Client, q Query, at map[int32]int64) ([]client.Place, error) {
	find := func(from string) ([]client.Place, error) {
		p, err := startOf(from, q.Back)
		if err != nil {
			return nil, err
		}
		return client.Locate(ctx, kadm.NewClient(cl), q.Topic, q.Partitions, p, q.Committed)
	}
	from := strings.TrimSpace(q.From)
	if q.At != "" {
		from = ""
	}
	places, err := find(from)
	number, _ := strconv.ParseInt(from, 10, 64)
	isOffset := number < minTimestamp || slices.ContainsFunc(places, func(p client.Place) bool { return number <= p.End })
	if err == nil && !isOffset {
		return find("@" + from)
	}
	if err != nil || at == nil {
		return places, err
	}
	for i, p := range places {
		offset, known := at[p.Partition]
		if !known && q.Back { // the partition was created after the earlier search
			offset = p.Start
		}
		places[i].At = min(max(offset, p.Start), p.End)
	}
	return places, nil
}

// startOf parses Query.From. A backward search covers the records before its position, so that lies just after from.
func startOf(from string, back bool) (client.Position, error) {
	if from == "" && back {
		from = "end"
	}
	now := time.Now().UTC()
	p, err := client.ParsePosition(cmp.Or(from, "start"), now)
	if err != nil && !strings.HasPrefix(from, "@") {
		p, err = client.ParsePosition("@"+from, now)
	}
	switch {
	case err != nil:
		return p, &QueryError{err.Error()}
	case back && p.Kind == client.AtOffset:
		p.Offset = min(p.Offset, math.MaxInt64-1) + 1
	case back && p.Kind == client.AtTime:
		p.Time = p.Time.Add(time.Millisecond)
	}
	return p, nil
}

// place returns the current position of the search, encoded as text.
func (s *search) place() string {
	p := place{s.topic.detail.ID, make(map[int32]int64, len(s.cursors))}
	maps.Copy(p.offsets, s.resumed) // a partition without a leader has no cursor, and keeps its offset
	for _, c := range s.cursors {
		p.offsets[c.partition] = c.place
	}
	return p.String()
}

func (s *search) run(ctx context.Context) (Result, error) {
	if err := s.fillAll(ctx, s.cursors); err != nil {
		return s.result, err
	}
	if err := s.mergeAll(ctx); err != nil {
		return s.result, err
	}
	s.result.Whole = !slices.ContainsFunc(s.cursors, func(c *cursor) bool { return !c.done() })
	s.result.Next = s.place()
	if problem := s.want.problem.Load(); problem != nil {
		s.result.Undecoded = *problem
	}
	return s.result, nil
}

// mergeAll searches all partitions. If that has not found a key within the budget, it spends half as much again on the key's usual
// partitions, where it gets much further.
func (s *search) mergeAll(ctx context.Context) error {
	if err := s.merge(ctx, s.cursors, s.budget, &s.result.Until); err != nil || len(s.result.Records) > 0 {
		return err
	}
	usual := s.want.usualPartitions(len(s.topic.detail.Partitions))
	favored := slices.DeleteFunc(slices.Clone(s.cursors), func(c *cursor) bool { return c.done() || !usual[c.partition] })
	if len(favored) == len(s.cursors) {
		return nil
	}
	more := budget{s.result.Searched + s.budget.records/2, s.result.Bytes + s.budget.bytes/2, time.Since(s.began) + s.budget.time/2}
	for _, c := range favored {
		c.until = s.began.Add(more.time)
	}
	if err := s.fillAll(ctx, favored); err != nil {
		return err
	}
	return s.merge(ctx, favored, more, &s.result.UsualUntil)
}

// merge takes steps from filled cursors in timestamp order, until all are done or the search has reached a limit. It sets until to the
// time of the last step.
func (s *search) merge(ctx context.Context, cursors []*cursor, most budget, until *time.Time) error {
	for {
		var c *cursor
		for _, other := range cursors {
			if !other.done() && (c == nil || s.before(other, c)) {
				c = other
			}
		}
		if c == nil {
			return nil
		}
		*until = time.UnixMilli(c.next()).UTC()
		taken := c.take()
		s.result.Searched += taken.records
		if taken.found != nil {
			s.result.Records = append(s.result.Records, *taken.found)
		}
		if len(s.result.Records) >= s.limit || s.result.Searched >= most.records {
			return nil
		}
		if len(c.steps) == 0 && (s.result.Bytes >= most.bytes || time.Since(s.began) >= most.time) {
			s.takeRuns(cursors)
			return nil
		}
		began := time.Now()
		p, err := c.fill(ctx)
		s.add(p)
		if err != nil {
			return err
		}
		if s.result.Bytes > freeBytes && p.bytes > 0 {
			if err := pause(ctx, time.Since(began)); err != nil {
				return err
			}
		}
	}
}

// takeRuns moves each cursor past the records that are known not to match, so that the next search
// does not examine them again. Unlike matches, they need not be taken in timestamp order.
func (s *search) takeRuns(cursors []*cursor) {
	for _, c := range cursors {
		if len(c.steps) > 0 && c.steps[0].found == nil {
			s.result.Searched += c.take().records
		}
	}
}

// before reports whether the next step of a comes before that of b.
func (s *search) before(a, b *cursor) bool {
	if s.back {
		return a.next() > b.next()
	}
	return a.next() < b.next()
}

// pause waits for d, or until ctx is done.
func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(min(d, maxPause)):
		return nil
	}
}

func (s *search) add(p piece) {
	s.result.Bytes += p.bytes
	s.result.Skipped += p.skipped
}

// fillAll fills the cursors, fillsAtOnce at a time.
func (s *search) fillAll(ctx context.Context, cursors []*cursor) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var wait sync.WaitGroup
	var mu sync.Mutex
	slots := make(chan struct{}, fillsAtOnce)
	for _, c := range cursors {
		slots <- struct{}{}
		wait.Go(func() {
			defer func() { <-slots }()
			p, err := c.fill(ctx)
			if err != nil {
				cancel(err) // only the first error is kept
			}
			mu.Lock()
			defer mu.Unlock()
			s.add(p)
		})
	}
	wait.Wait()
	return context.Cause(ctx)
}
