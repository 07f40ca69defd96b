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
	commits map[string]map[TopicPartition]commit
	extents map[TopicPartition]Extent
	marks   map[Position]bool // positions followed only by transaction markers
	asked   []string          // positions whose timestamp was looked up in the last round
	down    bool              // leaders do not respond
}

var errDown = errors.New("down")

// commit is a committed offset, and the lag that the coordinator of a share group counts.
type commit struct{ Offset, Records int64 }

func (f *fake) Commits(_ context.Context, groups []GroupLag) error {
	for i := range groups {
		g := &groups[i]
		g.Found = f.commits[g.Name] != nil
		for p, c := range f.commits[g.Name] {
			g.Add(p.Topic, p.Partition, c.Offset).Records = c.Records
		}
	}
	return nil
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

func at(offset int64) commit { return commit{Offset: offset, Records: Unknown} }

// runRound runs a round for all groups of the fake and prints the lags: group:partition=records/minutes.
func runRound(t *testing.T, tracker *Tracker, f *fake) string {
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
		commits: map[string]map[TopicPartition]commit{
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
		if got := runRound(t, tracker, f); got != want {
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
	f := &fake{commits: map[string]map[TopicPartition]commit{"g": {p: at(0)}}, extents: map[TopicPartition]Extent{p: {0, 9}}}
	tracker := NewTracker(f, Config{Now: clock.NewManual(start).Now})
	for _, end := range []int64{9, 12, 2} {
		f.extents[p] = Extent{0, end}
		runRound(t, tracker, f)
		if looked := len(f.asked) == 1; looked != (end != 12) {
			t.Errorf("end %d: asked for %q", end, f.asked)
		}
	}
}

// Transaction markers at the end of the log do not count as lag. Records after them are looked up.
func TestReadMarks(t *testing.T) {
	p := TopicPartition{"a", 0}
	f := &fake{
		commits: map[string]map[TopicPartition]commit{"g": {p: at(5)}}, extents: map[TopicPartition]Extent{p: {0, 6}},
		marks: map[Position]bool{{p, 5}: true},
	}
	tracker := NewTracker(f, Config{Now: clock.NewManual(start.Add(time.Hour)).Now})
	if got := runRound(t, tracker, f); got != "g:a-0=1/0" {
		t.Error(got)
	}
	f.marks, f.extents[p] = nil, Extent{0, 7}
	if got := runRound(t, tracker, f); got != "g:a-0=2/55" {
		t.Error(got)
	}
}

// All groups keep up with a lag of 20, except in one partition with little traffic.
func TestEveryGroupHasAnAge(t *testing.T) {
	const groups, partitions, stuck = 100, 50, 7
	now := clock.NewManual(start.Add(1000 * time.Minute))
	f := &fake{commits: map[string]map[TopicPartition]commit{}, extents: map[TopicPartition]Extent{}}
	tracker := NewTracker(f, Config{MaxTimes: 10, Now: now.Now})
	var all []Group
	for g := range groups {
		all, f.commits[fmt.Sprint(g)] = append(all, Group{Name: fmt.Sprint(g)}), map[TopicPartition]commit{}
	}
	for i := range int64(20) {
		for p := range int32(partitions) {
			offset, end := 100+30*i, 120+30*i
			if p == stuck {
				offset, end = 0, 2
			}
			f.extents[TopicPartition{"t", p}] = Extent{0, end}
			for _, commits := range f.commits {
				commits[TopicPartition{"t", p}] = at(offset)
			}
		}
		report, _ := tracker.Read(t.Context(), all)
		for _, g := range all {
			if age := new(Sum(report.Groups[g.Name])).Age(); age == Unknown || i > 0 && age != now.Now().Sub(start) {
				t.Fatalf("round %d: group %s has the age %v", i, g.Name, age)
			}
			if kept := len(tracker.times[g.Name].records); kept > 2 {
				t.Fatalf("round %d: %d timestamps are kept for group %s", i, kept, g.Name)
			}
		}
		now.Advance(time.Minute)
	}
	now.Advance(time.Hour)
	if _, err := tracker.Read(t.Context(), nil); err != nil || len(tracker.times)+len(tracker.growth) > 0 {
		t.Errorf("%d groups and %d partitions are kept: %v", len(tracker.times), len(tracker.growth), err)
	}
}

// Groups with members come first, and the totals include all others.
func TestOverview(t *testing.T) {
	x, y := TopicPartition{"x", 0}, TopicPartition{"y", 0}
	f := &fake{commits: map[string]map[TopicPartition]commit{}, extents: map[TopicPartition]Extent{x: {0, 1}, y: {0, 2}}}
	groups := []Group{{Name: "a", State: "Empty"}, {Name: "b", State: "Empty"}, {Name: "c", State: "Stable"}, {Name: "d", State: "Stable"}}
	for _, g := range groups {
		f.commits[g.Name] = map[TopicPartition]commit{x: at(0), y: at(0)}
	}
	for limit, want := range map[int]string{
		8: "a/x=1 a/y=2 b/x=1 b/y=2 c/x=1 c/y=2 d/x=1 d/y=2 folded=0",
		2: "/=6 c/x=1 c/y=2 d/=3 folded=6",
	} {
		o := Overview{Limit: limit}
		err := NewTracker(f, Config{}).Each(t.Context(), groups, o.Add)
		words := []string{fmt.Sprint("folded=", o.Folded)}
		for pair, sum := range o.Sums {
			words = append(words, fmt.Sprintf("%s/%s=%d", pair.Group, pair.Topic, sum.Records))
		}
		if slices.Sort(words); err != nil || strings.Join(words, " ") != want {
			t.Errorf("limit %d: %v, %v; want %s", limit, words, err, want)
		}
	}
}

// growing is a partition whose groups commit its end while a round reads them.
type growing struct {
	fake
	end int64
}

func (s *growing) Commits(_ context.Context, groups []GroupLag) error {
	s.end++
	for i := range groups {
		groups[i].Found = true
		groups[i].Add("t", 0, s.end)
	}
	return nil
}

func (s *growing) Extents(context.Context, []TopicPartition) (map[TopicPartition]Extent, error) {
	return map[TopicPartition]Extent{{"t", 0}: {End: s.end}}, nil
}

func TestLateCommitIsNotPastTheEnd(t *testing.T) {
	groups, seen := make([]Group, 2*firstBatchGroups), 0
	err := NewTracker(new(growing), Config{}).Each(t.Context(), groups, func(g *GroupLag) {
		seen++
		if l := g.Lags[0]; l.End != l.Committed {
			t.Errorf("the end is %d at the commit %d", l.End, l.Committed)
		}
	})
	if err != nil || seen != len(groups) {
		t.Errorf("%d groups: %v", seen, err)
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
	f := &fake{commits: map[string]map[TopicPartition]commit{"g": {}}, extents: map[TopicPartition]Extent{p: {0, 9}}}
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
	groups := []GroupLag{{Group: Group{Name: "g"}, Found: true}}
	err := AddAssigned(t.Context(), groups, func(context.Context, kmsg.Request) (kmsg.Response, error) {
		members := []kmsg.DescribeGroupsResponseGroupMember{{MemberAssignment: assignment.AppendTo(nil)}}
		return &kmsg.DescribeGroupsResponse{Groups: []kmsg.DescribeGroupsResponseGroup{{Group: "g", ProtocolType: "consumer", Members: members}}}, nil
	})
	if unnamed := groups[0].Lags[0].Topic == ""; err != nil || unnamed || len(groups[0].Lags) != maxAssigned/10 {
		t.Errorf("%d partitions, one without a topic: %t, %v", len(groups[0].Lags), unnamed, err)
	}
}

// abortedSource has only aborted records in t-0, and skips 40 of them in one search. The group has not committed t-1.
type abortedSource struct {
	asked []int64
	err   error // of another group
}

func (s *abortedSource) Commits(_ context.Context, groups []GroupLag) error {
	groups[0].Found = true
	groups[0].Add("t", 0, 0)
	groups[0].Add("t", 1, Unknown)
	return s.err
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

// Transactions leave a marker or two after every group's offset. One partition has a real record instead.
func TestMarkersDoNotUseUpTheLookups(t *testing.T) {
	for _, waiting := range []int64{1, 2} {
		f := &fake{commits: map[string]map[TopicPartition]commit{}, extents: map[TopicPartition]Extent{}, marks: map[Position]bool{}}
		tracker := NewTracker(f, Config{MaxTimes: 20, Now: clock.NewManual(start.Add(time.Hour)).Now})
		commits := map[TopicPartition]commit{}
		for i := range int32(20) {
			p := TopicPartition{"t", i}
			commits[p], f.extents[p], f.marks[Position{p, 5}] = at(5), Extent{0, 5 + waiting}, i > 0
		}
		for g := range 200 {
			f.commits[fmt.Sprint(g)] = commits
		}
		for range 20 * (waiting - 1) { // a single marker needs no second round
			runRound(t, tracker, f)
		}
		if got := runRound(t, tracker, f); strings.Count(got, "/55") != 200 || strings.Contains(got, "?") {
			t.Errorf("%d offsets wait: %.300s", waiting, got)
		}
	}
}

// Groups without lag take nothing from the budget of the others.
func TestAgesBesideManyIdleGroups(t *testing.T) {
	f := &fake{commits: map[string]map[TopicPartition]commit{"app": {}}, extents: map[TopicPartition]Extent{}}
	for i := range 12 {
		p := TopicPartition{fmt.Sprint(i), 0}
		f.commits["app"][p], f.extents[p] = at(0), Extent{0, 5}
	}
	for g := range 9000 {
		f.commits[fmt.Sprint(g)] = map[TopicPartition]commit{}
	}
	tracker := NewTracker(f, Config{Now: clock.NewManual(start.Add(time.Hour)).Now})
	runRound(t, tracker, f)
	runRound(t, tracker, f)
	if got := runRound(t, tracker, f); strings.Count(got, "5/60") != 12 {
		t.Error(got)
	}
}
