//go:build e2e

package controller

import (
	"strings"
	"testing"
	"time"
)

func TestLeadersReturnToTheirRack(t *testing.T) {
	for name, prepare := range map[string]func(*stage){
		"defaults":               func(*stage) {},
		"no balancer":            func(s *stage) { s.settings.Enable = "false" },
		"no automatic elections": func(s *stage) { s.cfg.RebalanceInterval = 0 },
	} {
		t.Run(name, func(t *testing.T) {
			s := zoned(t)
			prepare(s)
			s.create("t", 12, 3)
			s.preferRacks("t", "b")
			s.run(2 * time.Minute)
			s.expectShares("t", "[1:6 2:6 3:6 4:6 5:6 6:6] [2:6 5:6]")
			layout := s.layout("t")
			s.down(2, 5)
			if strings.ContainsAny(s.leaders("t"), "-") {
				t.Fatalf("partitions are offline: %s", s.leaders("t"))
			}
			s.run(time.Second)
			version := s.draft.Version
			if s.run(time.Hour); s.draft.Version != version {
				t.Errorf("%d changes during the outage", s.draft.Version-version)
			}
			s.up(2)
			s.up(5)
			s.run(2 * time.Minute)
			s.expectLeaders("t", "[2:6 5:6]")
			if s.expectLogged("moving a partition", 0); s.layout("t") != layout {
				t.Errorf("the replicas were %s and are %s", layout, s.layout("t"))
			}
		})
	}
}
