package main

import (
	"regexp"
	"strings"
	"testing"
)

func TestDeletionsNameTheWayBack(t *testing.T) {
	t.Parallel()
	u := newBucketUser(t)
	u.startOne()
	u.storeOrders("a", "b")
	u.run(exitOK, words("topic create plain")...)
	u.run(exitOK, words("produce plain --value a")...)
	printed := func(command string) string {
		stdout, stderr := u.run(exitOK, words(command)...)
		return stdout + stderr
	}
	u.await("a point with the records", func() bool { // the status is a little older than the bucket
		at := regexp.MustCompile(`--at \S+`).FindString(printed("topic delete-records orders --before 1 --dry-run"))
		code, _, _ := u.execute(words("restore topic orders --as old --dry-run " + at)...)
		return at != "" && code == exitOK
	})
	trimmed := regexp.MustCompile(`kserver (restore topic orders --as) NAME (--at \S+) before`).FindStringSubmatch(
		printed("topic delete-records orders --before 1"))
	if trimmed == nil {
		t.Fatal("a trim names no way back")
	}
	u.says("Restored.", words(trimmed[1]+" old "+trimmed[2])...)
	u.prints("a\n", words("consume old -n 1")...)
	for command, want := range map[string]string{
		"config set topic %s retention.ms=1": "--as NAME --at", "topic delete %s --dry-run": "run kserver restore topic orders within",
	} {
		for topic, backedUp := range map[string]bool{"orders": true, "plain": false} {
			text := printed(strings.Replace(command, "%s", topic, 1))
			if strings.Contains(text, "kserver restore") != backedUp || backedUp && !strings.Contains(text, want) {
				t.Errorf("%s, for %s: %s", command, topic, text)
			}
		}
	}
}
