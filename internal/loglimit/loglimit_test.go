package loglimit

import (
	"testing"
	"time"
)

func TestAllow(t *testing.T) {
	var l Limiter[int]
	now := time.Unix(0, 0)
	for subject := range MaxSubjects {
		if !l.Allow(subject, now) || l.Allow(subject, now.Add(Interval-1)) {
			t.Fatalf("subject %d does not get exactly one line", subject)
		}
	}
	if l.Allow(MaxSubjects, now) {
		t.Error("subjects are not bounded")
	}
	if now = now.Add(Interval); !l.Allow(0, now) || !l.Allow(MaxSubjects, now) {
		t.Error("no line after the interval")
	}
}
