package link

import (
	"slices"
	"strings"

	"kserver/protocol/operations"
)

type reasons = operations.List[operations.Reason]

var unknownOmissions = operations.Reason{Reason: "possibly more than is listed: the present state of the source is unknown"}

// omissions lists what the source has, and this cluster lacks or has in another state. syncTopics finds those of topics and ACLs,
// takeSnapshot and copyOffsets those of groups, and missingRecords those of mirrors.
type omissions struct {
	// faults are problems of the link, and prevent a promotion. conflicts are normal during a trial, and only prevent a promotion.
	faults, conflicts []operations.Reason
	// notices prevent nothing.
	notices []operations.Reason
	// unselected holds the notices about what the settings leave out, which may be most of a large source.
	unselected reasons
}

func (o *omissions) notice(topic, group, reason string) {
	o.notices = append(o.notices, operations.Reason{Topic: topic, Group: group, Reason: reason})
}

func (o *omissions) conflict(group, reason string) {
	o.conflicts = append(o.conflicts, operations.Reason{Group: group, Reason: reason})
}

func (o *omissions) fault(topic, group string, err error) {
	o.faults = append(o.faults, operations.Reason{Topic: topic, Group: group, Reason: sentence(err)})
}

func merge(a, b omissions) omissions {
	return omissions{
		slices.Concat(a.faults, b.faults), slices.Concat(a.conflicts, b.conflicts), slices.Concat(a.notices, b.notices),
		concat(a.unselected, b.unselected),
	}
}

// list begins with the most urgent omissions, because a long list loses its end.
func (o omissions) list() reasons {
	return concat(listOf(o.faults, o.conflicts, o.notices), o.unselected)
}

// listOf gives groups at most half of the list, because thousands of short-lived ones would displace the topics.
func listOf(parts ...[]operations.Reason) (list reasons) {
	groups := 0
	for _, r := range slices.Concat(parts...) {
		if r.Group != "" {
			if groups++; groups > operations.MaxItems/2 {
				list.Total++
				continue
			}
		}
		r.Topic, r.Group = shorten(r.Topic), shorten(r.Group)
		list.Add(r)
	}
	return list
}

// shorten cuts a name that is longer than any topic's. The source chooses the names, and every report repeats them.
func shorten(name string) string {
	const most = 250
	if len(name) <= most {
		return name
	}
	return strings.ToValidUTF8(name[:most-len("...")], "") + "..."
}

func concat(first, rest reasons) reasons {
	return reasons{Total: first.Total + rest.Total, Items: listOf(first.Items, rest.Items).Items}
}

// excluded reports whether the operator does without a mirror. That ends with a promotion that has checked it.
func (l *link) excluded(m *mirror) bool {
	return l.selects.excludes(m.Name) && (m.State == operations.Mirroring || m.Failover)
}

// missingRecords names the mirrors that may lack records even without lag.
func (l *link) missingRecords(v *view) (o omissions) {
	l.missingSchemas(&o)
	for _, m := range l.mirrors {
		if m.StartMs != 0 {
			o.unselected.Add(operations.Reason{Topic: m.Name, Reason: "its records before --start-time"})
		}
		if m.State == operations.MirrorPromoted && l.State != operations.LinkEnded {
			o.unselected.Add(operations.Reason{Topic: m.Name, Reason: "any offsets that groups have committed at the source since its promotion"})
		}
		if l.mirrorStatus(v, m).Unverified > 0 {
			o.notice(m.Name, "", "it may lack records: it is unverified until kserver link verify finds it equal")
		}
		if l.excluded(m) {
			o.notice(m.Name, "", "it is excluded, so a promotion of all topics cuts it unchecked, and later records stay at the source")
		} else if v.sync != nil && v.sync.Grown[m.Name] > 0 {
			o.notice(m.Name, "", "the records that the source has past the cut")
		}
	}
	return o
}
