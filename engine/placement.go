package engine

import (
	"slices"
	"sync"
)

// placement holds the directories that were requested for logs that do not exist yet.
type placement struct {
	mu        sync.Mutex // leaf lock
	preferred map[TopicPartition]*logDir
}

// maxPreferredDirs bounds placement.preferred. A request that is forgotten costs a move.
const maxPreferredDirs = 50_000

// PreferDir asks that the log of a partition is created in dir, an element of Config.Dirs. The request is
// not stored on disk.
func (m *LogManager) PreferDir(tp TopicPartition, dir string) {
	if tp.Validate() != nil {
		return
	}
	p := &m.placement
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.preferred == nil || len(p.preferred) == maxPreferredDirs {
		p.preferred = make(map[TopicPartition]*logDir)
	}
	p.preferred[tp] = m.partitionDir(dir)
}

// SuggestDir is PreferDir for the directory with an id, unless another one is preferred already.
func (m *LogManager) SuggestDir(tp TopicPartition, id [16]byte) {
	p := &m.placement
	p.mu.Lock()
	taken := p.preferred[tp] != nil
	p.mu.Unlock()
	for _, d := range m.partitionDirs() {
		if !taken && d.meta.DirectoryID == id {
			m.PreferDir(tp, d.Path)
		}
	}
}

// SetCordoned sets the directories that get no new logs while another directory is online (KIP-1066).
// It reports whether that is a change.
func (m *LogManager) SetCordoned(dirs []string) (changed bool) {
	for _, d := range m.partitionDirs() {
		cordoned := slices.Contains(dirs, d.Path)
		changed = d.cordoned.Swap(cordoned) != cordoned || changed
	}
	return changed
}

// partitionDir returns the directory of Config.Dirs with the given path, or nil.
func (m *LogManager) partitionDir(path string) *logDir {
	for _, d := range m.partitionDirs() {
		if d.Path == path {
			return d
		}
	}
	return nil
}

// place chooses the directory for a new log: the preferred one, or else the one with the fewest logs among
// those that are not full. It returns nil if all are offline.
func (m *LogManager) place(tp TopicPartition) *logDir {
	p := &m.placement
	p.mu.Lock()
	preferred := p.preferred[tp]
	delete(p.preferred, tp)
	p.mu.Unlock()

	dirs := slices.DeleteFunc(slices.Clone(m.partitionDirs()), func(d *logDir) bool { return d.Offline() != nil })
	avoid := func(unfit func(*logDir) bool) {
		if others := slices.DeleteFunc(slices.Clone(dirs), unfit); len(others) > 0 {
			dirs = others
		}
	}
	avoid(func(d *logDir) bool { return d.cordoned.Load() })
	avoid(func(d *logDir) bool { return d.Stalled() || d.Hangs() })
	if slices.Contains(dirs, preferred) {
		return preferred
	}
	if avoid(func(d *logDir) bool { return d.Full() }); len(dirs) == 1 {
		return dirs[0]
	}
	var best *logDir
	fewest := 0
	for _, d := range dirs {
		if n := len(d.Logs()); best == nil || n < fewest {
			best, fewest = d, n
		}
	}
	return best
}
