package sim

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"syscall"

	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/protocol"
)

// volume is the disk under one log directory.
type volume struct {
	dir string
	// size is the space above the reserve, and taken is what other programs use.
	size, taken int64
}

// reserveBytes is log.dir.reserve.bytes. It is so large that commits and metadata never use it up.
const reserveBytes = 8 << 20

// tightSizes are the sizes of the volumes in a cluster with shape.Tight. Others are larger by the factor roomy.
var tightSizes = []int{400 << 10, 600 << 10, 1200 << 10}

const roomy = 64

// errDeadDisk is the result of each operation on a dead disk.
var errDeadDisk = fmt.Errorf("dead disk: %w", syscall.EIO)

// drawVolumes chooses the disks of a broker. The first has the metadata log.
func (w *world) drawVolumes() (volumes []volume) {
	for _, dir := range []string{dataDir, secondDir, "/data3"}[:pick(w, 1, 2, 2, 3)] {
		v := volume{dir: dir, size: int64(pick(w, tightSizes...))}
		if !w.shape.Tight {
			v.size *= roomy
		}
		volumes = append(volumes, v)
	}
	return volumes
}

// mount applies the sizes of the volumes to the disk.
func (m *machine) mount() {
	for _, v := range m.volumes {
		m.disk.Mount(v.dir, reserveBytes+v.size-v.taken)
	}
}

// enlarge gives all volumes room for anything.
func (m *machine) enlarge() {
	for i := range m.volumes {
		m.volumes[i].size, m.volumes[i].taken = m.volumes[i].size*roomy, 0
	}
	m.mount()
}

// room returns the free bytes above the reserve in a log directory. It is negative if the directory is full.
func (m *machine) room(dir string) int64 {
	free, _, err := m.disk.FreeBytes(dir)
	m.w.must(err)
	return free - reserveBytes
}

// takeDisk lets another program fill a disk for a while, up to a part of the reserve.
func (w *world) takeDisk(m *machine) bool {
	if m.volumes == nil {
		return false
	}
	m.mount() // the disk may be new
	v := &m.volumes[w.rand.IntN(len(m.volumes))]
	if v.taken > 0 {
		return false
	}
	v.taken = max(0, m.room(v.dir)) + reserveBytes/4
	w.note("node %d: %s is full", m.id, v.dir)
	m.mount()
	w.AfterFunc(w.upTo(maxOutage), func() {
		v.taken = 0
		m.mount()
	})
	return true
}

// killDisk makes a disk fail all operations until the operator replaces it, also after a restart. It spares the
// disk with the metadata log, without which a node exits; loseDisks covers that one.
func (w *world) killDisk(m *machine) bool {
	if len(m.volumes) < 2 || m.deadDir != "" || m.dirID(dataDir) == "" {
		return false
	}
	m.deadDir = pick(w, m.volumes[1:]...).dir
	w.note("node %d: the disk of %s dies", m.id, m.deadDir)
	m.suspectDir(m.deadDir)
	if m.up() {
		m.failDeadDir()
	}
	return true
}

// failDeadDir makes the running node see its dead disk, if it has one.
func (m *machine) failDeadDir() {
	if m.deadDir == "" {
		return
	}
	for _, below := range []string{"", "/*", "/*/*", "/*/*/*"} {
		m.fault.AddRule(vfs.Rule{Glob: m.deadDir + below, Err: errDeadDisk})
	}
}

// offline reports whether a replica is on the node's dead disk.
func (m *machine) offline(r *checkedReplica) bool {
	return m.deadDir != "" && (r.Log().Err() != nil || r.Log().Dir() == m.deadDir)
}

// explainsDamage reports whether a fetch has failed with CORRUPT_MESSAGE because of a fault: a flipped byte that is
// not repaired yet, or a read error of a dead disk.
func (w *world) explainsDamage(name partition, code protocol.ErrorCode) bool {
	onDeadDisk := func(m *machine) bool { return m.deadDir != "" && path.Dir(m.partitionPath(name)) == m.deadDir }
	return code == protocol.CorruptMessage && (w.flipped || slices.ContainsFunc(w.machines, onDeadDisk))
}

// suspectDir makes suspects of the node's replicas, except for those that are in another log directory.
func (m *machine) suspectDir(dir string) {
	for name := range partitionsOf(m.w.checks.newest) {
		if at := m.partitionPath(name); at == "" || path.Dir(at) == dir {
			m.w.checks.suspect(m.w.checks.logNamed(name), m.id, gone)
		}
	}
}

// replaceDeadDisk replaces the dead disk of a broker, before or after the cluster has replaced its replicas.
func (w *world) replaceDeadDisk(m *machine) bool {
	if m.deadDir == "" {
		return false
	}
	m.replaceVolumes(m.deadDir)
	return true
}

// loseDisks gives a broker empty disks, whatever its partitions are doing. The quorum must survive that.
func (w *world) loseDisks(m *machine) bool {
	silent := func(o *machine) bool { return o != m && (!o.up() || !o.Requests().Quorum().Voting) }
	if !m.role.broker() || m.role.controller() && (len(w.voters()) < 3 || slices.ContainsFunc(w.withRole(controllerRole), silent)) {
		return false
	}
	m.replaceVolumes(m.dirs()...)
	return true
}

// replaceVolumes kills the node, declares log directories lost, and starts it a while later with empty disks there.
func (m *machine) replaceVolumes(dirs ...string) {
	w := m.w
	w.note("node %d gets new disks for %v", m.id, dirs)
	if m.up() {
		m.giveUpInterruptedMoves()
		m.die(false)
	}
	for _, dir := range dirs {
		if id := m.dirID(dir); id != "" {
			m.lost = append(m.lost, id)
		}
		m.suspectDir(dir)
		w.must(m.disk.RemoveAll(dir))
	}
	w.must(m.disk.SyncDir("/"))
	if m.deadDir = ""; slices.Contains(dirs, dataDir) {
		m.shown, m.owes = -1, w.checks.newest.Version
	}
	m.startIn(w.upTo(maxDown))
}

// giveUpInterruptedMoves does what the broker's log asks for if a disk has died during the last step of a move from it.
func (m *machine) giveUpInterruptedMoves() {
	for _, r := range m.checked.replicas {
		if err := r.Log().Err(); err != nil && strings.Contains(err.Error(), "was moving to") {
			m.w.checks.suspect(r.known, m.id, gone)
			m.w.must(m.disk.MkdirAll(path.Join(r.Log().Dir(), r.name.String()+"-delete")))
		}
	}
}

// dirID returns the id of a log directory, or "" if it has none yet.
func (m *machine) dirID(dir string) string {
	properties, _ := vfs.ReadFile(m.disk, path.Join(dir, engine.MetaPropertiesFile), 1<<10) // empty if it is missing
	_, id, _ := strings.Cut(string(properties), "directory.id=")
	id, _, _ = strings.Cut(id, "\n")
	return id
}

// stranded is met when a dead disk has no leader, and no replica that another broker could copy from its leader.
func (w *world) stranded() string {
	for _, m := range w.machines {
		if m.deadDir == "" {
			continue
		}
		if !m.up() || !m.serves() {
			return fmt.Sprintf("node %d does not serve without %s", m.id, m.deadDir)
		}
		for _, r := range m.checked.replicas {
			p := r.known.state
			spare := func(o *machine) bool { return !slices.Contains(p.Replicas, o.id) }
			switch {
			case !m.offline(r) || !r.Log().DirOffline() && r.Log().Dir() != m.deadDir || p.Leader == metadata.NoLeader:
			case len(p.Replicas) == 1: // there is nothing to copy it from
			case p.Leader == m.id:
				return fmt.Sprintf("%s has its leader in %s of node %d: %+v", r.name, m.deadDir, m.id, *p)
			case p.RecoveryState != 0: // after an unclean election, only the operator gives the replica up
			case r.known.flipped == nil && slices.ContainsFunc(w.withRole(brokerRole), spare):
				return fmt.Sprintf("%s is still in %s of node %d: %+v", r.name, m.deadDir, m.id, *p)
			}
		}
	}
	return ""
}
