package link

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"kserver/cluster/coordinator/group"
	"kserver/protocol/operations"
)

func TestLongListKeepsUrgentOmissions(t *testing.T) {
	var topics, groups omissions
	for range 2 * operations.MaxItems {
		topics.unselected.Add(operations.Reason{Topic: "other"})
	}
	topics.notice("orders", "", "notice")
	groups.conflict("billing", "conflict")
	list := merge(topics, groups).list()
	if list.Total != 2*operations.MaxItems+2 || list.Items[0].Reason != "conflict" || list.Items[1].Reason != "notice" {
		t.Errorf("%d omissions, beginning with %v", list.Total, list.Items[:2])
	}
}

func TestGroupsLeaveRoomForTopics(t *testing.T) {
	var o omissions
	for range 2 * operations.MaxItems {
		o.notice("orders", "billing", "notice")
	}
	topic := operations.Reason{Topic: "other"}
	o.unselected.Add(topic)
	if list := o.list(); list.Total != 2*operations.MaxItems+1 || !slices.Contains(list.Items, topic) {
		t.Errorf("%d omissions, ending with %v", list.Total, list.Items[len(list.Items)-1])
	}
}

func TestNewCoordinatorReportsUnknownOmissions(t *testing.T) {
	if got := new(syncState).report(time.Time{}, false).NotCopied; !slices.Contains(got.Items, unknownOmissions) {
		t.Error(got)
	}
}

func TestSelectionOfProviderTopics(t *testing.T) {
	s, _ := newSelection(&operations.LinkSettings{Topics: []string{".*", "a|__strimzi_canary"}})
	for name, want := range map[string]bool{
		"__amazon_msk_canary": false, "_confluent-metrics": false, "__strimzi_canary": true,
		"my_canary": true, "__debezium-heartbeat.a": true,
	} {
		if s.topic(name) != want {
			t.Errorf("%s: want %v", name, want)
		}
	}
}

func TestStoredPatternKeepsItsComma(t *testing.T) {
	if s, _ := newSelection(&operations.LinkSettings{Groups: []string{"a,b"}}); !s.group("a,b") || s.group("a") {
		t.Error("the pattern was split")
	}
}

func TestDistinctGroups(t *testing.T) {
	at := func(offset int64, state string) *sourceGroup {
		return &sourceGroup{state: state, offsets: []group.CopiedOffset{{Offset: offset}}}
	}
	refused := errors.New("not the coordinator")
	for name, c := range map[string]struct {
		listed []*sourceGroup
		state  string
		fault  error
	}{
		"the first refuses":  {[]*sourceGroup{{fault: refused, state: "Stable"}, at(1, "Empty")}, "Empty", nil},
		"the second refuses": {[]*sourceGroup{at(1, "Empty"), {fault: refused}}, "Empty", nil},
		"both refuse":        {[]*sourceGroup{{fault: refused}, {fault: refused}}, "", refused},
		"one has members":    {[]*sourceGroup{at(1, "Empty"), at(1, "Stable"), at(1, "Empty")}, "Stable", nil},
		"they differ":        {[]*sourceGroup{at(1, ""), at(2, ""), at(2, "")}, "", errTwoCoordinators},
	} {
		got := distinct(c.listed)
		if g := got[0]; len(got) != 1 || g.state != c.state || !errors.Is(g.fault, c.fault) || (g.offsets == nil) != (c.fault != nil) {
			t.Errorf("%s: %d groups, the first is %+v", name, len(got), g)
		}
	}
}

func TestLongNamesAreShortened(t *testing.T) {
	var o omissions
	o.unselected.Add(operations.Reason{Group: strings.Repeat("é", 15_000)})
	o.notice(strings.Repeat("t", 249), "", "")
	if list := o.list().Items; len(list[0].Topic) != 249 || len(list[1].Group) > 250 || !strings.HasSuffix(list[1].Group, "é...") {
		t.Errorf("%.1000v", list)
	}
}
