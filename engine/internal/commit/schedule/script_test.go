package schedule

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
)

// TestScripts runs the scripts in testdata. Each line of a command is an event, and prints its effect and the rounds, oldest first.
// A thread is "worker", or a loop such as "loop1". These lines set what the owner knows:
//
//	queue ROUNDS [needs-worker]    work is queued, and so many rounds may run at once; a Begin takes it
//	after NUMBERms                 time passes
//
// The flag -rewrite updates the expected output.
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			s := &script{t: t, now: time.Unix(1, 0)}
			var out strings.Builder
			for line := range strings.Lines(d.Input) {
				if effect, isEvent := s.run(strings.Fields(line)); isEvent {
					fmt.Fprintf(&out, "%-26s %-12s %s\n", strings.TrimSpace(line), effect, s.describeRounds())
				}
			}
			return out.String()
		})
	})
}

// script is the state with what its owner knows.
type script struct {
	State
	t     *testing.T
	queue Queue
	now   time.Time
}

func (s *script) run(words []string) (effect Effect, isEvent bool) {
	s.queue.Now = s.now
	switch last := words[len(words)-1]; words[0] {
	case "queue":
		s.queue = Queue{MaxRounds: s.number(words[1], "%d"), NeedsWorker: last == "needs-worker"}
		return Effect{}, false
	case "after":
		s.now = s.now.Add(time.Duration(s.number(last, "%dms")) * time.Millisecond)
		return Effect{}, false
	case "requested":
		effect = s.Requested(s.thread(words[1]), s.queue)
	case "next":
		effect = s.Next(s.thread(words[1]), s.queue)
	case "skipped":
		effect = s.Skipped(s.thread(words[1]))
	case "assist":
		effect = s.Assist(s.queue)
	case "packed":
		effect = s.Packed(s.thread(words[1]), last == "only-frame")
	case "blocked":
		effect = s.Blocked(s.thread(words[1]), s.number(last, "round%d"))
	case "completed":
		effect = s.Completed(s.thread(words[1]), s.number(last, "round%d"))
	case "refused":
		effect = s.Refused(s.number(last, "round%d"), s.now)
	case "ended":
		s.Ended()
	case "exclude":
		s.Exclude()
	case "resume":
		effect = s.Resume(s.queue)
	default:
		s.t.Fatalf("unknown event %q", words[0])
	}
	if effect.Do == Begin {
		s.queue = Queue{}
	}
	return effect, true
}

func (s *script) number(word, format string) (n int) {
	if _, err := fmt.Sscanf(word, format, &n); err != nil {
		s.t.Fatalf("%q is not of the form %s", word, format)
	}
	return n
}

func (s *script) thread(word string) Thread {
	if word == "worker" {
		return Worker
	}
	return Thread(s.number(word, "loop%d"))
}

func (s *script) describeRounds() string {
	var phases []string
	for _, r := range s.rounds {
		phases = append(phases, [...]string{active: "active", paused: "paused", blocked: "blocked"}[r.phase])
	}
	return fmt.Sprint(phases)
}

func (e Effect) String() string {
	switch {
	case e.Do != Wake:
		return [...]string{Nothing: "-", Begin: "begin", Write: "write", Finish: "finish"}[e.Do]
	case e.Thread == Worker:
		return "wake worker"
	}
	return fmt.Sprintf("wake loop%d", e.Thread)
}
