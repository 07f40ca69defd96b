package adopt

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/engine/inspect"
	"kserver/engine/journal"
	"kserver/engine/vfs"
)

// Options selects the directories and how they are inspected.
type Options struct {
	// FS holds the directories; default vfs.OS.
	FS vfs.FS
	// Dirs lists all log directories of the node: log.dirs, and metadata.log.dir if it is a separate
	// directory.
	Dirs []string
	// Verify checks the checksum of every batch and every index entry of all partitions.
	Verify bool
	// Threads is the number of partitions read concurrently; 0 means 1.
	Threads int
	// Now gives the timestamps of records; default time.Now.
	Now func() time.Time

	locked bool // the caller holds the directories' locks
}

func (o *Options) ensureDefaults() {
	if o.FS == nil {
		o.FS = vfs.OS
	}
	if o.Now == nil {
		o.Now = time.Now
	}
}

// Severity says what a Finding means for the plan.
type Severity string

const (
	// Refusal prevents the plan from being executed.
	Refusal Severity = "refusal"
	// Warning reports behaviour that the operator may not expect.
	Warning Severity = "warning"
	// Note is for information only.
	Note Severity = "note"
)

// Finding is a problem or a remark about the contents of the directories.
type Finding struct {
	Severity Severity `json:"severity"`
	Subject  string   `json:"subject"` // a path, a topic, a partition, or the metadata
	Text     string   `json:"text"`
}

// Dir is one log directory.
type Dir struct {
	Path        string `json:"path"`
	DirectoryID string `json:"directory_id"`
	Partitions  int    `json:"partitions"`
	Bytes       int64  `json:"bytes"` // total size of the segments
	// MetadataOnly says that the directory has the metadata log and no partitions, like a separate metadata.log.dir.
	MetadataOnly bool `json:"metadata_only,omitempty"`
}

// Topic is a topic of the metadata.
type Topic struct {
	Name       string `json:"name"`
	ID         string `json:"id"`
	Partitions int    `json:"partitions"`
	Bytes      int64  `json:"bytes"`
	// Change is the change that GiveBack reports to Kafka: "created", "deleted", "more partitions", or "".
	Change string `json:"change,omitempty"`
}

// Plan holds the results of the inspection and the steps to execute, in order.
type Plan struct {
	Action          string    `json:"action"` // "adopt" or "give back"
	NodeID          int32     `json:"node_id"`
	ClusterID       string    `json:"cluster_id"`
	MetadataVersion int16     `json:"metadata_version"`
	Dirs            []Dir     `json:"dirs"`
	Topics          []Topic   `json:"topics"`
	Findings        []Finding `json:"findings"`
	// Records is the number of records written to the metadata log of the broker that takes over.
	Records int      `json:"records"`
	Steps   []string `json:"steps"`
	Done    bool     `json:"done"`

	o       Options
	metaDir string // the directory that holds the metadata
	records []metadata.Record
	// brokerEpoch is the epoch of this node's registration in Kafka's metadata, or -1 if there is none.
	brokerEpoch int64
	exported    *kraftLog // the log that export gives to Kafka; nil if it needs no changes
}

// Refused reports whether a finding forbids the plan.
func (p *Plan) Refused() bool {
	for _, f := range p.Findings {
		if f.Severity == Refusal {
			return true
		}
	}
	return false
}

func (p *Plan) addFinding(s Severity, subject, format string, args ...any) {
	p.Findings = append(p.Findings, Finding{s, subject, fmt.Sprintf(format, args...)})
}

// newPlan returns an empty plan.
func newPlan(action string, o Options) *Plan {
	return &Plan{
		Action: action, NodeID: -1, Dirs: []Dir{}, Topics: []Topic{}, Findings: []Finding{}, Steps: []string{}, o: o, brokerEpoch: -1,
	}
}

// inspectDirs inspects all directories and their partitions without changing anything. It returns
// the partitions by name, each with the index of its directory.
func (p *Plan) inspectDirs() (map[engine.TopicPartition]foundPartition, error) {
	found := make(map[engine.TopicPartition]foundPartition)
	for i, path := range p.o.Dirs {
		d, err := inspect.LogDir(p.o.FS, path, inspect.Options{
			Verify: p.o.Verify, Threads: p.o.Threads,
			Wants: func(tp engine.TopicPartition) bool { return tp.String() != metadataDir },
		})
		if err != nil {
			return nil, err
		}
		p.dir(i, d)
		for j := range d.Partitions {
			part := &d.Partitions[j]
			tp := engine.TopicPartition{Topic: part.Topic, Partition: part.Partition}
			if other, twice := found[tp]; twice {
				p.addFinding(Refusal, tp.String(), "is in both %s and %s", p.o.Dirs[other.dir], path)
			}
			found[tp] = foundPartition{i, part}
		}
	}
	return found, nil
}

// foundPartition is a partition on disk.
type foundPartition struct {
	dir int // index into Options.Dirs
	*inspect.Partition
}

// dir adds a directory and its findings to the plan.
func (p *Plan) dir(i int, d *inspect.Dir) {
	out := Dir{Path: d.Path, DirectoryID: d.DirectoryID, Partitions: len(d.Partitions)}
	out.MetadataOnly = p.o.Dirs[i] == p.metaDir && len(d.Partitions) == 0 && len(p.o.Dirs) > 1
	for j := range d.Partitions {
		out.Bytes += d.Partitions[j].Size
	}
	p.Dirs = append(p.Dirs, out)
	for _, problem := range d.Problems {
		s := Warning
		if problem.Severity == inspect.Damage {
			s = Refusal
		}
		p.addFinding(s, filepath.Join(d.Path, problem.File), "%s", problem.Text)
	}
	switch {
	case d.NodeID < 0:
		p.addFinding(Refusal, d.Path, "is not a KRaft log directory: it has no meta.properties of version 1 (version 0 means a ZooKeeper broker: migrate it to KRaft with Kafka 3.9 first)")
	case i == 0:
		p.NodeID, p.ClusterID = d.NodeID, d.ClusterID
	case d.NodeID != p.NodeID || d.ClusterID != p.ClusterID:
		p.addFinding(Refusal, d.Path, "belongs to node %d of cluster %s, but %s belongs to node %d of cluster %s", d.NodeID, d.ClusterID, p.o.Dirs[0], p.NodeID, p.ClusterID)
	}
	for _, name := range d.SetAside {
		path := filepath.Join(d.Path, name)
		switch {
		case name == keptDir, name == journal.DirName, name == journal.DeletedDirName:
		case strings.HasSuffix(name, "-delete"):
			p.addFinding(Note, path, "belongs to a deleted partition; kserver or Kafka removes it at the next start")
		case strings.HasSuffix(name, "-stray"):
			p.addFinding(Note, path, "is a stray partition and is left unchanged")
		case strings.HasSuffix(name, "-future"):
			p.addFinding(Refusal, path, "is an unfinished move between log directories: let the broker finish the move, or cancel it")
		default:
			p.addFinding(Refusal, path, "is not a partition directory, and would keep Kafka from starting: move it elsewhere")
		}
	}
}

// requireCleanShutdown adds a refusal unless the last shutdown was clean. Kafka writes no clean
// shutdown file in a separate metadata.log.dir.
func (p *Plan) requireCleanShutdown(how string) error {
	for i, path := range p.o.Dirs {
		if p.Dirs[i].MetadataOnly {
			continue
		}
		ok, err := exists(p.o.FS, filepath.Join(path, engine.CleanShutdownFile))
		if err != nil {
			return err
		}
		if !ok {
			p.addFinding(Refusal, path, "is in use or was not stopped cleanly (%s is missing): %s", engine.CleanShutdownFile, how)
		}
	}
	return nil
}

// checkPartitions compares the partitions on disk with the metadata, and adds a summary of each topic.
func (p *Plan) checkPartitions(image *metadata.MetadataImage, found map[engine.TopicPartition]foundPartition) {
	known := 0
	for t := range image.Topics() {
		out := Topic{Name: t.Name, ID: t.ID.String(), Partitions: len(t.Partitions)}
		for i := range t.Partitions {
			tp := engine.TopicPartition{Topic: t.Name, Partition: int32(i)}
			part, ok := found[tp]
			if !ok {
				p.addFinding(Refusal, tp.String(), "is in the metadata but in none of the directories: list all directories of log.dirs")
				continue
			}
			known++
			out.Bytes += part.Size
			p.checkPartition(tp, t, part)
		}
		p.Topics = append(p.Topics, out)
	}
	if known == len(found) {
		return
	}
	for _, tp := range sortedPartitions(found) {
		if t, ok := image.Topic(tp.Topic); !ok || int(tp.Partition) >= len(t.Partitions) {
			p.addFinding(Refusal, filepath.Join(p.o.Dirs[found[tp].dir], tp.String()), "belongs to no topic in the metadata: move it elsewhere if it is not needed")
		}
	}
}

func (p *Plan) checkPartition(tp engine.TopicPartition, t *metadata.Topic, part foundPartition) {
	if part.TopicID != "" && part.TopicID != t.ID.String() {
		p.addFinding(Refusal, tp.String(), "has topic id %s on disk, but %s in the metadata", part.TopicID, t.ID)
	}
	for _, problem := range part.Problems {
		if problem.Severity == inspect.Damage {
			p.addFinding(Refusal, tp.String(), "%s: %s", problem.File, problem.Text)
		} else {
			p.addFinding(Note, tp.String(), "%s: %s", problem.File, problem.Text)
		}
	}
}

// planAndExecute locks the directories, builds a plan and executes it unless it is refused.
func planAndExecute(o Options, plan func(Options) (*Plan, error), carry func(*Plan) error) (p *Plan, err error) {
	o.ensureDefaults()
	held, err := lockDirs(o.FS, o.Dirs)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, held.release()) }()
	o.locked = true
	if p, err = plan(o); err != nil || p.Refused() {
		return p, err
	}
	if err = carry(p); err == nil {
		p.Done = true
	}
	return p, err
}
