package adopt

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"kserver/cluster/control/takeover"
	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/engine/vfs"
)

// Names in a log directory. See the table in the package's comment.
const (
	// keptDir holds Kafka's metadata while kserver owns the directory.
	keptDir = "kafka-metadata"
	// scratchDir, inside the directory of Kafka's metadata, is where kserver's log is built, and
	// where it is moved before deletion. Its contents can always be discarded.
	scratchDir = "kserver-adopt.tmp"
	// quorumStateFile is Kafka's quorum state file. In kserver's metadata log directory it contains the
	// constant guard.
	quorumStateFile = takeover.QuorumStateFile
)

// guard is the content of quorum-state in an adopted directory. Kafka reads that file before it
// writes anything, and refuses to start if the version is unknown.
const guard = `{"data_version":32767,"clusterId":"","leaderId":-1,"leaderEpoch":0,"votedId":-1,"appliedOffset":0,"currentVoters":[],` +
	`"owner":"kserver","note":"kserver adopt --back returns this directory to Kafka"}`

// ownership says which broker owns a node's directories.
type ownership int

const (
	unused         ownership = iota // no metadata anywhere
	ownedByKafka                    // metadataDir holds Kafka's metadata
	adopted                         // metadataDir holds kserver's metadata, keptDir Kafka's
	ownedByKserver                  // metadataDir holds kserver's metadata; never used by Kafka
	takenOver                       // metadataDir holds the log of a Kafka quorum that kserver has taken over
	interrupted                     // only keptDir exists: stopped between the two renames
)

// errAmbiguous means that the owner of the directories cannot be determined.
var errAmbiguous = errors.New("adopt: more than one metadata log")

// ownerOf returns the owner of the directories, and the directory that holds the metadata.
func ownerOf(fsys vfs.FS, dirs []string) (owner ownership, metaDir string, err error) {
	for _, dir := range dirs {
		inPlace, err1 := exists(fsys, filepath.Join(dir, metadataDir))
		kept, err2 := exists(fsys, filepath.Join(dir, keptDir))
		if err := errors.Join(err1, err2); err != nil {
			return unused, "", err
		}
		if !inPlace && !kept {
			continue
		}
		if metaDir != "" {
			return unused, "", fmt.Errorf("%w: both %s and %s contain cluster metadata", errAmbiguous, metaDir, dir)
		}
		metaDir = dir
		state, written, err := readQuorumState(fsys, dir)
		guarded := state == guard
		switch {
		case err != nil:
			return unused, "", err
		case !inPlace:
			owner = interrupted
		case kept && guarded:
			owner = adopted
		case kept:
			return unused, "", fmt.Errorf("%w: %s has Kafka's metadata twice, in %s and %s", errAmbiguous, dir, metadataDir, keptDir)
		case state == takeover.LockedOut:
			owner = takenOver
		case !guarded && (written || kraftFiles(fsys, filepath.Join(dir, metadataDir))):
			owner = ownedByKafka
		default:
			owner = ownedByKserver
		}
	}
	return owner, metaDir, nil
}

// readQuorumState returns the content of a directory's quorum-state, if the file exists.
func readQuorumState(fsys vfs.FS, dir string) (content string, found bool, err error) {
	b, err := vfs.ReadFile(fsys, filepath.Join(dir, metadataDir, quorumStateFile), takeover.MaxQuorumStateBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return "", false, nil
	}
	return string(b), err == nil, err
}

// kraftFiles reports whether a metadata log has the bootstrap snapshot with which Kafka formats a
// directory. That snapshot covers no log records, and kserver never writes one like it.
func kraftFiles(fsys vfs.FS, dir string) bool {
	entries, err := fsys.List(dir)
	return err == nil && slices.ContainsFunc(entries, func(e vfs.Entry) bool {
		id, ok := metadata.ParseSnapshotName(e.Name)
		return strings.HasSuffix(e.Name, snapshotSuffix) && (!ok || id.EndOffset == 0)
	})
}

// formattedAdvice follows the name of a directory for which onlyFormatted is true.
const formattedAdvice = "was formatted by kafka-storage.sh, and Kafka has never run on it: start kserver on empty directories, which it " +
	"formats itself; the settings cluster.id and cluster.initial.* replace that command's options"

// onlyFormatted reports whether the metadata log in dir has nothing but the bootstrap snapshot.
func onlyFormatted(fsys vfs.FS, dir string) bool {
	log := filepath.Join(dir, metadataDir)
	entries, err := fsys.List(log)
	return err == nil && len(entries) == 1 && kraftFiles(fsys, log)
}

// ErrKafkas means that the directories were last used by Kafka, or that a handover was interrupted.
var ErrKafkas = errors.New("last used by Apache Kafka")

// CheckStart returns an error if Kafka owns the directories: kserver would miss Kafka's snapshots
// and treat partitions as strays. It skips unreadable directories, which are reported when they are
// opened. If standby is true, the directories of a node on which Kafka has run are accepted; see package takeover.
func CheckStart(fsys vfs.FS, dirs []string, standby bool) error {
	readable := slices.DeleteFunc(slices.Clone(dirs), func(dir string) bool {
		_, err := exists(fsys, filepath.Join(dir, metadataDir))
		return err != nil
	})
	owner, metaDir, err := ownerOf(fsys, readable)
	switch {
	case err != nil && !errors.Is(err, errAmbiguous):
		return nil
	case err != nil:
		return err
	case owner == ownedByKafka && onlyFormatted(fsys, metaDir):
		return fmt.Errorf("%s %s", metaDir, formattedAdvice)
	case owner == ownedByKafka:
		if _, ran, err := takeover.ReadKafkaState(fsys, filepath.Join(metaDir, metadataDir)); standby && (ran || err != nil) {
			return err
		}
		return fmt.Errorf("%s was %w: run kserver adopt %s to see the migration plan; if this is the only controller of several brokers, "+
			"see docs/cluster/replace-kafka.md", metaDir, ErrKafkas, strings.Join(dirs, " "))
	case owner == interrupted:
		return fmt.Errorf("%s was %w, and a migration was interrupted: run kserver adopt again", metaDir, ErrKafkas)
	}
	return nil
}

func exists(fsys vfs.FS, path string) (bool, error) {
	_, err := fsys.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// locks are held while the directories are changed.
type locks []io.Closer

// lockDirs locks the directories, so that neither Kafka nor kserver can start on them.
func lockDirs(fsys vfs.FS, dirs []string) (held locks, err error) {
	for _, dir := range dirs {
		l, err := fsys.Lock(filepath.Join(dir, engine.LockFile))
		if errors.Is(err, vfs.ErrLocked) {
			err = fmt.Errorf("%s is in use by a broker: %w", dir, err)
		}
		if err != nil {
			return nil, errors.Join(err, held.release())
		}
		held = append(held, l)
	}
	return held, nil
}

func (held locks) release() error {
	var errs []error
	for _, l := range held {
		errs = append(errs, l.Close())
	}
	return errors.Join(errs...)
}

// restoreKafkaDir renames Kafka's metadata back to its original name. After an interrupted handover, either
// command can continue from that state.
func restoreKafkaDir(fsys vfs.FS, dir string) error {
	if err := fsys.Rename(filepath.Join(dir, keptDir), filepath.Join(dir, metadataDir)); err != nil {
		return err
	}
	return fsys.SyncDir(dir)
}

func sortedPartitions(found map[engine.TopicPartition]foundPartition) []engine.TopicPartition {
	return slices.SortedFunc(maps.Keys(found), func(a, b engine.TopicPartition) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
}
