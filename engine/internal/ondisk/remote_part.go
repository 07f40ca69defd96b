package ondisk

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"path/filepath"

	"kserver/engine/vfs"
)

// RemotePartFile exists once a tiered log has deleted local segments. It holds a RemotePart.
const RemotePartFile = "remote-part"

// RemotePart describes the records of a log that are only in tiered storage. It has what could
// otherwise be rebuilt from their batches.
type RemotePart struct {
	// Start is the log start offset when the file was written; LogStartFile may have a later one. End is
	// the base offset of the first local segment.
	Start, End int64
	// MaxTimestamp is at least the largest timestamp of the records, in ms.
	MaxTimestamp int64
	// Epochs are the leader epochs that begin below End.
	Epochs []EpochEntry
	// Producers is a producer snapshot at End, or empty if there are no producers.
	Producers []byte
}

const (
	remotePartVersion   = 0
	remotePartHeadBytes = 2 + 4 + 8 + 8 + 8 + 4
	remoteEpochBytes    = 4 + 8
)

// Validate returns ErrCorrupt if the offsets or the epochs are out of order.
func (r *RemotePart) Validate() error {
	if r.Start < 0 || r.Start > r.End {
		return fmt.Errorf("%w: the remote part has the offsets %d to %d", ErrCorrupt, r.Start, r.End)
	}
	last := EpochEntry{-1, -1}
	for _, e := range r.Epochs {
		if e.Epoch <= last.Epoch || e.Start <= last.Start {
			return fmt.Errorf("%w: leader epoch %d at offset %d of the remote part is out of order", ErrCorrupt, e.Epoch, e.Start)
		}
		last = e
	}
	return nil
}

// Encode returns the contents of RemotePartFile.
func (r *RemotePart) Encode() []byte {
	b := make([]byte, 6, remotePartHeadBytes+len(r.Epochs)*remoteEpochBytes+len(r.Producers))
	binary.BigEndian.PutUint16(b, remotePartVersion)
	for _, n := range []int64{r.Start, r.End, r.MaxTimestamp} {
		b = binary.BigEndian.AppendUint64(b, uint64(n))
	}
	b = binary.BigEndian.AppendUint32(b, uint32(len(r.Epochs)))
	for _, e := range r.Epochs {
		b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(b, uint32(e.Epoch)), uint64(e.Start))
	}
	b = append(b, r.Producers...)
	binary.BigEndian.PutUint32(b[2:], crc32.Checksum(b[6:], Castagnoli))
	return b
}

// ParseRemotePart parses the contents of RemotePartFile. It returns ErrCorrupt if they are invalid.
func ParseRemotePart(b []byte) (*RemotePart, error) {
	be := binary.BigEndian
	if len(b) < remotePartHeadBytes || be.Uint16(b) != remotePartVersion || be.Uint32(b[2:]) != crc32.Checksum(b[6:], Castagnoli) {
		return nil, fmt.Errorf("%w: %s has a wrong size, version or checksum", ErrCorrupt, RemotePartFile)
	}
	r := &RemotePart{Start: int64(be.Uint64(b[6:])), End: int64(be.Uint64(b[14:])), MaxTimestamp: int64(be.Uint64(b[22:]))}
	epochs, b := int64(be.Uint32(b[30:])), b[remotePartHeadBytes:]
	if epochs*remoteEpochBytes > int64(len(b)) {
		return nil, fmt.Errorf("%w: %s is too short for %d leader epochs", ErrCorrupt, RemotePartFile, epochs)
	}
	for range epochs {
		r.Epochs, b = append(r.Epochs, EpochEntry{int32(be.Uint32(b)), int64(be.Uint64(b[4:]))}), b[remoteEpochBytes:]
	}
	r.Producers = b
	if err := r.Validate(); err != nil {
		return nil, err
	}
	return r, nil
}

// ReadRemotePart reads the RemotePartFile of a partition's directory.
func ReadRemotePart(fsys vfs.FS, dir string) (*RemotePart, error) {
	b, err := vfs.ReadFile(fsys, filepath.Join(dir, RemotePartFile), MaxCheckpointBytes)
	if err != nil {
		return nil, err
	}
	return ParseRemotePart(b)
}

// StoreRemotePart durably replaces the RemotePartFile in a partition's directory, or removes it if part is nil.
func StoreRemotePart(fsys vfs.FS, dir string, part *RemotePart) error {
	path := filepath.Join(dir, RemotePartFile)
	if part != nil {
		return vfs.ReplaceFileDurably(fsys, dir, path, part.Encode())
	}
	if err := fsys.Remove(path); err != nil && !vfs.IsNotExist(err) {
		return err
	}
	return fsys.SyncDir(dir)
}
