package controller

import (
	"fmt"
	"testing"
	"time"

	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// reassignAt moves a partition of t with a rate.
func (s *stage) reassignAt(rate int64, index int32, target ...int32) (err *protocol.Error) {
	r := Reassignment{Topic: "t", Partitions: []PartitionReassignment{{index, target}}, Rate: rate}
	s.AlterReassignments(time.Minute, []Reassignment{r}, func(o Outcomes) { err = o.Topics[0].Partitions[0].Err })
	s.drain()
	return err
}

func (s *stage) expectRates(want string) {
	s.t.Helper()
	var rates []int64
	s.each(func(t *metadata.Topic, i int, _ *metadata.Partition) {
		rates = append(rates, s.draft.MoveNote(metadata.PartitionID{TopicID: t.ID, Index: int32(i)}).Rate)
	})
	if fmt.Sprint(rates) != want {
		s.t.Fatalf("the rates are %v, want %s", rates, want)
	}
}

func TestRateBelongsToTheMove(t *testing.T) {
	s := newStage(t, 3)
	s.assigned("t", 3, 1)
	s.slow[2], s.slow[3] = true, true
	s.reassignAt(100, 0, 2)
	s.reassignAt(200, 1, 3)
	s.reassignAt(300, 2, 3)
	s.failOver()
	s.reassignAt(0, 0, 2)
	s.reassignAt(250, 1, 3)
	s.reassignAt(0, 2, 2) // another move
	s.run(5 * time.Second)
	s.expectRates("[100 250 0]")
	s.slow[2] = false
	s.run(2 * time.Second)
	s.expectRates("[0 250 0]")
	s.reassignAt(0, 1) // cancels
	s.run(time.Second)
	s.expectRates("[0 0 0]")
	if s.reassignAt(-1, 0, 1) == nil {
		t.Error("a negative rate is accepted")
	}
	s.write(&metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: 4, Fenced: true}})
	if s.reassignAt(100, 0, 1) == nil {
		t.Error("a rate is accepted that a broker would ignore")
	}
}

func TestRateOfADrain(t *testing.T) {
	s := newStage(t, 2)
	s.settings.MaxMoves, s.slow[2] = 1, true
	s.assigned("t", 2, 1)
	alter := func(change operations.AlterNodeState) {
		s.AlterNodeState(time.Minute, change, func(err *protocol.Error) {
			if err != nil {
				t.Fatal(err)
			}
		})
		s.drain()
	}
	alter(operations.AlterNodeState{Node: 1, State: operations.Draining, Rate: 100})
	s.run(5 * time.Second)
	s.expectRates("[100 0]")
	s.slow[2] = false
	s.run(10 * time.Second)
	s.expectRates("[0 0]")
	if alter(operations.AlterNodeState{Node: 1, State: operations.InService}); len(s.draft.Notes("drain.rates").Values) > 0 {
		t.Error("the rate outlasts the drain")
	}
}
