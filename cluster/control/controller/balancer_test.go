package controller

import (
	"bytes"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
	"kserver/cluster/control/balancer"
	"kserver/cluster/control/elect"
	"kserver/cluster/metadata"
	"kserver/internal/clock"
	"kserver/internal/health"
	"kserver/internal/idset"
	"kserver/protocol"
	"kserver/protocol/operations"
	"kserver/protocol/recordbatch"
)

const mib = 1 << 20

// stage is a dedicated controller in virtual time, on the test's goroutine. It plays the brokers: they send
// heartbeats, and their replicas catch up after a second.
type stage struct {
	*Controller
	t        *testing.T
	clock    *clock.Manual
	posted   []func()
	logged   bytes.Buffer
	settings configs.Balancer
	minISR   int
	racks    map[int32]string
	running  map[int32]int64 // broker epochs
	slow     map[int32]bool  // brokers whose replicas do not catch up
	damage   map[int32][]metadata.DamageReport
	full     map[int32]bool // brokers whose disks are almost full
	// disks holds the capacities of a broker's log directories; 0 is one that has failed. By default it has a huge one.
	disks map[int32][]int64
	bytes func(topic string, index int) int64
}

// Post implements serial.Executor.
func (s *stage) Post(f func()) { s.posted = append(s.posted, f) }

func (s *stage) drain() {
	for len(s.posted) > 0 {
		f := s.posted[0]
		s.posted = s.posted[1:]
		f()
	}
}

// newStage starts a new cluster with the default settings and brokers 1 to n.
func newStage(t *testing.T, n int32) *stage {
	defaults, err := configs.ParseBroker()
	if err != nil {
		t.Fatal(err)
	}
	s := &stage{
		t: t, clock: clock.NewManual(time.Unix(1_700_000_000, 0)), settings: defaults.Balancer, minISR: 1,
		racks: map[int32]string{}, running: map[int32]int64{}, slow: map[int32]bool{}, full: map[int32]bool{},
		disks: map[int32][]int64{}, bytes: func(string, int) int64 { return mib },
	}
	s.activate(1, metadata.NewImage(""))
	for id := range n {
		s.up(id + 1)
	}
	return s
}

// activate starts another controller, which knows only the image.
func (s *stage) activate(epoch int32, image *metadata.MetadataImage) {
	cfg := testConfig()
	cfg.NodeID, cfg.Dedicated, cfg.Clock, cfg.Executor, cfg.Random = 100, true, s.clock, s, &counterRandom{n: uint64(epoch)}
	cfg.Propose = func(_ recordbatch.Batch, done func(error)) { done(nil) }
	cfg.Await, cfg.Resign = func(_ int64, done func(error)) { done(nil) }, func(int32) {}
	cfg.Balancer, cfg.RebalanceInterval = func() configs.Balancer { return s.settings }, 5*time.Second
	cfg.MinISR = func(*metadata.MetadataImage, *metadata.Topic) int { return s.minISR }
	cfg.Logger = slog.New(slog.NewTextHandler(&s.logged, nil))
	var err error
	if s.Controller, err = New(cfg); err != nil {
		s.t.Fatal(err)
	}
	s.Lead(epoch, image)
	s.drain()
}

func (s *stage) failOver() {
	epoch, image := s.epoch, s.draft
	s.Follow()
	s.drain()
	s.activate(epoch+1, image)
}

func (s *stage) serve(req kmsg.Request) (resp kmsg.Response) {
	s.Serve(req, func(r kmsg.Response) { resp = r })
	s.drain()
	return resp
}

func (s *stage) write(records ...metadata.Record) {
	s.start(&operation{plan: func(*elect.Plan) []metadata.Record { return records }, done: func(err error) {
		if err != nil {
			s.t.Fatal(err)
		}
	}})
	s.drain()
}

func (s *stage) up(id int32) {
	req := kmsg.NewPtrBrokerRegistrationRequest()
	req.BrokerID, req.IncarnationID, req.LogDirs, req.Features = id, [16]byte{byte(id)}, [][16]byte{{byte(id)}}, ownFeatures()
	for i := 1; i < len(s.disks[id]); i++ {
		req.LogDirs = append(req.LogDirs, stageDir(id, i))
	}
	if rack, ok := s.racks[id]; ok {
		req.Rack = &rack
	}
	if old, ok := s.draft.Broker(id); ok {
		req.PreviousBrokerEpoch = old.Epoch
	}
	s.running[id] = s.serve(req).(*kmsg.BrokerRegistrationResponse).BrokerEpoch
	s.beat(id)
}

func (s *stage) down(ids ...int32) {
	for _, id := range ids {
		s.Unreachable(id, s.running[id])
		delete(s.running, id)
	}
	s.drain()
	var refusals metadata.BrokerReport
	for _, id := range ids {
		refusals.Contacts = append(refusals.Contacts, metadata.Contact{Broker: id, Refuses: true})
	}
	for _, id := range slices.Sorted(maps.Keys(s.running)) {
		s.report(id, refusals)
	}
}

// report sends a heartbeat with only that report. The broker drains at once what the response asks for.
func (s *stage) report(id int32, report metadata.BrokerReport) {
	req := kmsg.NewPtrBrokerHeartbeatRequest()
	req.BrokerID, req.BrokerEpoch, req.CurrentMetadataOffset = id, s.running[id], s.draft.Version
	report.Damage = s.damage[id]
	report.Encode(&req.UnknownTags)
	resp, _ := s.serve(req).(*kmsg.BrokerHeartbeatResponse)
	if len(report.Drained) == 0 {
		s.drainPartitions(id, resp)
	}
}

func (s *stage) drainPartitions(id int32, resp *kmsg.BrokerHeartbeatResponse) {
	lease, _ := metadata.DecodeLease(&resp.UnknownTags)
	var report metadata.BrokerReport
	for _, h := range lease.Handovers {
		report.Drained = append(report.Drained, h.ID)
	}
	if len(report.Drained) > 0 {
		s.report(id, report)
	}
}

// beat sends a heartbeat with the sizes of the broker's replicas. One that is not in sync has half its size.
func (s *stage) beat(id int32) {
	s.assignDirs(id)
	var sizes []metadata.ReplicaSize
	used := map[metadata.UUID]int64{}
	s.each(func(t *metadata.Topic, i int, p *metadata.Partition) {
		size := metadata.ReplicaSize{PartitionID: metadata.PartitionID{TopicID: t.ID, Index: int32(i)}, Bytes: s.bytes(t.Name, i)}
		if !slices.Contains(p.ISR, id) {
			size.Bytes /= 2
		}
		if at := slices.Index(p.Replicas, id); at >= 0 {
			sizes = append(sizes, size)
			used[p.Directories[at]] += size.Bytes
		}
	})
	free := int64(1 << 40)
	if s.full[id] {
		free = mib / 100
	}
	req := kmsg.NewPtrBrokerHeartbeatRequest()
	req.BrokerID, req.BrokerEpoch, req.CurrentMetadataOffset = id, s.running[id], s.draft.Version
	if reports := s.damage[id]; reports != nil {
		req.UnknownTags.Set(protocol.TagDamage, metadata.EncodeDamageReports(reports))
	}
	var dirs []metadata.DirUsage
	for i, capacity := range s.disks[id] {
		if dir := stageDir(id, i); capacity == 0 {
			req.OfflineLogDirs = append(req.OfflineLogDirs, dir)
		} else {
			dirs = append(dirs, metadata.DirUsage{ID: dir, Used: used[dir], Free: max(0, capacity-used[dir])})
		}
	}
	if s.disks[id] == nil {
		dirs = []metadata.DirUsage{{ID: stageDir(id, 0), Used: used[stageDir(id, 0)], Free: free}}
	}
	req.UnknownTags.Set(protocol.TagUsage, metadata.EncodeUsage(dirs, sizes, mib))
	s.drainPartitions(id, s.serve(req).(*kmsg.BrokerHeartbeatResponse))
}

func (s *stage) each(visit func(*metadata.Topic, int, *metadata.Partition)) {
	for t := range s.draft.Topics() {
		for i, p := range t.Partitions {
			visit(t, i, p)
		}
	}
}

func (s *stage) setISR(t *metadata.Topic, index int, p *metadata.Partition, isr []int32) {
	s.serve(&kmsg.AlterPartitionRequest{BrokerID: p.Leader, BrokerEpoch: s.running[p.Leader], Topics: []kmsg.AlterPartitionRequestTopic{{
		TopicID: t.ID, Partitions: []kmsg.AlterPartitionRequestTopicPartition{{
			Partition: int32(index), LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch, NewISR: isr,
		}},
	}}})
}

func (s *stage) catchesUp(p *metadata.Partition, id int32) bool {
	return s.running[id] > 0 && !s.slow[id] && elect.Eligible(s.draft, p, slices.Index(p.Replicas, id))
}

// run lets time pass. No tick of the controller may shrink an ISR.
func (s *stage) run(d time.Duration) {
	s.t.Helper()
	for ; d > 0; d -= time.Second {
		s.each(func(t *metadata.Topic, i int, p *metadata.Partition) {
			isr := idset.Select(p.Replicas, func(id int32) bool { return slices.Contains(p.ISR, id) || s.catchesUp(p, id) })
			if p.Leader != metadata.NoLeader && len(isr) > len(p.ISR) {
				s.setISR(t, i, p, isr)
			}
		})
		for _, b := range s.draft.Brokers() {
			if s.running[b.ID] > 0 {
				s.beat(b.ID)
			}
		}
		before := s.draft
		s.clock.Advance(time.Second)
		s.drain()
		s.each(func(t *metadata.Topic, i int, p *metadata.Partition) {
			old, _ := before.TopicByID(t.ID)
			if was := old.Partitions[i]; len(p.ISR) < min(len(was.ISR), len(p.Target())) {
				s.t.Fatalf("%s-%d: the controller changes %+v to %+v", t.Name, i, was, p)
			}
		})
	}
}

func (s *stage) create(name string, partitions int32, factor int16, assignments ...Assignment) {
	s.t.Helper()
	topic := CreatableTopic{Name: name, NumPartitions: partitions, ReplicationFactor: factor, Assignments: assignments}
	s.CreateTopics(time.Minute, []CreatableTopic{topic}, false, nil, func(r []TopicResult) {
		if r[0].Err != nil {
			s.t.Fatal(r[0].Err)
		}
	})
	s.drain()
}

// assigned creates a topic whose partitions are all on the given brokers, and so are pinned.
func (s *stage) assigned(name string, partitions int32, brokers ...int32) {
	var assignments []Assignment
	for i := range partitions {
		assignments = append(assignments, Assignment{i, brokers})
	}
	s.create(name, -1, -1, assignments...)
}

// skewed is assigned, without pins.
func (s *stage) skewed(name string, partitions int32, brokers ...int32) {
	s.assigned(name, partitions, brokers...)
	if err := s.order(operations.Unpin, name); err != nil {
		s.t.Fatal(err)
	}
}

func (s *stage) order(action operations.BalancerAction, topics ...string) (err *protocol.Error) {
	s.AlterBalancer(time.Minute, operations.AlterBalancer{Action: action, Topics: topics}, func(o BalancerOutcome) { err = o.Err })
	s.drain()
	return err
}

func (s *stage) reassign(topic string, index int32, unpinned bool, target ...int32) {
	s.t.Helper()
	r := Reassignment{Topic: topic, Partitions: []PartitionReassignment{{index, target}}, Unpinned: unpinned}
	s.AlterReassignments(time.Minute, []Reassignment{r}, func(o Outcomes) {
		if o.Err != nil || o.Topics[0].Partitions[0].Err != nil {
			s.t.Fatalf("%+v", o)
		}
	})
	s.drain()
}

// layout returns the replicas of a topic's partitions.
func (s *stage) layout(name string) string {
	t, _ := s.draft.Topic(name)
	var out [][]int32
	for _, p := range t.Partitions {
		out = append(out, p.Replicas)
	}
	return fmt.Sprint(out)
}

// counts returns the numbers of replicas and of leaders, by broker.
func (s *stage) counts() (replicas, leaders map[int32]int) {
	replicas, leaders = map[int32]int{}, map[int32]int{}
	s.each(func(_ *metadata.Topic, _ int, p *metadata.Partition) {
		for _, id := range p.Replicas {
			replicas[id]++
		}
		leaders[p.Leader]++
	})
	return replicas, leaders
}

func (s *stage) expectReplicas(want string) {
	s.t.Helper()
	if replicas, _ := s.counts(); fmt.Sprint(replicas) != "map["+want+"]" {
		s.t.Fatalf("the replicas by broker are %v, want %s; the balancer: %+v", replicas, want, s.balancer.Describe())
	}
}

func (s *stage) expectState(state operations.BalancerState, reason string) operations.Balancer {
	s.t.Helper()
	got := s.balancer.Describe()
	if got.State != state || !strings.Contains(got.Reason, reason) {
		s.t.Fatalf("the balancer is %+v, want %s: %s", got, state, reason)
	}
	return got
}

func (s *stage) expectLogged(text string, times int) {
	s.t.Helper()
	if n := strings.Count(s.logged.String(), text); n != times {
		s.t.Fatalf("%q is logged %d times, want %d:\n%s", text, n, times, &s.logged)
	}
}

func TestBalancerFillsNewBrokers(t *testing.T) {
	s := newStage(t, 3)
	s.bytes = func(_ string, index int) int64 { return int64(1+index*index%17) * 100 * mib }
	s.create("t", 30, 3)
	s.run(time.Minute)
	s.expectState(operations.BalancerBalanced, "")
	s.up(4)
	s.up(5)
	s.run(28 * time.Second)
	s.expectReplicas("1:30 2:30 3:30")
	if status := s.expectState(operations.BalancerPaused, "The moves start in"); status.Plan.Total < 36 || status.PlanBytes < 36*100*mib {
		t.Errorf("%d moves of %d bytes are planned", status.Plan.Total, status.PlanBytes)
	}
	s.run(5 * time.Second)
	s.expectState(operations.BalancerMoving, "")
	s.run(time.Minute)
	s.expectState(operations.BalancerBalanced, "")
	s.expectReplicas("1:18 2:18 3:18 4:18 5:18")
	if _, leaders := s.counts(); fmt.Sprint(leaders) != "map[1:6 2:6 3:6 4:6 5:6]" {
		t.Errorf("leaders: %v", leaders)
	}
	var sizes []int64
	for id := range int32(5) {
		sizes = append(sizes, s.evidence.Usage()[id+1].Dirs[0].Used)
	}
	if slices.Max(sizes)-slices.Min(sizes) > slices.Min(sizes)/10 {
		t.Errorf("bytes: %v", sizes)
	}
	if left := s.draft.Notes("balancer.moves").Values; len(left) > 0 {
		t.Errorf("notes are left: %v", left)
	}
	version := s.draft.Version
	s.failOver()
	if s.run(5 * time.Minute); s.draft.Version != version {
		t.Errorf("a balanced cluster gets %d more records", s.draft.Version-version)
	}
}

func TestBalancerLimitsMovesAndSurvivesFailover(t *testing.T) {
	s := newStage(t, 3)
	s.settings.MaxMoves, s.slow[4] = 2, true
	s.create("t", 12, 2)
	s.up(4)
	s.run(time.Minute)
	s.failOver()
	s.run(time.Minute)
	s.expectState(operations.BalancerMoving, "")
	moves, sum := balancer.DescribeMoves(s.draft, s.evidence.Usage())
	halfCopied := operations.Progress{CopiedBytes: mib, TotalBytes: 2 * mib}
	if moves.Total != 2 || moves.Items[0].Reason != "spread the topic" || sum != halfCopied {
		t.Fatalf("%+v %+v", moves, sum)
	}
	s.slow[4] = false
	s.run(20 * time.Second)
	s.expectReplicas("1:6 2:6 3:6 4:6")
}

func TestBalancerRepairsRacks(t *testing.T) {
	s := newStage(t, 0)
	s.racks = map[int32]string{1: "a", 2: "a", 3: "b", 4: "b"}
	for id := range int32(4) {
		s.up(id + 1)
	}
	s.skewed("t", 2, 1, 2)
	s.skewed("u", 2, 3, 4)
	s.run(time.Minute)
	s.each(func(topic *metadata.Topic, i int, p *metadata.Partition) {
		if s.racks[p.Replicas[0]] == s.racks[p.Replicas[1]] {
			t.Errorf("%s-%d is on %v", topic.Name, i, p.Replicas)
		}
	})
}

func TestBalancerPauses(t *testing.T) {
	for name, tc := range map[string]struct {
		begin, end func(*stage)
		reason     string
	}{
		"restart":     {func(s *stage) { s.down(2) }, func(s *stage) { s.up(2) }, "Broker 2 is down"},
		"catching up": {func(s *stage) { s.down(2); s.slow[2] = true; s.up(2) }, func(s *stage) { s.slow[2] = false }, "Broker 2 is catching up"},
		"maintenance": {
			func(s *stage) { s.write(metadata.NodeStateRecord(2, metadata.NodeInMaintenance)) },
			func(s *stage) { s.write(metadata.NodeStateRecord(2, metadata.NodeInService)) }, "Broker 2 is in maintenance",
		},
		"operator's move": {
			func(s *stage) { s.slow[3] = true; s.reassign("u", 0, true, 1, 3) }, func(s *stage) { s.slow[3] = false }, "did not start",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStage(t, 4)
			s.skewed("t", 7, 1)
			s.skewed("u", 1, 1, 2)
			before := s.layout("t")
			tc.begin(s)
			s.run(5 * time.Minute)
			s.expectState(operations.BalancerPaused, tc.reason)
			tc.end(s)
			if s.run(25 * time.Second); s.layout("t") != before {
				t.Fatalf("partitions have moved: %s", s.layout("t"))
			}
			s.run(time.Minute)
			if s.expectState(operations.BalancerBalanced, ""); s.layout("t") == before {
				t.Error("no partition has moved")
			}
		})
	}
}

func TestBalancerLeavesAssignedAndExcludedAlone(t *testing.T) {
	s := newStage(t, 3)
	s.settings.ExcludeTopics = []string{"logs.*"}
	s.assigned("created", 3, 1)
	s.skewed("logs.a", 3, 1)
	s.skewed("moved", 2, 2)
	s.reassign("moved", 0, true, 1)
	s.reassign("moved", 1, false, 1)
	s.skewed("grown", 1, 1)
	s.CreatePartitions(time.Minute, []NewPartitions{{Name: "grown", Count: 2, Assignments: [][]int32{{1}}}}, false, nil, func([]PartitionsResult) {})
	s.drain()
	s.run(2 * time.Minute)
	status := s.expectState(operations.BalancerBalanced, "")
	if got := fmt.Sprint(status.Pinned.Items); got != "[{created 3} {grown 1} {moved 1}]" {
		t.Errorf("pinned: %s", got)
	}
	s.expectReplicas("1:8 2:1 3:1")
	for _, name := range []string{"moved", "grown"} {
		if layout := s.layout(name); strings.HasPrefix(layout, "[[1]") || !strings.HasSuffix(layout, "[1]]") {
			t.Errorf("%s is on %s", name, layout)
		}
	}
	if err := s.order(operations.Unpin, "created", "missing"); err == nil || err.Code != protocol.UnknownTopicOrPartition {
		t.Errorf("unpinning a missing topic: %v", err)
	}
	if err := s.order(operations.Unpin, "created"); err != nil {
		t.Fatal(err)
	}
	if s.run(2 * time.Minute); strings.Count(s.layout("created"), "1") != 1 {
		t.Errorf("an unpinned topic is on %s", s.layout("created"))
	}
	s.DeleteTopics(time.Minute, []TopicRef{{Name: new("moved")}, {Name: new("grown")}}, nil, func([]DeleteResult) {})
	if s.drain(); !slices.Equal(s.draft.ConfigResources(metadata.ResourceNotes), []string{"balancer", "cluster"}) {
		t.Errorf("notes are left: %v", s.draft.ConfigResources(metadata.ResourceNotes))
	}
}

// TestPinsDoNotCountTowardTheBatch: the largest request still succeeds.
func TestPinsDoNotCountTowardTheBatch(t *testing.T) {
	s := newStage(t, 2)
	s.assigned("t", metadata.MaxRecordsPerBatch-1, 1)
	if s.run(2 * time.Second); !slices.Contains(s.balancer.Describe().Pinned.Items,
		operations.PinnedTopic{Topic: "t", Partitions: metadata.MaxRecordsPerBatch - 1}) {
		t.Error("the partitions are not pinned")
	}
}

func TestBalancerHeals(t *testing.T) {
	s := newStage(t, 4)
	s.settings.ExcludeTopics, s.settings.MaxMoves = []string{"excluded"}, 1
	s.create("t", 8, 3)
	s.assigned("pinned", 1, 4, 1)
	s.assigned("excluded", 1, 4, 1)
	s.assigned("single", 1, 4)
	s.assigned("everywhere", 1, 1, 2, 3, 4)
	before := s.layout("t")
	s.down(4)
	if s.run(15*time.Minute - time.Second); s.layout("t") != before {
		t.Fatalf("replicas move too early: %s", s.layout("t"))
	}
	s.run(4 * time.Second)
	s.expectState(operations.BalancerMoving, "")
	s.expectLogged("partitions cannot move", 3)
	s.logged.Reset()
	s.failOver() // the next controller does not wait again
	s.run(20 * time.Second)
	if layout := s.layout("t") + s.layout("pinned"); strings.Contains(layout, "4") {
		t.Fatalf("replicas are left on the broker: %s", layout)
	}
	s.run(5 * time.Minute)
	stuck := fmt.Sprint(s.expectState(operations.BalancerStalled, "").Stuck.Items)
	for _, want := range []string{"{everywhere 0} broker 4 is gone, but every other", "{excluded 0} broker 4 is gone, but the topic is excluded",
		"{single 0} broker 4 is gone, but the partition has no leader"} {
		if !strings.Contains(stuck, want) {
			t.Errorf("%q is not in %s", want, stuck)
		}
	}
	s.expectLogged("partitions cannot move", 3)
	s.up(4)
	s.run(2 * time.Minute)
	if s.expectState(operations.BalancerBalanced, ""); !strings.Contains(s.layout("t"), "4") ||
		s.draft.BalancerNotes().Has(metadata.GoneNote(4)) {
		t.Errorf("the broker that has returned is still gone: %s", s.layout("t"))
	}
}

func TestBalancerDoesNotHeal(t *testing.T) {
	for name, prepare := range map[string]func(*stage){
		"maintenance": func(s *stage) { s.write(metadata.NodeStateRecord(4, metadata.NodeInMaintenance)) },
		"outage":      func(s *stage) { s.down(3) },
		"never":       func(s *stage) { s.settings.HealDelay = -time.Millisecond },
		"off":         func(s *stage) { s.settings.Enable = "false" },
	} {
		s := newStage(t, 4)
		s.settings.HealDelay = time.Minute
		s.assigned("t", 1, 1, 4)
		s.assigned("u", 1, 2, 3)
		prepare(s)
		s.down(4)
		s.run(10 * time.Minute)
		if name == "outage" { // the last broker gets the full delay
			s.up(3)
			s.run(55 * time.Second)
		}
		if got := s.layout("t") + s.layout("u"); got != "[[1 4]][[2 3]]" {
			t.Errorf("%s: %s", name, got)
		}
	}
}

func TestBalancerHealsUnregisteredBroker(t *testing.T) {
	s := newStage(t, 3)
	s.assigned("t", 1, 1, 3)
	s.down(3)
	s.UnregisterBroker(time.Minute, 3, func(*protocol.Error) {})
	s.drain()
	s.failOver()
	s.run(40 * time.Second)
	s.expectReplicas("1:1 2:1")
}

// TestBalancerDrains: a draining broker is emptied at once, whatever else holds the balancer back.
func TestBalancerDrains(t *testing.T) {
	s := newStage(t, 5)
	s.settings.Enable, s.settings.ExcludeTopics, s.settings.HealDelay = "false", []string{"excluded"}, time.Second
	s.assigned("pinned", 2, 1, 2)
	s.skewed("excluded", 1, 1)
	s.skewed("degraded", 1, 1, 5)
	s.skewed("manual", 1, 2)
	s.slow[5] = true
	s.reassign("manual", 0, false, 5)
	s.down(5)
	s.run(10 * time.Second)
	s.write(metadata.NodeStateRecord(1, metadata.NodeDraining))
	s.run(5 * time.Second)
	if replicas, _ := s.counts(); replicas[1] != 0 || replicas[5] != 2 {
		t.Errorf("replicas by broker: %v", replicas)
	}
	s.expectState(operations.BalancerOff, "balancer.enable is false")
}

func TestBalancerCancelsAndRedirects(t *testing.T) {
	for reason, fail := range map[string]func(s *stage){
		"broker 3 is down":                 func(s *stage) { s.down(3); s.run(30 * time.Second) },
		"the disk of broker 3 is too full": func(s *stage) { s.full[3] = true; s.run(time.Second); s.full[3] = false },
		"broker 3 is draining":             func(s *stage) { s.write(metadata.NodeStateRecord(3, metadata.NodeDraining)) },
	} {
		s := newStage(t, 3)
		s.slow[3] = true
		s.assigned("t", 1, 1, 2)
		s.write(metadata.NodeStateRecord(2, metadata.NodeDraining))
		s.run(5 * time.Second)
		s.up(4)
		s.run(5 * time.Second)
		s.expectReplicas("1:1 2:1 3:1")
		fail(s)
		s.run(10 * time.Second)
		s.expectLogged(reason, 1)
		s.expectReplicas("1:1 4:1")
	}
}

func TestBalancerSparesFullDisk(t *testing.T) {
	s := newStage(t, 2)
	s.full[2] = true
	s.skewed("t", 2, 1)
	s.write(metadata.NodeStateRecord(1, metadata.NodeDraining))
	s.run(time.Minute)
	if stuck := s.expectState(operations.BalancerStalled, "").Stuck; stuck.Total != 2 || !strings.Contains(stuck.Items[0].Reason, "disk space") {
		t.Errorf("%+v", stuck)
	}
	s.expectLogged("moving a partition", 0)
	// The disk fills during the moves, and is free again once they are cancelled.
	s.full[2], s.slow[2] = false, true
	s.run(5 * time.Second)
	s.full[2] = true
	s.run(time.Second)
	s.full[2] = false
	s.run(5 * time.Minute)
	s.expectLogged("moving a partition", 2)
	s.expectReplicas("1:2")
}

func TestBalancerPostponesMoveWithoutProgress(t *testing.T) {
	s := newStage(t, 2)
	s.slow[2] = true
	s.skewed("t", 2, 1)
	s.run(12 * time.Minute)
	s.expectReplicas("1:2")
	if stuck := s.expectState(operations.BalancerStalled, "").Stuck; stuck.Total != 1 {
		t.Errorf("%+v", stuck)
	}
	s.slow[2] = false
	s.run(10 * time.Minute)
	s.expectReplicas("1:1 2:1")
}

// The new replica may have the only intact copy of a record. Its move is not rolled back, and does not hold up the others.
func TestBalancerKeepsTheCopyOfADamagedLeader(t *testing.T) {
	s := newStage(t, 2)
	s.slow[2] = true
	s.skewed("t", 2, 1)
	s.run(5 * time.Minute)
	moving := s.layout("t")
	s.each(func(t *metadata.Topic, i int, p *metadata.Partition) {
		if len(p.Adding) > 0 {
			s.damage = map[int32][]metadata.DamageReport{1: {{TopicID: t.ID, Index: int32(i), Damaged: true}}}
		}
	})
	s.run(7 * time.Minute)
	if got, own := s.layout("t"), s.draft.Notes("balancer.moves").Values; s.damage == nil || got != moving || len(own) > 0 {
		t.Errorf("the replicas were %s and are %s; the balancer's moves are %v", moving, got, own)
	}
}

// TestOperatorsMoveDoesNotBlockHealing: neither a target that dies, nor a replica that the move waits for.
func TestOperatorsMoveDoesNotBlockHealing(t *testing.T) {
	s := newStage(t, 5)
	s.settings.HealDelay, s.minISR = time.Minute, 3
	s.assigned("target", 1, 1, 2, 3)
	s.assigned("kept", 1, 1, 5, 3)
	s.down(5)
	s.reassign("target", 0, false, 1, 2, 5)
	s.reassign("kept", 0, false, 1, 5, 4)
	s.run(50 * time.Second)
	if got := s.layout("target") + s.layout("kept"); got != "[[1 2 5 3]][[1 5 4 3]]" {
		t.Fatalf("before the broker is gone: %s", got)
	}
	s.run(30 * time.Second)
	moves, _ := balancer.DescribeMoves(s.draft, nil)
	if s.layout("target") != "[[1 2 3]]" || strings.Contains(s.layout("kept"), "5") || moves.Total > 0 {
		t.Errorf("%s %s %+v", s.layout("target"), s.layout("kept"), moves)
	}
}

// TestPlanIsRechecked: the partition has changed between the plan and the start of its move.
func TestPlanIsRechecked(t *testing.T) {
	for name, change := range map[string]func(*stage){
		"deleted": func(s *stage) {
			s.DeleteTopics(time.Minute, []TopicRef{{Name: new("t")}}, nil, func([]DeleteResult) {})
		},
		"pinned": func(s *stage) { s.reassign("t", 0, false, 1, 2); s.reassign("t", 1, false, 1, 2) },
		"out of sync": func(s *stage) {
			s.each(func(t *metadata.Topic, i int, p *metadata.Partition) { s.setISR(t, i, p, []int32{1}) })
		},
	} {
		s := newStage(t, 3)
		s.skewed("t", 2, 1, 2)
		for s.run(2 * time.Second); !strings.Contains(s.balancer.Describe().Reason, "start in 1s"); {
			if s.balancer.Describe().State != operations.BalancerPaused {
				t.Fatal("the balancer does not wait")
			}
			s.run(time.Second)
		}
		change(s)
		s.drain()
		s.clock.Advance(time.Second)
		s.drain()
		if moves, _ := balancer.DescribeMoves(s.draft, nil); moves.Total > 0 {
			t.Errorf("%s: %+v", name, moves)
		}
	}
}

// besideKafkaVoter adds a dedicated controller to the quorum, which runs Kafka or kserver.
func (c *Controller) besideKafkaVoter(kafka bool) {
	features := metadata.SupportedFeatures()
	if kafka {
		features = brokerRunning(0, "kafka").Features
	}
	c.cfg.Members = func() []health.Controller { return []health.Controller{{ID: 70, Voter: true}} }
	c.cfg.AskFeatures = func(_ health.Controller, done func([]metadata.FeatureRange, error)) { done(features, nil) }
}

func TestUpgradedClusterOnlyReports(t *testing.T) {
	s := newStage(t, 2)
	s.skewed("t", 4, 1)
	s.write(s.draft.BalancerNotes().Remove("on.by.default"), &metadata.FeatureLevelRecord{Name: metadata.KServerFeature})
	s.besideKafkaVoter(true)
	s.raiseOwnLevel()
	s.settings.Enable = "true"
	version := s.draft.Version
	s.run(2 * time.Minute)
	if status := s.expectState(operations.BalancerOff, metadata.NeedsOwnFeatures); status.Plan.Total != 2 || s.draft.Version != version {
		t.Errorf("%d records: %+v", s.draft.Version-version, status)
	}
	if s.reassign("t", 0, false, 1); s.order(operations.BalanceOnce) != balancer.ErrLevel || s.draft.Version != version {
		t.Error("notes are written below the feature level")
	}
	s.settings.Enable = "auto"
	s.besideKafkaVoter(false)
	s.run(2 * time.Minute)
	s.expectState(operations.BalancerOff, "upgraded")
	s.expectReplicas("1:4")
	s.settings.Enable = "true"
	s.run(5 * time.Second)
	s.expectReplicas("1:2 2:2")
}

func TestBalanceOnce(t *testing.T) {
	s := newStage(t, 2)
	s.settings.Enable, s.settings.MaxMoves, s.slow[2] = "false", 1, true
	s.skewed("t", 8, 1)
	s.order(operations.BalanceOnce)
	s.run(5 * time.Second)
	s.order(operations.StopBalancing)
	s.slow[2] = false
	s.run(time.Minute)
	s.expectReplicas("1:7 2:1")
	s.order(operations.BalanceOnce)
	s.failOver()
	s.run(10 * time.Second)
	s.expectReplicas("1:4 2:4")
	s.up(3)
	s.run(2 * time.Minute)
	if s.expectReplicas("1:4 2:4"); s.expectState(operations.BalancerOff, "").Once {
		t.Error("the order is still in effect")
	}
	for _, err := range []*protocol.Error{s.order("other"), s.order(operations.Unpin), s.order(operations.BalanceOnce, "t")} {
		if err == nil || err.Code != protocol.InvalidRequest {
			t.Errorf("an invalid order gets %v", err)
		}
	}
}

func TestBalanceOnceWithOneBroker(t *testing.T) {
	s := newStage(t, 0)
	s.cfg.NodeID, s.cfg.Dedicated = 1, false
	s.Lead(2, s.draft)
	s.up(1)
	s.create("t", 2, 1)
	s.expectState(operations.BalancerBalanced, "")
	s.order(operations.BalanceOnce)
	s.run(5 * time.Second)
	if s.expectState(operations.BalancerBalanced, "").Once || s.metrics.Balancer.Status.Load() != nil {
		t.Error("the balancer is still running")
	}
}

// TestPartitionsAddedDuringMove: the extra replica of a move does not become the replication factor.
func TestPartitionsAddedDuringMove(t *testing.T) {
	s := newStage(t, 3)
	s.assigned("t", 1, 1, 2)
	s.reassign("t", 0, false, 1, 3)
	s.CreatePartitions(time.Minute, []NewPartitions{{Name: "t", Count: 2}}, false, nil, func([]PartitionsResult) {})
	s.drain()
	if topic, _ := s.draft.Topic("t"); len(topic.Partitions[1].Replicas) != 2 {
		t.Error(s.layout("t"))
	}
}

// TestRetentionMovesNothing: each partition grows by a segment and then loses one, at its own timings.
func TestRetentionMovesNothing(t *testing.T) {
	const segment = 1024 * mib
	s := newStage(t, 5)
	start := s.clock.Now()
	s.bytes = func(_ string, index int) int64 {
		period := int64(600 + 37*index)
		age := int64(s.clock.Now().Sub(start)/time.Second) + 211*int64(index)
		return segment + segment*(age%period)/period
	}
	s.create("t", 10, 3)
	s.run(30 * time.Minute)
	before := s.metrics.Balancer.Started.Load()
	if s.run(time.Hour); s.metrics.Balancer.Started.Load() > before {
		t.Errorf("%d moves at first, and %d later", before, s.metrics.Balancer.Started.Load()-before)
	}
}
