//go:build e2e

package controller

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"kserver/cluster/metadata"
	"kserver/internal/testkit/sweep"
)

// replicaAt is a replica of a partition on a broker.
type replicaAt struct {
	topic  string
	index  int
	broker int32
}

// placement returns all replicas, with those that are being copied.
func (s *stage) placement() (replicas []replicaAt) {
	s.each(func(t *metadata.Topic, index int, p *metadata.Partition) {
		for _, id := range p.Replicas {
			replicas = append(replicas, replicaAt{t.Name, index, id})
		}
	})
	return replicas
}

// The partitions have equal sizes, so no replica has to move for its bytes.
func TestGrowthCopiesOnlyWhatIsNeeded(t *testing.T) {
	const newBroker = 4
	for _, shape := range []struct {
		racks       string
		sharesRacks bool
	}{{"", false}, {"abcd", false}, {"aabb", true}, {"abca", true}} {
		for seed := range sweep.Pick[uint64](8, 100) {
			t.Run(fmt.Sprint(shape.racks, "/", seed), func(t *testing.T) {
				r, s := rand.New(rand.NewPCG(seed, 1)), newStage(t, 0)
				for i, rack := range shape.racks {
					s.racks[int32(i+1)] = string(rack)
				}
				for id := int32(1); id < newBroker; id++ {
					s.up(id)
				}
				for topic := range 1 + r.IntN(6) {
					s.create(fmt.Sprint("t", topic), 1+r.Int32N(12), int16(min(3, 1+r.IntN(4))))
				}
				s.run(2 * time.Minute)
				before := s.placement()
				s.logged.Reset()
				s.up(newBroker)
				s.run(3 * time.Minute)

				after := s.placement()
				added := slices.DeleteFunc(slices.Clone(after), func(r replicaAt) bool { return slices.Contains(before, r) })
				needed := slices.DeleteFunc(after, func(r replicaAt) bool { return r.broker != newBroker })
				copies := strings.Count(s.logged.String(), "moving a partition")
				if shape.sharesRacks {
					// The new broker cannot take every replica, so old brokers may even out their totals. The planner chooses
					// one move at a time, which can cost one more copy.
					if copies > len(added)+1 || len(added) > len(needed)+2 {
						t.Errorf("%d copies have added %v", copies, added)
					}
				} else if copies != len(needed) || len(needed) < len(before)/4 {
					t.Errorf("%d copies have given the new broker %d of %d replicas", copies, len(needed), len(before))
				}
			})
		}
	}
}
