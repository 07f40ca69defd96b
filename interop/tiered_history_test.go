package interop

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kserver/interop/broker"
)

var historySettings = map[string]string{
	"remote.log.backup.interval.ms": "1500", "remote.log.upload.max.delay.ms": "1500",
	"log.retention.check.interval.ms": "200", "log.initial.task.delay.ms": "100", "log.cleaner.backoff.ms": "200",
	"offsets.topic.num.partitions": "2", "transaction.state.log.num.partitions": "2",
	"broker.session.timeout.ms": "3000", "broker.heartbeat.interval.ms": "300",
}

// TestTieredHistory keeps recovery points of three nodes under load, while records are compacted, deleted and merged, and nodes are
// killed. It restores each listed point beside the topics, and three of them as a cluster. A ledger of the clients judges each restore.
// On a slow machine the brokers thin out the points meanwhile, and the test follows those that stay.
func TestTieredHistory(t *testing.T) {
	owner := newRestoreUser(t)
	maps.Copy(owner.settings, historySettings)
	h := &historyRun{restoreUser: *owner, ledger: &historyLedger{}, listed: map[int64]time.Time{}}
	h.start()
	h.load()
	points := h.list().Points
	t.Logf("%d points of %d steps", len(points), len(h.ledger.steps))
	h.run("", "restore verify")
	for i, point := range points {
		if h.stillListed(point) {
			h.checkCopies(point, fmt.Sprint("-", i))
		}
	}

	scratch := &historyRun{restoreUser: *h.as("reader"), ledger: h.ledger, listed: h.listed}
	scratch.restoreCluster(points[:len(points)*3/4+1], " --rehearse")
	scratch.killAll()
	h.wantPoints(points, nil)

	h.lose()
	first := h.ledger
	kept := h.restoreCluster(points[:len(points)/2+1], "")
	stop := h.ledger.write(t, addresses(h.nodes))
	h.trim(historyPartition{historyEvents, 0})
	h.awaitPoint()
	stop()
	h.checkCopies(h.awaitPoint(), "-continued")
	h.wantPoints(points[:kept], points[kept:])
	h.run("", "restore verify")

	h.lose()
	h.ledger = first
	h.restoreCluster(points[:1], "")
	h.awaitPoint()
	h.wantPoints(points[:1], points[1:])
	h.run("", "restore verify")
}

// historyRun is a cluster of TestTieredHistory.
type historyRun struct {
	restoreUser
	admin  *kadm.Client
	ledger *historyLedger
	// listed has the time at which the test first saw each point, by the point's time in Unix nanoseconds. A point's time precedes its
	// rounds, so its moment lies between the two.
	listed map[int64]time.Time
}

func (h *historyRun) start() {
	h.nodes = startCluster(h.t, 3, h.settings)
	retryEOF(h.nodes...)
	h.admin = kadm.NewClient(newKgoAt(h.t, addresses(h.nodes)))
}

func (h *historyRun) killAll() {
	if err := broker.KillAll(h.nodes); err != nil {
		h.t.Fatal(err)
	}
}

func (h *historyRun) lose() {
	h.killAll()
	h.skipWatch()
}

// load fills the bucket. At first points expire at once, so that segments are merged. Then none expires until the test ends.
func (h *historyRun) load() {
	h.run("", "config set broker default remote.log.backup.retention.ms=1")
	create := fmt.Sprintf("topic create -p %d ", historyPartitions)
	for _, topic := range []string{historyOrders, historyEvents} {
		h.run("", create+topic+" -c remote.storage.enable=true -c local.retention.ms=1 -c segment.ms=5000")
	}
	h.run("", create+historyTable+" -c cleanup.policy=compact -c max.compaction.lag.ms=1000 -c min.cleanable.dirty.ratio=0.01 "+
		"-c delete.retention.ms=1000")
	stop := h.ledger.write(h.t, addresses(h.nodes))
	h.await("the first records", func() error { return h.movedPast(h.admin.ListCommittedOffsets, historySpine, 0) })
	h.awaitPoint()
	h.restartLeader(historySpine)
	h.awaitMerges()

	h.run("", "config set broker default remote.log.backup.retention.ms=3600000")
	h.awaitPoint()
	h.awaitPoint()
	h.trim(historyPartition{historyOrders, 1})
	h.trim(historyPartition{historyEvents, 0})
	h.restartLeader(historyPartition{historyOrders, 1}) // its successor must keep the deleted segments too
	h.awaitPoint()
	h.awaitCompaction()
	shortened := h.shortenRetention()
	h.awaitPoint()
	h.restartLeader(historyPartition{historyTable, 0})
	h.trim(historyPartition{historyOrders, 1})
	h.awaitPoint()
	stop()
	h.awaitPoint()
	for p := range int32(historyPartitions) { // the brokers choose how much the retention deletes
		p := historyPartition{historyEvents, p}
		h.ledger.trims = append(h.ledger.trims, historyTrim{historyPartition: p, sent: shortened, atMost: h.offset(h.admin.ListStartOffsets, p)})
	}
}

// await is eventually for a condition that starts processes. It gives up if the writer has failed.
func (h *historyRun) await(what string, ok func() error) {
	h.t.Helper()
	eventually(h.t, what, func() error {
		err := ok()
		if err != nil && h.t.Failed() {
			h.t.FailNow()
		} else if err != nil {
			time.Sleep(commandPollInterval)
		}
		return err
	})
}

func (h *historyRun) list() restoreReport {
	report := parseRestoreReport(h.t, h.run("", "restore list -o json"))
	for _, point := range report.Points {
		if key := point.Taken.UnixNano(); h.listed[key].IsZero() {
			h.listed[key] = time.Now()
		}
	}
	return report
}

// awaitPoint returns a point that was taken after the call.
func (h *historyRun) awaitPoint() (point listedPoint) {
	now := time.Now()
	h.await("a recovery point", func() error {
		report := h.list()
		if !report.RecoveryPoint.After(now) {
			return fmt.Errorf("the newest is that of %v", report.RecoveryPoint)
		}
		point = report.Points[len(report.Points)-1]
		return nil
	})
	return point
}

// stillListed reports whether the bucket has a point. Only thinning may have removed it.
func (h *historyRun) stillListed(point listedPoint) bool {
	h.t.Helper()
	return slices.ContainsFunc(h.wantPoints([]listedPoint{point}, nil), point.is)
}

// wantPoints checks which points the bucket lists, and returns them.
func (h *historyRun) wantPoints(kept, givenUp []listedPoint) (listed []listedPoint) {
	h.t.Helper()
	listed = h.list().Points
	for _, point := range kept {
		if !slices.ContainsFunc(listed, point.is) && !thinnedOut(point, listed, time.Now()) {
			h.t.Errorf("the point of %v is no longer listed", point.Taken)
		}
	}
	for _, point := range givenUp {
		if slices.ContainsFunc(listed, point.is) {
			h.t.Errorf("the point of %v is still listed", point.Taken)
		}
	}
	return listed
}

// thinnedOut reports whether thinning explains that a point is not listed: after five minutes, the first point of each minute is enough.
func thinnedOut(point listedPoint, listed []listedPoint, now time.Time) bool {
	replaces := func(other listedPoint) bool {
		return other.Taken.Before(point.Taken) && other.Taken.Truncate(time.Minute).Equal(point.Taken.Truncate(time.Minute))
	}
	return now.Sub(point.Taken) >= 5*time.Minute && slices.ContainsFunc(listed, replaces)
}

func TestThinnedOut(t *testing.T) {
	at := func(seconds int64) listedPoint { return listedPoint{Taken: time.Unix(seconds, 0)} }
	for name, c := range map[string]struct {
		listed []listedPoint
		now    int64
		want   bool
	}{
		"an earlier point of its minute is listed": {[]listedPoint{at(61)}, 400, true},
		"it is too young":                          {[]listedPoint{at(61)}, 380, false},
		"it was the first of its minute":           {[]listedPoint{at(59), at(91)}, 400, false},
		"all points are lost":                      {nil, 400, false},
	} {
		if got := thinnedOut(at(90), c.listed, time.Unix(c.now, 0)); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

// offsetLister is a method of kadm.Client.
type offsetLister func(context.Context, ...string) (kadm.ListedOffsets, error)

func (h *historyRun) offset(list offsetLister, p historyPartition) (offset int64) {
	eventually(h.t, fmt.Sprint("an offset of ", p), func() error {
		offsets, err := list(h.t.Context(), p.topic)
		o, found := offsets.Lookup(p.topic, p.index)
		if offset = o.Offset; err == nil && !found {
			return errors.New("the partition is unknown")
		}
		return errors.Join(err, o.Err)
	})
	return offset
}

func (h *historyRun) movedPast(list offsetLister, p historyPartition, offset int64) error {
	if got := h.offset(list, p); got <= offset {
		return fmt.Errorf("%v is at %d, want more than %d", p, got, offset)
	}
	return nil
}

// restartLeader kills the leader of a partition, and starts it again when the partition has another.
func (h *historyRun) restartLeader(p historyPartition) {
	victim := killLeader(h.t, h.admin, h.nodes, p.topic, fmt.Sprintf("%s/%d/", p.topic, p.index))
	if err := victim.Run(testContext(h.t)); err != nil {
		h.t.Fatal(err)
	}
	h.run("", "cluster health --wait --timeout 3m")
}

// trim deletes the first half of a partition's records.
func (h *historyRun) trim(p historyPartition) {
	start, end := h.offset(h.admin.ListStartOffsets, p), h.offset(h.admin.ListCommittedOffsets, p)
	trim := historyTrim{historyPartition: p, sent: time.Now(), atLeast: (start + end) / 2, atMost: (start + end) / 2}
	var before kadm.Offsets
	before.AddOffset(p.topic, p.index, trim.atLeast, -1)
	eventually(h.t, "the deletion of records", func() error {
		deleted, err := h.admin.DeleteRecords(h.t.Context(), before)
		return errors.Join(err, deleted.Error())
	})
	trim.acked = time.Now()
	h.ledger.trims = append(h.ledger.trims, trim)
}

// shortenRetention lets the retention delete records of each partition of historyEvents, and returns when that began.
func (h *historyRun) shortenRetention() time.Time {
	starts := map[historyPartition]int64{}
	for i := range int32(historyPartitions) {
		p := historyPartition{historyEvents, i}
		starts[p] = h.offset(h.admin.ListStartOffsets, p)
	}
	began := time.Now()
	h.run("", "config set topic "+historyEvents+" retention.ms=3000")
	for p, start := range starts {
		h.await("the retention", func() error { return h.movedPast(h.admin.ListStartOffsets, p, start) })
	}
	h.run("", "config set topic "+historyEvents+" retention.ms=-1")
	return began
}

// awaitCompaction waits until the cleaner has removed all the records that historyTable has now. The oldest points still need them.
func (h *historyRun) awaitCompaction() {
	p := historyPartition{historyTable, 0}
	end := h.offset(h.admin.ListEndOffsets, p)
	h.await("the compaction", func() error {
		if records := h.consume(p.topic, "")[p]; len(records) == 0 || records[0].offset < end {
			return fmt.Errorf("%v has %d records", p, len(records))
		}
		return nil
	})
}

// mergeWatch notices a merge in a partition that deletes no records: an offset at which a segment began is no longer such an offset.
type mergeWatch map[string]bool

var segmentBase = regexp.MustCompile(`\b(\d+)-[\w-]+\.log\b`)

// merged takes a listing of the partition's objects.
func (w mergeWatch) merged(listing string) bool {
	bases := map[string]bool{}
	for _, match := range segmentBase.FindAllStringSubmatch(listing, -1) {
		bases[match[1]], w[match[1]] = true, true
	}
	return len(bases) < len(w)
}

// awaitMerges waits for a merge in each tiered partition.
func (h *historyRun) awaitMerges() {
	report, watches := h.list(), map[string]mergeWatch{}
	for _, topic := range []string{historyOrders, historyEvents} {
		for p := range historyPartitions {
			watches[fmt.Sprintf("topics/%s/%d/", report.idOf(h.t, topic), p)] = mergeWatch{}
		}
	}
	h.await("the merges", func() error {
		maps.DeleteFunc(watches, func(prefix string, w mergeWatch) bool { return w.merged(string(h.mc("ls", prefix, nil))) })
		if len(watches) > 0 {
			return fmt.Errorf("these segments were never merged: %v", watches)
		}
		return nil
	})
}

// consume returns the committed records of the topic with the name topic+suffix.
func (h *historyRun) consume(topic, suffix string) map[historyPartition][]historyRecord {
	records := map[historyPartition][]historyRecord{}
	for line := range strings.FieldsSeq(h.run("", "consume "+topic+suffix+` --exit-at-end --format %p,%o,%k,%s\n`)) {
		fields := strings.Split(line, ",")
		index, indexErr := strconv.ParseInt(fields[0], 10, 32)
		offset, offsetErr := strconv.ParseInt(fields[1], 10, 64)
		if err := errors.Join(indexErr, offsetErr); err != nil {
			h.t.Fatal(err)
		}
		p := historyPartition{topic, int32(index)}
		records[p] = append(records[p], historyRecord{offset, fields[2], fields[3]})
	}
	return records
}

// read adds the restored topic with the name topic+suffix to a state. No transaction may stay open in it.
func (h *historyRun) read(state historyState, topic, suffix string) {
	for i := range int32(historyPartitions) {
		p := historyPartition{topic + suffix, i}
		eventually(h.t, "the end of all transactions", func() error {
			return h.movedPast(h.admin.ListCommittedOffsets, p, h.offset(h.admin.ListEndOffsets, p)-1)
		})
		state.starts[historyPartition{topic, i}] = h.offset(h.admin.ListStartOffsets, p)
	}
	maps.Copy(state.records, h.consume(topic, suffix))
}

func newHistoryState() historyState {
	return historyState{starts: map[historyPartition]int64{}, records: map[historyPartition][]historyRecord{}}
}

// check compares a restored point with the ledger and with its listing, and returns the number of its steps.
func (h *historyRun) check(point listedPoint, state historyState, how string) int {
	n := h.ledger.check(h.t, state, point.Taken, h.listed[point.Taken.UnixNano()])
	for _, topic := range point.Topics {
		for i, start := range topic.Starts {
			p := historyPartition{topic.Name, int32(i)}
			if got, restored := state.starts[p]; restored && got != start {
				h.t.Errorf("%v starts at %d, but is listed with %d", p, got, start)
			}
		}
	}
	h.t.Logf("%s%s has %d steps, from %v", how, point.at(), n, state.starts)
	if h.t.Failed() {
		h.t.FailNow()
	}
	return n
}

// checkCopies restores all topics of a point under names with a suffix.
func (h *historyRun) checkCopies(point listedPoint, suffix string) {
	state := newHistoryState()
	var tiered []listedTopic
	for _, topic := range point.Topics {
		if !slices.Contains(historyTopics, topic.Name) {
			continue
		}
		if slices.Equal(topic.Starts, topic.Ends) { // the retention has left nothing to copy
			for i, start := range topic.Starts {
				state.starts[historyPartition{topic.Name, int32(i)}] = start
			}
			continue
		}
		h.run("", "restore topic "+topic.Name+" --as "+topic.Name+suffix+point.at())
		h.read(state, topic.Name, suffix)
		if topic.Name != historyTable {
			tiered = append(tiered, topic)
		}
		h.run("", "topic delete "+topic.Name+suffix)
	}
	offsets := h.run("", "restore offsets "+historyGroup+point.at())
	if !h.stillListed(point) { // --at may have selected an earlier one
		h.t.Logf("the point of %v was thinned out while it was copied", point.Taken)
		return
	}
	for _, topic := range tiered {
		h.dropDeleted(state, topic.Name, topic.Starts)
	}
	if _, err := fmt.Sscanf(offsets, historyOrders+",0,%d\n", &state.offset); err != nil {
		h.t.Fatalf("%v in %q", err, offsets)
	}
	h.check(point, state, "the copy")
}

// dropDeleted checks that the copy of a tiered topic has the records that were deleted before its point, and then leaves them out.
func (h *historyRun) dropDeleted(state historyState, topic string, starts []int64) {
	written := stateAfter(h.ledger.steps).records
	for i, start := range starts {
		p := historyPartition{topic, int32(i)}
		if state.starts[p] != 0 {
			h.t.Errorf("the copy of %v starts at %d, without the deleted records", p, state.starts[p])
		}
		state.starts[p] = start
		state.records[p] = slices.DeleteFunc(state.records[p], func(r historyRecord) bool {
			if r.offset < start && !slices.Contains(written[p], r) {
				h.t.Errorf("the copy of %v has %v, which was not committed", p, r)
			}
			return r.offset < start
		})
	}
}

// restoreCluster restores the last of points into a new cluster, and continues the ledger from there. If that point has been thinned out,
// an earlier one takes its place. It returns the number of points up to the restored one.
func (h *historyRun) restoreCluster(points []listedPoint, flags string) (kept int) {
	h.start()
	wanted := points[len(points)-1]
	report := parseRestoreReport(h.t, h.run("", "restore cluster -o json"+wanted.at()+flags))
	point := listedPoint{Taken: report.RecoveryPoint}
	kept = slices.IndexFunc(points, point.is) + 1
	if kept == 0 || !point.is(wanted) && !thinnedOut(wanted, []listedPoint{point}, time.Now()) {
		h.t.Fatalf("the cluster has returned to %v, want %v", point.Taken, wanted.Taken)
	}
	state := newHistoryState()
	for _, topic := range historyTopics {
		h.read(state, topic, "")
	}
	offsets, err := h.admin.FetchOffsets(testContext(h.t), historyGroup)
	if err := errors.Join(err, offsets.Error()); err != nil {
		h.t.Fatal(err)
	}
	state.offset = offsets[historySpine.topic][historySpine.index].At
	h.ledger = h.ledger.continuedFrom(h.check(points[kept-1], state, "the cluster"+flags), state)
	return kept
}
