package sim

import (
	"errors"
	"path"
	"slices"
	"strings"
	"time"

	"kserver/engine"
	"kserver/engine/vfs"
)

const (
	// maxDamage is how many bytes at the end of a log are damaged at most.
	maxDamage = 4096
	// repairTime is how long a node may take to replicate the data that its disk has lost.
	repairTime = 20 * time.Second
)

// harmDisk makes a disk lose synced data, and waits until the node has recovered it. This happens to
// one disk at a time and without other faults, because the other nodes must have the lost data.
func (w *world) harmDisk(m *machine, harm func()) bool {
	if !w.replaceable(m) || !w.calm() || !w.replaceable(m) {
		return false
	}
	harm()
	w.expect("the cluster does not recover from a disk that lost data", w.degraded)
	return true
}

// replaceable reports whether other nodes have copies of the client data and the metadata on m's disk.
func (w *world) replaceable(m *machine) bool {
	for name, p := range partitionsOf(w.checks.newest) {
		if !isScratch(name.topic) && slices.Equal(p.Replicas, []int32{m.id}) {
			return false
		}
	}
	return !m.role.controller() || len(w.voters()) >= 3
}

// replaceDisk starts the node with an empty disk.
func (m *machine) replaceDisk() {
	if b, ok := m.w.checks.newest.Broker(m.id); ok {
		m.lost = nil
		for _, id := range b.LogDirs {
			m.lost = append(m.lost, id.String())
		}
	}
	if m.up() {
		m.die(false)
	}
	m.disk = vfs.NewMem()
	m.shown, m.owes = -1, m.w.checks.newest.Version
	m.w.checks.suspectAll(m.id, gone)
	m.start()
}

// revertDisk copies the disk of a running broker. A little later all brokers stop, this one last. It returns on the copy,
// before or after the others. Voters are spared, because Raft does not allow them to forget.
func (w *world) revertDisk(m *machine, returnsFirst bool) bool {
	return !m.role.controller() && w.harmDisk(m, func() {
		old := m.disk.Crash(1)
		w.run(time.Second, nil)
		others := slices.DeleteFunc(w.withRole(brokerRole), func(o *machine) bool { return o == m })
		groups := [][]*machine{others, {m}}
		inTurn := func(do func(*machine)) {
			for _, group := range groups {
				for _, one := range group {
					one.cancelPendingStart()
					do(one)
				}
				w.run(maxDown, nil)
			}
		}
		inTurn(func(one *machine) { one.ifUp(func() { one.die(false) }) })
		m.disk, m.shown = old, -1
		if w.checks.suspectAll(m.id, gone); returnsFirst {
			slices.Reverse(groups)
		}
		inTurn(func(one *machine) { one.startIn(0) })
	})
}

// damageLog cuts the power and overwrites the end of one log, which may be the metadata log. The node
// either treats this as a torn write and replicates the records again, or reports the damage and gets
// a new disk.
func (m *machine) damageLog() {
	m.die(true)
	m.w.checks.suspectAll(m.id, gone)
	dir, err := m.overwriteEndOfALog()
	if err != nil {
		m.w.failf("node %d: damaging a log: %w", m.id, err)
	}
	m.w.note("node %d: the end of %s is damaged", m.id, dir)
	m.damaged = true
	m.shown, m.owes = -1, m.shown
	m.start()
	reported := func() bool { return !m.up() || m.badChecksum || slices.ContainsFunc(m.checked.replicas, corrupt) }
	m.w.await(repairTime, func() bool { return reported() || m.w.whole() })
	if !reported() { // the checks read up to the high watermark, which a follower learns late
		committed := m.commitsWhatItHas()
		m.w.await(repairTime, func() bool { return reported() || committed() })
	}
	if reported() {
		m.replaceDisk()
	}
	m.damaged, m.badChecksum = false, false
}

// commitsWhatItHas returns a condition that is true once the node's high watermarks have reached its
// current log end offsets.
func (m *machine) commitsWhatItHas() func() bool {
	ends := map[partition]int64{}
	for _, r := range m.checked.replicas {
		if r.Loaded() {
			ends[r.name] = r.Log().LogEndOffset()
		}
	}
	waits := func(r *checkedReplica) bool { return r.Loaded() && r.HighWatermark() < ends[r.name] }
	return func() bool { return !slices.ContainsFunc(m.checked.replicas, waits) }
}

func corrupt(r *checkedReplica) bool { return errors.Is(r.Log().Err(), engine.ErrCorrupt) }

// overwriteEndOfALog durably puts random bytes over the end of a random log, and returns its directory.
func (m *machine) overwriteEndOfALog() (dir string, err error) {
	var files []string
	for _, logDir := range m.dirs() {
		more, err := newestSegments(m.disk, logDir)
		if err != nil {
			return "", err
		}
		files = append(files, more...)
	}
	name := files[m.w.rand.IntN(len(files))] // the metadata log always exists
	f, err := m.disk.OpenReadWrite(name, false)
	if err != nil {
		return "", err
	}
	size, err := f.Size()
	if err == nil {
		noise := make([]byte, min(size, 4+m.w.rand.Int64N(maxDamage-3)))
		for i := range noise {
			noise[i] = byte(m.w.rand.Uint32())
		}
		_, err = f.WriteAt(noise, size-int64(len(noise)))
	}
	return path.Dir(name), errors.Join(err, f.Sync(), f.Close())
}

// newestSegments lists the newest segment file of each log in a log directory.
func newestSegments(disk vfs.FS, logDir string) (files []string, err error) {
	dirs, err := disk.List(logDir)
	if err != nil {
		return nil, err
	}
	for _, dir := range dirs {
		if !dir.Dir || strings.HasSuffix(dir.Name, "-delete") || strings.HasSuffix(dir.Name, "-future") || strings.HasSuffix(dir.Name, "-stray") {
			continue
		}
		entries, err := disk.List(path.Join(logDir, dir.Name))
		if err != nil {
			return nil, err
		}
		for _, e := range slices.Backward(entries) {
			if strings.HasSuffix(e.Name, ".log") {
				files = append(files, path.Join(logDir, dir.Name, e.Name))
				break
			}
		}
	}
	return files, nil
}
