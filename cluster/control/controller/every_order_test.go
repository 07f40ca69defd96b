package controller

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/elect"
	"kserver/cluster/control/evidence"
	"kserver/cluster/metadata"
	"kserver/internal/idset"
	"kserver/internal/testkit/sweep"
	"kserver/protocol"
)

// TestEveryOrderOfFaults takes a partition with three replicas through every order of up to three faults and their returns.
// A fault is a way to stop, combined with the state of the disk at the return. Between any two steps, the controller may
// notice a stop, the controller may change, and time may pass, in which followers catch up and a record is written.
//
// The controller is real and gets real requests. A broker is modelled by the length of its log, and by the evidence that
// its disk would have; compare_logs_test.go in package cluster has real ones.
func TestEveryOrderOfFaults(t *testing.T) {
	t.Parallel()
	faults := sweep.Pick(2, 3)
	for _, setup := range []orderSetup{
		{minISR: 1}, {minISR: 2}, {minISR: 3}, {minISR: 1, caching: true}, {minISR: 2, caching: true}, {minISR: 3, caching: true},
		{minISR: 2, noELR: true},
	} {
		t.Run(fmt.Sprintf("%+v", setup), func(t *testing.T) {
			t.Parallel()
			o := newOrders(t, setup)
			o.faultsLeft = faults
			o.explore()
			t.Logf("%d states", len(o.seen))
		})
	}
}

type orderSetup struct {
	minISR         int
	caching, noELR bool
}

// The ways in which a broker stops, and the states of its disk when it returns.
const (
	stopsCleanly, crashes, isCut = "stops cleanly", "crashes", "is cut off"

	intact, powerLoss, emptyDisk, lostJournal = "intact", "after a power loss", "with an empty disk", "without its journal"
	oldCopy, olderCopy                        = "on a copy of its last run", "on a copy from an earlier shutdown"
)

var trio = []int32{2, 3, 4}

type modelBroker struct {
	stop       string // "" while it runs
	epoch, end int64
}

// orderModel is what the controller cannot see.
type orderModel struct {
	nodes                          [5]modelBroker // by id
	committed                      int64
	faultsLeft, oldCopies, emptied int
	blackout                       bool // nothing has happened but crashes, and after the third, returns without a loss
	history                        []string
}

type orders struct {
	*stepped
	orderSetup
	orderModel
	t      *testing.T
	seen   map[orderKey]bool
	failed map[string]bool
}

func newOrders(t *testing.T, setup orderSetup) *orders {
	cfg := testConfig()
	cfg.MinISR = func(*metadata.MetadataImage, *metadata.Topic) int { return setup.minISR }
	var features []metadata.Record
	if !setup.noELR {
		features = append(features, &metadata.FeatureLevelRecord{Name: metadata.EligibleReplicasFeature, Level: 1})
	}
	o := &orders{stepped: newStepped(t, cfg, features...), orderSetup: setup, t: t, seen: map[orderKey]bool{}, failed: map[string]bool{}}
	for _, id := range trio {
		o.nodes[id].end = 10
		o.restart(id, intact)
	}
	o.Post(func() {
		o.start(&operation{done: func(error) {}, plan: func(*elect.Plan) []metadata.Record {
			return []metadata.Record{
				&metadata.TopicRecord{Name: "t", ID: metadata.UUID{9}},
				&metadata.PartitionRecord{TopicID: metadata.UUID{9}, Partition: metadata.Partition{Leader: 2, Replicas: trio, ISR: trio}},
			}
		}})
	})
	o.decide(nil)
	o.committed, o.blackout = 10, !setup.caching && !setup.noELR && setup.minISR > 1
	return o
}

// explore searches breadth first, so that a failure shows a shortest history.
func (o *orders) explore() {
	for queue := []func(){o.save()}; len(queue) > 0; queue = queue[1:] {
		queue[0]()
		o.steps(func(name string, do func()) {
			o.history = append(slices.Clip(o.history), name)
			do()
			o.decide(nil)
			if key := o.key(); o.checkLeader() && !o.seen[key] {
				o.seen[key] = true
				queue = append(queue, o.save())
			}
			queue[0]()
		})
		queue[0] = nil
	}
}

// steps calls try for everything that can happen next.
func (o *orders) steps(try func(name string, do func())) {
	try("time passes", o.passTime)
	if o.partition().Leader == metadata.NoLeader {
		try("the controller changes", func() {
			o.blackout = o.blackout && len(o.partition().LastKnownELR) == len(idset.Select(o.partition().LastKnownELR, func(id int32) bool {
				return slices.Contains(o.partition().ELR, id)
			})) // that witness is not in the metadata
			o.Lead(1, o.draft)
			o.Post(o.reconcileInherited)
		})
	}
	for _, id := range trio {
		n, name := o.nodes[id], string('0'+id)+" "
		if n.stop != "" && o.active(id) {
			try(name+"is fenced", func() { o.Unreachable(id, n.epoch) })
		}
		switch {
		case n.stop == "" && o.faultsLeft > 0:
			for _, how := range []string{stopsCleanly, crashes, isCut} {
				try(name+how, func() { o.halt(id, how) })
			}
		case n.stop == isCut:
			try(name+"is reachable", func() { o.nodes[id].stop = ""; o.beat(id, metadata.BrokerReport{}) })
		case n.stop != "":
			for _, disk := range []string{intact, powerLoss, emptyDisk, lostJournal, oldCopy, olderCopy} {
				try(name+"returns "+disk, func() { o.restart(id, disk) })
			}
		}
	}
}

func (o *orders) halt(id int32, how string) {
	o.nodes[id].stop, o.blackout = how, o.blackout && how == crashes
	if o.faultsLeft--; how == stopsCleanly {
		o.call(&kmsg.BrokerHeartbeatRequest{BrokerID: id, BrokerEpoch: o.nodes[id].epoch, WantShutdown: true})
		o.Unreachable(id, o.nodes[id].epoch)
	}
}

// restart registers a broker with the evidence on its disk, and reports its losses.
func (o *orders) restart(id int32, disk string) {
	n := &o.nodes[id]
	o.blackout = o.blackout && o.faultsLeft == 0 && (disk == intact || disk == powerLoss)
	marker, tracked, lost := int64(-1), n.epoch, int64(0)
	var report metadata.BrokerReport
	reports := func(e metadata.LossExtent) { report.Losses = []metadata.Loss{{TopicID: metadata.UUID{9}, Extent: e}} }
	switch {
	case disk == emptyDisk:
		tracked, lost = -1, n.end
		o.emptied++
		reports(metadata.LostAll)
	case disk == lostJournal:
		tracked, lost = -1, 1
		reports(metadata.LostNewest)
	case disk == olderCopy:
		marker, tracked, lost = n.epoch-1, n.epoch-1, 2
	case disk == oldCopy:
		if lost = 2; n.stop == crashes && !o.caching {
			o.oldCopies++
		}
	case n.stop == stopsCleanly:
		marker = n.epoch
	case disk == powerLoss && o.caching:
		lost = 1
	}
	req := &kmsg.BrokerRegistrationRequest{BrokerID: id, PreviousBrokerEpoch: marker, LogDirs: [][16]byte{{byte(id)}}}
	binary.BigEndian.PutUint64(req.IncarnationID[:], uint64(o.draft.Version+1))
	answers := metadata.DeclareLogEnds()
	req.Features = append(ownFeatures(), kmsg.BrokerRegistrationRequestFeature{Name: answers.Name, MaxSupportedVersion: answers.Max})
	req.UnknownTags.Set(protocol.TagTrackedEpoch, binary.BigEndian.AppendUint64(nil, uint64(tracked)))
	*n = modelBroker{epoch: o.call(req).(*kmsg.BrokerRegistrationResponse).BrokerEpoch, end: max(0, n.end-lost)}
	b, _ := o.draft.Broker(id)
	if tornTail := disk == powerLoss && !b.InDoubt(); report.Losses == nil && marker < 0 && (o.caching || tornTail) {
		reports(metadata.LostPerhaps)
	}
	o.beat(id, report)
}

// passTime fences the stopped brokers and lets the others answer. A leader then expands the ISR and commits a record.
func (o *orders) passTime() {
	o.blackout = o.blackout && o.faultsLeft == 0
	running := o.up()
	for _, id := range idset.Without(trio, running...) {
		o.Unreachable(id, o.nodes[id].epoch)
	}
	o.answerAll()
	p := o.partition()
	if p.Leader == metadata.NoLeader {
		o.checkWait()
		return
	}
	if !o.checkLeader() {
		return
	}
	o.call(&kmsg.AlterPartitionRequest{BrokerID: p.Leader, BrokerEpoch: o.nodes[p.Leader].epoch, Topics: []kmsg.AlterPartitionRequestTopic{{
		TopicID:    metadata.UUID{9},
		Partitions: []kmsg.AlterPartitionRequestTopicPartition{{LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch, NewISR: running}},
	}}})
	if p = o.partition(); len(running) >= o.minISR {
		if o.committed++; len(p.ISR) < len(running) || len(p.ELR) > 0 {
			o.fail("the leader cannot commit")
		}
	}
	for _, id := range running {
		o.nodes[id].end = o.committed
	}
	if len(running) == len(trio) {
		o.oldCopies, o.emptied = 0, 0
	}
}

// checkLeader checks safety. It returns false if records are lost, which ends the history.
func (o *orders) checkLeader() bool {
	leader := o.partition().Leader
	if leader == metadata.NoLeader || o.nodes[leader].end >= o.committed {
		return true
	}
	switch end := o.nodes[leader].end; {
	case end < o.longestOf(o.up()):
		o.fail("the leader lacks committed records that a running replica has")
	case end < o.longestOf(trio) && o.oldCopies < 2: // two old copies after crashes look exactly like a power failure
		o.fail("the leader lacks committed records that a stopped replica has")
	}
	return false
}

// checkWait checks liveness: the partition has a reason to be without a leader, and an unclean election ends that.
func (o *orders) checkWait() {
	running := o.up()
	switch {
	case len(running) == 0:
		return
	case len(running) == len(trio) && o.emptied < o.minISR:
		o.fail("no leader, although all replicas run")
	case len(running) == 2 && o.blackout:
		o.fail("no leader, although two complete replicas are back after a power failure")
	}
	defer o.save()()
	o.ElectLeaders(time.Minute, ElectUnclean, nil, func(Outcomes) {})
	o.answerAll()
	if leader := o.partition().Leader; leader == metadata.NoLeader || o.nodes[leader].end < o.longestOf(running) {
		o.fail("an unclean election does not take the longest log")
	}
}

// fail reports the first history with each problem.
func (o *orders) fail(problem string) {
	if !o.failed[problem] {
		o.failed[problem] = true
		o.t.Errorf("%s: %s\n%+v", problem, strings.Join(o.history, ", "), *o.partition())
	}
}

func (o *orders) call(req kmsg.Request) (resp kmsg.Response) {
	o.Serve(req, func(r kmsg.Response) { resp = r })
	o.decide(nil)
	return resp
}

// beat sends a heartbeat, and returns the questions in the response.
func (o *orders) beat(id int32, report metadata.BrokerReport) []metadata.LogEnd {
	req := &kmsg.BrokerHeartbeatRequest{BrokerID: id, BrokerEpoch: o.nodes[id].epoch, CurrentMetadataOffset: o.draft.Version}
	report.Encode(&req.UnknownTags)
	resp := o.call(req).(*kmsg.BrokerHeartbeatResponse)
	if resp.ErrorCode != 0 || resp.IsFenced {
		o.t.Fatalf("%v: broker %d gets %+v", o.history, id, resp)
	}
	return metadata.DecodeLogEnds(&resp.UnknownTags, protocol.TagLogEnds)
}

func (o *orders) answerAll() {
	for _, id := range o.up() {
		if ends := o.beat(id, metadata.BrokerReport{}); len(ends) > 0 {
			ends[0].Offset = o.nodes[id].end
			o.beat(id, metadata.BrokerReport{LogEnds: ends})
		}
	}
}

func (o *orders) partition() *metadata.Partition {
	topic, _ := o.draft.Topic("t")
	return topic.Partitions[0]
}

func (o *orders) up() []int32 {
	return idset.Select(trio, func(id int32) bool { return o.nodes[id].stop == "" })
}

func (o *orders) active(id int32) bool {
	b, _ := o.draft.Broker(id)
	return b.Active()
}

func (o *orders) longestOf(ids []int32) (end int64) {
	for _, id := range ids {
		end = max(end, o.nodes[id].end)
	}
	return end
}

// save returns a function that brings the model and the controller back to their present state.
func (o *orders) save() (restore func()) {
	model, draft, saved := o.orderModel, o.draft, o.evidence.Clone()
	return func() { o.orderModel, o.draft, o.evidence, o.batches = model, draft, saved.Clone(), nil }
}

// orderKey is a state without its epochs, offsets and broker ids. Histories that reach the same key continue alike,
// except in which of two equal replicas leads.
type orderKey struct {
	faultsLeft, oldCopies, emptied int
	blackout                       bool
	nodes                          [3]int64
}

func (o *orders) key() orderKey {
	p, partition := o.partition(), metadata.PartitionID{TopicID: metadata.UUID{9}}
	k := orderKey{faultsLeft: o.faultsLeft, oldCopies: min(o.oldCopies, 2), emptied: min(o.emptied, o.minISR), blackout: o.blackout}
	for i, id := range trio {
		n := o.nodes[id]
		_, answered := o.evidence.Answer(evidence.Question{PartitionID: partition, LeaderEpoch: p.LeaderEpoch}, &metadata.Broker{ID: id, Epoch: n.epoch})
		replica := metadata.ReplicaID{PartitionID: partition, Broker: id}
		k.nodes[i] = min(o.committed-n.end, 3)
		for _, fact := range []bool{
			n.stop == stopsCleanly, n.stop == crashes, n.stop == isCut, o.active(id),
			p.Leader == id, slices.Contains(p.ISR, id), slices.Contains(p.ELR, id), slices.Contains(p.LastKnownELR, id),
			answered,
			o.evidence.IsWitness(replica) && slices.Contains(p.LastKnownELR, id),
			o.evidence.LeftUnseen(replica, p),
		} {
			if k.nodes[i] *= 2; fact {
				k.nodes[i]++
			}
		}
	}
	slices.Sort(k.nodes[:])
	return k
}
