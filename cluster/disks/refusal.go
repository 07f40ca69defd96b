package disks

import (
	"fmt"
	"strings"

	"github.com/dustin/go-humanize/english"

	"kserver/cluster/metadata"
	"kserver/engine"
)

// noMetadata returns the startup error for a node that has partitions but no cluster metadata.
func noMetadata(dirs []Dir, partitions []engine.TopicPartition) error {
	var paths, empty []string
	for _, d := range dirs {
		paths = append(paths, d.Path)
		if d.Logs == 0 && !d.Offline {
			empty = append(empty, d.Path)
		}
	}
	hint := "Do log.dirs and metadata.log.dir list all directories?"
	if len(empty) > 0 {
		hint = fmt.Sprintf("%s is empty: is its disk mounted? %s", strings.Join(empty, ", "), hint)
	}
	return fmt.Errorf(`the cluster metadata log (__cluster_metadata-0) is missing from %s, but this node has %s: %s
  %s
  If the metadata is permanently lost, you can form a new cluster in empty directories; kserver inspect shows what the old ones contain`,
		strings.Join(paths, ", "), english.Plural(len(partitions), "partition", ""), Names(partitions), hint)
}

// notMounted returns the startup error for a log directory that is empty although it had partitions.
func notMounted(empty []string, all bool, gone []metadata.UUID, partitions []engine.TopicPartition, copied int) error {
	dirs, id := strings.Join(empty, ","), list(gone)
	without := fmt.Sprintf("\n  To start without these partitions until the disk is back, remove %s from log.dirs.", dirs)
	if all {
		without = ""
	}
	left := "are recreated empty"
	switch copied {
	case 0:
	case len(partitions):
		left = "are copied from other brokers"
	default:
		left = fmt.Sprintf("%s, except for %d that are copied from other brokers", left, copied)
	}
	return fmt.Errorf(`%s is empty, and %s of this broker are missing from its log directories: %s
  They were in the directory with id %s. Is its disk mounted? Mount it and start again.%s
  If the disk is permanently lost, start with --lost.log.dirs=%s: these partitions %s`,
		dirs, english.Plural(len(partitions), "partition", ""), Names(partitions), id, without, id, left)
}

// staleDir returns the startup error for a log directory that was replaced by an older directory of
// this broker. An earlier start without the disk left the older directory under the mount point.
func staleDir(dirs []string, gone []metadata.UUID) error {
	return fmt.Errorf(`%s has outdated partitions of this broker, and the log directory with id %s, used at the last start, is missing
  Is its disk mounted? Mount it and start again. If the disk is permanently lost, start with --lost.log.dirs=%[2]s`, strings.Join(dirs, ","), list(gone))
}

func list(ids []metadata.UUID) string {
	texts := make([]string, len(ids))
	for i, id := range ids {
		texts[i] = id.String()
	}
	return strings.Join(texts, ",")
}

// Names formats partitions for a message. It shortens a long list to the first few.
func Names(partitions []engine.TopicPartition) string {
	const most = 5
	var names []string
	for _, tp := range partitions[:min(len(partitions), most)] {
		names = append(names, tp.String())
	}
	text := strings.Join(names, ", ")
	if more := len(partitions) - most; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}
