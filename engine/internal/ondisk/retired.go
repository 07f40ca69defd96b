package ondisk

import (
	"fmt"
	"strings"
)

const (
	maxDirName     = 255      // maximum length of a file name, in bytes
	retiredIDBytes = 1 + 2*16 // a dot and the id of a retired directory's name
)

// RetiredDirName is Kafka's name for the directory of a deleted or stray partition, at most
// maxDirName bytes long.
func RetiredDirName(tp TopicPartition, id [16]byte, suffix string) string {
	tail := fmt.Sprintf(".%x%s", id, suffix)
	name := tp.String()
	return name[:min(len(name), maxDirName-len(tail))] + tail
}

// RetiredNames lists the directories of deleted and stray partitions found at startup, keyed by the
// partition part of their names. See RetiredDirName.
type RetiredNames map[string][]string

// Note adds a directory if it has the name of a deleted or stray partition.
func (r *RetiredNames) Note(dir string) {
	name, ok := strings.CutSuffix(dir, DeleteDirSuffix)
	if !ok {
		if name, ok = strings.CutSuffix(dir, StrayDirSuffix); !ok {
			return
		}
	}
	if *r == nil {
		*r = RetiredNames{}
	}
	if i := len(name) - retiredIDBytes; i > 0 && name[i] == '.' {
		name = name[:i]
	}
	(*r)[name] = append((*r)[name], dir)
}

// Of lists the retired directories of a partition. A long partition name is truncated in their names.
func (r RetiredNames) Of(tp TopicPartition) []string {
	name := tp.String()
	const deleted, stray = maxDirName - retiredIDBytes - len(DeleteDirSuffix), maxDirName - retiredIDBytes - len(StrayDirSuffix)
	for _, most := range []int{len(name), deleted, stray} {
		if dirs := r[name[:min(len(name), most)]]; dirs != nil {
			return dirs
		}
	}
	return nil
}
