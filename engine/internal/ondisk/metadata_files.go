package ondisk

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"hash/crc32"
	"path/filepath"
	"strconv"
	"strings"

	"kserver/engine/vfs"
)

// PartitionMetadataFile is Kafka's name of the file that ties a directory to its topic id.
const PartitionMetadataFile = "partition.metadata"

// MaxPropertiesBytes limits the size of meta.properties and partition.metadata.
const MaxPropertiesBytes = 64 << 10

// UUIDText is Kafka's text form of a Uuid: base64 for URLs, without padding.
func UUIDText(id [16]byte) string { return base64.RawURLEncoding.EncodeToString(id[:]) }

func parseUUID(s string) (id [16]byte, err error) {
	b, err := base64.RawURLEncoding.DecodeString(s)
	if err != nil || len(b) != len(id) {
		return id, fmt.Errorf("%w: %q is not a valid topic or directory id", ErrCorrupt, s)
	}
	return [16]byte(b), nil
}

// ReadTopicID reads partition.metadata. ok is false when it is missing, short or damaged: the metadata log
// knows the id, and Create writes the file again.
func ReadTopicID(fsys vfs.FS, dir string) (id [16]byte, ok bool, err error) {
	b, err := vfs.ReadFile(fsys, filepath.Join(dir, PartitionMetadataFile), MaxPropertiesBytes)
	if vfs.IsNotExist(err) {
		return id, false, nil
	}
	if err != nil {
		return id, false, err
	}
	lines := strings.Split(strings.TrimSpace(string(b)), "\n")
	if len(lines) < 2 || len(lines) > 3 || lines[0] != "version: 0" {
		return id, false, nil
	}
	text, found := strings.CutPrefix(lines[1], "topic_id: ")
	if id, err = parseUUID(strings.TrimSpace(text)); !found || err != nil {
		return id, false, nil
	}
	if len(lines) == 3 && lines[2] != topicIDChecksum(id) { // Kafka writes no checksum line
		return [16]byte{}, false, nil
	}
	return id, true, nil
}

// topicIDChecksum returns a third line for partition.metadata, which Kafka ignores. Without it, a
// flipped bit would yield another valid topic id.
func topicIDChecksum(id [16]byte) string {
	return fmt.Sprintf("checksum: %08x", crc32.Checksum(id[:], Castagnoli))
}

// WriteTopicID writes partition.metadata without making it durable; the first commit round of the log does.
func WriteTopicID(fsys vfs.FS, dir string, id [16]byte) error {
	return vfs.WriteFile(fsys, filepath.Join(dir, PartitionMetadataFile),
		[]byte("version: 0\ntopic_id: "+UUIDText(id)+"\n"+topicIDChecksum(id)+"\n"))
}

// MetaProperties is the content of meta.properties, version 1. It identifies a log directory and its
// owner.
type MetaProperties struct {
	NodeID      int32
	ClusterID   string
	DirectoryID [16]byte
}

// ReadMetaProperties reads the file of a log directory; ok is false when it is missing.
func ReadMetaProperties(fsys vfs.FS, dir string) (p MetaProperties, ok bool, err error) {
	path := filepath.Join(dir, MetaPropertiesFile)
	b, err := vfs.ReadFile(fsys, path, MaxPropertiesBytes)
	if vfs.IsNotExist(err) {
		return p, false, nil
	}
	if err != nil {
		return p, false, err
	}
	values := map[string]string{}
	for _, line := range strings.Split(string(b), "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' || line[0] == '!' {
			continue
		}
		key, value, _ := strings.Cut(line, "=")
		values[strings.TrimSpace(key)] = strings.TrimSpace(value)
	}
	if v := values["version"]; v != "1" {
		return p, false, fmt.Errorf("engine: %s has version %q; only version 1 (KRaft) can be used", path, v)
	}
	nodeID, err := strconv.ParseInt(values["node.id"], 10, 32)
	if err != nil {
		return p, false, fmt.Errorf("engine: %s: node.id: %w", path, err)
	}
	p.NodeID, p.ClusterID = int32(nodeID), values["cluster.id"]
	if text, found := values["directory.id"]; found {
		if p.DirectoryID, err = parseUUID(text); err != nil {
			return p, false, fmt.Errorf("%s: directory.id: %w", path, err)
		}
	}
	return p, true, nil
}

// Write durably replaces meta.properties in a log directory.
func (p *MetaProperties) Write(fsys vfs.FS, dir string) error {
	var b bytes.Buffer
	fmt.Fprintf(&b, "#\ncluster.id=%s\ndirectory.id=%s\nnode.id=%d\nversion=1\n",
		p.ClusterID, UUIDText(p.DirectoryID), p.NodeID)
	return vfs.ReplaceFileDurably(fsys, dir, filepath.Join(dir, MetaPropertiesFile), b.Bytes())
}
