package doctor

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestDeniedNamesUserAndOwner(t *testing.T) {
	dir := t.TempDir()
	if err := os.Chmod(dir, 0o750); err != nil {
		t.Fatal(err)
	}
	self := fmt.Sprintf("%d:%d", os.Getuid(), os.Getgid())
	facts, remedy := Denied(filepath.Join(dir, "not", "yet"))
	if want := fmt.Sprintf("kserver runs as user %s, and %s belongs to %[1]s with mode 0750", self, dir); facts != want {
		t.Errorf("%q, want %q", facts, want)
	}
	if !strings.Contains(remedy, "chown -R "+self) {
		t.Errorf("the remedy %q lacks the command", remedy)
	}
}
