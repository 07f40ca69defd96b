package front

import (
	"testing"
	"time"
)

func TestLogLimit(t *testing.T) {
	var l logLimit
	now := time.Unix(100, 0)
	if _, ok := l.Allow(now); !ok {
		t.Fatal("the first line was refused")
	}
	for range 5 {
		if _, ok := l.Allow(now); ok {
			t.Fatal("a second line in the same second")
		}
	}
	if dropped, ok := l.Allow(now.Add(time.Second)); !ok || dropped != 5 {
		t.Fatalf("dropped %d, %v; want 5", dropped, ok)
	}
}
