package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/protocol"
	"kserver/protocol/operations"
	"kserver/protocol/recordbatch"
)

const (
	journeyGroup = "a"
	// journeyRecords is more than the application of a journey can read.
	journeyRecords = 5000
	// lastSeconds is the records that an instance reads in six seconds. It reads one for each heartbeat.
	lastSeconds = int64(6 * time.Second / heartbeatPause)
)

// journey is an application that moves from the source, goes back, and moves again, while its link forwards.
type journey struct {
	secondSite
	// crashAt is the step with which fault begins.
	crashAt string
	fault   func(*journey)
	// next is the first record that no instance has read, and repeated counts the records that were read again.
	next, repeated int64
}

func (j *journey) step(name string) {
	j.target.note("journey: %s", name)
	if name == j.crashAt {
		j.crashAt = ""
		j.fault(j)
	}
}

// instance is a member of the application's group. It reads the first partition of topicName, and commits each record.
type instance struct {
	*client
	j     *journey
	epoch int32
	owned []kmsg.ConsumerGroupHeartbeatRequestTopic
	// position is -1 while it reads nothing. committed means that its coordinator has confirmed the position.
	position       int64
	committed      bool
	stopping, gone bool
}

func (j *journey) startOn(w *world) *instance {
	in := &instance{client: w.newAdmin().client, j: j, position: -1}
	in.heartbeat()
	return in
}

// ask goes on with the next heartbeat unless use takes over.
func (in *instance) ask(req kmsg.Request, use func(kmsg.Response) (code int16, tookOver bool)) {
	in.askCoordinator(coordinator.KeyGroup, journeyGroup, func() kmsg.Request { return req }, func(r kmsg.Response) {
		code, tookOver := int16(protocol.RequestTimedOut), false
		if r != nil {
			code, tookOver = use(r)
		}
		if code != 0 {
			in.lose(coordinator.KeyGroup, journeyGroup)
		}
		if !tookOver {
			in.w.AfterFunc(heartbeatPause, in.heartbeat)
		}
	})
}

func (in *instance) heartbeat() {
	req := rollingHeartbeat(journeyGroup, in.epoch).(*kmsg.ConsumerGroupHeartbeatRequest)
	req.Topics = append(req.Topics, in.owned...)
	if in.stopping && (in.position < 0 || in.committed) {
		req.MemberEpoch, in.position = -1, -1
	}
	in.ask(req, func(r kmsg.Response) (int16, bool) {
		resp := r.(*kmsg.ConsumerGroupHeartbeatResponse)
		switch code := protocol.ErrorCode(resp.ErrorCode); {
		case req.MemberEpoch < 0:
			in.gone = code == protocol.None || code == protocol.UnknownMemberID
			return resp.ErrorCode, in.gone
		case code == protocol.FencedMemberEpoch || code == protocol.UnknownMemberID:
			in.epoch, in.owned, in.position = 0, nil, -1
		case code == protocol.None:
			in.take(resp)
		}
		if resp.ErrorCode != 0 || len(in.owned) == 0 {
			return resp.ErrorCode, false
		}
		if in.position < 0 {
			in.fetchPosition()
		} else {
			in.readAndCommit()
		}
		return 0, true
	})
}

func (in *instance) take(resp *kmsg.ConsumerGroupHeartbeatResponse) {
	in.epoch = resp.MemberEpoch
	if resp.Assignment == nil {
		return
	}
	in.owned = nil
	for _, t := range resp.Assignment.Topics {
		in.owned = append(in.owned, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.TopicID, Partitions: t.Partitions})
	}
	if len(in.owned) == 0 {
		in.position = -1
	}
}

func (in *instance) fetchPosition() {
	topics := []kmsg.OffsetFetchRequestTopic{{Topic: topicName, Partitions: []int32{0}}}
	in.ask(&kmsg.OffsetFetchRequest{Version: 7, Group: journeyGroup, Topics: topics}, func(r kmsg.Response) (int16, bool) {
		resp := r.(*kmsg.OffsetFetchResponse)
		if resp.ErrorCode == 0 {
			in.position, in.committed = resp.Topics[0].Partitions[0].Offset, true
			if in.position < 0 || in.position > in.j.next {
				in.w.failf("an instance begins at offset %d, and skips the records from %d", in.position, in.j.next)
			}
		}
		return resp.ErrorCode, false
	})
}

func (in *instance) readAndCommit() {
	if j := in.j; !in.stopping {
		if in.position < j.next {
			j.repeated++
		}
		in.position++
		in.committed, j.next = false, max(j.next, in.position)
	}
	req := commitRequest(journeyGroup, in.position).(*kmsg.OffsetCommitRequest)
	req.Version, req.MemberID, req.Generation = 9, rollingMember, in.epoch
	in.ask(req, func(r kmsg.Response) (int16, bool) {
		code := r.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
		in.committed = code == 0
		return code, false
	})
}

// reads waits until the instance has read for some time.
func (in *instance) reads(d time.Duration) {
	in.w.expect("an instance gets no partition", func() string { return unless(in.position >= 0) })
	enough := in.position + int64(d/heartbeatPause)
	in.w.expect("an instance does not go on", func() string { return unless(in.position >= enough) })
}

// waits fails if the instance gets a partition within some time.
func (in *instance) waits(d time.Duration) {
	if in.w.await(d, func() bool { return len(in.owned) > 0 }) {
		in.w.failf("an instance reads here, while its group has a member at the source")
	}
}

func (in *instance) stop() {
	in.stopping = true
	in.w.expect("an instance does not stop", func() string { return unless(in.gone) })
}

// expectRepeats fails if more records than that were read again since the last call.
func (j *journey) expectRepeats(most int64) {
	if j.repeated > most {
		j.target.failf("the group has read %d records again, expected at most %d", j.repeated, most)
	}
	j.repeated = 0
}

// reset is an operator's order to read records again.
func (j *journey) reset(w *world, offset int64) {
	w.expect("the offset is not reset", func() string {
		r, _ := w.call(w.groupLog(journeyGroup).state.Leader, clientPort, commitRequest(journeyGroup, offset)).(*kmsg.OffsetCommitResponse)
		return unless(r != nil && r.Topics[0].Partitions[0].ErrorCode == 0)
	})
	j.next = offset
}

// expectAtSource waits until the source has the offset that the group has here.
func (j *journey) expectAtSource() {
	j.source.expect("the offset is not copied back", func() string {
		if got := j.source.offsetOf(journeyGroup); got != j.next {
			return fmt.Sprintf("it is %d instead of %d: %s", got, j.next, j.notCopied())
		}
		return ""
	})
}

// atWrite takes a step at the very event at which a cluster commits the group's next record.
func (j *journey) atWrite(w *world, name string, wanted func(kmsg.OffsetCommitValue) bool) {
	log := w.groupLog(journeyGroup)
	from, found := log.end(), false
	w.run(recoveryTime, func() bool {
		if from == log.end() {
			return found
		}
		at, _ := log.find(from)
		from = log.end()
		for _, b := range log.batches[at:] {
			for r := range b.Records(0) {
				var key kmsg.OffsetCommitKey
				var value kmsg.OffsetCommitValue
				found = found || (key.ReadFrom(r.Key) == nil && value.ReadFrom(r.Value) == nil && wanted(value))
			}
		}
		return found
	})
	if !found {
		w.failf("the step %q does not come", name)
	}
	j.step(name)
}

func hasOffer(value kmsg.OffsetCommitValue) bool {
	_, found := protocol.Tag(&value.UnknownTags, protocol.TagSourceOffset)
	return found
}

// setOut starts the application at the source, and returns when the link has a copy of its offset.
func (j *journey) setOut() *instance {
	b := recordbatch.NewBuilder(recordbatch.BuilderConfig{PartitionLeaderEpoch: -1})
	for range journeyRecords {
		b.Append(j.source.Now().UnixMilli(), nil, nil)
	}
	batch, err := b.Build()
	if err != nil {
		j.source.failf("%w", err)
	}
	j.source.call(j.source.checks.logNamed(j.read).state.Leader, clientPort, produceRequest(j.read, batch, nil))
	j.next = 1
	j.follows(journeyGroup, j.next, promptly)
	there := j.startOn(j.source)
	there.reads(5 * time.Second)
	return there
}

// move is a rolling restart from the source.
func (j *journey) move(there *instance, waits, moves string) *instance {
	here := j.startOn(j.target)
	j.step(waits)
	here.waits(10 * time.Second)
	there.stop()
	j.step(moves)
	here.reads(5 * time.Second)
	j.expectRepeats(0)
	return here
}

func (j *journey) travel() {
	here := j.move(j.setOut(), "waits", "moves")
	j.atWrite(j.target, "offer stored", hasOffer)
	j.atWrite(j.source, "offer arrived", func(kmsg.OffsetCommitValue) bool { return true })
	here.reads(5 * time.Second)
	here.stop()
	j.step("stops here")
	j.expectAtSource()

	there := j.startOn(j.source)
	j.step("goes back")
	there.reads(15 * time.Second)
	there.stop()
	j.expectRepeats(0)

	j.reset(j.source, 7)
	j.step("reset there")
	here = j.startOn(j.target)
	j.step("moves again")
	here.reads(5 * time.Second)
	here.stop()
	j.expectRepeats(0)

	j.reset(j.target, 3)
	j.step("reset here")
	j.expectAtSource()
	here = j.startOn(j.target)
	here.reads(5 * time.Second)
	j.expectRepeats(0)

	// A rolling restart towards the source. How long both sides read depends on the fault.
	most := lastSeconds
	if j.crashAt == "both sides" {
		most = int64(recoveryTime / heartbeatPause)
	}
	there = j.startOn(j.source)
	j.step("both sides")
	j.target.expect("the instance here goes on reading", func() string { return unless(len(here.owned) == 0) })
	there.reads(5 * time.Second)
	j.expectRepeats(most)
	here.waits(5 * time.Second)
	here.stop()

	here = j.move(there, "waits again", "third move")
	j.step("promotion")
	j.target.expect("the promotion is refused", func() string {
		if accepted, outcome := j.alter(operations.AlterLink{Action: operations.LinkPromote}); !accepted {
			return outcome
		}
		return ""
	})
	j.target.expect("the promotion does not complete", j.unpromoted)
	here.reads(5 * time.Second)
	atSource := j.source.offsetOf(journeyGroup)
	here.reads(5 * time.Second)
	j.expectRepeats(0)
	if j.source.offsetOf(journeyGroup) != atSource {
		j.source.failf("an offset in a promoted topic is copied to the source")
	}
	if j.crashAt != "" {
		j.source.failf("the journey has no step %q", j.crashAt)
	}
}

func newJourney() *journey {
	j := &journey{}
	j.prepare = func(_, _ *shape) { j.settings.Forward = []string{topicName} }
	return j
}

func TestGroupGoesBack(t *testing.T) {
	t.Parallel()
	j := newJourney()
	j.run(t, j.travel)
}

// The link is paused while the group is back, so only the stored offsets can tell where it has committed last.
func TestGroupGoesBackUnseen(t *testing.T) {
	t.Parallel()
	for name, resetTo := range map[string]int64{"it reads on": 0, "it is reset": 2} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			j := newJourney()
			j.run(t, func() { j.goBackUnseen(resetTo) })
		})
	}
}

// resetUnseen is the story of planted.MirrorIgnoresReturn.
func resetUnseen(w *world) {
	j := newJourney()
	j.tell(w, func() { j.goBackUnseen(2) })
}

func (j *journey) goBackUnseen(resetTo int64) {
	j.move(j.setOut(), "waits", "moves").stop()
	j.expectAtSource()
	j.alter(operations.AlterLink{Action: operations.LinkPause})
	there := j.startOn(j.source)
	there.reads(5 * time.Second)
	there.stop()
	if resetTo > 0 {
		j.reset(j.source, resetTo)
	}
	for _, m := range j.target.withRole(brokerRole) {
		j.restart(m, 0)
	}
	j.resume()
	j.startOn(j.target).reads(5 * time.Second)
	j.expectRepeats(0)
}

// Kafka deletes the offsets of a group a week after its last member has left, also if they are committed again and again.
func TestOffsetsThatTheSourceLosesAreCopiedAgain(t *testing.T) {
	t.Parallel()
	j := newJourney()
	j.run(t, func() {
		j.move(j.setOut(), "waits", "moves").stop()
		j.expectAtSource()
		j.deleteGroup(journeyGroup)
		j.expectAtSource()
	})
}

// A trial with the id of a real group has read records that the group has not.
func TestOffsetsOfATrialStayHere(t *testing.T) {
	t.Parallel()
	var j journey
	j.run(t, func() {
		j.follows(journeyGroup, 2, promptly)
		j.reset(j.target, 9)
		j.target.run(promptly, nil)
		if got := j.source.offsetOf(journeyGroup); got != 2 {
			j.source.failf("a link that does not forward has set the source's offset to %d", got)
		}
		j.settings.Forward = []string{topicName}
		j.alter(operations.AlterLink{Action: operations.LinkAlter, Settings: &j.settings})
		j.keeps(journeyGroup, 9, promptly)
		if got := j.source.offsetOf(journeyGroup); got != 2 {
			j.source.failf("the source has got the trial's offset %d", got)
		}
		j.follows(journeyGroup, 3, 2*promptly)
	})
}

// A group that commits nothing causes no write on either cluster.
func TestAnIdleGroupIsNotCopiedBack(t *testing.T) {
	t.Parallel()
	j := newJourney()
	j.run(t, func() {
		j.move(j.setOut(), "waits", "moves").stop()
		j.expectAtSource()
		j.target.run(promptly, nil)
		here, there := j.target.groupLog(journeyGroup), j.source.groupLog(journeyGroup)
		written := here.end() + there.end()
		j.target.run(20*time.Second, nil)
		if more := here.end() + there.end() - written; more > 0 {
			j.target.failf("an unchanged offset is written %d times", more)
		}
	})
}
