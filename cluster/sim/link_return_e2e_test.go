//go:build e2e

package sim

import (
	"testing"
	"time"

	"kserver/internal/testkit/sweep"
)

// journeySteps has the arguments of journey.step.
var journeySteps = []string{
	"waits", "moves", "offer stored", "offer arrived", "stops here", "goes back", "reset there", "moves again", "reset here",
	"both sides", "waits again", "third move", "promotion",
}

var journeyFaults = map[string]func(*journey){
	"its coordinator here": func(j *journey) { j.crashCoordinator(j.target) },
	"both coordinators": func(j *journey) {
		j.crashCoordinator(j.target)
		j.crashCoordinator(j.source)
	},
	"the network between the clusters": func(j *journey) {
		j.severAll()
		j.target.AfterFunc(5*time.Second, j.heal)
	},
}

func (j *journey) crashCoordinator(w *world) {
	w.machine(w.groupLog(journeyGroup).state.Leader).crash(true)
}

// A sweep has each fault at each step.
func TestGroupGoesBackWithACrashAtEachStep(t *testing.T) {
	t.Parallel()
	for name, fault := range journeyFaults {
		for _, step := range journeySteps {
			if sweep.Pick(name != "both coordinators", false) {
				continue
			}
			t.Run(name+"/"+step, func(t *testing.T) {
				t.Parallel()
				j := newJourney()
				j.crashAt, j.fault = step, fault
				j.run(t, j.travel)
			})
		}
	}
}
