package sim

import (
	"strings"
	"testing"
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
