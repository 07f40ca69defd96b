package sim

import (
	"path"
	"slices"
	"strings"
	"testing"

	"kserver/cluster/metadata"
	"kserver/engine/vfs"
)

// TestDeletionIsJudged: the checks let a broker delete one of two copies of committed records, but not the only one.
func TestDeletionIsJudged(t *testing.T) {
	t.Parallel()
	for replicas, refused := range map[int]bool{1: true, 2: false} {
		r := simulate(Config{}, func(w *world) {
			s, name := plainShape(3), partition{bulkTopics[0], 0}
			s.Incidents = true
			w.begin(s)
			w.createTopic(newTopic(name.topic, 1, replicas))
			w.bulk = &bulkWriter{w.newAdmin()}
			w.bulk.pour(name, bulkBytes, 1, w.Now().Add(recoveryTime))
			known := w.checks.logNamed(name)
			w.await(recoveryTime, func() bool { return known.end() > 0 })
			m := w.machine(known.state.Leader)
			dir := m.partitionPath(name)
			w.must(watchedDisk{m.disk, m.running}.Rename(dir, dir+".0-delete"))
			w.checks.deleted()
		})
		if r.Deletions != 1 || refused != (r.Err != nil) || refused && !strings.Contains(r.Err.Error(), "no replica has") {
			t.Errorf("with %d replicas: %d deletions, %v", replicas, r.Deletions, r.Err)
		}
	}
}

// TestStrayIsExcused: a broker may keep a stray log for an unclean election only if that came after the log's last epoch, and
// the leader may lack the log's tail.
func TestStrayIsExcused(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		electedLater, uncommitted, torn, excused bool
	}{
		"uncommitted tail":       {electedLater: true, uncommitted: true, excused: true},
		"torn tail":              {electedLater: true, torn: true, excused: true},
		"only committed records": {electedLater: true},
		"older election":         {uncommitted: true},
	} {
		r := simulate(Config{}, func(w *world) {
			w.begin(plainShape(3))
			w.createTopic(newTopic(watched.topic, 1, 1))
			w.produce(watched, true)
			known := w.checks.logNamed(watched)
			w.runUntil("two records are committed", func() bool { return known.end() >= 2 })
			leader, epoch := w.leaderMachine(watched), known.state.LeaderEpoch
			segment := slices.Concat(known.batches...)
			if c.uncommitted {
				known.batches = known.batches[:1]
			}
			if c.torn {
				segment = segment[:len(segment)-1]
			}
			if c.electedLater {
				epoch++
			}
			disk, dir := w.brokersExcept(leader)[0].disk, path.Join(dataDir, watched.String()+".0-stray")
			id := leader.readFile(path.Join(leader.partitionPath(watched), "partition.metadata"))
			w.must(disk.MkdirAll(dir))
			w.must(vfs.ReplaceFileDurably(disk, dir, path.Join(dir, "partition.metadata"), id))
			w.must(vfs.ReplaceFileDurably(disk, dir, path.Join(dir, "00000000000000000000.log"), segment))

			topic, _ := w.checks.newest.Topic(watched.topic)
			delta := metadata.NewDelta(w.checks.newest)
			w.must(delta.Apply(w.checks.newest.Version+1, metadata.UncleanElectionRecord(metadata.PartitionID{TopicID: topic.ID}, epoch)))
			w.checks.newest = delta.Image()
			if found := w.leftovers(); (found == "") != c.excused {
				w.failf("the check finds %q", found)
			}
		})
		if counted := r.Excuses[strayUnproven.name] > 0; r.Err != nil || counted != c.excused {
			t.Errorf("%s: %v, with the excuses %v", name, r.Err, r.Excuses)
		}
	}
}
