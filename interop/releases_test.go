package interop

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// buildLastRelease builds the kserver of the last line of release/releases.txt, from this repository's history.
func buildLastRelease(t *testing.T) string {
	t.Helper()
	list, err := os.ReadFile("../release/releases.txt")
	if err != nil {
		t.Fatal(err)
	}
	fields := strings.Fields(string(list))
	commit := fields[len(fields)-2]
	dir := t.TempDir()
	archive := filepath.Join(dir, "source.tar")
	for _, argv := range [][]string{{"git", "-C", "..", "archive", "-o", archive, commit}, {"tar", "-C", dir, "-xf", archive}} {
		if out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("the source of %s (a shallow clone does not have it): %v: %s", commit, err, out)
		}
	}
	binary, err := buildKserver(dir, dir)
	if err != nil {
		t.Fatal(err)
	}
	return binary
}
