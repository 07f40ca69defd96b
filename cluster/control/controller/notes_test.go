package controller

import (
	"strings"
	"testing"
)

// TestNotesAreStable pins the notes that only the controller knows. Package metadata pins the others.
func TestNotesAreStable(t *testing.T) {
	got := strings.Join([]string{noteMinISRBefore, noteMinISRChosen, declinedNote(2)}, " ")
	const want = "min.insync.replicas.before min.insync.replicas.chosen declined.2"
	if got != want {
		t.Errorf("the notes are\n%s\nwant\n%s", got, want)
	}
}
