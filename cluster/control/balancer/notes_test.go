package balancer

import (
	"strings"
	"testing"

	"kserver/cluster/metadata"
)

// TestNotesAreStable pins the notes that only the balancer knows. Package metadata pins the others.
func TestNotesAreStable(t *testing.T) {
	image, topic := metadata.NewImage(""), &metadata.Topic{}
	p := NewPinning(image)
	p.Add(topic, 1, 6)
	drain := NoteDrainRate(image, 3, 40)[0].(*metadata.ConfigRecord)
	got := strings.Join([]string{
		image.BalancerNotes().Resource.Name, noteOnByDefault, noteOnce, metadata.GoneNote(1), moveNotesOf(image).Resource.Name,
		drain.Resource.Name, drain.Name, *drain.Value, image.TopicNotes(topic).Resource.Name,
		noteDisplaced, notePinned, string(p.digits[[2]string{topic.ID.String(), notePinned}]),
	}, " ")
	const want = "balancer on.by.default once gone.1 balancer.moves drain.rates 3 40 AAAAAAAAAAAAAAAAAAAAAA displaced pinned e3"
	if got != want {
		t.Errorf("the notes are\n%s\nwant\n%s", got, want)
	}
}
