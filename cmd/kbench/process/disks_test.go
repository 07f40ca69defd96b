package process

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"kserver/internal/machine"
)

// The devices of a process are those of the files it has open.
func TestDisksOf(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "open"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	disk, d := machine.DiskOf(f.Name()), DisksOf(os.Getpid())
	if _, err := disk.Traffic(); slices.Contains(d, disk) != (err == nil) {
		t.Errorf("devices %q, and the file is on %s (%v)", d, disk, err)
	}
	if _, _, err := d.Transferred(); err != nil {
		t.Error(err)
	}
}

func TestTransferred(t *testing.T) {
	root := t.TempDir()
	write := func(name, text string) {
		if err := os.MkdirAll(filepath.Join(root, name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(root, name, "stat"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("8:1", "  1 0 10 0 1 0 200 0 0 0 0\n")
	write("8:2", "  1 0 1 0 1 0 2 0 0 0 0\n")
	d := Disks{machine.Disk(root + "/8:1"), machine.Disk(root + "/8:2")}
	read, written, err := d.Transferred()
	if err != nil || read != 11*512 || written != 202*512 {
		t.Errorf("%d read, %d written, %v", read, written, err)
	}
	write("8:2", "1 2 3\n")
	if _, _, err := d.Transferred(); err == nil {
		t.Error("a short line was taken")
	}
}
