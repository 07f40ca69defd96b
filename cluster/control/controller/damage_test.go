package controller

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/elect"
	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// damageCase is a cluster with the topic "t".
type damageCase struct {
	*fleet
	t *metadata.Topic
}

func newDamageCase(t *testing.T, minISR int, replicas ...int32) *damageCase {
	f := newFleetWith(t, func(c *Config) { c.MinISR = func(*metadata.MetadataImage, *metadata.Topic) int { return minISR } })
	return &damageCase{f, f.topic("t", replicas...)}
}

// report sends a heartbeat with reports about "t", from a broker that knows the current leader epoch.
func (c *damageCase) report(broker int32, reports ...metadata.DamageReport) {
	c.reportIn(c.partition("t").LeaderEpoch, broker, reports...)
}

func (c *damageCase) reportIn(leaderEpoch, broker int32, reports ...metadata.DamageReport) {
	req := &kmsg.BrokerHeartbeatRequest{BrokerID: broker, BrokerEpoch: c.epochs[broker], CurrentMetadataOffset: c.epochs[broker]}
	for i := range reports {
		reports[i].TopicID, reports[i].LeaderEpoch = c.t.ID, leaderEpoch
	}
	if len(reports) > 0 {
		req.UnknownTags.Set(protocol.TagDamage, metadata.EncodeDamageReports(reports))
	}
	if r := serve[*kmsg.BrokerHeartbeatResponse](c.node, req); r.ErrorCode != 0 {
		c.fleet.t.Fatalf("heartbeat: %v", protocol.ErrorCode(r.ErrorCode))
	}
}

// onExecutor runs f with the controller's state, and waits for it.
func (c *damageCase) onExecutor(f func()) {
	done := make(chan struct{})
	c.cfg.Executor.Post(func() { f(); close(done) })
	<-done
}

// expectRepairs checks the status: for each damaged replica a part of the reason why it waits, or "".
func (c *damageCase) expectRepairs(want map[int32]string) {
	c.fleet.t.Helper()
	var got operations.List[operations.Repair]
	c.onExecutor(func() { got = c.repairStatus() })
	wrong := func(r operations.Repair) bool {
		why, ok := want[r.Broker]
		return !ok || (why == "") != (r.Waiting == "") || !strings.Contains(r.Waiting, why)
	}
	if got.Total != len(want) || slices.ContainsFunc(got.Items, wrong) {
		c.fleet.t.Fatalf("repairs: %+v, want %v", got.Items, want)
	}
}

func (c *damageCase) setISR(isr ...int32) {
	c.fleet.t.Helper()
	p := c.partition("t")
	if r := c.alter(c.t, p.Leader, p.LeaderEpoch, p.PartitionEpoch, isr...); r.ErrorCode != 0 {
		c.fleet.t.Fatalf("ISR %v: %v", isr, protocol.ErrorCode(r.ErrorCode))
	}
}

func damagedAt(offset int64) metadata.DamageReport {
	return metadata.DamageReport{Damaged: true, Offset: offset}
}

var newCopy = metadata.DamageReport{Copying: true}

func TestDamagedReplicasAreRepairedOneAtATime(t *testing.T) {
	c := newDamageCase(t, 1, 2, 3, 4)
	c.report(2, damagedAt(5))
	c.expect("t", "3 1 [3 4]")
	c.reportIn(0, 2, damagedAt(5)) // sent before the broker saw the change
	c.report(3, damagedAt(9))
	c.expect("t", "4 2 [3 4]")
	c.report(2, newCopy)
	c.expectRepairs(map[int32]string{2: "", 3: "broker 2 is being repaired"})

	c.setISR(2, 3, 4)
	c.onExecutor(func() {
		if _, err := planElection(c.newPlan(), ElectPreferred, "t", 0); err == nil {
			t.Error("the preferred replica is elected before its repair has ended")
		}
	})
	c.report(2)
	c.report(3, damagedAt(9))
	c.expect("t", "4 3 [2 4]")
	c.expectRepairs(map[int32]string{3: ""})
}

func TestRepairWaits(t *testing.T) {
	for why, test := range map[string]struct {
		minISR   int
		replicas []int32
		before   func(*damageCase)
		report   metadata.DamageReport
		state    string
	}{
		"no other replica":         {1, []int32{2}, nil, damagedAt(5), "2 0 [2]"},
		"min.insync.replicas is 2": {2, []int32{2, 3}, nil, damagedAt(5), "3 1 [2 3]"},
		"broker 4 is not in sync":  {1, []int32{2, 3, 4}, func(c *damageCase) { c.gone(4) }, damagedAt(5), "3 1 [2 3]"},
		"no intact replica":        {1, []int32{2, 3}, func(c *damageCase) { c.gone(3) }, metadata.DamageReport{Damaged: true, Unusable: true}, "2 0 [2]"},
		"no room":                  {1, []int32{2, 3}, nil, metadata.DamageReport{Damaged: true, Hold: "no room"}, "3 1 [2 3]"},
		"replica.repair.enable":    {1, []int32{2, 3}, nil, metadata.DamageReport{Damaged: true, Disabled: true}, "2 0 [2 3]"},
		metadata.NeedsOwnFeatures: {1, []int32{2, 3}, func(c *damageCase) {
			c.onExecutor(func() {
				c.besideKafkaVoter(true)
				level := []metadata.Record{&metadata.FeatureLevelRecord{Name: metadata.KServerFeature}}
				c.start(&operation{plan: func(*elect.Plan) []metadata.Record { return level }, done: func(error) {}})
			})
		}, damagedAt(5), "2 0 [2 3]"},
	} {
		t.Run(why, func(t *testing.T) {
			c := newDamageCase(t, test.minISR, test.replicas...)
			if test.before != nil {
				test.before(c)
			}
			for range 2 {
				c.report(2, test.report)
				c.expect("t", test.state)
				c.expectRepairs(map[int32]string{2: why})
			}
			c.report(2)
			c.expectRepairs(nil)
		})
	}
}

func TestRepairFromADamagedLeader(t *testing.T) {
	held := func(offset int64) metadata.DamageReport {
		return metadata.DamageReport{Damaged: true, Offset: offset, Hold: "held"}
	}
	c := newDamageCase(t, 1, 2, 3)
	c.report(3, held(5))
	c.report(2, held(5))
	c.report(3, damagedAt(5))
	c.expectRepairs(map[int32]string{2: "no intact replica", 3: "is damaged too"})
	c.report(3, metadata.DamageReport{Damaged: true, Offset: 9, Compacted: true})
	c.expect("t", "2 0 [2 3]")

	c.report(3, damagedAt(9))
	c.expect("t", "2 1 [2]")
	stuck := metadata.DamageReport{Copying: true, Stuck: true}
	c.report(3, stuck)
	c.expect("t", "2 2 [2]")
	c.report(3, newCopy)
	c.expectRepairs(map[int32]string{2: "no intact replica", 3: "cancelled"})
}

// A repair that is stuck at the leader's damage continues with the next leader.
func TestStuckRepairGetsAnotherLeader(t *testing.T) {
	c := newDamageCase(t, 2, 2, 3, 4)
	c.report(4, damagedAt(5))
	stuck := metadata.DamageReport{Copying: true, Stuck: true}
	c.report(4, stuck)
	c.report(2, damagedAt(9))
	c.reportIn(1, 4, stuck)
	c.expect("t", "3 2 [2 3]")
	c.expectRepairs(map[int32]string{2: "broker 4 is being repaired", 4: ""})
}

func TestDeclinedRepairIsCancelled(t *testing.T) {
	c := newDamageCase(t, 1, 2, 3)
	c.report(3, damagedAt(5))
	c.report(3, metadata.DamageReport{Damaged: true, Hold: "no room"})
	c.expectRepairs(map[int32]string{3: "no room"})
}

// A log that cannot be opened is repaired even below min.insync.replicas, and its empty copy is not eligible.
func TestUnusableReplicaLeavesTheELR(t *testing.T) {
	for _, inISR := range []bool{true, false} {
		c := newDamageCase(t, 2, 2, 3)
		if !inISR {
			c.setISR(2)
		}
		c.report(3, metadata.DamageReport{Damaged: true, Unusable: true})
		c.expect("t", "2 1 [2]")
		c.gone(2)
		if p := c.partition("t"); p.Leader != metadata.NoLeader || slices.Contains(p.ELR, 3) {
			t.Errorf("in the ISR %t: %+v", inISR, p)
		}
	}
}

// After a restart of the whole cluster, the first eligible replica leads. No follower can join its ISR if its
// log cannot be opened.
func TestUnusableLeaderYieldsToTheELR(t *testing.T) {
	for hold, wantELR := range map[string][]int32{"": nil, "no room": {2}} {
		c := newDamageCase(t, 2, 2, 3, 4)
		c.setISR(2, 4)
		c.setISR(2)
		c.report(2, damagedAt(5))
		c.expect("t", "2 0 [2]")
		c.report(2, metadata.DamageReport{Damaged: true, Unusable: true, Hold: hold})
		c.expect("t", "4 1 [4]")
		c.expectRepairs(map[int32]string{2: hold})
		if p := c.partition("t"); !slices.Equal(p.ELR, wantELR) {
			t.Errorf("hold %q: %+v", hold, p)
		}
	}
}

func TestDamageNotesOutliveTheBrokerButNotTheReplica(t *testing.T) {
	c := newDamageCase(t, 1, 2, 3, 4)
	c.report(3, damagedAt(5), damagedAt(5), metadata.DamageReport{Index: -1}, metadata.DamageReport{Index: 1})
	c.gone(3)
	c.expectRepairs(map[int32]string{3: "not running"})
	c.move(2, 4)
	c.report(2)
	c.onExecutor(func() {
		if noted := c.draft.DamagedReplicas(); len(noted) > 0 {
			t.Errorf("notes: %+v", noted)
		}
	})
}

func TestReassignmentKeepsAnIntactReplica(t *testing.T) {
	c := newDamageCase(t, 3, 2, 3, 4)
	expect := func(allowed bool, target ...int32) {
		t.Helper()
		c.onExecutor(func() {
			if _, err := c.planReassignment(c.newPlan(), nil, "t", PartitionReassignment{Replicas: target}, false); (err == nil) != allowed {
				t.Errorf("reassignment to %v: %v", target, err)
			}
		})
	}
	c.report(3, damagedAt(5))
	expect(false, 3)
	expect(true, 3, 4)
	c.report(4, damagedAt(5))
	expect(false, 3, 4)
	expect(true, 2)
	c.report(2, damagedAt(5))
	expect(true, 3)
}

// A broker in maintenance keeps a partition that only a damaged replica could take over.
func TestDamagedReplicaDoesNotTakeOverFromMaintenance(t *testing.T) {
	c := newDamageCase(t, 2, 2, 3)
	c.onExecutor(func() {
		state := []metadata.Record{metadata.NodeStateRecord(3, metadata.NodeInMaintenance)}
		c.start(&operation{plan: func(*elect.Plan) []metadata.Record { return state }, done: func(error) {}})
	})
	for range 2 {
		c.report(2, damagedAt(5))
		c.onExecutor(c.reconcileAll)
		c.expect("t", "3 1 [2 3]")
	}
}

// TestDamagedLeadersTakeTurns: 4 is being rebuilt, and each of the others has a bad byte.
func TestDamagedLeadersTakeTurns(t *testing.T) {
	c := newDamageCase(t, 2, 2, 3, 4)
	c.setISR(2, 3)
	withholds := func(first, offset int64) metadata.DamageReport {
		return metadata.DamageReport{Damaged: true, Offset: first, Withheld: &offset}
	}
	c.report(3, damagedAt(9))
	c.report(2, damagedAt(5))
	c.expect("t", "2 0 [2 3]")
	c.report(2, withholds(5, 5))
	c.expect("t", "3 1 [2 3]")
	c.report(2, damagedAt(5))
	c.report(3, withholds(9, 9))
	c.expect("t", "2 2 [2 3]")

	c.report(2, withholds(5, 20)) // both are damaged there too: each tries once
	c.report(2, damagedAt(5))
	c.report(3, withholds(9, 20))
	c.expect("t", "3 3 [2 3]")
}

func TestPolicyYieldsToAWaitingRepair(t *testing.T) {
	c := newDamageCase(t, 2, 2, 3)
	change := func(r metadata.ConfigResource, key, value string) *protocol.Error {
		return c.AlterConfigs(t.Context(), []ConfigAlteration{{Resource: r, Changes: []ConfigChange{set(key, value)}}}, false)[0]
	}
	topic := metadata.TopicResource("t")
	policy := change(metadata.BrokerResource(""), "topic.policy.allowed.configs", "min.insync.replicas:2..")
	if err := change(topic, minISRKey, "2"); err != nil || policy != nil {
		t.Fatal(err, policy)
	}
	if err := change(topic, minISRKey, "1"); err == nil {
		t.Fatal("the policy yields although nothing is damaged")
	}
	c.report(2, damagedAt(5))
	c.expectRepairs(map[int32]string{2: "min.insync.replicas is 2"})
	if err := change(topic, minISRKey, "1"); err != nil {
		t.Error(err)
	}
}
