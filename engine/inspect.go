package engine

import (
	"fmt"
	"maps"
	"path/filepath"
	"strings"

	"kserver/engine/vfs"
)

// InspectOptions select what InspectDir checks.
type InspectOptions struct {
	// Verify checks every batch's checksum and compares every index entry with its batch. Otherwise
	// only the data that startup would read is checked: the indexes and the batches after the recovery
	// point.
	Verify bool
	// Wants selects the partitions to inspect; nil selects all.
	Wants func(TopicPartition) bool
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

// DirInspection describes the on-disk state of a log directory.
type DirInspection struct {
	Path        string `json:"path"`
	NodeID      int32  `json:"node_id"` // -1 if meta.properties does not say
	ClusterID   string `json:"cluster_id"`
	DirectoryID string `json:"directory_id"`
	// Clean means that the last shutdown was clean, so the next startup needs no recovery.
	Clean      bool                  `json:"clean"`
	Problems   []Problem             `json:"problems"`
	Partitions []PartitionInspection `json:"partitions"`
	// Journal describes the commit journal left by a crash, or is nil. The next startup replays it
	// first; until then the segments may lack records.
	Journal *JournalInspection `json:"journal,omitempty"`
	// Missing lists the partitions that had durable records but whose directories are gone. Unless
	// another log directory has them, they are offline until the directories are restored.
	Missing []string `json:"missing"`
	// SetAside are directories of deleted and stray partitions and unfinished moves.
	SetAside []string `json:"set_aside"`
}

// Damaged reports whether anything in the directory is Damage.
func (d *DirInspection) Damaged() bool {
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

// InspectDir describes the log directory at path, which may also be one written by Kafka. It opens
// files read-only and takes no lock, so the writes of a running broker may look torn.
//
// An error means that the directory cannot be read at all; whatever is wrong inside is a Problem.
func InspectDir(fsys vfs.FS, path string, o InspectOptions) (*DirInspection, error) {
	entries, err := fsys.List(path)
	if err != nil {
		return nil, err
	}
	d := &DirInspection{Path: path, Problems: []Problem{}, Partitions: []PartitionInspection{}, Missing: []string{}, SetAside: []string{}}
	d.identify(fsys)
	_, err = fsys.Stat(filepath.Join(path, cleanShutdownFile))
	if err != nil && !isNotExist(err) {
		return nil, err
	}
	d.Clean = err == nil
	durable, offsets := d.checkpoints(fsys)
	compacted, err := readCleanedOffsets(fsys, path)
	if err != nil {
		d.problem(cleanerCheckpointFile, Repairable, fmt.Sprintf("%v: logs are compacted from their start without it", err))
	}
	var retired retiredNames
	for _, e := range entries {
		if !e.Dir {
			continue
		}
		retired.note(e.Name)
		tp, ok := parsePartitionDir(e.Name)
		delete(durable, tp)
		switch {
		case ok && (o.Wants == nil || o.Wants(tp)):
			d.Partitions = append(d.Partitions, PartitionInspection{Topic: tp.Topic, Partition: tp.Partition, CompactedTo: compacted[tp]})
		case e.Name == journalDirName:
			d.inspectJournal(fsys)
		case !ok && strings.Contains(e.Name, "-"):
			d.SetAside = append(d.SetAside, e.Name)
		}
	}
	for _, tp := range sortedPartitions(durable) {
		if durable[tp] > 0 && retired.of(tp) == nil && (o.Wants == nil || o.Wants(tp)) {
			d.Missing = append(d.Missing, tp.String())
		}
	}
	err = inParallel(len(d.Partitions), max(o.Threads, 1), func(i int) error {
		p := &d.Partitions[i]
		tp := TopicPartition{p.Topic, p.Partition}
		inspector{fsys: fsys, dir: filepath.Join(path, tp.String()), verify: o.Verify, clean: d.Clean}.inspect(p, offsets(tp))
		return nil
	})
	return d, err
}

// JournalInspection describes a commit journal.
type JournalInspection struct {
	Frames int   `json:"frames"` // to be replayed
	Bytes  int64 `json:"bytes"`  // of records in them
}

// inspectJournal reads the commit journal as a start would.
func (d *DirInspection) inspectJournal(fsys vfs.FS) {
	j, err := readJournal(fsys, d.Path)
	switch {
	case err != nil:
		d.problem(journalDirName, Damage, err.Error())
		return
	case d.Clean:
		d.problem(journalDirName, Damage, "left by a crash before the last clean stop, which somebody else must have made: no start uses the directory before it is moved away")
	case j.torn > 0:
		d.problem(journalDirName, Repairable, fmt.Sprintf("frame %d, the newest, is not whole: a crash has cut it short", j.torn))
	}
	d.Journal = &JournalInspection{Frames: len(j.frames)}
	for i := range j.frames {
		d.Journal.Bytes += j.frames[i].payload
	}
}

// ClusterIDOf returns the cluster id in a log directory's meta.properties, "" if there is none that can be read.
func ClusterIDOf(fsys vfs.FS, path string) string {
	d := &DirInspection{Path: path}
	d.identify(fsys)
	return d.ClusterID
}

// identify reads meta.properties.
func (d *DirInspection) identify(fsys vfs.FS) {
	meta, found, err := readMetaProperties(fsys, d.Path)
	switch {
	case err != nil:
		d.problem(metaPropertiesFile, Damage, err.Error())
	case !found:
		d.problem(metaPropertiesFile, Repairable, "missing: the next start makes a new one if it knows the cluster, from another directory or cluster.id")
	}
	if !found {
		d.NodeID = -1
		return
	}
	d.NodeID, d.ClusterID, d.DirectoryID = meta.nodeID, meta.clusterID, uuidText(meta.directoryID)
}

// checkpoints reads the offset checkpoints. It returns the recovery points, for the caller to keep,
// and a function that looks a partition up.
func (d *DirInspection) checkpoints(fsys vfs.FS) (durable map[TopicPartition]int64, offsets func(TopicPartition) checkpointedOffsets) {
	read := func(name string) map[TopicPartition]int64 {
		offsets, err := readOffsetCheckpoint(fsys, filepath.Join(d.Path, name))
		if err != nil {
			d.problem(name, Repairable, fmt.Sprintf("%v: the next start recovers every log without it", err))
			d.Clean = false
		}
		return offsets
	}
	recovery, starts, watermarks := read(recoveryPointFile), read(logStartFile), read(highWatermarkFile)
	return maps.Clone(recovery), func(tp TopicPartition) checkpointedOffsets {
		return checkpointedOffsets{recovery[tp], starts[tp], watermarks[tp]}
	}
}

func (d *DirInspection) problem(file string, s Severity, text string) {
	d.Problems = append(d.Problems, Problem{file, -1, s, text})
}
