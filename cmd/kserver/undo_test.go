//go:build e2e

package main

import (
	"strings"
	"testing"
)

func TestDeletionsNameTheWayBack(t *testing.T) {
	t.Parallel()
	u := newBucketUser(t)
	u.startOne()
	u.storeOrders("a", "b")
	u.run(exitOK, words("topic create plain -c remote.storage.enable=false")...)
	u.run(exitOK, words("produce plain --value a")...)
	printed := func(command string) string {
		stdout, stderr := u.run(exitOK, words(command)...)
		return stdout + stderr
	}
	u.awaitReported()
	u.says("Restored.", words(u.wayBack("topic delete-records orders --before 1", "old"))...)
	u.prints("a\n", words("consume old -n 1")...)
	for command, want := range map[string]string{
		"config set topic %s retention.ms=1": "--as NAME before", "topic delete %s --dry-run": "run kserver restore topic orders within",
	} {
		for topic, backedUp := range map[string]bool{"orders": true, "plain": false} {
			text := printed(strings.Replace(command, "%s", topic, 1))
			if strings.Contains(text, "kserver restore") != backedUp || backedUp && !strings.Contains(text, want) {
				t.Errorf("%s, for %s: %s", command, topic, text)
			}
		}
	}
}
