package controller

import (
	"strings"
	"testing"

	"kserver/cluster/metadata"
)

// TestNotesAreStable pins the notes that only the controller knows. Package metadata pins the others.
func TestNotesAreStable(t *testing.T) {
	image, topic := metadata.NewImage(""), &metadata.Topic{}
	p := newPinning(image)
	p.add(topic, 1, 6)
	drain := noteDrainRate(image, 3, 40)[0].(*metadata.ConfigRecord)
	got := strings.Join([]string{
		balancerNotesOf(image).resource.Name, noteOnByDefault, noteOnce, goneNote(1), moveNotesOf(image).resource.Name,
		drain.Resource.Name, drain.Name, *drain.Value, notesOf(image, topic).resource.Name, noteMinISRBefore, noteMinISRChosen,
		declinedNote(2), noteDisplaced, notePinned, string(p.digits[[2]string{topic.ID.String(), notePinned}]),
	}, " ")
	const want = "balancer on.by.default once gone.1 balancer.moves drain.rates 3 40 AAAAAAAAAAAAAAAAAAAAAA " +
		"min.insync.replicas.before min.insync.replicas.chosen declined.2 displaced pinned e3"
	if got != want {
		t.Errorf("the notes are\n%s\nwant\n%s", got, want)
	}
}
