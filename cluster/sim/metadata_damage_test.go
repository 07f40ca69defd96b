package sim

import (
	"bytes"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"kserver/engine/vfs"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

const metadataLogName = protocol.ClusterMetadataTopic + "-0"

// metadataFiles returns the paths of the files with a suffix in the directories whose names begin with prefix.
func (m *machine) metadataFiles(prefix, suffix string) (files []string) {
	dirs, err := m.disk.List(dataDir)
	m.w.must(err)
	for _, dir := range dirs {
		if !strings.HasPrefix(dir.Name, prefix) {
			continue
		}
		entries, err := m.disk.List(path.Join(dataDir, dir.Name))
		m.w.must(err)
		for _, e := range entries {
			if strings.HasSuffix(e.Name, suffix) {
				files = append(files, path.Join(dataDir, dir.Name, e.Name))
			}
		}
	}
	return files
}

func (m *machine) readFile(name string) []byte {
	b, err := vfs.ReadFile(m.disk, name, 1<<30)
	m.w.must(err)
	return b
}

// flipMetadata flips a bit in the records or the header of a batch in the first half of the metadata log, and
// returns the damaged segment.
func (m *machine) flipMetadata(header bool) []byte {
	at := inRecords
	if header {
		at = pick(m.w, 7, 10, 16) // the base offset, the length or the magic byte
	}
	return m.flipBatch(func(batches int) int { return m.w.rand.IntN((batches + 1) / 2) }, at, 1<<m.w.rand.IntN(8))
}

// inRecords is the position of a byte of a batch's first record.
const inRecords = recordbatch.HeaderSize + 3

// fromEnd chooses the nth batch from the end.
func fromEnd(n int) func(int) int { return func(batches int) int { return batches - n } }

// flipBatch flips bits in the byte at a position of the chosen batch of the metadata log, and returns the damaged segment.
func (m *machine) flipBatch(choose func(batches int) int, at int, bits byte) []byte {
	name := slices.Max(m.metadataFiles(metadataLogName, ".log"))
	segment := m.readFile(name)
	var starts []int
	for next := 0; next < len(segment); {
		b, _, err := recordbatch.Next(segment[next:])
		m.w.must(err)
		starts, next = append(starts, next), next+len(b)
	}
	at += starts[choose(len(starts))]
	segment[at] ^= bits
	f, err := m.disk.OpenReadWrite(name, false)
	m.w.must(err)
	_, err = f.WriteAt(segment[at:at+1], int64(at))
	m.w.must(errors.Join(err, f.Sync(), f.Close()))
	m.w.note("node %d: byte %d of the metadata log is damaged", m.id, at)
	return segment
}

// stopCleanly stops a node, which then stays down. Its next start truncates no torn write.
func (m *machine) stopCleanly() {
	m.afterStop = m.cancelPendingStart
	m.leave()
	if !m.w.await(time.Minute, func() bool { return !m.up() }) {
		m.w.failf("node %d does not stop", m.id)
	}
}

// corruptMetadata stops a node, damages its metadata log, and returns the damaged segment.
func (m *machine) corruptMetadata() []byte {
	m.stopCleanly()
	m.shown, m.owes = -1, m.shown
	return m.flipMetadata(m.w.chance(0.5))
}

// expectKept fails unless a segment is in a directory whose name begins with prefix.
func (m *machine) expectKept(prefix string, segment []byte) {
	if !slices.ContainsFunc(m.metadataFiles(prefix, ".log"), func(name string) bool { return bytes.Equal(m.readFile(name), segment) }) {
		m.w.failf("node %d has not kept its damaged metadata log in %s*", m.id, prefix)
	}
}

// withMetadataDamage runs a story with clients on several seeds, with static and with dynamic quorums.
func withMetadataDamage(t *testing.T, seeds uint64, roles []role, story func(w *world)) {
	t.Helper()
	for seed := range variants(seeds) {
		r := simulate(Config{Seed: seed}, func(w *world) {
			s := plainShape(3)
			s.Roles = roles
			if len(roles) == 1 {
				s.Replicas, s.MinISR = 1, 1
			}
			s.Grows = seed%4 == 3 // the log has membership changes
			w.begin(s)
			w.dynamicQuorum = seed%2 == 1
			w.produce(partition{topicName, 0}, true)
			w.consume(partition{topicName, 0})
			w.run(2*time.Second, nil)
			w.expect("the cluster does not start", w.degraded)
			story(w)
		})
		if r.Err != nil || r.Losses > 0 {
			t.Errorf("%v, %d losses", r.Err, r.Losses)
		}
	}
}

// Each kind of node fetches a corrupt metadata log again, also if it loses power meanwhile.
func TestCorruptMetadataIsFetchedAgain(t *testing.T) {
	t.Parallel()
	withMetadataDamage(t, 8, layout(1, 2, 1), func(w *world) {
		for _, m := range w.machines {
			segment := m.corruptMetadata()
			if w.chance(0.7) {
				m.startWithPowerLossAfter(w.rand.IntN(40))
			}
			m.start()
			if w.run(w.upTo(300*time.Millisecond), nil); w.chance(0.5) {
				m.crash(true)
			}
			w.expect("the node does not fetch its metadata log again", w.degraded)
			m.expectKept(metadataLogName+".", segment)
		}
		w.end()
	})
}

// startWithPowerLossAfter opens the disk of a node, and cuts the power after that many operations or at the end.
func (m *machine) startWithPowerLossAfter(operations int) {
	m.w.wrapDisk = func(disk vfs.FS) vfs.FS {
		m.fault.CrashAfter(operations)
		return disk
	}
	m.damaged = true
	m.open()
	if m.w.wrapDisk, m.damaged = nil, false; m.up() {
		m.die(true)
	}
}

// A change is on two of three voters. One of them goes down, and the other has lost the change to corruption. It
// must not elect the third.
func TestCorruptVoterElectsNobody(t *testing.T) {
	t.Parallel()
	withMetadataDamage(t, 6, layout(3, 0, 3), func(w *world) {
		voters := w.withRole(controllerRole)
		w.rand.Shuffle(len(voters), func(i, j int) { voters[i], voters[j] = voters[j], voters[i] })
		lacks, has, damaged := voters[0], voters[1], voters[2]
		lacks.stopCleanly()
		w.createTopic(newTopic("late", 1, 3))
		has.die(true)
		segment := damaged.corruptMetadata()
		lacks.start()
		for range 2 { // the second start finds an empty log
			damaged.start()
			if w.await(10*time.Second, func() bool { return w.controller() != nil }) {
				w.failf("node %d leads without the only voter that has all metadata", w.controller().id)
			}
			damaged.die(true)
		}
		damaged.expectKept(metadataLogName, segment)
		w.end()
		if _, found := w.checks.newest.Topic("late"); !found {
			w.failf("a committed topic is lost")
		}
	})
}

// Controllers that have all lost their logs are not a new cluster.
func TestCorruptVotersFormNoCluster(t *testing.T) {
	t.Parallel()
	withMetadataDamage(t, 2, layout(3, 0, 3), func(w *world) {
		voters := w.withRole(controllerRole)
		for _, m := range voters {
			m.corruptMetadata()
		}
		for _, m := range slices.Concat(voters, voters) {
			if m.up() {
				m.die(true)
			}
			m.start()
		}
		if w.await(20*time.Second, func() bool { return w.controller() != nil }) {
			w.failf("node %d leads a new cluster", w.controller().id)
		}
	})
}

func TestSoleVoterKeepsCorruptMetadata(t *testing.T) {
	t.Parallel()
	for _, roles := range [][]role{layout(0, 1, 0), layout(1, 0, 3)} {
		withMetadataDamage(t, 2, roles, func(w *world) {
			m := w.machine(1)
			segment := m.corruptMetadata()
			m.damaged = true
			if m.start(); m.up() {
				w.failf("the only voter starts with a corrupt metadata log")
			}
			m.expectKept(metadataLogName, segment)
			if aside := m.metadataFiles(metadataLogName+".", ".log"); len(aside) > 0 {
				w.failf("the only copy of the metadata was moved: %v", aside)
			}
		})
	}
}

// A running controller has the metadata in memory. It replaces the damaged part with a snapshot, whether the scrub,
// a broker or another voter reads it.
func TestRunningControllerDropsCorruptMetadata(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		roles []role
		read  func(w *world, leader *machine)
	}{
		"scrub":  {layout(0, 1, 0), func(_ *world, leader *machine) { leader.Logs().RunScrub() }},
		"broker": {layout(1, 0, 4), func(w *world, _ *machine) { w.machine(5).replaceDisk() }},
		"voter":  {layout(3, 0, 3), func(w *world, leader *machine) { w.machine(leader.id%3 + 1).replaceDisk() }},
	} {
		t.Run(name, func(t *testing.T) {
			withMetadataDamage(t, 4, c.roles, func(w *world) {
				leader := w.controller()
				damaged := []*machine{leader}
				if name == "voter" { // the new disk causes an election
					damaged = append(damaged, w.machine((leader.id+1)%3+1))
				}
				for _, m := range damaged {
					w.must(m.Logs().Checkpoint())
					m.flipMetadata(false)
				}
				c.read(w, leader)
				w.run(time.Second, nil)
				w.expect("the cluster does not recover", w.degraded)
				leader = w.controller()
				leader.stopCleanly()
				leader.start()
				w.expect("the controller does not start again", w.degraded)
				if aside := leader.metadataFiles(metadataLogName+".", ".log"); len(aside) > 0 {
					w.failf("the damage was still there at the next start: %v", aside)
				}
				w.end()
			})
		})
	}
}

// A repaired log has no damage left that the recovery after a crash could stop at, also if the first snapshot fails.
func TestCrashAfterRepairOfMetadata(t *testing.T) {
	t.Parallel()
	for _, roles := range [][]role{layout(0, 1, 0), layout(1, 0, 3), layout(3, 0, 3)} {
		withMetadataDamage(t, 2, roles, func(w *world) {
			voters := w.withRole(controllerRole)
			for _, m := range voters {
				w.must(m.Logs().Checkpoint())
				m.flipBatch(fromEnd(3), inRecords, 4)
				m.fault.AddRule(vfs.Rule{Glob: "*.checkpoint*", Count: 1, Err: syscall.ENOSPC})
				m.Logs().RunScrub()
			}
			w.run(10*time.Second, nil)
			w.createTopic(newTopic("late", 1, 1))
			for _, m := range voters {
				m.die(true)
			}
			for _, m := range voters {
				m.start()
			}
			w.expect("the cluster does not start again", w.degraded)
			if _, found := w.checks.newest.Topic("late"); !found {
				w.failf("a committed topic is lost")
			}
		})
	}
}

// No checksum covers the epoch of a batch. A voter whose last epoch has grown must not win with a log that lacks a change.
func TestCorruptEpochElectsNobody(t *testing.T) {
	t.Parallel()
	withMetadataDamage(t, 4, layout(3, 0, 3), func(w *world) {
		voters := w.withRole(controllerRole)
		lacks := voters[0]
		lacks.stopCleanly()
		w.createTopic(newTopic("late", 1, 3))
		voters[1].die(true)
		voters[2].stopCleanly()
		lacks.shown, lacks.owes = -1, lacks.shown
		lacks.flipBatch(fromEnd(1), 15, 64)
		lacks.start()
		voters[2].start()
		if w.await(10*time.Second, func() bool { return w.controller() == lacks }) {
			w.failf("node %d leads without the topic", lacks.id)
		}
		w.end()
	})
}

// The log no longer begins at offset 0, and no snapshot is readable.
func TestCorruptMetadataSnapshots(t *testing.T) {
	t.Parallel()
	r := simulate(Config{}, func(w *world) {
		s := plainShape(3)
		s.Snapshots = true
		w.begin(s)
		m := w.machine(1)
		for i := range 30 {
			w.createTopic(newTopic(fmt.Sprint("topic", i), 3, 3))
		}
		m.stopCleanly()
		m.shown, m.owes = -1, m.shown
		for _, name := range m.metadataFiles(metadataLogName, ".checkpoint") {
			w.must(vfs.ReplaceFileDurably(m.disk, path.Dir(name), name, []byte("damaged")))
		}
		m.start()
		w.expect("the node does not fetch its metadata log again", w.degraded)
		if len(m.metadataFiles(metadataLogName+".", ".checkpoint")) == 0 {
			w.failf("the damaged snapshots were not set aside")
		}
		w.end()
	})
	if r.Err != nil {
		t.Error(r.Err)
	}
}
