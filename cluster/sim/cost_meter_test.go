package sim

import (
	"fmt"
	"path"
	"regexp"
	"runtime"
	"strings"

	"kserver/engine/journal"
	"kserver/engine/vfs"
)

// measure is something that a meter counts. Bytes are counted for each kind of file, so that large
// files of a constant size do not hide the growth of small ones.
type measure struct{ unit, file string }

const (
	bytesWritten  = "bytes written to"
	bytesRead     = "bytes read from"
	syncs         = "syncs"
	entriesListed = "directory entries listed"
)

func (m measure) String() string { return strings.TrimSpace(m.unit + " " + m.file) }

// callStack holds the innermost callers of a file operation.
type callStack [14]uintptr

func (s callStack) String() string {
	var b strings.Builder
	for frames, more := runtime.CallersFrames(s[:]), true; more; {
		var f runtime.Frame
		if f, more = frames.Next(); strings.HasPrefix(f.Function, "kserver/") && !strings.HasPrefix(f.Function, "kserver/cluster/sim") {
			fmt.Fprintf(&b, "\n\t%s %s:%d", path.Base(f.Function), path.Base(f.File), f.Line)
		}
	}
	return b.String()
}

// cost holds the counts of each measure, by the call stack that caused them.
type cost map[measure]map[callStack]int

// of returns the count of a measure, and the call stack that caused most of it.
func (c cost) of(m measure) (total int, top callStack) {
	for stack, n := range c[m] {
		if total += n; n > c[m][top] {
			top = stack
		}
	}
	return total, top
}

// meter counts the file operations of all nodes.
type meter struct{ cost cost }

func (m *meter) add(what measure, n int) {
	var stack callStack
	runtime.Callers(3, stack[:])
	if m.cost[what] == nil {
		m.cost[what] = map[callStack]int{}
	}
	m.cost[what][stack] += n
}

// meteredFS reports the operations of a file system to a meter.
type meteredFS struct {
	vfs.FS
	*meter
}

var number = regexp.MustCompile(`[0-9]+`)

func (m meteredFS) opened(name string, f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	kind := number.ReplaceAllString(path.Base(name), "N")
	if dir := path.Base(path.Dir(name)); strings.HasPrefix(dir, "__") {
		kind = path.Join(number.ReplaceAllString(dir, "N"), kind)
	} else if strings.HasPrefix(dir, journal.DirName) { // its files have random names
		kind = journal.DirName
	}
	return meteredFile{f, m.meter, kind}, nil
}

func (m meteredFS) Create(name string) (vfs.File, error) {
	f, err := m.FS.Create(name)
	return m.opened(name, f, err)
}

func (m meteredFS) CreateDurable(name string) (vfs.File, error) {
	f, err := m.FS.CreateDurable(name)
	return m.opened(name, durableFile{f, m.meter}, err)
}

func (m meteredFS) Open(name string) (vfs.File, error) {
	f, err := m.FS.Open(name)
	return m.opened(name, f, err)
}

func (m meteredFS) OpenReadWrite(name string, create bool) (vfs.File, error) {
	f, err := m.FS.OpenReadWrite(name, create)
	return m.opened(name, f, err)
}

func (m meteredFS) List(name string) ([]vfs.Entry, error) {
	entries, err := m.FS.List(name)
	m.add(measure{unit: entriesListed}, len(entries))
	return entries, err
}

func (m meteredFS) SyncDir(name string) error {
	m.add(measure{unit: syncs}, 1)
	return m.FS.SyncDir(name)
}

func (m meteredFS) SyncAll(name string) error {
	m.add(measure{unit: syncs}, 1)
	return m.FS.SyncAll(name)
}

type meteredFile struct {
	vfs.File
	*meter
	kind string
}

func (f meteredFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	f.add(measure{bytesRead, f.kind}, n)
	return n, err
}

func (f meteredFile) WriteAt(p []byte, off int64) (int, error) {
	f.add(measure{bytesWritten, f.kind}, len(p))
	return f.File.WriteAt(p, off)
}

func (f meteredFile) Sync() error {
	f.add(measure{unit: syncs}, 1)
	return f.File.Sync()
}

// durableFile counts each write as a sync.
type durableFile struct {
	vfs.File
	*meter
}

func (f durableFile) WriteAt(p []byte, off int64) (int, error) {
	f.add(measure{unit: syncs}, 1)
	return f.File.WriteAt(p, off)
}
