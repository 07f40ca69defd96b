package metadata

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
)

// PartitionID identifies a partition, also across the deletion and creation of topics with the same name.
type PartitionID struct {
	TopicID UUID
	Index   int32
}

// Compare orders partitions by topic id and index.
func (id PartitionID) Compare(other PartitionID) int {
	return cmp.Or(bytes.Compare(id.TopicID[:], other.TopicID[:]), cmp.Compare(id.Index, other.Index))
}

// NoteName returns "<topic id>/<index>", which names the partition in notes.
func (id PartitionID) NoteName() string {
	return id.TopicID.String() + "/" + strconv.Itoa(int(id.Index))
}

// ParsePartitionID is the reverse of NoteName. For another text it returns a partition that does not exist.
func ParsePartitionID(text string) PartitionID {
	topic, index, _ := strings.Cut(text, "/")
	id, idErr := ParseUUID(topic)
	n, err := strconv.ParseInt(index, 10, 32)
	if idErr != nil || err != nil {
		return PartitionID{}
	}
	return PartitionID{TopicID: id, Index: int32(n)}
}

// Usage is a broker's report of its disk use. It is not a metadata record: it is sent to the controller
// in a heartbeat (protocol.TagUsage). It is immutable, and Size accepts nil for a missing report.
type Usage struct {
	// Dirs holds the log directories that are online. A report without room for them has only their sum, which is one
	// directory without an id.
	Dirs []DirUsage
	// Sizes holds the bytes of the largest replicas.
	Sizes map[PartitionID]int64
}

// DirUsage is the disk use of a log directory, in bytes. Other files and the reserve count in none of its figures.
type DirUsage struct {
	ID UUID
	// Used is the size of its replicas, and Free is how much they may grow now. Deleted is the size of the
	// replicas whose files wait for file.delete.delay.ms.
	Used, Free, Deleted int64
	Cordoned            bool
}

// Capacity returns the space for replicas. It is never 0.
func (d DirUsage) Capacity() int64 { return max(1, d.Used+d.Free+d.Deleted) }

// A report lists the figures of a directory like the sizes of partitions: its id is the topic id, and these are
// the indexes.
const (
	dirUsed int32 = -1 - iota // comes first
	dirFree
	dirDeleted
	dirCordoned
)

// ReplicaSize is the size of one replica in bytes.
type ReplicaSize struct {
	PartitionID
	Bytes int64
}

const (
	// MaxUsageReplicas limits the replicas that a report lists, so that a heartbeat stays small.
	MaxUsageReplicas = 8192

	usageHeaderBytes = 2 * 8      // Used of all directories, and Free of those that are not cordoned
	replicaSizeBytes = 16 + 4 + 8 // topic id, index, bytes
	// maxUsageBytes is above any real disk. It caps the absurd sizes that some file systems report.
	maxUsageBytes = 1 << 56
)

// EncodeUsage encodes a report of at most limit bytes. replicas must be sorted, largest first. Those
// that do not fit are only counted in DirUsage.Used.
func EncodeUsage(dirs []DirUsage, replicas []ReplicaSize, limit int) []byte {
	var used, free int64
	var figures []ReplicaSize
	for _, d := range dirs {
		add := func(index int32, bytes int64) {
			figures = append(figures, ReplicaSize{PartitionID{d.ID, index}, bytes})
		}
		add(dirUsed, d.Used)
		add(dirFree, d.Free)
		add(dirDeleted, d.Deleted)
		if used += d.Used; d.Cordoned {
			add(dirCordoned, 0)
		} else {
			free += d.Free
		}
	}
	if len(figures) <= min(MaxUsageReplicas, (limit-usageHeaderBytes)/replicaSizeBytes) {
		replicas = append(figures, replicas...)
	}
	listed := min(len(replicas), MaxUsageReplicas, max(0, limit-usageHeaderBytes)/replicaSizeBytes)
	out := make([]byte, 0, usageHeaderBytes+listed*replicaSizeBytes)
	out = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(out, uint64(used)), uint64(free))
	for _, r := range replicas[:listed] {
		out = binary.BigEndian.AppendUint32(append(out, r.TopicID[:]...), uint32(r.Index))
		out = binary.BigEndian.AppendUint64(out, uint64(r.Bytes))
	}
	return out
}

// DecodeUsage is the reverse of EncodeUsage.
func DecodeUsage(b []byte) (*Usage, error) {
	listed := (len(b) - usageHeaderBytes) / replicaSizeBytes
	if len(b) != usageHeaderBytes+listed*replicaSizeBytes || listed > MaxUsageReplicas {
		return nil, fmt.Errorf("metadata: usage report has an invalid size of %d bytes", len(b))
	}
	size := func(b []byte) int64 { return int64(min(binary.BigEndian.Uint64(b), maxUsageBytes)) }
	u, sum := &Usage{Sizes: make(map[PartitionID]int64, listed)}, DirUsage{Used: size(b), Free: size(b[8:])}
	for b = b[usageHeaderBytes:]; len(b) > 0; b = b[replicaSizeBytes:] {
		id, bytes, last := PartitionID{UUID(b), int32(binary.BigEndian.Uint32(b[16:]))}, size(b[20:]), len(u.Dirs)-1
		switch {
		case id.Index >= 0:
			u.Sizes[id] = bytes
		case id.Index == dirUsed:
			u.Dirs = append(u.Dirs, DirUsage{ID: id.TopicID, Used: bytes})
		case last < 0:
			return nil, fmt.Errorf("metadata: usage report has the figure %d of no directory", id.Index)
		case id.Index == dirFree:
			u.Dirs[last].Free = bytes
		case id.Index == dirDeleted:
			u.Dirs[last].Deleted = bytes
		case id.Index == dirCordoned:
			u.Dirs[last].Cordoned = true
		}
	}
	if u.Dirs == nil {
		u.Dirs = []DirUsage{sum}
	}
	return u, nil
}

// Size returns the bytes of the broker's replica of a partition, or 0 if they are unknown.
func (u *Usage) Size(id PartitionID) int64 {
	if u == nil {
		return 0
	}
	return u.Sizes[id]
}
