package controller

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/evidence"
	"kserver/cluster/metadata"
	"kserver/internal/idset"
	"kserver/internal/testkit/heaptest"
	"kserver/internal/testkit/sweep"
)

// TestEveryOrderOfFaults takes a partition through every order of up to three faults and their returns. A fault is a
// voluntary handover, or a way to stop combined with a way to return. Between any two steps, the controller may notice a stop,
// the controller may change, the leader may acknowledge a record by itself, and time may pass, in which followers catch up
// and a record is committed.
//
// The controller is real and gets real requests, and so is the leader's replication state (every_order_leader_test.go).
// every_order_brokers_test.go models the rest of the brokers, and every_order_checks_test.go says what must hold.
// compare_logs_test.go in package cluster has real brokers.
func TestEveryOrderOfFaults(t *testing.T) {
	t.Parallel()
	for _, setup := range []orderSetup{
		{factor: 2, minISR: 1}, {factor: 2, minISR: 2}, {factor: 3, minISR: 1}, {factor: 3, minISR: 2}, {factor: 3, minISR: 3},
		{factor: 2, minISR: 1, caching: true}, {factor: 2, minISR: 2, caching: true},
		{factor: 3, minISR: 1, caching: true}, {factor: 3, minISR: 2, caching: true}, {factor: 3, minISR: 3, caching: true},
		{factor: 2, minISR: 1, acksOne: true}, {factor: 2, minISR: 2, acksOne: true}, {factor: 3, minISR: 2, acksOne: true},
		{factor: 2, minISR: 1, noELR: true}, {factor: 3, minISR: 2, noELR: true},
	} {
		t.Run(fmt.Sprintf("%+v", setup), func(t *testing.T) {
			t.Parallel()
			o := newOrders(t, setup)
			if o.faultsLeft = sweep.Pick(2, 3); heaptest.Race { // it has only one goroutine
				o.faultsLeft = 1
			}
			o.explore()
			t.Logf("%d states; waits where Kafka would not: %v", len(o.seen), o.exceptions)
		})
	}
}

type orderSetup struct {
	factor, minISR int
	caching, noELR bool
	// acksOne adds writes with acks=1, handovers and slow starts. All disks then return intact.
	acksOne bool
}

var (
	trio           = []int32{2, 3, 4}
	orderPartition = metadata.PartitionID{TopicID: metadata.UUID{9}}
)

// orderModel is what the controller cannot see.
type orderModel struct {
	now   time.Time
	nodes [5]modelBroker // by id
	// committed is the end of the records with acks=all, and acked that of all records that are not lost yet.
	committed, acked               int64
	faultsLeft, oldCopies, emptied int
	blackout                       blackout
	state                          *metadata.Partition // as last checked
	kafka                          kafkaRule
	lost                           bool // committed records are lost, which ends the history
	history                        []string
}

// blackout says whether nothing has happened but the crashes of all brokers, and then returns without a loss.
type blackout int8

const (
	noBlackout blackout = iota
	inTurn              // the controller has acted while some still ran, or seemed to
	atOnce
)

type orders struct {
	*stepped
	orderSetup
	orderModel
	t            *testing.T
	replicas     []int32
	unregistered map[string]diskEvidence // see afterUnregisteredRun
	seen         map[orderKey]bool
	failed       map[string]bool
	exceptions   map[string]int
}

// Now and AfterFunc make orders a clock that can go back. No timer fires.
func (o *orders) Now() time.Time                                { return o.now }
func (o *orders) AfterFunc(time.Duration, func()) (stop func()) { return func() {} }

func newOrders(t *testing.T, setup orderSetup) *orders {
	o := &orders{
		orderSetup: setup, t: t, replicas: trio[:setup.factor], unregistered: afterUnregisteredRun(t),
		seen: map[orderKey]bool{}, failed: map[string]bool{}, exceptions: map[string]int{},
	}
	o.now, o.committed, o.acked = time.Unix(1_000_000, 0), 10, 10
	cfg := testConfig()
	cfg.Clock, cfg.SessionTimeout = o, 1200*time.Millisecond
	cfg.MinISR = func(*metadata.MetadataImage, *metadata.Topic) int { return setup.minISR }
	var features []metadata.Record
	if !setup.noELR {
		features = append(features, &metadata.FeatureLevelRecord{Name: metadata.EligibleReplicasFeature, Level: 1})
	}
	o.stepped = newStepped(t, cfg, features...)
	for _, id := range o.replicas {
		o.nodes[id].end = o.committed
		o.restart(id, intact)
	}
	o.awake.Stop()
	o.state = &metadata.Partition{Leader: 2, Replicas: o.replicas, ISR: o.replicas}
	o.write("create the topic", &metadata.TopicRecord{Name: "t", ID: orderPartition.TopicID},
		&metadata.PartitionRecord{TopicID: orderPartition.TopicID, Partition: *o.state})
	o.settle()
	if o.kafka.lastLeader = 2; !setup.caching && !setup.noELR {
		o.blackout = atOnce
	}
	return o
}

// explore searches breadth first, so that a failure shows a shortest history.
func (o *orders) explore() {
	for queue := []func(){o.save()}; len(queue) > 0; queue = queue[1:] {
		queue[0]()
		o.steps(func(name string, do func()) {
			o.history = append(slices.Clip(o.history), name)
			do()
			o.settle()
			if key := o.key(); !o.lost && !o.seen[key] {
				o.seen[key] = true
				o.checkPlanning()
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
	if !slices.ContainsFunc(o.state.ISR, o.runs) {
		try("the controller changes", o.changeController)
	}
	if o.unnoticed() > 0 {
		try("a session expires", o.expireSession)
	}
	if leader := o.state.Leader; o.acksOne && leader != metadata.NoLeader && o.runs(leader) {
		o.leaderSteps(leader, try)
	}
	for _, id := range o.replicas {
		n, name := o.nodes[id], string('0'+id)+" "
		if n.stop == crashes && o.active(id) {
			try(name+"refuses connections", func() { o.refuse(id) })
		}
		switch {
		case n.stop == "" && o.faultsLeft > 0:
			for _, how := range []string{stopsCleanly, crashes, isCut} {
				try(name+how, func() { o.halt(id, how) })
			}
		case n.stop == isCut || n.stop == isStarting:
			try(name+"sends heartbeats", func() { o.resume(id) })
		case n.stop != "":
			for _, disk := range o.returns(n) {
				try(name+"returns "+disk, func() { o.restart(id, disk) })
			}
		}
	}
}

func (o *orders) changeController() {
	if len(idset.Without(o.state.LastKnownELR, o.state.ELR...)) > 0 || o.blackout == inTurn && len(o.state.ELR) == 0 {
		o.blackout = noBlackout // the witness of a departure is not in the metadata
	}
	if o.nodes[o.kafka.lastLeader].stop == isStarting { // to the new controller it is down, until its first heartbeat
		o.acked = o.committed
	}
	o.Lead(1, o.draft)
	o.awake.Stop()
}

// unnoticed counts the brokers that have stopped, but are not fenced.
func (o *orders) unnoticed() int {
	return len(idset.Select(idset.Without(o.replicas, o.up()...), o.active))
}

// expireSession lets time pass until the controller fences a broker.
func (o *orders) expireSession() {
	if len(o.up()) > 0 && o.faultsLeft > 0 {
		o.blackout = min(o.blackout, inTurn)
	}
	for before := o.unnoticed(); o.unnoticed() == before; o.settle() {
		o.now = o.now.Add(max(0, o.evidence.NextExpiry(o.draft)))
		for _, id := range o.up() {
			o.send(id, metadata.BrokerReport{}, false)
		}
		o.Post(o.fenceExpired)
	}
}

// settle commits all proposals, and checks each state that they take the partition through.
func (o *orders) settle() {
	o.decide(nil)
	for _, b := range o.batches {
		decoded, err := metadata.DecodeBatch(b)
		if err != nil {
			o.t.Fatal(err)
		}
		for _, r := range decoded.Records {
			if change, ok := r.(*metadata.PartitionChangeRecord); ok {
				o.checkChange(change)
			}
		}
	}
	_, o.state = o.draft.Partition(orderPartition)
	o.batches = nil
}

func (o *orders) runs(id int32) bool { return o.nodes[id].stop == "" }
func (o *orders) up() []int32        { return idset.Select(o.replicas, o.runs) }

func (o *orders) call(req kmsg.Request) (resp kmsg.Response) {
	o.Serve(req, func(r kmsg.Response) { resp = r })
	o.settle()
	return resp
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
	return func() { o.orderModel, o.draft, o.evidence = model, draft, saved.Clone() }
}

// orderKey is a state without its epochs, offsets, times and broker ids. Histories that reach the same key continue alike,
// except in which of two equal replicas leads, or is fenced first.
type orderKey struct {
	faultsLeft, oldCopies, emptied int
	blackout                       blackout
	nodes                          [3]int64
}

func (o *orders) key() orderKey {
	p := o.state
	k := orderKey{faultsLeft: o.faultsLeft, oldCopies: min(o.oldCopies, 2), emptied: min(o.emptied, o.minISR), blackout: o.blackout}
	for i, id := range o.replicas {
		n, replica := o.nodes[id], metadata.ReplicaID{PartitionID: orderPartition, Broker: id}
		b, _ := o.draft.Broker(id)
		_, answered := o.evidence.Answer(evidence.Question{PartitionID: orderPartition, LeaderEpoch: p.LeaderEpoch}, b)
		k.nodes[i] = min(o.committed-n.end, 3) + 1
		for _, fact := range []bool{
			n.stop == stopsCleanly, n.stop == crashes, n.stop == isCut, n.stop == isStarting, b.Active(), o.acksOne && o.lacksAcked(id),
			b.InDoubt() && p.Leader == metadata.NoLeader && o.runs(id), n.undrained, p.Leader == id, slices.Contains(p.ISR, id),
			slices.Contains(p.ISR, id) && o.evidence.Silent(b, o.now), slices.Contains(p.ELR, id), slices.Contains(p.LastKnownELR, id),
			answered, o.evidence.IsWitness(replica) && slices.Contains(p.LastKnownELR, id), o.evidence.LeftUnseen(replica, p),
			n.unclean && o.kafka.lastLeader == id, n.yields, n.handover != 0, n.ledAlone, n.note != nil, n.note != nil && n.note.IsLast(p),
			o.kafka.lastLeader == id, slices.Contains(o.kafka.elr, id), n.provenNote() != 0, o.provenBehind(id, o.replicas),
		} {
			if k.nodes[i] *= 2; fact {
				k.nodes[i]++
			}
		}
	}
	slices.Sort(k.nodes[:])
	return k
}
