package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"kserver/bench/internal/program"
)

// disk is a loop-mounted file system that can simulate a power loss. An ioctl shuts the file system
// down, so nothing more reaches the image. The next mount replays the journal, as after a real power
// loss.
type disk struct {
	kind  string // ext4 or xfs
	image string
	mount string
}

const (
	// goingDown is EXT4_IOC_SHUTDOWN and XFS_IOC_GOINGDOWN, _IOR('X', 125, __u32).
	goingDown = 0x8004587d
	// Modes of the ioctl: with or without flushing the file system's journal.
	modeLogFlush   = 1
	modeNoLogFlush = 2
	// detachTries is the maximum number of unmount attempts, and detachPause is the time between them.
	detachTries = 200
	detachPause = 25 * time.Millisecond
)

// errNoPower means that this machine cannot create such disks; the run is skipped.
var errNoPower = errors.New("cannot simulate a power loss here")

// newDisk makes and mounts a file system of size bytes at mount.
func newDisk(mount, kind string, size int64) (*disk, error) {
	if os.Geteuid() != 0 {
		return nil, fmt.Errorf("%w: mounting needs root", errNoPower)
	}
	d := &disk{kind: kind, image: mount + ".img", mount: mount}
	maker, err := exec.LookPath("mkfs." + kind)
	if err != nil {
		return nil, fmt.Errorf("%w: mkfs.%s is missing (packages e2fsprogs, xfsprogs)", errNoPower, kind)
	}
	f, err := os.Create(d.image)
	if err == nil {
		err = errors.Join(f.Truncate(size), f.Close(), os.Mkdir(d.mount, 0o755))
	}
	if err != nil {
		return nil, err
	}
	if err := command(maker, "-q", d.image); err != nil {
		return nil, err
	}
	if err := d.attach(); err != nil {
		return nil, fmt.Errorf("%w: %w", errNoPower, err)
	}
	return d, nil
}

func (d *disk) attach() error {
	return command("mount", "-t", d.kind, "-o", "loop", d.image, d.mount)
}

// detach unmounts the disk. The kernel releases the files of an io_uring a moment after its process
// has exited.
func (d *disk) detach() (err error) {
	for range detachTries {
		if err = command("umount", d.mount); err == nil {
			return nil
		}
		time.Sleep(detachPause)
	}
	return err
}

// lose simulates the power loss.
func (d *disk) lose(mode int) error {
	dir, err := os.Open(d.mount)
	if err != nil {
		return err
	}
	if err := unix.IoctlSetPointerInt(int(dir.Fd()), goingDown, mode); err != nil {
		return errors.Join(fmt.Errorf("shut down %s: %w", d.mount, err), dir.Close())
	}
	return dir.Close()
}

// command cannot be interrupted, so that an interrupted run still unmounts its disks.
func command(words ...string) error { return program.Run(context.Background(), words...) }

func (d *disk) filler() string { return filepath.Join(d.mount, "filler") }

// fill takes all free space.
func (d *disk) fill() error {
	f, err := os.Create(d.filler())
	for zeros := make([]byte, 1<<20); err == nil; {
		_, err = f.Write(zeros)
	}
	if errors.Is(err, syscall.ENOSPC) {
		err = nil
	}
	return errors.Join(err, f.Close())
}

// free undoes fill, and returns the space that it had taken.
func (d *disk) free() (mib int, err error) {
	info, err := os.Stat(d.filler())
	if err != nil {
		return 0, err
	}
	return int(info.Size() >> 20), os.Remove(d.filler())
}

// sync makes everything on the file system durable.
func (d *disk) sync() error {
	dir, err := os.Open(d.mount)
	if err != nil {
		return err
	}
	return errors.Join(unix.Syncfs(int(dir.Fd())), dir.Close())
}

// onDisks runs f. With --power-loss or --isolated, it first mounts a separate file system for the data of each node, and with
// --journal-disk another one for its commit journal.
func onDisks(o *options, nodes []*node, f func() error) (err error) {
	if o.powerLoss == "" && !o.isolated {
		return f()
	}
	uses := []string{"data"}
	if o.journalDisk {
		uses = append(uses, "journal")
	}
	for _, n := range nodes {
		for _, use := range uses {
			d, made := newDisk(filepath.Join(n.Dir, use), cmp.Or(o.powerLoss, "ext4"), o.diskBytes)
			if made != nil {
				return made
			}
			defer func() { err = errors.Join(err, d.detach()) }()
			if err := errors.Join(os.Mkdir(filepath.Join(d.mount, use), 0o755), d.sync()); err != nil {
				return err
			}
			n.disks = append(n.disks, d)
		}
		if n.Dir = filepath.Join(n.disks[0].mount, "data"); o.journalDisk {
			n.Command += " --override log.journal.dir={dir}/../../journal/journal"
		}
	}
	return f()
}

// losePower ends the nodes' processes at the same moment, and leaves their disks as after a power loss.
//
// The processes are paused first. Unlike a real power loss, a file system shutdown can report a
// successful fsync that wrote nothing, because an inode that the shutdown has unpinned looks clean.
func losePower(rng *rand.Rand, nodes ...*node) error {
	for _, step := range []func(*node) error{
		func(n *node) error { return n.process.Signal(syscall.SIGSTOP) },
		(*node).awaitPause,
		onEachDisk(func(d *disk) error { return d.lose(modeLogFlush + rng.IntN(modeNoLogFlush)) }),
		func(n *node) error { return n.process.Kill() },
		onEachDisk((*disk).detach),
		onEachDisk((*disk).attach),
	} {
		for _, n := range nodes {
			if err := step(n); err != nil {
				return err
			}
		}
	}
	return nil
}

func onEachDisk(do func(*disk) error) func(*node) error {
	return func(n *node) (err error) {
		for _, d := range n.disks {
			err = errors.Join(err, do(d))
		}
		return err
	}
}

// awaitPause waits for the main thread only. The others then stop before they leave the kernel, so a
// sync may still be in progress.
func (n *node) awaitPause() error {
	for !n.process.Stopped() {
		select {
		case <-n.process.Exited():
			return fmt.Errorf("the broker exited unexpectedly: %v", n.process.Err())
		case <-time.After(100 * time.Microsecond):
		}
	}
	return nil
}
