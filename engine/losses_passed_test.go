package engine

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
)

var cachedTP, intactTP = TopicPartition{Topic: "cached"}, TopicPartition{Topic: "intact"}

func openTwoDirs(t *testing.T, disk vfs.FS) *LogManager {
	return openManager(t, Config{FS: disk, Stepped: true, Dirs: []string{"/a", "/b"}})
}

// registeredRun returns the disks that a run in broker epoch 5 leaves. After the crash, testTP has a torn tail in /a.
func registeredRun(t *testing.T) (stopped, crashed *vfs.Mem) {
	stopped = vfs.NewMem()
	m := openTwoDirs(t, stopped)
	appendBatch(t, create(t, m, testTP, testLogConfig()), batchSpec{})
	appendBatch(t, create(t, m, cachedTP, cachedConfig()), batchSpec{})
	appendBatch(t, create(t, m, intactTP, testLogConfig()), batchSpec{})
	m.SetBrokerEpoch(5)
	m.Step()
	crashed = stopped.Kill()
	must(t, m.Close())
	f, err := crashed.OpenReadWrite("/a/t-0/00000000000000000000.log", false)
	must(t, err)
	size, err := f.Size()
	must(t, err)
	_, err = f.WriteAt([]byte("half a batch"), size)
	must(t, errors.Join(err, f.Close()))
	return stopped, crashed
}

// evidenceOf describes what a broker would report. It recovers logs.
func evidenceOf(m *LogManager) string {
	s := fmt.Sprintf("clean %d, tracked %d, crashed unsynced %t", m.PreviousBrokerEpoch(), m.TrackedBrokerEpoch(), m.CrashedUnsynced())
	for _, tp := range []TopicPartition{testTP, cachedTP, intactTP} {
		s += fmt.Sprintf(", %s %t/%t", tp, m.MissingOrUnsynced(tp), m.MayHaveLostRecords(tp))
	}
	return s
}

// TestUnregisteredRunsPassOnTheEvidence tries all ends of two such runs, before and after their recovery.
func TestUnregisteredRunsPassOnTheEvidence(t *testing.T) {
	var check func(story string, found *vfs.Mem, want string, runs int)
	check = func(story string, found *vfs.Mem, want string, runs int) {
		for _, recovers := range []bool{true, false} {
			disk := found.Kill()
			m := openTwoDirs(t, disk)
			if recovers {
				if got := evidenceOf(m); got != want {
					t.Errorf("%s:\n got %s\nwant %s", story, got, want)
					runs = 0
				}
				m.Step()
			}
			ends := map[string]*vfs.Mem{"stop": disk, "kill": disk.Kill(), "power loss": disk.Crash(1)}
			must(t, m.Close())
			for end, left := range ends {
				if runs > 0 && (recovers || end != "power loss") { // that may undo the torn write
					check(story+", "+end, left, want, runs-1)
				}
			}
		}
	}
	stopped, crashed := registeredRun(t)
	check("stop", stopped, "clean 5, tracked 5, crashed unsynced false, t-0 false/false, cached-0 false/false, intact-0 false/false", 2)
	check("crash", crashed, "clean -1, tracked 5, crashed unsynced true, t-0 false/true, cached-0 true/true, intact-0 false/false", 2)
}

// Earlier releases take a list of version 0 to mean that no log was cut.
func TestEarlierReleasesIgnoreAListWithCuts(t *testing.T) {
	_, disk := registeredRun(t)
	m := openTwoDirs(t, disk)
	evidenceOf(m)
	must(t, m.Close())
	if b, _ := vfs.ReadFile(disk, "/a/"+unsyncedFile, maxUnsyncedBytes); strings.Contains(string(b), `"version":0`) {
		t.Errorf("the list is %s", b)
	}
}

func TestDoubtfulCleanShutdownIsNotPassedOn(t *testing.T) {
	for _, cause := range []string{"damaged checkpoint", "lost journal", "unsynced log"} {
		stopped, _ := registeredRun(t)
		m := openTwoDirs(t, stopped)
		disk := stopped.Kill()
		must(t, m.Close())
		switch cause {
		case "damaged checkpoint":
			must(t, vfs.WriteFile(disk, "/a/"+ondisk.RecoveryPointFile, []byte("damaged")))
		case "lost journal":
			must(t, disk.MkdirAll("/a/commit-journal-lost"))
		}
		if m = openTwoDirs(t, disk); cause == "unsynced log" {
			create(t, m, cachedTP, cachedConfig())
		}
		m.Step()
		crashed := disk.Crash(1)
		must(t, m.Close())
		for _, left := range []*vfs.Mem{disk, crashed} {
			if m = openTwoDirs(t, left); m.PreviousBrokerEpoch() != -1 {
				t.Errorf("%s: the shutdown counts as clean", cause)
			}
			must(t, m.Close())
		}
	}
}
