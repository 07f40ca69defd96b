package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"

	"kserver/client"
	"kserver/internal/lag"
)

// noon is a fixed time in a zone other than UTC.
var noon = time.Date(2024, 5, 31, 12, 0, 0, 0, time.FixedZone("", 2*3600))

// planText formats a plan as one word per partition: topic/partition:committed>new.
func planText(rows []resetRow) string {
	var words []string
	for _, r := range rows {
		committed := "none"
		if r.Committed != nil {
			committed = fmt.Sprint(*r.Committed)
		}
		word := fmt.Sprintf("%s/%d:%s>%d", r.Topic, r.Partition, committed, r.New)
		if r.Clipped {
			word += "!"
		}
		words = append(words, word)
	}
	return strings.Join(words, " ")
}

func TestPlanReset(t *testing.T) {
	e := client.Extent{
		Start: client.Offsets{"a": {0: 10, 1: 0}, "b": {0: 0}},
		End:   client.Offsets{"a": {0: 20, 1: 5}, "b": {0: 0}},
	}
	commits := client.Offsets{"a": {0: 15}}
	timed := client.Offsets{"a": {0: 12}}
	both := []resetScope{{topic: "b"}, {topic: "a"}}
	for _, c := range []struct {
		name   string
		target resetTarget
		scopes []resetScope
		want   string
	}{
		{"earliest", resetTarget{Position: client.Position{Kind: client.AtStart}}, both, "a/0:15>10 a/1:none>0 b/0:none>0"},
		{"latest", resetTarget{Position: client.Position{Kind: client.AtEnd}}, both, "a/0:15>20 a/1:none>5 b/0:none>0"},
		{"offset", resetTarget{Position: client.Position{Kind: client.AtOffset, Offset: 5}}, both, "a/0:15>10! a/1:none>5 b/0:none>0!"},
		{"time", resetTarget{Position: client.Position{Kind: client.AtTime}}, both, "a/0:15>12 a/1:none>5 b/0:none>0"},
		{"shift back", resetTarget{shift: true, shiftBy: -3}, both, "a/0:15>12"},
		{"shift too far", resetTarget{shift: true, shiftBy: 300}, both, "a/0:15>20!"},
		{"some", resetTarget{Position: client.Position{Kind: client.AtEnd}}, []resetScope{{"a", []int32{1}}, {"a", []int32{1}}}, "a/1:none>5"},
	} {
		rows, err := planReset(c.target, c.scopes, commits, e, timed)
		if got := planText(rows); err != nil || got != c.want {
			t.Errorf("%s: %s, %v, want %s", c.name, got, err, c.want)
		}
	}
	if _, err := planReset(resetTarget{shift: true}, []resetScope{{"a", []int32{1}}}, commits, e, nil); err == nil {
		t.Error("an offset that does not exist was shifted")
	}
	if _, err := planReset(resetTarget{}, []resetScope{{"a", []int32{2}}}, commits, e, nil); err == nil || !strings.Contains(err.Error(), "no partition 2, only 0 to 1") {
		t.Error(err)
	}
}

func TestResetFlags(t *testing.T) {
	for _, f := range []resetFlags{
		{},
		{earliest: true, latest: true},
		{hasOffset: true, offset: -1},
		{hasDate: true, datetime: "someday"},
	} {
		if _, err := f.target(noon); err == nil {
			t.Errorf("%+v", f)
		}
	}
	if got, err := (resetFlags{hasDate: true, datetime: "1h"}).target(noon); err != nil || !got.Time.Equal(noon.Add(-time.Hour)) {
		t.Error(got, err)
	}
	for _, f := range []resetFlags{{}, {allTopics: true, topics: []string{"t"}}, {topics: []string{":1"}}, {topics: []string{"t:x"}}, {topics: []string{"t:-1"}}} {
		if _, err := f.scopes(); err == nil {
			t.Errorf("%+v", f)
		}
	}
	scopes, err := resetFlags{topics: []string{"a", "b:0,2"}}.scopes()
	if err != nil || cmp.Diff([]resetScope{{topic: "a"}, {"b", []int32{0, 2}}}, scopes, cmp.AllowUnexported(resetScope{})) != "" {
		t.Error(scopes, err)
	}
}

func TestGroupOffsets(t *testing.T) {
	m := groupMember{ID: "m1", assigned: map[partitionID]bool{{"a", 0}: true, {"a", 1}: true}}
	commits := make(kadm.OffsetResponses)
	for _, o := range []kadm.Offset{{Topic: "a", Partition: 0, At: 3}, {Topic: "a", Partition: 2, At: 9}, {Topic: "gone", Partition: 0, At: 1}} {
		commits.Add(kadm.OffsetResponse{Offset: o})
	}
	e := client.Extent{Start: client.Offsets{"a": {0: 0, 1: 0, 2: 0}}, End: client.Offsets{"a": {0: 10, 1: 4, 2: 8}}}
	list, total := groupOffsets([]groupMember{m}, commits, extent{Extent: e})
	var got []string
	for _, o := range list {
		got = append(got, fmt.Sprintf("%s/%d %s %s %s %s", o.Topic, o.Partition, number(o.Committed), number(o.End), number(o.Lag), o.Member))
	}
	want := []string{"a/0 3 10 7 m1", "a/1  4  m1", "a/2 9 8 0 ", "gone/0 1   "}
	if d := cmp.Diff(want, got); d != "" || total != 7 {
		t.Error(total, d)
	}
}

// A member chooses the name of its assignor, and a note can repeat any name.
func TestClientTextCannotControlTheTerminal(t *testing.T) {
	const text, escaped = "x\x1b[2J", `x\x1b[2J`
	var out strings.Builder
	if err := (groupDescription{Assignor: text}).print(&out); err != nil {
		t.Fatal(err)
	}
	(&output{stderr: &out}).note("%s", text)
	if strings.Count(out.String(), escaped) != 2 {
		t.Errorf("%q", out.String())
	}
}

func TestUnknownLagIsNotPrintedAsZero(t *testing.T) {
	var out strings.Builder
	if err := (groupDescription{Offsets: []groupOffset{{Topic: "t"}}, lagGaps: newLagGaps(lag.Summary{}, 0, 1)}).print(&out); err != nil {
		t.Fatal(err)
	}
	if want := "lag          -\nbehind       -\nnote         unknown in 1 partition\n"; !strings.Contains(out.String(), want) {
		t.Errorf("%q, want %q", out.String(), want)
	}
}

// A member can put any text into its assignment. There is no connection, so a request would panic.
func TestInventedTopicsAreNotLookedUp(t *testing.T) {
	if _, err := knownExtent(t.Context(), new(clusterClient), []string{"", "a\nkserver: b"}); err != nil {
		t.Error(err)
	}
}

func TestAgo(t *testing.T) {
	for seconds, want := range map[float64]string{0: "0s", 0.4: "0s", 90: "90s", 700: "11m", 11100: "3h5m", 200000: "2d7h"} {
		if got := ago(&seconds); got != want {
			t.Errorf("%v seconds: %s, want %s", seconds, got, want)
		}
	}
}

func TestResetWarnsOfLocalTime(t *testing.T) {
	now := time.Date(2026, 12, 30, 11, 0, 0, 0, time.FixedZone("EST", -5*3600))
	for text, warns := range map[string]bool{"2026-12-30T10:00:00.000": true, "2026-12-30T15:00:00.000Z": false, "1h": false} {
		var notes strings.Builder
		f := resetFlags{hasDate: true, datetime: text}
		to, _ := f.target(now)
		f.noteTime(&output{stderr: &notes}, to.Position, now)
		if got := notes.String(); !strings.Contains(got, "2026-12-30T15:00:00Z") || strings.Contains(got, "2026-12-30T10:00:00Z") != warns {
			t.Errorf("%s: %s", text, got)
		}
	}
}
