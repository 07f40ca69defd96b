package handlers

import (
	"math"
	"testing"
	"time"

	"kserver/security/acl"
)

func TestFetchWaitsNoLongerThanItsGroupsLast(t *testing.T) {
	const forever = math.MaxInt32 * time.Millisecond
	r := &Request{Client: &Client{}}
	if wait := r.waitWithinGroups(math.MaxInt32); wait != forever {
		t.Errorf("without groups: %v", wait)
	}
	r.Client.Groups = acl.NewGroups([]string{"shop"}, time.Now().Add(time.Hour))
	if long, short := r.waitWithinGroups(math.MaxInt32), r.waitWithinGroups(500); long > time.Hour || short != 500*time.Millisecond {
		t.Errorf("with groups: %v and %v", long, short)
	}
}
