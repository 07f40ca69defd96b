package link

import "slices"

// The rule by which members wait (rule 13). It does no I/O, and testdata/forwarding/groups.txt has its cases.

// applicant is what this cluster knows about a group with a member that wants to begin reading mirrors.
type applicant struct {
	// topics has those mirrors, and wantsNew means that one of them is too new to have a copy of the group's offsets.
	topics   map[string]bool
	wantsNew bool
	// moved means that it has read any mirror here, hasCopy that the link has copied other offsets of it, and seen that the source
	// has just had the group.
	moved, hasCopy, seen bool
	// forwards means that the link serves a move, and not a second site.
	forwards bool
}

// groupState is what the source says about that group.
type groupState struct {
	// asking means that the source has yet to respond or fail.
	asking bool
	// answered means that its coordinator at the source has responded, and atSource that it may read a mirrored topic.
	answered, atSource bool
	members            sourceMembers
	// topics has the mirrored topics in which it has offsets there, and outdated those whose last offsets this cluster lacks.
	topics, outdated []string
}

// The reasons for which members wait. They name no topic, because whoever may describe the group sees them.
const (
	waitsForMembers = "it still has members at the source"
	waitsForOffsets = "its last offsets are not copied yet; if that lasts, kserver link status names the cause"
	waitsForSource  = "the source cannot be asked whether it has members there"
)

// wait returns why the member must wait, or "". A group that the source is not known to have never depends on it. Neither a second
// site nor a group that has moved may need a source that is lost, but they wait for a slow one if it may have offsets for them.
func (a applicant) wait(g groupState) string {
	wants := func(topic string) bool { return a.topics[topic] }
	inMove := a.seen || (a.hasCopy && a.forwards && !a.moved)
	expectsOffsets := (a.hasCopy && !a.moved) || (a.wantsNew && a.moved)
	// At a second site, a group may run beside the source's group of the same name.
	independent := a.moved && !a.forwards && !slices.ContainsFunc(g.topics, wants)
	switch {
	case !g.answered && (inMove || (g.asking && expectsOffsets)):
		return waitsForSource
	case !g.atSource || independent:
		return ""
	case g.members.mayRead(wants):
		return waitsForMembers
	case slices.ContainsFunc(g.outdated, wants):
		return waitsForOffsets
	}
	return ""
}
