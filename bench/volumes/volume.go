package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Each volume has a process of its own, which sets it up, reads profiles from its standard input, and
// takes it down at the end of that input. The volume therefore disappears however the parent ends.

// serveCommand is the hidden command of that process.
const serveCommand = "serve"

// dirtyBytes limits the unwritten page cache of a volume, so that a short run reaches a steady state.
const dirtyBytes = 512 << 20

// volumeSpec is the first input of a volume's process.
type volumeSpec struct {
	Dir        string // must not exist yet
	FileSystem string // xfs or ext4
	Size       int64
}

// volume is the parent's handle of a mounted volume.
type volume struct {
	dir string
	cmd *exec.Cmd
	in  io.WriteCloser
}

func mountVolume(spec volumeSpec, p profile) (*volume, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	// A real device does not wait for the CPU. Its own process group keeps Ctrl-C from it.
	v := &volume{dir: spec.Dir, cmd: exec.Command("nice", "-n", "-10", self, serveCommand)}
	v.cmd.Env, v.cmd.Stderr, v.cmd.SysProcAttr = append(os.Environ(), "GOMAXPROCS=8"), os.Stderr, &syscall.SysProcAttr{Setpgid: true}
	if v.in, err = v.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	ready, err := v.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := v.cmd.Start(); err != nil {
		return nil, err
	}
	if err = json.NewEncoder(v.in).Encode(spec); err == nil {
		_, err = ready.Read(make([]byte, 1))
	}
	if err = cmp.Or(err, v.set(p)); err != nil {
		return nil, errors.Join(fmt.Errorf("mount %s: %w", spec.Dir, err), v.unmount())
	}
	return v, nil
}

// set changes the limits while the volume is in use.
func (v *volume) set(p profile) error { return json.NewEncoder(v.in).Encode(p) }

func (v *volume) unmount() error { return errors.Join(v.in.Close(), v.cmd.Wait()) }

// cleanup holds the steps that undo a setup.
type cleanup []func() error

func (c *cleanup) add(undo func() error) { *c = append(*c, undo) }

// run runs all steps, the last one first, and adds their errors to err.
func (c *cleanup) run(err *error) {
	for _, undo := range slices.Backward(*c) {
		*err = errors.Join(*err, undo())
	}
}

// serveVolume is the process of a volume.
func serveVolume(in io.Reader, ready io.Writer) (err error) {
	signal.Ignore(syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	input := json.NewDecoder(in)
	var spec volumeSpec
	if err := input.Decode(&spec); err != nil {
		return err
	}
	var undo cleanup
	defer undo.run(&err)
	d, err := setUp(spec, &undo)
	if err != nil {
		return err
	}
	defer d.setProfile(profile{}) // unmount at full speed
	if _, err := fmt.Fprintln(ready); err != nil {
		return err
	}
	for p := (profile{}); input.Decode(&p) == nil; {
		d.setProfile(p)
	}
	return nil
}

// setUp stacks a file system on a loop device on a FUSE file on memory.
func setUp(spec volumeSpec, undo *cleanup) (*device, error) {
	fd, err := unix.MemfdCreate("volume", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, err
	}
	d := &device{memory: os.NewFile(uintptr(fd), "volume"), size: spec.Size}
	if err := d.memory.Truncate(spec.Size); err != nil {
		return nil, err
	}
	mkfs := []string{"-q", fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), fd)}
	if spec.FileSystem == "ext4" { // or it would initialize itself during the measurement
		mkfs = append(mkfs, "-E", "lazy_itable_init=0,lazy_journal_init=0")
	}
	if _, err := output("mkfs."+spec.FileSystem, mkfs...); err != nil {
		return nil, err
	}
	fuseDir := spec.Dir + ".fuse"
	for _, dir := range []string{fuseDir, spec.Dir} {
		if err := os.Mkdir(dir, 0o755); err != nil {
			return nil, err
		}
		undo.add(func() error { return os.Remove(dir) })
	}
	file, err := d.serve(fuseDir)
	if err != nil {
		return nil, err
	}
	undo.add(func() error { return unmountWhenFree(fuseDir) })
	loop, err := output("losetup", "--find", "--show", "--direct-io=on", file)
	if err != nil {
		return nil, err
	}
	undo.add(func() error { _, err := output("losetup", "--detach", loop); return err })
	if err := tune(filepath.Join("/sys/block", filepath.Base(loop)), undo); err != nil {
		return nil, err
	}
	if _, err := output("mount", "-t", spec.FileSystem, "-o", "noatime", loop, spec.Dir); err != nil {
		return nil, err
	}
	undo.add(func() error { return unmountWhenFree(spec.Dir) })
	return d, nil
}

// tune gives a loop device the settings of a cloud volume. They would outlast its use, so they are restored.
func tune(sys string, undo *cleanup) error {
	for _, s := range []struct{ file, value, restore string }{
		{"queue/write_cache", "write through", "queue/write_cache"},
		{"queue/max_sectors_kb", fmt.Sprint(largestOperation >> 10), "queue/max_sectors_kb"},
		{"queue/nomerges", "0", "queue/nomerges"},
		{"bdi/max_bytes", fmt.Sprint(dirtyBytes), "bdi/max_ratio"}, // the kernel stores a ratio
		{"bdi/strict_limit", "1", "bdi/strict_limit"},
	} {
		before, err := os.ReadFile(filepath.Join(sys, s.restore))
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(sys, s.file), []byte(s.value), 0); err != nil {
			return err
		}
		undo.add(func() error { return os.WriteFile(filepath.Join(sys, s.restore), before, 0) })
	}
	return nil
}

// unmountWhenFree waits for the last user of a mount, such as a broker that was just killed.
func unmountWhenFree(dir string) (err error) {
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
		if _, err = output("umount", dir); err == nil {
			break
		}
	}
	return err
}

// output runs a command. Its error includes what the command has printed.
func output(name string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.Command(name, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", cmd, err, bytes.TrimSpace(stderr.Bytes()))
	}
	return strings.TrimSpace(string(out)), nil
}
