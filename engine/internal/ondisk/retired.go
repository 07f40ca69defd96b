package ondisk

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
)

const (
	// MaxDirName is the maximum length of a file name, in bytes.
	MaxDirName     = 255
	retiredIDBytes = 1 + 2*16 // a dot and the id of a retired directory's name
)

// RetiredDirName is Kafka's name for the directory of a deleted, stray or moving partition, at most
// MaxDirName bytes long.
func RetiredDirName(tp TopicPartition, id [16]byte, suffix string) string {
	tail := fmt.Sprintf(".%x%s", id, suffix)
	name := tp.String()
	return name[:min(len(name), MaxDirName-len(tail))] + tail
}

// ParseRetiredDir is the inverse of RetiredDirName. It does not recognize a name that was truncated.
func ParseRetiredDir(name, suffix string) (tp TopicPartition, id [16]byte, ok bool) {
	name, ok = strings.CutSuffix(name, suffix)
	i := len(name) - retiredIDBytes
	if !ok || i <= 0 || name[i] != '.' {
		return tp, id, false
	}
	if _, err := hex.Decode(id[:], []byte(name[i+1:])); err != nil {
		return tp, id, false
	}
	tp, ok = ParsePartitionDir(name[:i])
	return tp, id, ok
}

// FitsFutureDir reports whether the name of a partition is short enough for the directory of a move.
func FitsFutureDir(tp TopicPartition) bool {
	return len(tp.String())+retiredIDBytes+len(FutureDirSuffix) <= MaxDirName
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

// Forget removes a directory from the list.
func (r RetiredNames) Forget(dir string) {
	for name, dirs := range r {
		if at := slices.Index(dirs, dir); at >= 0 && len(dirs) == 1 {
			delete(r, name)
		} else if at >= 0 {
			r[name] = slices.Delete(dirs, at, at+1)
		}
	}
}

// Of lists the retired directories of a partition. A long partition name is truncated in their names.
func (r RetiredNames) Of(tp TopicPartition) []string {
	name := tp.String()
	const deleted, stray = MaxDirName - retiredIDBytes - len(DeleteDirSuffix), MaxDirName - retiredIDBytes - len(StrayDirSuffix)
	for _, most := range []int{len(name), deleted, stray} {
		if dirs := r[name[:min(len(name), most)]]; dirs != nil {
			return dirs
		}
	}
	return nil
}
