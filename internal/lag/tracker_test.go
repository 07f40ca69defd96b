package lag

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/internal/clock"
)

var start = time.Date(2024, 5, 31, 12, 0, 0, 0, time.UTC)

// fake is a cluster whose records are one minute apart: the record at offset n was made n minutes after start.
type fake struct {
	commits map[string]map[TopicPartition]Commit
	extents map[TopicPartition]Extent
	marks   map[Position]bool // positions followed only by transaction markers
	asked   []string          // positions whose timestamp was looked up in the last round
	down    bool              // leaders do not respond
}

var errDown = errors.New("down")

func (f *fake) Commits(_ context.Context, groups []Group) (map[string]map[TopicPartition]Commit, error) {
	out := make(map[string]map[TopicPartition]Commit)
	for _, g := range groups {
		if c, ok := f.commits[g.Name]; ok {
			out[g.Name] = c
		}
	}
	return out, nil
}

func (f *fake) Extents(_ context.Context, partitions []TopicPartition) (map[TopicPartition]Extent, error) {
	if f.down {
		return nil, errDown
	}
	out := make(map[TopicPartition]Extent)
	for _, p := range partitions {
		if e, ok := f.extents[p]; ok {
			out[p] = e
		}
	}
	return out, nil
}

func (f *fake) Times(_ context.Context, positions []Position) (map[Position]Stamp, error) {
	f.asked = nil
	out := make(map[Position]Stamp)
	for _, p := range positions {
		f.asked = append(f.asked, fmt.Sprintf("%s-%d@%d", p.Topic, p.Partition, p.Offset))
		out[p] = Stamp{Time: start.Add(time.Duration(p.Offset) * time.Minute)}
		if f.marks[p] {
			out[p] = Stamp{}
		}
	}
	return out, nil
}

func at(offset int64) Commit { return Commit{Offset: offset, Records: Unknown} }

// round runs a round for all groups of the fake and prints the lags: group:partition=records/minutes.
func round(t *testing.T, tracker *Tracker, f *fake) string {
	t.Helper()
	var groups []Group
	for name := range f.commits {
		groups = append(groups, Group{Name: name})
	}
	report, err := tracker.Read(t.Context(), groups)
	if err != nil && !errors.Is(err, errDown) {
		t.Fatal(err)
	}
	var words []string
	for name, lags := range report.Groups {
		for _, l := range lags {
			behind := "?"
			if l.Behind != Unknown {
				behind = fmt.Sprint(l.Behind.Minutes())
			}
			words = append(words, fmt.Sprintf("%s:%s-%d=%d/%s", name, l.Topic, l.Partition, l.Records, behind))
		}
	}
	slices.Sort(words)
	return strings.Join(words, " ")
}

func TestRead(t *testing.T) {
	now := clock.NewManual(start.Add(100 * time.Minute))
	a0, a1, a2, gone := TopicPartition{"a", 0}, TopicPartition{"a", 1}, TopicPartition{"a", 2}, TopicPartition{"gone", 0}
	f := &fake{
		commits: map[string]map[TopicPartition]Commit{
			"g": {a0: at(40), a1: at(50), a2: at(3), gone: at(7)},
			"h": {a0: at(40)},
			// A share group reports its own record lag, because its members acknowledge out of order.
			"s": {a0: {Offset: 10, Records: 12}, a1: {Offset: 50, Records: 0}},
		},
		extents: map[TopicPartition]Extent{a0: {0, 60}, a1: {0, 50}, a2: {5, 6}},
	}
	tracker := NewTracker(f, Config{Now: now.Now})
	check := func(want string, asked ...string) {
		t.Helper()
		if got := round(t, tracker, f); got != want {
			t.Errorf("lag:\n%s, want\n%s", got, want)
		}
		slices.Sort(f.asked)
		if !slices.Equal(f.asked, asked) {
			t.Errorf("asked for %q, want %q", f.asked, asked)
		}
	}
	// Partition 2 lost the records that g had not read, so the first remaining record is used.
	check("g:a-0=20/60 g:a-1=0/0 g:a-2=3/95 g:gone-0=-1/? h:a-0=20/60 s:a-0=12/90 s:a-1=0/0", "a-0@10", "a-0@40", "a-2@5")

	// Without commits, the time lag grows with the clock.
	now.Advance(time.Minute)
	check("g:a-0=20/61 g:a-1=0/0 g:a-2=3/96 g:gone-0=-1/? h:a-0=20/61 s:a-0=12/91 s:a-1=0/0")

	f.commits["g"][a0] = at(58)
	f.extents[a1] = Extent{0, 51}
	check("g:a-0=2/43 g:a-1=1/51 g:a-2=3/96 g:gone-0=-1/? h:a-0=20/61 s:a-0=12/91 s:a-1=0/0", "a-0@58", "a-1@50")

	f.down = true
	check("g:a-0=-1/? g:a-1=-1/? g:a-2=-1/? g:gone-0=-1/? h:a-0=-1/? s:a-0=12/? s:a-1=0/0")
}

// A recreated partition has different records at the same offsets.
func TestReadRecreated(t *testing.T) {
	p := TopicPartition{"a", 0}
	f := &fake{commits: map[string]map[TopicPartition]Commit{"g": {p: at(0)}}, extents: map[TopicPartition]Extent{p: {0, 9}}}
	tracker := NewTracker(f, Config{Now: clock.NewManual(start).Now})
	for _, end := range []int64{9, 12, 2} {
		f.extents[p] = Extent{0, end}
		round(t, tracker, f)
		if looked := len(f.asked) == 1; looked != (end != 12) {
			t.Errorf("end %d: asked for %q", end, f.asked)
		}
	}
}

// Transaction markers at the end of the log do not count as lag. Records after them are looked up.
func TestReadMarks(t *testing.T) {
	p := TopicPartition{"a", 0}
	f := &fake{
		commits: map[string]map[TopicPartition]Commit{"g": {p: at(5)}}, extents: map[TopicPartition]Extent{p: {0, 6}},
		marks: map[Position]bool{{p, 5}: true},
	}
	tracker := NewTracker(f, Config{Now: clock.NewManual(start.Add(time.Hour)).Now})
	if got := round(t, tracker, f); got != "g:a-0=1/0" {
		t.Error(got)
	}
	f.marks, f.extents[p] = nil, Extent{0, 7}
	if got := round(t, tracker, f); got != "g:a-0=2/55" {
		t.Error(got)
	}
}

// A round does a bounded number of lookups. A stalled group gets its turn even while other groups advance.
func TestReadBound(t *testing.T) {
	still, busy := TopicPartition{"still", 0}, TopicPartition{"busy", 0}
	now := clock.NewManual(start.Add(time.Hour))
	f := &fake{
		commits: map[string]map[TopicPartition]Commit{"g": {still: at(1), busy: at(0)}},
		extents: map[TopicPartition]Extent{still: {0, 2}, busy: {0, 1000}},
	}
	tracker := NewTracker(f, Config{MaxTimes: 1, Now: now.Now})
	for i, want := range []string{"g:busy-0=1000/60 g:still-0=1/?", "g:busy-0=999/? g:still-0=1/60", "g:busy-0=998/60 g:still-0=1/61"} {
		f.commits["g"][busy] = at(int64(i))
		if got := round(t, tracker, f); got != want {
			t.Errorf("round %d: %s, want %s", i, got, want)
		}
		now.Advance(time.Minute)
	}
	now.Advance(time.Hour)
	delete(f.commits["g"], still)
	round(t, tracker, f)
	if len(tracker.times) != 1 {
		t.Errorf("%d times are kept", len(tracker.times))
	}
}

func TestSum(t *testing.T) {
	got := Sum([]Lag{{Records: 3, Behind: time.Minute}, {Records: 5, Behind: Unknown}, {Records: Unknown, Behind: Unknown}})
	if want := (Summary{Records: 8, MaxRecords: 5, Behind: time.Minute, Partitions: 3, Unknown: 1}); got != want {
		t.Errorf("%+v", got)
	}
	if got := Sum(nil); got != (Summary{Behind: Unknown}) {
		t.Errorf("%+v", got)
	}
}

func TestAgeBesideAPartitionWithoutLag(t *testing.T) {
	for name, c := range map[string]struct {
		lag  Lag
		want time.Duration
	}{
		"known age":           {Lag{End: 5, Records: 5, Behind: time.Minute}, time.Minute},
		"not looked up":       {Lag{End: 5, Records: 5, Behind: Unknown}, Unknown},
		"no commit":           {Lag{Committed: Unknown, End: 5, Records: 5, Waiting: 5, Behind: Unknown}, Unknown},
		"offline share group": {Lag{Start: Unknown, End: Unknown, Records: 5, Behind: Unknown}, Unknown},
		"all records deleted": {Lag{Start: 5, End: 5, Records: 5, Behind: Unknown}, 0},
	} {
		if sum := Sum([]Lag{{}, c.lag}); sum.Age() != c.want {
			t.Errorf("%s: age %v, want %v", name, sum.Age(), c.want)
		}
	}
}

// A record counts as stalled from the first round that sees it wait, and a commit starts the count again.
func TestStalled(t *testing.T) {
	p, now := TopicPartition{"t", 0}, start.Add(time.Hour)
	f := &fake{commits: map[string]map[TopicPartition]Commit{"g": {}}, extents: map[TopicPartition]Extent{p: {0, 9}}}
	tracker := NewTracker(f, Config{Now: func() time.Time { return now }})
	for i, c := range []struct {
		offset int64
		want   time.Duration
	}{{1, 0}, {1, time.Minute}, {1, 2 * time.Minute}, {2, 0}} {
		f.commits["g"][p], now = at(c.offset), now.Add(time.Minute)
		if report, err := tracker.Read(t.Context(), []Group{{Name: "g"}}); err != nil || report.Groups["g"][0].Stalled != c.want {
			t.Errorf("round %d: %+v, %v", i, report, err)
		}
	}
}

func TestInventedAssignments(t *testing.T) {
	assignment := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Partitions: []int32{0}}, {Topic: "t"}}}
	for i := range int32(maxAssigned) {
		assignment.Topics[1].Partitions = append(assignment.Topics[1].Partitions, i)
	}
	commits := map[string]map[TopicPartition]Commit{"g": {}}
	err := AddAssigned(t.Context(), []Group{{Name: "g"}}, commits, func(context.Context, kmsg.Request) (kmsg.Response, error) {
		members := []kmsg.DescribeGroupsResponseGroupMember{{MemberAssignment: assignment.AppendTo(nil)}}
		return &kmsg.DescribeGroupsResponse{Groups: []kmsg.DescribeGroupsResponseGroup{{Group: "g", ProtocolType: "consumer", Members: members}}}, nil
	})
	if _, unnamed := commits["g"][TopicPartition{}]; err != nil || unnamed || len(commits["g"]) != maxAssigned/10 {
		t.Errorf("%d partitions, one without a topic: %t, %v", len(commits["g"]), unnamed, err)
	}
}

// abortedSource has only aborted records in t-0, and skips 40 of them in one search. The group has not committed t-1.
type abortedSource struct {
	asked []int64
	err   error // of another group
}

func (s *abortedSource) Commits(context.Context, []Group) (map[string]map[TopicPartition]Commit, error) {
	return map[string]map[TopicPartition]Commit{"g": {{"t", 0}: {0, Unknown}, {"t", 1}: {Unknown, Unknown}}}, s.err
}

func (*abortedSource) Extents(context.Context, []TopicPartition) (map[TopicPartition]Extent, error) {
	return map[TopicPartition]Extent{{"t", 0}: {End: 100}, {"t", 1}: {End: 7}}, nil
}

func (s *abortedSource) Times(_ context.Context, positions []Position) (map[Position]Stamp, error) {
	found := map[Position]Stamp{}
	for _, p := range positions {
		s.asked, found[p] = append(s.asked, p.Offset), Stamp{Next: min(p.Offset+40, 100), Partial: p.Offset+40 < 100}
	}
	return found, nil
}

// expiringSource ends the context during its second round.
type expiringSource struct {
	abortedSource
	cancel context.CancelFunc
}

func (s *expiringSource) Extents(ctx context.Context, partitions []TopicPartition) (map[TopicPartition]Extent, error) {
	if len(s.asked) == 0 {
		return s.abortedSource.Extents(ctx, partitions)
	}
	s.cancel()
	return nil, ctx.Err()
}

func TestReadOnceKeepsTheLastWholeRound(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	report, _ := ReadOnce(ctx, &expiringSource{cancel: cancel}, []Group{{Name: "g"}})
	if sum := Sum(report.Groups["g"]); sum.Records != 100 || sum.Age() != Unknown {
		t.Errorf("the lag is %+v, want 100 records of unknown age", sum)
	}
}

func TestAbortedRecordsAreReadOnce(t *testing.T) {
	for _, source := range []*abortedSource{{}, {err: errDown}} {
		report, err := ReadOnce(t.Context(), source, []Group{{Name: "g"}})
		if !errors.Is(err, source.err) {
			t.Errorf("error %v, want %v", err, source.err)
		}
		sum := Sum(report.Groups["g"])
		if !slices.Equal(source.asked, []int64{0, 40, 80}) || sum.Behind != 0 || sum.Records != 100 || sum.Uncommitted != 7 {
			t.Errorf("the searches began at %v, and the lag is %+v", source.asked, sum)
		}
	}
}
