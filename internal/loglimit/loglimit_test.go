package loglimit

import (
	"testing"
	"time"
)

func TestAllow(t *testing.T) {
	var l Limiter[int]
	now := time.Unix(0, 0)
	for subject := range maxSubjects {
		if !l.Allow(subject, now) || l.Allow(subject, now.Add(defaultInterval-1)) {
			t.Fatalf("subject %d does not get exactly one line", subject)
		}
	}
	if l.Allow(maxSubjects, now) {
		t.Error("subjects are not bounded")
	}
	if now = now.Add(defaultInterval); !l.Allow(0, now) || !l.Allow(maxSubjects, now) {
		t.Error("no line after the interval")
	}
}

func TestAllowCounted(t *testing.T) {
	l := Limiter[string]{Interval: time.Second}
	now := time.Unix(100, 0)
	if suppressed, ok := l.AllowCounted("a", now); !ok || suppressed != 0 {
		t.Fatalf("first line: %d suppressed, allowed %v", suppressed, ok)
	}
	for range 5 {
		if l.Allow("a", now) {
			t.Fatal("a second line in the same second")
		}
	}
	now = now.Add(time.Second)
	if suppressed, ok := l.AllowCounted("b", now); !ok || suppressed != 0 {
		t.Fatalf("another subject: %d suppressed, allowed %v", suppressed, ok)
	}
	for _, want := range []int{5, 0} {
		if suppressed, ok := l.AllowCounted("a", now); !ok || suppressed != want {
			t.Fatalf("%d suppressed, allowed %v; want %d", suppressed, ok, want)
		}
		now = now.Add(time.Hour)
	}
}
