package controller

import (
	"encoding/binary"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/evidence"
	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/internal/idset"
	"kserver/protocol"
)

// The ways in which a broker stops, and in which it returns.
const (
	stopsCleanly, crashes, isCut, isStarting = "stops cleanly", "crashes", "is cut off", "is starting"

	intact, slowly, afterFailedStart  = "intact", "slowly", "after a start that never registered"
	powerLoss, emptyDisk, lostJournal = "after a power loss", "with an empty disk", "without its journal"
	notedCopy, oldCopy, olderCopy     = "on a copy from its last note", "on a copy of its last run", "on a copy from an earlier shutdown"
)

// modelBroker is the length of a broker's log, the evidence on its disk, and what the controller has told it.
type modelBroker struct {
	stop                  string // "" while it runs
	epoch, end, published int64
	leaseEnd              time.Time
	unclean               bool // it has started without a clean shutdown, and has not been in sync since
	startedClean          bool
	undrained             bool  // it has missed a drain, and has not been in sync since
	yields                bool  // it reports a drawback
	handover              int64 // the id of its drain, or 0
	// note is on its disk, and its log ended at notedEnd then. ledAlone says that the partition has only lost it as its
	// leader since, and that it has kept those records.
	note     *metadata.SoleLeader
	notedEnd int64
	ledAlone bool
	// notedAt is the metadata offset of its last note, or 0, and notedIn its partition epoch. With a follower in the ISR, note is nil.
	notedAt int64
	notedIn int32
	// behind has the brokers that have been down since that note, by id.
	behind [5]bool
}

// provenNote returns the metadata offset of the note, if the log still reaches it.
func (n *modelBroker) provenNote() int64 {
	if n.end < n.notedEnd {
		return 0
	}
	return n.notedAt
}

// diskEvidence says whether a disk proves a clean shutdown in the last broker epoch, and whether it has tracked that epoch.
type diskEvidence struct{ clean, tracked bool }

// afterUnregisteredRun asks the real engine what is left of the evidence of each stop after a run that never registers.
func afterUnregisteredRun(t *testing.T) map[string]diskEvidence {
	run := func(disk *vfs.Mem, do func(*engine.LogManager)) {
		m, err := engine.OpenLogManager(engine.Config{FS: disk, Dirs: []string{"/data"}, Stepped: true})
		if err != nil {
			t.Fatal(err)
		}
		do(m)
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
	}
	disks, left := map[string]*vfs.Mem{stopsCleanly: vfs.NewMem()}, map[string]diskEvidence{}
	run(disks[stopsCleanly], func(m *engine.LogManager) {
		m.SetBrokerEpoch(5)
		m.Step()
		disks[crashes] = disks[stopsCleanly].Kill()
	})
	for stop, disk := range disks {
		run(disk, func(*engine.LogManager) {})
		run(disk, func(m *engine.LogManager) {
			left[stop] = diskEvidence{m.PreviousBrokerEpoch() == 5, m.TrackedBrokerEpoch() == 5}
		})
	}
	return left
}

// leaderSteps calls try for what a running leader can do under rules 1 and 2.
func (o *orders) leaderSteps(id int32, try func(name string, do func())) {
	n := &o.nodes[id]
	if n.end == o.committed {
		try("a write with acks=1", func() {
			if o.beat(id, metadata.BrokerReport{}); o.state.Leader == id {
				o.writeAlone(n)
			}
			o.blackout = noBlackout
		})
	}
	if o.faultsLeft > 0 && !n.yields {
		try("the leader gets a drawback", func() {
			o.faultsLeft, o.blackout, n.yields = o.faultsLeft-1, noBlackout, true
			o.beat(id, metadata.BrokerReport{})
		})
	}
}

func (o *orders) halt(id int32, how string) {
	o.faultsLeft--
	o.now = o.now.Add(time.Millisecond)
	if how != crashes {
		o.blackout = noBlackout
	}
	if how != stopsCleanly {
		o.send(id, metadata.BrokerReport{}, false)
		o.nodes[id].stop = how
		return
	}
	if o.state.Leader == metadata.NoLeader && o.kafka.lastLeader == id {
		o.acked = o.committed // it had failed, so rule 1 has given up its records with acks=1, and it leaves before the comparison
	}
	var report metadata.BrokerReport
	if o.state.Leader == id {
		for o.replicate(); !o.drains(o.asLeader()); { // the drain waits for a follower that has stopped
			o.expireSession()
		}
		report = o.afterDrain()
	}
	o.nodes[id].leaseEnd, o.nodes[id].stop = o.now, how
	o.send(id, report, true)
	o.Unreachable(id, o.nodes[id].epoch)
}

func (o *orders) lacksAcked(id int32) bool { return o.nodes[id].end < o.acked }

// replicate gives the running replicas the leader's log.
func (o *orders) replicate() {
	for _, id := range o.up() {
		o.nodes[id].end = o.nodes[o.state.Leader].end
	}
}

// afterDrain returns the report of a leader whose ISR has all its records.
func (o *orders) afterDrain() (report metadata.BrokerReport) {
	if r := o.asLeader(); o.drains(r) && r.ELRIsUndrained(false) {
		report.Undrained = []metadata.PartitionID{orderPartition}
		for _, id := range o.state.ELR {
			o.nodes[id].undrained = true
		}
	}
	return report
}

// refuse lets the controller and the running brokers find a broker's port closed.
func (o *orders) refuse(id int32) {
	o.blackout = min(o.blackout, inTurn)
	o.Unreachable(id, o.nodes[id].epoch)
	for _, other := range o.up() {
		o.send(other, metadata.BrokerReport{Contacts: []metadata.Contact{{Broker: id, Silence: -1, Refuses: true}}}, false)
	}
}

func (o *orders) resume(id int32) {
	if n := o.nodes[id]; n.stop == isCut && n.startedClean && !o.active(id) && o.kafka.lastLeader == id {
		o.acked = o.committed // rule 1 has given up its records with acks=1, and only a crash causes a comparison
	}
	o.nodes[id].stop = ""
	o.beat(id, metadata.BrokerReport{})
}

// returns lists the ways in which a broker can return.
func (o *orders) returns(n modelBroker) []string {
	if o.acksOne {
		return []string{intact, slowly}
	}
	ways := []string{intact, afterFailedStart, emptyDisk, lostJournal, oldCopy, olderCopy}
	if n.notedAt != 0 {
		ways = append(ways, notedCopy)
	}
	if o.caching && n.stop == crashes {
		ways = append(ways, powerLoss)
	}
	return ways
}

// restart registers a broker with the evidence on its disk, and reports its losses.
func (o *orders) restart(id int32, disk string) {
	n := &o.nodes[id]
	if b, _ := o.draft.Broker(id); o.faultsLeft > 0 || !slices.Contains([]string{intact, afterFailedStart}, disk) {
		o.blackout = noBlackout
	} else if b != nil && !o.evidence.Silent(b, o.now) {
		o.blackout = min(o.blackout, inTurn)
	}
	clean := n.stop == stopsCleanly && slices.Contains([]string{intact, slowly, afterFailedStart}, disk)
	req, extent, lost := o.readDisk(id, disk, clean)
	n.stop, n.leaseEnd, n.yields, n.handover = isStarting, o.now, false, 0
	n.startedClean = clean
	n.unclean, n.ledAlone = n.unclean || !clean && o.state != nil, n.ledAlone && n.note != nil && !lost
	n.epoch = o.call(req).(*kmsg.BrokerRegistrationResponse).BrokerEpoch
	if !clean {
		o.kafka.elr = idset.Without(o.kafka.elr, id)
	}
	if n.note != nil && n.end < n.notedEnd && o.draft.TrustsNote(o.state, id) {
		extent, lost, n.ledAlone = metadata.LostNewest, true, false
	}
	var report metadata.BrokerReport
	if lost || o.caching && req.PreviousBrokerEpoch < 0 {
		report.Losses = []metadata.Loss{{TopicID: orderPartition.TopicID, Extent: extent}}
	}
	if disk != slowly {
		n.stop = ""
		o.beat(id, report)
	}
}

// readDisk applies what has happened to a broker's disk. It returns the registration, and the loss that the broker knows of.
func (o *orders) readDisk(id int32, disk string, clean bool) (_ *kmsg.BrokerRegistrationRequest, extent metadata.LossExtent, lost bool) {
	n := &o.nodes[id]
	epoch, has := n.epoch, diskEvidence{clean, true}
	switch {
	case disk == afterFailedStart:
		has = o.unregistered[n.stop]
	case disk == emptyDisk:
		has.tracked, n.end, n.note, extent, lost = false, 0, nil, metadata.LostAll, true
		o.emptied++
	case disk == lostJournal:
		has.tracked, n.end, extent, lost = false, n.end-1, metadata.LostNewest, true
	case disk == olderCopy:
		has.clean, epoch, n.end, n.note = true, epoch-1, n.end-2, nil
	case disk == notedCopy:
		n.end = min(n.end, n.notedEnd)
	case disk == oldCopy:
		n.end, n.note = n.end-2, nil
	case disk == powerLoss:
		n.end--
	}
	if disk == emptyDisk || disk == olderCopy || disk == oldCopy {
		n.notedAt = 0
	}
	if n.end = max(0, n.end); (disk == oldCopy || disk == notedCopy) && n.stop == crashes && !o.caching {
		o.oldCopies++
	}
	req := &kmsg.BrokerRegistrationRequest{BrokerID: id, PreviousBrokerEpoch: -1, LogDirs: [][16]byte{{byte(id)}}, Features: ownFeatures()}
	binary.BigEndian.PutUint64(req.IncarnationID[:], uint64(o.draft.Version+1))
	if has.clean {
		req.PreviousBrokerEpoch = epoch
	}
	if has.tracked {
		req.UnknownTags.Set(protocol.TagTrackedEpoch, binary.BigEndian.AppendUint64(nil, uint64(epoch)))
	}
	if n.note != nil {
		metadata.EncodeSoleLeaders(&req.UnknownTags, []metadata.SoleLeader{*n.note})
	}
	return req, extent, lost
}

// passTime fences the stopped brokers and lets the others answer. A leader then expands the ISR, completes its drain,
// and commits a record.
func (o *orders) passTime() {
	if o.faultsLeft > 0 {
		o.blackout = noBlackout
	}
	for _, id := range o.replicas {
		if o.nodes[id].stop == isStarting {
			o.resume(id)
		}
	}
	for o.unnoticed() > 0 {
		o.expireSession()
	}
	o.now = o.now.Add(evidence.StartGrace)
	o.answerAll() // ends the grace
	if o.answerAll(); o.lost {
		return
	}
	p, running := o.state, o.up()
	if p.Leader == metadata.NoLeader {
		o.checkWait()
		return
	}
	leader := &o.nodes[p.Leader]
	o.replicate()
	o.reviewISR()
	o.updateNotes()
	if o.commit() != (len(running) >= o.minISR) {
		o.fail("the leader cannot commit, or does so with too few replicas")
	}
	if leader.yields {
		o.completeDrain(p.Leader)
	}
	if len(running) == len(o.replicas) {
		o.oldCopies, o.emptied = 0, 0
	}
}

// updateNotes lets the leader of an under-replicated partition write its note. Outdated notes stay, as on an old copy.
func (o *orders) updateNotes() {
	p := o.state
	if leader := &o.nodes[p.Leader]; len(p.ISR) < len(p.Replicas) && (leader.notedAt == 0 || leader.notedIn != p.PartitionEpoch) {
		leader.note, leader.notedAt, leader.notedIn, leader.notedEnd = nil, o.draft.Version, p.PartitionEpoch, leader.end
		if leader.ledAlone = len(p.ISR) == 1; leader.ledAlone {
			leader.note = &metadata.SoleLeader{PartitionID: orderPartition, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch}
		}
		for _, id := range o.replicas {
			leader.behind[id] = !o.runs(id)
		}
	}
}

// provenBehind reports whether one of some brokers can prove that the broker id is behind it.
func (o *orders) provenBehind(id int32, some []int32) bool {
	return slices.ContainsFunc(some, func(by int32) bool { return o.nodes[by].behind[id] && o.nodes[by].provenNote() != 0 })
}

// completeDrain reports the drain of a leader whose followers have caught up.
func (o *orders) completeDrain(id int32) {
	for range 2 { // the first may have timed out
		if o.beat(id, metadata.BrokerReport{}); o.nodes[id].handover != 0 {
			report := o.afterDrain()
			report.Drained = []int64{o.nodes[id].handover}
			o.beat(id, report)
		}
	}
	if o.state.Leader == id && slices.ContainsFunc(o.up(), func(other int32) bool { return !o.nodes[other].yields }) {
		o.fail("a drained leader is not replaced")
	}
}

// beat lets a broker apply the metadata and send a heartbeat. It returns the questions in the response.
func (o *orders) beat(id int32, report metadata.BrokerReport) []metadata.LogEnd {
	o.nodes[id].published = o.draft.Version
	for i := range o.nodes {
		o.nodes[i].behind[id] = false
	}
	return metadata.DecodeLogEnds(&o.send(id, report, false).UnknownTags, protocol.TagLogEnds)
}

// send sends a heartbeat with the metadata offset of the last one, and takes the lease.
func (o *orders) send(id int32, report metadata.BrokerReport, shutdown bool) *kmsg.BrokerHeartbeatResponse {
	n := &o.nodes[id]
	req := &kmsg.BrokerHeartbeatRequest{BrokerID: id, BrokerEpoch: n.epoch, CurrentMetadataOffset: n.published, WantShutdown: shutdown}
	if n.yields {
		report.Logins.Outages = []string{"the directory of users is down"}
	}
	report.Encode(&req.UnknownTags)
	resp := o.call(req).(*kmsg.BrokerHeartbeatResponse)
	if resp.ErrorCode != 0 || resp.IsFenced {
		o.t.Fatalf("%v: broker %d gets %+v", o.history, id, resp)
	}
	lease, _ := metadata.DecodeLease(&resp.UnknownTags)
	if lease.Duration > 0 && !shutdown {
		n.leaseEnd, n.handover = o.now.Add(lease.Duration), 0
	}
	for _, h := range lease.Handovers {
		n.handover = h.ID
	}
	return resp
}

func (o *orders) answerAll() {
	for _, id := range o.up() {
		if ends := o.beat(id, metadata.BrokerReport{}); len(ends) > 0 {
			ends[0].Offset, ends[0].NotedAt = o.nodes[id].end, o.nodes[id].provenNote()
			o.beat(id, metadata.BrokerReport{LogEnds: ends})
		}
	}
}
