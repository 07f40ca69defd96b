package web

import (
	"strings"
	"testing"
)

// An idle session expires, and the least recently used session is evicted when there are too many.
func TestSessionsEnd(t *testing.T) {
	s := NewSessions("test")
	first := s.add(Credentials{User: "ann", Password: "b"})
	if l, ok := s.find(first, true); !ok || l.User != "ann" {
		t.Fatalf("the session of ann is of %+v, %t", l, ok)
	}
	s.open[first].used = s.open[first].used.Add(-sessionIdleTimeout - 1)
	if _, ok := s.find(first, true); ok {
		t.Error("an idle session does not end")
	}
	first = s.add(Credentials{User: "ann", Password: "b"})
	s.open[first].used = s.open[first].used.Add(-1)
	for range maxSessions {
		s.add(Credentials{User: "bob", Password: "c"})
	}
	if _, ok := s.find(first, true); ok || len(s.open) != maxSessions {
		t.Errorf("%d sessions, the oldest among them: %t", len(s.open), ok)
	}
	if strings.Contains(first, "ann") {
		t.Error("the key of a session tells whose it is")
	}
}
