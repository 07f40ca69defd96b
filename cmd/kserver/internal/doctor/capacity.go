package doctor

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"kserver/cluster/configs"
	"kserver/engine"
)

// Volumes says where the limits of the volumes come from.
type Volumes struct {
	// Data and Journal are the given limits of each volume of log.dirs, and of log.journal.dir.
	Data, Journal Volume
	// Measure allows writing to the volumes whose limits are not given.
	Measure bool
}

const capacityCheck = "capacity"

// Capacity reports what each volume of log.dirs carries, and which setting raises that. It reports nothing unless it is asked.
func Capacity(b *configs.Broker, volumes Volumes) (findings []Finding) {
	if volumes == (Volumes{}) {
		return nil
	}
	limitsOf := func(dir string, given Volume, flag string) (Volume, bool) {
		v, err := volumes.limits(b, dir, given)
		if err != nil {
			findings = append(findings, Finding{Warning, capacityCheck, dir + ": " + err.Error(),
				"give its limits with " + flag + ", or use --measure"})
		}
		return v, err == nil
	}
	journal, journalDir := volumes.Journal, b.Storage.JournalDir
	if journalDir != "" {
		var known bool
		if existing(journalDir) != journalDir { // journalDir reports that; another volume must not be measured in its place
			volumes.Measure = false
		}
		if journal, known = limitsOf(journalDir, journal, "--journal-volume"); !known {
			return findings
		}
	}
	seen := map[string]bool{}
	for _, dir := range b.Storage.Dirs {
		device := deviceOf(dir)
		if seen[device] {
			continue
		}
		seen[device] = true
		data, known := limitsOf(dir, volumes.Data, "--volume")
		switch {
		case !known:
		case journalDir != "" && device == deviceOf(journalDir):
			findings = append(findings, judgeCapacity(b, dir, data, Volume{})...)
		default:
			findings = append(findings, judgeCapacity(b, dir, data, journal)...)
		}
	}
	return findings
}

// limits returns the given limits of a directory's volume, or else measures them.
func (v Volumes) limits(b *configs.Broker, dir string, given Volume) (Volume, error) {
	switch {
	case given != Volume{}:
		return given, nil
	case !v.Measure:
		return given, errors.New("its limits are unknown")
	}
	at := existing(dir)
	free, total, err := diskSpace(at)
	if err == nil && free < 2*testFileBytes+(&engine.Config{DiskReserveBytes: b.Storage.ReserveBytes}).Reserve(total) {
		err = errors.New("it has too little free space")
	}
	if err == nil {
		given, err = measureVolume(at, measureTime)
	}
	if err != nil {
		return given, fmt.Errorf("not measured: %w", err)
	}
	return given, nil
}

// largeBatch is the largest operation of a cloud volume. At a latency of 2 ms, a partition's share of a commit skips the journal from
// this size on.
const largeBatch = 256 << 10

// rate is the bytes per second that a volume takes in large writes.
func (v Volume) rate() float64 { return min(v.Bandwidth, v.IOPS*largeBatch) }

// smallRate is about the bytes per second that a volume with the journal takes in batches of 16 KiB, if no partition gets two of
// them between syncs. The journal and the writeback after it average 160 KiB in an operation. Two operations that they leave can sync
// a batch directly, which frees the bandwidth to journal half of another.
func (v Volume) smallRate() float64 {
	const operationBytes, batchBytes = 160 << 10, 16 << 10
	written := min(v.Bandwidth, v.IOPS*operationBytes)
	spareSyncs := (v.IOPS - written/operationBytes) / 2
	return min(written/2+spareSyncs*batchBytes/2, 0.8*written) // a sync also rewrites a page
}

// judgeCapacity applies the model of docs/sizing.md. journal is zero if the journal is on the same volume.
func judgeCapacity(b *configs.Broker, dir string, data, journal Volume) []Finding {
	const caching = "write.caching=true on topics that may lose records in a power failure"
	limits := ok("volume", fmt.Sprintf("%s: %s", dir, data))
	carries := func(small float64, latency Volume, advice string) Finding {
		return Finding{OK, capacityCheck, fmt.Sprintf(
			"%s: about %s of small batches or %s of large ones, replicas included; a sync takes %s",
			dir, megabytes(small), megabytes(data.rate()), milliseconds(latency.Latency)), advice}
	}
	var f Finding
	switch defaults, _ := configs.ResolveStored(b, "", nil); {
	case defaults.Log.FlushMessages > 1:
		f = ok(capacityCheck, fmt.Sprintf("%s: at most %s, replicas included; acknowledgements do not wait for it",
			dir, megabytes(data.rate())))
	case b.Storage.JournalBytes < engine.MinJournalBytes:
		f = Finding{Warning, capacityCheck, fmt.Sprintf("%s: at most %s, and %.0f syncs of a partition per second", dir,
			megabytes(data.rate()), data.IOPS/2), "delete log.journal.max.bytes, so that all partitions share one sync"}
	case journal == Volume{}:
		f = carries(data.smallRate(), data,
			"small batches cost two writes, or a sync each: for more, use batches above 16 KiB, "+
				"put log.journal.dir on another volume, or set "+caching)
	case journal.rate() < data.rate():
		f = carries(journal.rate(), journal, "the journal's volume limits small batches: give it more bandwidth and IOPS, or set "+caching)
	default:
		f = carries(data.rate(), journal, "")
	}
	if journal != (Volume{}) {
		limits.Result += "; journal, for all directories together: " + journal.String()
	}
	return []Finding{limits, f}
}

// existing returns dir, or its nearest parent that exists.
func existing(dir string) string {
	for _, err := os.Stat(dir); os.IsNotExist(err) && dir != filepath.Dir(dir); _, err = os.Stat(dir) {
		dir = filepath.Dir(dir)
	}
	return dir
}

// deviceOf identifies the device of a directory. The partitions of a disk count as one device.
func deviceOf(dir string) string {
	var stat unix.Stat_t
	if err := unix.Stat(existing(dir), &stat); err != nil {
		return dir // logDir reports the error
	}
	link := fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(stat.Dev), unix.Minor(stat.Dev))
	device, _ := filepath.EvalSymlinks(link) // "" if it is no block device
	if _, err := os.Stat(link + "/partition"); err == nil {
		return filepath.Dir(device)
	}
	return cmp.Or(device, link)
}
