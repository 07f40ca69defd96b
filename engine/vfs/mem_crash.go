package vfs

import (
	"math/rand/v2"
	"slices"
	"sort"
)

// crashMode selects which unsynced changes survive a crash.
type crashMode int

const (
	crashDropAll  crashMode = iota // every unsynced change is gone
	crashKeepAll                   // all changes survive (kill -9, not power loss)
	crashPrefix                    // a prefix of the changes survives, the last one torn
	crashAnyOrder                  // any sectors of any changes survive
	crashModes
)

// Crash returns the file system as it would be after a power loss now, chosen deterministically by
// seed. m and its open files are not modified. Synced data always survives. For unsynced changes:
//
//   - sectors of 512 bytes to 4 KiB of unsynced writes are kept or lost one by one, in any order
//   - a file may have its new size without its new data, which then reads as zeros
//   - unsynced names are forgotten one by one; a rename within a directory happens whole or not at all
//
// Seeds 0 and 1 drop and keep everything.
func (m *Mem) Crash(seed uint64) *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	mode := crashMode(seed % uint64(crashModes))
	c := &crash{
		mode: mode, rand: rand.New(rand.NewPCG(seed, 0x5eed)),
		files: map[*memFile]*memFile{}, dirs: map[*memDir]*memDir{},
	}
	return m.with(c.dir(m.root))
}

// Kill returns the file system as it would be after the process is killed but the machine keeps
// running: all changes are visible, and unsynced ones remain unsynced. m is not modified.
func (m *Mem) Kill() *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.with(copier{}.node(m.root).(*memDir))
}

// with returns a file system that has the clock and the volumes of m, and other contents.
func (m *Mem) with(root *memDir) *Mem {
	after := NewMem()
	after.root, after.now, after.space.capacity = root, m.now, m.space.capacity
	for name, s := range m.mounts {
		after.mounts[name] = &memSpace{capacity: s.capacity}
	}
	for name, n := range root.names {
		after.spaceOf(name).used += bytesIn(n)
	}
	return after
}

// copier copies nodes, each once.
type copier map[memNode]memNode

func (c copier) node(n memNode) memNode {
	if done := c[n]; done != nil {
		return done
	}
	switch n := n.(type) {
	case *memFile:
		f := &memFile{data: n.data.clone(), durable: n.durable.clone(), pending: slices.Clone(n.pending), modTime: n.modTime}
		c[n] = f
		return f
	case *memDir:
		d := newMemDir()
		c[n] = d
		for name, child := range n.names {
			d.names[name] = c.node(child)
		}
		for name, child := range n.durable {
			d.durable[name] = c.node(child)
		}
		for _, change := range n.pending {
			if change.node != nil {
				change.node = c.node(change.node)
			}
			d.pending = append(d.pending, change)
		}
		return d
	}
	return nil
}

type crash struct {
	mode  crashMode
	rand  *rand.Rand
	files map[*memFile]*memFile // copies made so far, so that a file with two names is copied once
	dirs  map[*memDir]*memDir
}

// survives reports whether the i-th pending change survives. In crashPrefix mode, those before cut do.
func (c *crash) survives(i, cut int) bool {
	switch c.mode {
	case crashDropAll:
		return false
	case crashKeepAll:
		return true
	case crashPrefix:
		return i < cut
	default:
		return c.rand.IntN(2) == 0
	}
}

func (c *crash) dir(d *memDir) *memDir {
	if done := c.dirs[d]; done != nil {
		return done
	}
	after := newMemDir()
	c.dirs[d] = after
	names := make(map[string]memNode, len(d.durable))
	for name, n := range d.durable {
		names[name] = n
	}
	cut := c.rand.IntN(len(d.pending) + 1)
	for i, change := range d.pending {
		if c.survives(i, cut) {
			change.apply(names)
		}
	}
	order := make([]string, 0, len(names)) // so that the same seed makes the same crash
	for name := range names {
		order = append(order, name)
	}
	sort.Strings(order)
	for _, name := range order {
		var n memNode
		switch old := names[name].(type) {
		case *memFile:
			n = c.file(old)
		case *memDir:
			n = c.dir(old)
		}
		after.names[name], after.durable[name] = n, n
	}
	return after
}

func (c *crash) file(f *memFile) *memFile {
	if done := c.files[f]; done != nil {
		return done
	}
	data := f.durable.clone()
	sector := int64(512 << c.rand.IntN(4)) // 512 to 4096
	cut := c.rand.IntN(len(f.pending) + 1)
	for i, change := range f.pending {
		if change.data == nil {
			if c.survives(i, cut) {
				data.resize(change.off)
			}
			continue
		}
		if c.mode == crashPrefix && i == cut { // the write under way is torn
			data.write(change.data[:c.rand.IntN(len(change.data)+1)], change.off)
			continue
		}
		c.applySectors(&data, change, sector, i, cut)
	}
	if c.mode == crashAnyOrder && len(f.pending) > 0 && c.rand.IntN(2) == 0 {
		data.resize(f.data.size) // the size survived, but the data may not have
	}
	after := &memFile{data: data, durable: data.clone(), modTime: f.modTime}
	c.files[f] = after
	return after
}

// applySectors writes the sectors of a change that survive.
func (c *crash) applySectors(data *memBytes, change dataChange, sector int64, i, cut int) {
	for off, rest := change.off, change.data; len(rest) > 0; {
		n := min(int64(len(rest)), sector-off%sector)
		if c.survives(i, cut) {
			data.write(rest[:n], off)
		}
		off, rest = off+n, rest[n:]
	}
}
