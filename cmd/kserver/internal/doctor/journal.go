package doctor

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/dustin/go-humanize"
	"golang.org/x/sys/unix"

	"kserver/cluster/configs"
)

const journalCheck = "journal"

// journalDir checks log.journal.dir, if it is set.
func journalDir(b *configs.Broker) []Finding {
	dir := b.Storage.JournalDir
	if dir == "" {
		return nil
	}
	dir, _ = filepath.Abs(dir) // on error, Stat fails too
	switch info, err := os.Stat(dir); {
	case err != nil:
		return []Finding{{Problem, journalCheck, err.Error(),
			"mount the volume of log.journal.dir: the broker does not create this directory"}}
	case !info.IsDir():
		return []Finding{{Problem, journalCheck, dir + " is not a directory", "choose another one in log.journal.dir"}}
	case unix.Access(dir, unix.W_OK|unix.X_OK) != nil:
		return []Finding{notWritable(journalCheck, dir)}
	}
	findings := []Finding{journalSpace(b, dir), fileSystem(dir, dir)}
	for _, data := range b.Storage.Dirs {
		if deviceOf(data) == deviceOf(dir) {
			findings = append(findings, Finding{Warning, journalCheck, dir + " is on the same device as " + data,
				"the device still carries both the journal and the segments: use a volume of its own, or delete log.journal.dir"})
		}
	}
	return findings
}

// journalSpace checks that the journals of all log directories fit. The files in dir are those journals.
func journalSpace(b *configs.Broker, dir string) Finding {
	room, _, err := diskSpace(dir)
	if err != nil {
		return Finding{Warning, journalCheck, dir + ": " + err.Error(), ""}
	}
	_ = filepath.WalkDir(dir+"/", func(_ string, e fs.DirEntry, err error) error { // what cannot be read does not count as room
		if err == nil && e.Type().IsRegular() {
			if info, err := e.Info(); err == nil {
				room += info.Size()
			}
		}
		return nil
	})
	need := float64(len(b.Storage.AllDirs())) * float64(b.Storage.JournalBytes)
	f := ok(journalCheck, fmt.Sprintf("%s: needs %s, has %s", dir, humanize.IBytes(uint64(need)), humanize.IBytes(uint64(room))))
	if float64(room) < need {
		f.Level, f.Advice = Warning, "use a larger volume, or lower log.journal.max.bytes"
	}
	return f
}
