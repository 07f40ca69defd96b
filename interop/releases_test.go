package interop

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The first version with each feature that the upgrade tests depend on.
const (
	firstWithUpgrades    = "0.2.0" // of a cluster, node by node
	firstWithBucket      = "0.3.0"
	firstWithCheckpoints = "0.4.0"
	firstWithPoints      = "0.5.0"
	firstWithLinks       = "0.6.0" // and kserver.version 3
	firstWithHistory     = "0.7.0" // of recovery points
)

// earlierRelease is a line of release/releases.txt.
type earlierRelease struct{ commit, version string }

// releasesFrom returns the release with the given version and all later ones.
func releasesFrom(t *testing.T, version string) (releases []earlierRelease) {
	t.Helper()
	list, err := os.ReadFile("../release/releases.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(list)) {
		if fields := strings.Fields(line); len(fields) == 2 && (fields[1] == version || len(releases) > 0) {
			releases = append(releases, earlierRelease{fields[0], fields[1]})
		}
	}
	if len(releases) == 0 {
		t.Fatalf("%s is not a release", version)
	}
	return releases
}

// atLeast reports whether r has the given version or a later one.
func (r earlierRelease) atLeast(t *testing.T, version string) bool {
	return slices.Contains(releasesFrom(t, version), r)
}

// buildRelease builds the kserver of a commit in this repository's history.
func buildRelease(t *testing.T, commit string) string {
	t.Helper()
	dir := t.TempDir()
	archive := filepath.Join(dir, "source.tar")
	for _, argv := range [][]string{{"git", "-C", "..", "archive", "-o", archive, commit}, {"tar", "-C", dir, "-xf", archive}} {
		if out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("the source of %s (a shallow clone does not have it): %v: %s", commit, err, out)
		}
	}
	binary, err := buildKserver(dir, dir, "GOFLAGS=-trimpath", "CGO_ENABLED=0") // shares compiled packages with the shipped program
	if err != nil {
		t.Fatal(err)
	}
	return binary
}
