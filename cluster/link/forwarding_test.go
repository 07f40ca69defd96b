package link

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"kserver/protocol/operations"
)

// TestForwardingScripts runs the scripts in testdata/forwarding. The flag -rewrite updates the expected output.
//
//	new                          a new leader
//	saw end=N                    a fetch response with that high watermark
//	batch name=A                 a client's batch; state=STATE is the mirror's, and with "lagging" it is not current
//	                             with "may-wait", it may wait for the leader's first response from the source
//	answer name=A first=N next=N the source's response; without offsets, it was an error or was lost
//	                             with "plain", the batch has no producer id
//	exposed end=N                what a failover would say about a mirror with that high watermark
//	hold until=S                 a promotion's request
//	join                         a new member, with a line of the fields of applicant and groupState for each case
//
// Each command also takes now=S, in seconds.
func TestForwardingScripts(t *testing.T) {
	datadriven.Walk(t, "testdata/forwarding", func(t *testing.T, path string) {
		var s forwardingScript
		datadriven.RunTest(t, path, s.run)
	})
}

type forwardingScript struct {
	forwarding
	floors  map[string]int64
	seconds int64
}

func (s *forwardingScript) run(t *testing.T, d *datadriven.TestData) string {
	var name string
	var got offsetRange
	var end, until int64
	state := string(operations.Mirroring)
	for key, value := range map[string]any{
		"now": &s.seconds, "name": &name, "first": &got.first, "next": &got.next, "end": &end, "until": &until, "state": &state,
	} {
		d.MaybeScanArgs(t, key, value)
	}
	now := time.Unix(s.seconds, 0)
	switch d.Cmd {
	case "new":
		*s = forwardingScript{forwarding: forwarding{traffic: new(traffic), forwards: true}, floors: map[string]int64{}}
		return ""
	case "batch":
		verdict := s.decide(operations.MirrorState(state), !d.HasArg("lagging"), d.HasArg("may-wait"), now)
		if verdict == sendToSource {
			s.floors[name] = s.send()
		}
		return [...]string{sendToSource: "send", holdBatch: "hold", appendHere: "append here", refuseBatch: "refuse"}[verdict]
	case "join":
		return scriptJoins(d.Input)
	case "exposed":
		return fmt.Sprint(s.exposed(end))
	case "saw":
		s.saw(end, now)
	case "answer":
		if d.HasArg("plain") {
			s.expose(got)
		}
		s.answered(s.floors[name], got, now)
	case "hold":
		s.heldUntil = time.Unix(until, 0)
	default:
		d.Fatalf(t, "unknown command")
	}
	text := fmt.Sprintf("forwarded %d, direct %d, quiet for %d s", s.forwarded.Load(), s.direct.Load(), s.quietMs(now)/1000)
	if s.drained(now) {
		text += ", drained"
	}
	return text
}

func scriptJoins(cases string) (text string) {
	for line := range strings.SplitSeq(cases, "\n") {
		has := func(word string) bool { return strings.Contains(line, word) }
		a := applicant{
			topics: map[string]bool{"wanted": true}, wantsNew: has("new-mirror"),
			moved: has("moved"), hasCopy: has("has-copy"), seen: has("seen"), forwards: has("forwards"),
		}
		g := groupState{
			asking: has("asking"), answered: !has("unknown") && !has("asking"), atSource: has("at-source"),
			members: sourceMembers{active: has("active"), known: has("reads-other"), topics: []string{"other"}},
			topics:  []string{"wanted"},
		}
		if has("other-topic") {
			g.topics = []string{"other"}
		}
		if !has("copied") {
			g.outdated = g.topics
		}
		text += line + ": " + cmp.Or(a.wait(g), "joins") + "\n"
	}
	return text
}
