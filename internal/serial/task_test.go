package serial

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"kserver/internal/clock"
)

func TestTasks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ts, began, story := &Tasks{Clock: clock.System, Executor: New()}, time.Now(), ""
		tell := func(what any) { story += fmt.Sprint(time.Since(began), " ", what, "; ") }
		run := func(task *Task) {
			defer tell("unwound")
			tell(Within(task, time.Second, "late", func(done func(string)) {
				time.AfterFunc(1500*time.Millisecond, func() { done("ignored") })
			}))
			tell(Each(task, 2, []time.Duration{1, 3, 4, 9}, func(task *Task, seconds time.Duration) error {
				task.Sleep(seconds * time.Second)
				if tell(int(seconds)); seconds == 3 {
					return errors.New("failed")
				}
				return nil
			}))
			task.Sleep(time.Hour)
			tell("woken")
		}
		ts.Executor.Post(func() { ts.Go(run) })
		time.Sleep(time.Minute)
		ts.Executor.Post(func() {
			ts.Go(run)
			ts.Stop()
			ts.Go(run)
		})
		time.Sleep(2 * time.Hour)
		synctest.Wait()
		if want := "1s late; 2s 1; 4s 3; 6s 4; 6s failed; 1m0s unwound; "; story != want {
			t.Errorf("got  %s\nwant %s", story, want)
		}
	})
}
