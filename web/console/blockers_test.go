package console

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kserver/internal/lag"
	"kserver/protocol/operations"
	"kserver/web"
)

func TestBlockerIssues(t *testing.T) {
	group := func(name string, records int64) groupRow {
		return groupRow{groupLine{Name: name}, groupLag{Records: records}}
	}
	consumed := consumption{byTopic: map[string][]groupRow{
		"waited": {group("a", 1), group("past", 0), group("unknown", lag.Unknown)}, "passed": {group("past", 0)},
	}}
	in := func(topic string, age time.Duration) []blocker {
		return []blocker{{ID: "x&y", Age: age, Partitions: []lag.TopicPartition{{Topic: topic}, {Topic: topic, Partition: 1}}}}
	}
	for name, c := range map[string]struct {
		blockers []blocker
		issues   int
	}{
		"its group is past it": {in("passed", time.Hour), 0},
		"no group":             {in("unread", time.Hour), 0},
		"many":                 {slices.Repeat(in("waited", time.Hour), 10), maxBlockerIssues + 1},
	} {
		if got := blockerIssues(c.blockers, consumed, positions{}); len(got) != c.issues {
			t.Errorf("%s: %v", name, got)
		}
	}
	want := issue{
		Text: `Transaction "x&y" has been open for 1 min. ` +
			`With read_committed, it blocks the group "a" and 1 other until it ends or is aborted.`,
		Path: "/transactions?q=x%26y", Link: "Transactions",
	}
	if got := blockerIssues(in("waited", time.Minute), consumed, positions{}); !slices.Equal(got, []issue{want}) {
		t.Error(got)
	}
}

// The last stable offset is 10, and the end is 20.
func TestWhichGroupPassesATransaction(t *testing.T) {
	for _, c := range []struct {
		committed int64
		behind    time.Duration
		want      bool
	}{
		{10, time.Second, false}, {15, time.Second, true}, {15, time.Minute, false}, {15, lag.Unknown, false}, {20, time.Minute, true},
	} {
		commits := kadm.OffsetResponses{"t": {0: {Offset: kadm.Offset{At: c.committed}}}}
		at := positions{
			committed: kadm.FetchOffsetsResponses{"g": {Fetched: commits}},
			stable:    kadm.ListedOffsets{"t": {0: {Offset: 10}}}, end: kadm.ListedOffsets{"t": {0: {Offset: 20}}},
		}
		if got := at.passes(groupRow{groupLine{Name: "g"}, groupLag{Behind: c.behind}}, lag.TopicPartition{Topic: "t"}); got != c.want {
			t.Errorf("%+v: %t", c, got)
		}
	}
}

func TestUnknownTransactionsAreNotShownAsGood(t *testing.T) {
	o := overview{status: status{Status: &operations.Status{}}, LagKnown: true}
	shows(t, render(t, "overview", o), "no group has a high lag or waits for a transaction.")
	o.BlockersErr = web.ErrPending
	shows(t, render(t, "overview", o), "no group has a high lag.", "Not checked: whether a transaction blocks a group.")
}
