package main

import (
	"errors"
	"strings"
	"testing"
)

func TestJournalInMemoryIsRefused(t *testing.T) {
	const memory = "/dev/shm"
	disk := t.TempDir()
	inShm, _ := fileSystemOf(memory)
	if inTemp, _ := fileSystemOf(disk); !inMemory(inShm) || inMemory(inTemp) {
		t.Skip("the test needs a directory in memory and one on a disk")
	}
	withNode(t, nil, errors.New("the broker has started"))
	code, _, stderr := execute(t, nil, "--log.dirs", disk, "--log.journal.dir", memory)
	if code == 0 || !strings.Contains(stderr, "log.journal.dir /dev/shm is on an in-memory file system") {
		t.Errorf("exit code %d: %s", code, stderr)
	}
	for journal, dir := range map[string]string{memory: memory, disk: disk, "": disk} {
		if err := checkJournalDir(journal, []string{dir}); err != nil {
			t.Error(err)
		}
	}
}
