//go:build e2e

package manual

import (
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"kserver/internal/testkit/slowtest"
)

// build builds both programs once. It adds no compiler flag, so that it reuses the packages that go test has compiled.
var build = sync.OnceValue(func() (err error) {
	if built, err = os.MkdirTemp("", "kserver-manual-"); err != nil {
		return err
	}
	cmd := exec.Command("go", "build", "-ldflags=-w", "-o", built, "./cmd/kserver", "./cmd/kbench")
	cmd.Dir, cmd.Stderr = root, os.Stderr
	return cmd.Run()
})

// program is the path of kserver or kbench.
func program(t *testing.T, name string) string {
	t.Helper()
	slowtest.SkipIfShort(t)
	if err := build(); err != nil {
		t.Fatal(err)
	}
	return filepath.Join(built, name)
}
