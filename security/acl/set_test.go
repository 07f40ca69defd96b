package acl

import (
	"fmt"
	"runtime"
	"testing"
)

// TestManyHosts checks that an ACL costs no more when its principal has thousands for the same resource.
func TestManyHosts(t *testing.T) {
	const n, bytesPerChange = 3000, 8000
	of := func(i int) (ID, Binding) {
		host := fmt.Sprint("10.0.", i>>8, ".", i&255)
		return ID{byte(i), byte(i >> 8)}, Binding{
			Resource: Topic, Name: "t", Pattern: Literal, Principal: "User:a", Host: host, Operation: Read, Permission: Allow,
		}
	}
	var s Set
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for i := range n {
		s = s.With(of(i))
	}
	for i := range n {
		id, r := of(i)
		had := s.Has(r)
		if s, _ = s.Without(id); !had || s.Has(r) {
			t.Fatalf("%v was there: %v, and is there after its removal: %v", r, had, s.Has(r))
		}
	}
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / (2 * n); each > bytesPerChange || !s.byPrincipal.empty() {
		t.Errorf("%d bytes allocated for each change; empty afterwards: %v", each, s.byPrincipal.empty())
	}
}
