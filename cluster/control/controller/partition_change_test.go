package controller

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kserver/cluster/control/elect"
	"kserver/cluster/metadata"
	"kserver/protocol"
)

// TestEveryElectionPassesOverTheSameReplicas: broker 2 stops leading, and 3 would be next if nothing were wrong with it.
func TestEveryElectionPassesOverTheSameReplicas(t *testing.T) {
	conditions := map[string]func(*damageCase){
		"damaged":        func(c *damageCase) { c.report(3, metadata.DamageReport{Damaged: true, Disabled: true}) },
		"full":           func(c *damageCase) { c.beatWith(3, metadata.BrokerReport{Full: dirOf(3)}) },
		"in maintenance": func(c *damageCase) { c.setState(3, metadata.NodeInMaintenance) },
	}
	causes := map[string]func(*damageCase){
		"fenced":  func(c *damageCase) { c.gone(2) },
		"stalled": func(c *damageCase) { c.beatStalled(2) },
		"full":    func(c *damageCase) { c.beatWith(2, metadata.BrokerReport{Full: dirOf(2)}) },
		"damaged": func(c *damageCase) { c.report(2, damagedAt(1)) },
		"stopped": func(c *damageCase) { c.beat(2, c.epochs[2], true) },
		"moved":   func(c *damageCase) { c.mustMove(3, 4) },
		"unregistered": func(c *damageCase) {
			_ = wait(c.fleet.t.Context(), func(timeout time.Duration, done func(*protocol.Error)) { c.UnregisterBroker(timeout, 2, done) })
		},
	}
	for condition, impair := range conditions {
		for cause, depose := range causes {
			t.Run(cause+"/"+condition, func(t *testing.T) {
				c := newDamageCase(t, 1, 2, 3, 4)
				impair(c)
				depose(c)
				if leader := c.partition("t").Leader; leader != 4 {
					t.Errorf("the leader is %d, want 4", leader)
				}
			})
		}
		t.Run("cancelled/"+condition, func(t *testing.T) {
			c := newDamageCase(t, 1, 3, 4)
			c.mustMove(2, 1, 3, 4)
			c.setISR(2, 3, 4)
			if _, err := c.ElectLeaders(t.Context(), ElectPreferred, nil); err != nil || c.partition("t").Leader != 2 {
				t.Fatalf("the new replica does not lead: %v", err)
			}
			impair(c)
			c.mustMove()
			c.expect("t", "4 2 [3 4]")
		})
	}
}

func (c *damageCase) setState(broker int32, state metadata.NodeState) {
	c.commit(metadata.NodeStateRecord(broker, state))
}

func (c *damageCase) commit(records ...metadata.Record) {
	c.onExecutor(func() {
		c.start(&operation{plan: func(*elect.Plan) []metadata.Record { return records }, done: func(error) {}})
	})
}

// mustMove reassigns the only partition of "t". Without a target it cancels the reassignment.
func (f *fleet) mustMove(to ...int32) {
	f.t.Helper()
	r, err := f.AlterReassignments(f.t.Context(), []Reassignment{{Topic: "t", Partitions: []PartitionReassignment{{0, to}}}})
	if err != nil || r[0].Partitions[0].Err != nil {
		f.t.Fatalf("reassignment to %v: %v %+v", to, err, r)
	}
}

func TestMoveKeepsTheLastIntactReplica(t *testing.T) {
	c := newDamageCase(t, 1, 2)
	c.mustMove(3)
	c.report(3, metadata.DamageReport{Damaged: true, Disabled: true})
	c.setISR(2, 3)
	c.expect("t", "2 0 [2 3] +[3] -[2]")
	c.report(3)
	c.expect("t", "3 1 [3]")
}

func TestISRChangesAreCounted(t *testing.T) {
	c := newDamageCase(t, 1, 2, 3)
	c.setISR(2)
	c.setISR(2, 3)
	c.mustMove(4, 3)
	c.setISR(2, 3, 4) // the move removes 2, which is no shrink, and 4 takes over, which is not unclean
	c.expect("t", "4 1 [3 4]")
	m := c.Metrics()
	if got := [...]int64{m.ISRShrinks.Load(), m.ISRExpansions.Load(), m.UncleanElections.Load()}; got != [...]int64{1, 2, 0} {
		t.Errorf("shrinks, expansions and unclean elections: %v, want 1, 2 and 0", got)
	}
}

func TestOnlyTheBuilderCreatesPartitionChanges(t *testing.T) {
	files, _ := filepath.Glob("../*/*.go")
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		builds := strings.Contains(string(text), "PartitionChangeRecord{")
		if !strings.HasSuffix(name, "_test.go") && builds != (name == "../elect/change.go") {
			t.Errorf("%s creates a PartitionChangeRecord: %t", name, builds)
		}
	}
}
