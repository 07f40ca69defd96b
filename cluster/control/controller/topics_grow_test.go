package controller

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
	"kserver/cluster/control/elect"
	"kserver/cluster/metadata"
	"kserver/internal/clock"
	"kserver/protocol"
)

// growing is a controller in virtual time, and an internal topic whose six partitions are on broker 1.
type growing struct {
	*stepped
	t    *testing.T
	now  *clock.Manual
	keys configs.InternalTopic
	// minISR is the brokers' default, and factor the replication factor that the next broker declares.
	minISR, factor int
}

var offsetsTopic, transactionTopic = configs.InternalTopics[0], configs.InternalTopics[1]

func newGrowing(t *testing.T, keys configs.InternalTopic, minISR int) *growing {
	g := &growing{t: t, now: clock.NewManual(time.Unix(1_000_000, 0)), keys: keys, minISR: minISR, factor: 3}
	cfg := testConfig()
	cfg.Clock, cfg.Dedicated = g.now, true
	topic := &metadata.Topic{Name: keys.Name, ID: metadata.UUID{9}}
	if keys.MinISRKey != "" {
		topic.Configs = map[string]string{minISRKey: "1"}
	}
	for range 6 {
		topic.Partitions = append(topic.Partitions, new(placed(1, []int32{1}, []int32{1})))
	}
	g.stepped = newStepped(t, cfg, appendTopic([]metadata.Record{g.broker(1, "a")}, topic)...)
	return g
}

func (g *growing) broker(id int32, rack string) *metadata.RegisterBrokerRecord {
	return &metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: id, Rack: &rack, Features: []metadata.FeatureRange{
		metadata.Declare(g.keys.FactorKey, g.factor), metadata.Declare(g.keys.MinISRKey, 2), metadata.Declare(minISRKey, g.minISR),
	}}}
}

func (g *growing) apply(records ...metadata.Record) {
	g.start(&operation{plan: func(*elect.Plan) []metadata.Record { return records }, done: func(error) {}})
	g.decide(nil)
}

func (g *growing) topic() *metadata.Topic {
	t, _ := g.draft.Topic(g.keys.Name)
	return t
}

// expect lets a new controller take over and run, then checks the first partition and the topic's
// min.insync.replicas override.
func (g *growing) expect(replicas, isr int, minISR string) {
	g.t.Helper()
	g.decide(nil)
	image, epoch := g.draft, g.epoch
	g.Follow()
	g.Lead(epoch+1, image)
	for range 4 {
		g.now.Advance(growthDelay)
		g.Serve(&kmsg.BrokerHeartbeatRequest{BrokerID: 1}, func(kmsg.Response) {})
		g.decide(nil)
		for i, p := range g.topic().Partitions {
			if len(p.ISR) < min(g.settings.StrictestMinISR(g.draft, g.topic()), len(p.Replicas)) {
				g.t.Fatalf("partition %d takes no writes: %+v", i, p)
			}
		}
	}
	p := g.topic().Partitions[0]
	if got := g.topic().Configs[minISRKey]; len(p.Replicas) != replicas || len(p.ISR) != isr || got != minISR {
		g.t.Fatalf("replicas %v, ISR %v, min.insync.replicas %q; want %d, %d, %q", p.Replicas, p.ISR, got, replicas, isr, minISR)
	}
}

// catchUp puts all replicas into the ISR.
func (g *growing) catchUp() {
	for i, p := range g.topic().Partitions {
		change, _, err := g.newPlan().AlterISR(g.topic(), int32(i), p.Replicas, slices.Repeat([]int64{-1}, len(p.Replicas)), 0)
		if err != nil {
			g.t.Fatal(err)
		}
		if change != nil {
			g.apply(change)
		}
	}
}

func (g *growing) reassign(replicas []int32) {
	r := Reassignment{Topic: g.keys.Name}
	for i := range g.topic().Partitions {
		r.Partitions = append(r.Partitions, PartitionReassignment{int32(i), replicas})
	}
	g.AlterReassignments(time.Hour, []Reassignment{r}, func(Outcomes) {})
}

func TestInternalTopicGrows(t *testing.T) {
	for _, test := range []struct {
		keys                 configs.InternalTopic
		minISR               int
		first, second, final string // the topic's min.insync.replicas during each growth, and after them
	}{
		{offsetsTopic, 1, "", "", ""},
		{offsetsTopic, 2, "1", "", ""},
		{offsetsTopic, 3, "1", "2", ""},
		{transactionTopic, 1, "1", "2", "2"},
	} {
		t.Run(fmt.Sprint(test.keys.Name, test.minISR), func(t *testing.T) {
			g := newGrowing(t, test.keys, test.minISR)
			g.apply(g.broker(2, "b"))
			g.expect(2, 1, test.first)
			g.catchUp()
			g.expect(2, 2, test.final)
			g.apply(g.broker(3, "a"), g.broker(4, "b"), g.broker(5, "c"))
			g.expect(3, 2, test.second)
			g.catchUp()
			g.expect(3, 3, test.final)
			preferred := map[int32]int{}
			for _, p := range g.topic().Partitions {
				if preferred[p.Replicas[0]]++; !slices.Contains(p.Replicas, 5) || preferred[p.Replicas[0]] > 2 {
					t.Errorf("replicas %v, preferred leaders %v", p.Replicas, preferred)
				}
			}
		})
	}
}

func TestGrowthObeysBrokers(t *testing.T) {
	g := newGrowing(t, offsetsTopic, 1)
	g.factor = 2
	g.apply(g.broker(2, "b"), g.broker(3, "c"))
	g.expect(2, 1, "")
}

func TestGrowthObeysOperator(t *testing.T) {
	g := newGrowing(t, transactionTopic, 1)
	g.apply(g.broker(2, "b"), g.broker(3, "c"))
	g.reassign([]int32{2})
	g.expect(2, 1, "1") // the reassignment is left unchanged
	g.catchUp()
	g.expect(3, 1, "1")
	g.reassign(nil)
	g.expect(1, 1, "1") // a cancelled growth does not begin again
	g.reassign([]int32{1, 2, 3})
	g.catchUp()
	g.expect(3, 3, "2")

	g.reassign([]int32{1, 2})
	g.expect(2, 2, "2") // a drained broker stays empty
	g.AlterConfigs(time.Hour, []ConfigAlteration{{
		Resource: metadata.ConfigResource{Type: metadata.ResourceTopic, Name: g.keys.Name},
		Changes:  []ConfigChange{{Name: minISRKey, Value: "1"}},
	}}, false, func([]*protocol.Error) {})
	g.UnregisterBroker(time.Hour, 3, func(*protocol.Error) {})
	g.apply(g.broker(3, "c"))
	g.expect(3, 2, "1")
	g.catchUp()
	g.expect(3, 3, "1")
}

// newGrowingDefault has an ordinary topic that was created with the given factor while there was one broker.
func newGrowingDefault(t *testing.T, factor int16, minISR int) *growing {
	g := &growing{t: t, now: clock.NewManual(time.Unix(1_000_000, 0)), keys: configs.InternalTopic{Name: "orders"}, minISR: minISR}
	cfg := testConfig()
	cfg.Clock, cfg.Dedicated, cfg.ReplicationFactor, cfg.FitFactor = g.now, true, 3, true
	cfg.MinISR = func(*metadata.MetadataImage, *metadata.Topic) int { return 0 }
	g.stepped = newStepped(t, cfg, g.broker(1, "a"))
	g.CreateTopics(time.Hour, []CreatableTopic{{Name: "orders", NumPartitions: 2, ReplicationFactor: factor}}, false, nil,
		func([]TopicResult) {})
	g.expect(1, 1, "")
	return g
}

func TestDefaultFactorGrows(t *testing.T) {
	for minISR, lowered := range map[int]string{0: "", 1: "", 2: "1"} {
		g := newGrowingDefault(t, -1, minISR)
		g.apply(g.broker(2, "b"))
		g.expect(2, 1, lowered)
		g.catchUp()
		g.expect(2, 2, "")
		g.apply(g.broker(3, "c"), g.broker(4, "c"))
		g.expect(3, 2, "")
		g.catchUp()
		g.expect(3, 3, "")
		if notes := g.draft.TopicNotes(g.topic()).Names(); len(notes) > 0 || !g.grown {
			t.Errorf("the grown topic has the notes %v, and the search has ended: %t", notes, g.grown)
		}
	}
}

func TestChosenFactorDoesNotGrow(t *testing.T) {
	g := newGrowingDefault(t, 1, 0)
	g.apply(g.broker(2, "b"), g.broker(3, "c"))
	g.expect(1, 1, "")

	g = newGrowingDefault(t, -1, 0)
	g.reassign([]int32{1}) // where it is
	g.apply(g.broker(2, "b"))
	g.expect(1, 1, "")

	for _, chosen := range [][]int32{nil, {1}} { // a cancellation, and fewer replicas
		g = newGrowingDefault(t, -1, 0)
		g.apply(g.broker(2, "b"))
		g.expect(2, 1, "")
		g.reassign(chosen)
		g.apply(g.broker(3, "c"))
		g.expect(1, 1, "")
	}
}

// An ELR stops the leader's commits, so a controller without a setting must not form one where the brokers are told to commit alone.
func TestControllerFollowsTheBrokersMinISR(t *testing.T) {
	for declared, wantELR := range map[int]int{0: 1, 1: 0, 2: 1} {
		g := newGrowingDefault(t, -1, declared)
		g.apply(g.broker(2, "b"), g.broker(3, "c"), &metadata.FeatureLevelRecord{Name: metadata.EligibleReplicasFeature, Level: 1})
		g.expect(3, 1, map[int]string{2: "1"}[declared])
		g.catchUp()
		g.expect(3, 3, "")
		leader := g.topic().Partitions[0].Leader
		for _, isr := range [][]int32{{leader, leader%3 + 1}, {leader}} {
			change, _, err := g.newPlan().AlterISR(g.topic(), 0, isr, slices.Repeat([]int64{-1}, len(isr)), 0)
			if err != nil {
				t.Fatal(err)
			}
			g.apply(change)
		}
		if p := g.topic().Partitions[0]; len(p.ELR) != wantELR {
			t.Errorf("the brokers declare %d: %+v", declared, p)
		}
	}
}
