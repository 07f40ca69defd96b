package inspect

import (
	"fmt"
	"path/filepath"
	"strings"
	"sync"

	"kserver/engine/internal/ondisk"
	"kserver/engine/journal"
	"kserver/engine/vfs"
)

// Options select what LogDir checks.
type Options struct {
	// Verify checks every batch's checksum and compares every index entry with its batch. Otherwise
	// only the data that startup would read is checked: the indexes and the batches after the recovery
	// point.
	Verify bool
	// Wants selects the partitions to inspect; nil selects all.
	Wants func(ondisk.TopicPartition) bool
	// Threads is how many partitions are read concurrently; 0 means 1.
	Threads int
}

// Severity classifies a Problem by its consequence.
type Severity string

const (
	// Repairable means that the next startup or first use fixes the problem and no acknowledged record
	// is lost.
	Repairable Severity = "repairable"
	// Damage: acknowledged records cannot be read, or the directory cannot be opened.
	Damage Severity = "damage"
)

// Problem is an inconsistency found in a file.
type Problem struct {
	File     string   `json:"file"`     // relative to the log or partition directory
	Position int64    `json:"position"` // in bytes, -1 for the file as a whole
	Severity Severity `json:"severity"`
	Text     string   `json:"text"`
}

// Dir describes the on-disk state of a log directory.
type Dir struct {
	Path        string `json:"path"`
	NodeID      int32  `json:"node_id"` // -1 if meta.properties does not contain it
	ClusterID   string `json:"cluster_id"`
	DirectoryID string `json:"directory_id"`
	// Clean means that the last shutdown was clean, so the next startup needs no recovery.
	Clean      bool        `json:"clean"`
	Problems   []Problem   `json:"problems"`
	Partitions []Partition `json:"partitions"`
	// Journal describes the commit journal left by a crash, or is nil. The next startup replays it
	// first; until then the segments may lack records.
	Journal *Journal `json:"journal,omitempty"`
	// Missing lists the partitions that had durable records but whose directories are gone. Unless
	// another log directory has them, they are offline until the directories are restored.
	Missing []string `json:"missing"`
	// SetAside lists the directories of deleted partitions, stray partitions and unfinished moves.
	SetAside []string `json:"set_aside"`
}

// Damaged reports whether any problem in the directory has severity Damage.
func (d *Dir) Damaged() bool {
	if damaged(d.Problems) {
		return true
	}
	for i := range d.Partitions {
		if damaged(d.Partitions[i].Problems) {
			return true
		}
	}
	return false
}

func damaged(problems []Problem) bool {
	for _, p := range problems {
		if p.Severity == Damage {
			return true
		}
	}
	return false
}

// remoteIndexCacheDir is where Kafka caches the indexes of tiered storage. kserver leaves it alone.
const remoteIndexCacheDir = "remote-log-index-cache"

// LogDir describes the log directory at path, which may also be one written by Kafka. It opens
// files read-only and takes no lock, so the writes of a running broker may look torn.
//
// An error means that the directory cannot be read at all; any defect inside it is reported as a Problem.
func LogDir(fsys vfs.FS, path string, o Options) (*Dir, error) {
	entries, err := fsys.List(path)
	if err != nil {
		return nil, err
	}
	d := &Dir{Path: path, Problems: []Problem{}, Partitions: []Partition{}, Missing: []string{}, SetAside: []string{}}
	d.identify(fsys)
	_, err = fsys.Stat(filepath.Join(path, ondisk.CleanShutdownFile))
	if err != nil && !vfs.IsNotExist(err) {
		return nil, err
	}
	d.Clean = err == nil
	checkpoints := ondisk.NewCheckpoints(fsys, path)
	checkpoints.Read(d.unusableCheckpoint)
	durable := checkpoints.All() // partitions whose directories were not seen yet
	var retired ondisk.RetiredNames
	for _, e := range entries {
		if !e.Dir {
			continue
		}
		retired.Note(e.Name)
		tp, ok := ondisk.ParsePartitionDir(e.Name)
		delete(durable, tp)
		switch {
		case ok && (o.Wants == nil || o.Wants(tp)):
			c := checkpoints.Get(tp)
			d.Partitions = append(d.Partitions, Partition{
				Topic: tp.Topic, Partition: tp.Partition,
				LogStartOffset: c.LogStart, RecoveryPoint: c.RecoveryPoint, HighWatermark: c.HighWatermark, CompactedTo: c.Cleaned,
			})
		case e.Name == journal.DirName:
			d.inspectJournal(fsys)
		case !ok && strings.Contains(e.Name, "-") && e.Name != remoteIndexCacheDir:
			d.SetAside = append(d.SetAside, e.Name)
		}
	}
	for _, tp := range ondisk.SortedPartitions(durable) {
		if durable[tp].RecoveryPoint > 0 && retired.Of(tp) == nil && (o.Wants == nil || o.Wants(tp)) {
			d.Missing = append(d.Missing, tp.String())
		}
	}
	d.inspectPartitions(fsys, o)
	return d, nil
}

// inspectPartitions reads the partitions on at most o.Threads goroutines.
func (d *Dir) inspectPartitions(fsys vfs.FS, o Options) {
	var wg sync.WaitGroup
	slots := make(chan struct{}, max(o.Threads, 1))
	for i := range d.Partitions {
		p := &d.Partitions[i]
		tp := ondisk.TopicPartition{Topic: p.Topic, Partition: p.Partition}
		slots <- struct{}{}
		wg.Go(func() {
			inspector{fsys: fsys, dir: filepath.Join(d.Path, tp.String()), verify: o.Verify, clean: d.Clean}.inspect(p)
			<-slots
		})
	}
	wg.Wait()
}

// Journal describes a commit journal.
type Journal struct {
	Frames int   `json:"frames"` // to be replayed
	Bytes  int64 `json:"bytes"`  // of records in them
}

// inspectJournal reads the commit journal as startup would.
func (d *Dir) inspectJournal(fsys vfs.FS) {
	var j journal.Contents
	place, err := journal.Locate(fsys, d.Path)
	if err == nil {
		j, err = journal.Read(fsys, place)
	}
	switch {
	case err != nil:
		d.problem(journal.DirName, Damage, err.Error())
		return
	case d.Clean:
		d.problem(journal.DirName, Damage,
			"left by a crash, and another program has used the directory since then: move the journal away before the next startup")
	case j.Torn > 0:
		d.problem(journal.DirName, Repairable, fmt.Sprintf("frame %d, one of the newest, is incomplete because of a crash", j.Torn))
	}
	d.Journal = &Journal{Frames: len(j.Frames)}
	for i := range j.Frames {
		d.Journal.Bytes += j.Frames[i].PayloadBytes
	}
}

// ClusterID returns the cluster id in a log directory's meta.properties, or "" if the id is missing or
// unreadable.
func ClusterID(fsys vfs.FS, path string) string {
	d := &Dir{Path: path}
	d.identify(fsys)
	return d.ClusterID
}

// identify reads meta.properties.
func (d *Dir) identify(fsys vfs.FS) {
	meta, found, err := ondisk.ReadMetaProperties(fsys, d.Path)
	switch {
	case err != nil:
		d.problem(ondisk.MetaPropertiesFile, Damage, err.Error())
	case !found:
		d.problem(ondisk.MetaPropertiesFile, Repairable,
			"missing: the next startup recreates it if another directory or cluster.id gives the cluster id")
	}
	if !found {
		d.NodeID = -1
		return
	}
	d.NodeID, d.ClusterID, d.DirectoryID = meta.NodeID, meta.ClusterID, ondisk.UUIDText(meta.DirectoryID)
}

func (d *Dir) unusableCheckpoint(name string, err error) {
	if name == ondisk.CleanerCheckpointFile {
		d.problem(name, Repairable, fmt.Sprintf("%v: without this checkpoint, logs are compacted from their start", err))
		return
	}
	d.problem(name, Repairable, fmt.Sprintf("%v: the next startup ignores it and recovers every log", err))
	d.Clean = false
}

func (d *Dir) problem(file string, s Severity, text string) {
	d.Problems = append(d.Problems, Problem{file, -1, s, text})
}
