package manifest

import (
	"fmt"
	"io"
	"strconv"
	"strings"

	"kserver/cluster/metadata"
	"kserver/internal/lazy"
)

// TopicsPrefix begins the keys of all partitions.
const TopicsPrefix = "topics/"

// The suffixes of the immutable objects.
const (
	LogSuffix   = ".log"
	IndexSuffix = ".index"
	PageSuffix  = ".page"
)

// Partition identifies a partition in the bucket. A topic that is created again has another id.
type Partition struct {
	TopicID metadata.UUID
	Index   int32
}

// TopicPrefix begins the keys of all partitions of a topic.
func TopicPrefix(id metadata.UUID) string { return TopicsPrefix + id.String() + "/" }

// Prefix begins all keys of the partition.
func (p Partition) Prefix() string { return TopicPrefix(p.TopicID) + strconv.Itoa(int(p.Index)) + "/" }

// ManifestKey is the key of the partition's manifest.
func (p Partition) ManifestKey() string { return p.Prefix() + "manifest" }

// LogKey is the key of a segment's records.
func (p Partition) LogKey(s Segment) string { return p.Prefix() + s.Name + LogSuffix }

// IndexKey is the key of a segment's index.
func (p Partition) IndexKey(s Segment) string { return p.Prefix() + s.Name + IndexSuffix }

// PageKey is the key of a page.
func (p Partition) PageKey(page Page) string { return p.Prefix() + page.Name + PageSuffix }

// NewName returns an unused name for an object that begins at offset base.
func NewName(base int64, leaderEpoch int32, random io.Reader) (string, error) {
	var unique [8]byte
	if _, err := io.ReadFull(random, unique[:]); err != nil {
		return "", err
	}
	return fmt.Sprintf("%020d-%d-%x", base, leaderEpoch, unique), nil
}

// Rebased returns a valid name with another first offset.
func Rebased(name string, base int64) string {
	_, rest, _ := strings.Cut(name, "-")
	return fmt.Sprintf("%020d-%s", base, rest)
}

// validName also keeps the names in a manifest from leaving the partition's prefix.
var validName = lazy.Regexp(`^[0-9]{20}-[0-9]{1,10}-[0-9a-f]{16}$`)

// Object is the parsed key of an immutable object.
type Object struct {
	Name, Suffix string
	Base         int64
	LeaderEpoch  int32 // of the writer
}

// ParseKey parses the key of one of the partition's immutable objects. ok is false for any other key.
func (p Partition) ParseKey(key string) (o Object, ok bool) {
	rest, ok := strings.CutPrefix(key, p.Prefix())
	name, suffix, _ := strings.Cut(rest, ".")
	o = Object{Name: name, Suffix: "." + suffix}
	if !ok || !validName().MatchString(name) || o.Suffix != LogSuffix && o.Suffix != IndexSuffix && o.Suffix != PageSuffix {
		return Object{}, false
	}
	parts := strings.Split(name, "-")
	base, baseErr := strconv.ParseInt(parts[0], 10, 64)
	epoch, epochErr := strconv.ParseInt(parts[1], 10, 32)
	o.Base, o.LeaderEpoch = base, int32(epoch)
	return o, baseErr == nil && epochErr == nil
}
