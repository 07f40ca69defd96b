package filestore

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"kserver/engine/objstore"
)

// versionBytes is how much of each end of an object its version covers. Hashing all of a segment would make every
// ranged read as slow as a full one.
const versionBytes = 64 << 10

// open opens an object. The Info has no Key.
func open(path string) (*os.File, objstore.Info, error) {
	f, err := os.Open(path)
	if errors.Is(err, syscall.ENOTDIR) {
		err = fs.ErrNotExist
	}
	if err != nil {
		return nil, objstore.Info{}, err
	}
	info, err := describe(f)
	if err != nil {
		return nil, objstore.Info{}, errors.Join(err, f.Close())
	}
	return f, info, nil
}

// describe derives the version from the content and, for what the hash does not cover, from the inode and the
// modification time. Those two alone would not do: inodes are reused, and file times are coarse.
func describe(f *os.File) (objstore.Info, error) {
	stat, err := f.Stat()
	if err != nil {
		return objstore.Info{}, err
	}
	if stat.IsDir() {
		return objstore.Info{}, fs.ErrNotExist
	}
	size, hash := stat.Size(), sha256.New()
	head, tail := io.NewSectionReader(f, 0, versionBytes), io.NewSectionReader(f, max(versionBytes, size-versionBytes), versionBytes)
	if _, err := io.Copy(hash, io.MultiReader(head, tail)); err != nil {
		return objstore.Info{}, err
	}
	if size > 2*versionBytes {
		fmt.Fprint(hash, size, stat.Sys().(*syscall.Stat_t).Ino, stat.ModTime().UnixNano())
	}
	return objstore.Info{Version: fmt.Sprintf("%x", hash.Sum(nil)[:16]), Size: size, Modified: stat.ModTime()}, nil
}

// writeFile creates a durable file, and returns its version.
func writeFile(ctx context.Context, path string, body io.ReaderAt, size int64) (version string, err error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, fileMode)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if _, err := io.CopyN(f, cancelable{ctx, io.NewSectionReader(body, 0, size)}, size); err != nil {
		return "", err
	}
	if err := f.Sync(); err != nil {
		return "", err
	}
	info, err := describe(f)
	return info.Version, err
}

// cancelable is a reader that fails once its context has ended.
type cancelable struct {
	ctx context.Context
	r   io.Reader
}

func (c cancelable) Read(p []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.r.Read(p)
}

// makeWorkDir creates the work directory, or removes from it what crashed writers have left.
func (s *Store) makeWorkDir() error {
	dir := filepath.Join(s.dir, workDir)
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		if err = os.Mkdir(dir, dirMode); errors.Is(err, fs.ErrExist) {
			return nil
		}
		s.inheritOwner(dir)
	}
	for _, e := range entries {
		if stat, err := e.Info(); err == nil && e.Name() != lockFile && time.Since(stat.ModTime()) > abandonedAfter {
			_ = os.Remove(filepath.Join(dir, e.Name())) // the next call tries again
		}
	}
	return err
}

// lock takes the lock of the store. It polls, because a blocking flock cannot be canceled.
func (s *Store) lock(ctx context.Context) (unlock func(), err error) {
	f, err := os.OpenFile(filepath.Join(s.dir, workDir, lockFile), os.O_RDWR|os.O_CREATE, fileMode)
	if err != nil {
		return nil, err
	}
	s.inheritOwner(f.Name())
	for err = ctx.Err(); err == nil; err = ctx.Err() {
		if err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err == nil {
			return func() { _ = f.Close() }, nil // nothing was written
		}
		if err != syscall.EWOULDBLOCK && err != syscall.EINTR {
			break
		}
		time.Sleep(time.Millisecond)
	}
	return nil, errors.Join(fmt.Errorf("lock %s: %w", f.Name(), err), f.Close())
}

// makeDirs durably creates a directory below the store's, with its parents.
func (s *Store) makeDirs(dir string) error {
	if _, err := os.Stat(dir); dir == s.dir || !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := s.makeDirs(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := os.Mkdir(dir, dirMode); err != nil {
		return err
	}
	s.inheritOwner(dir)
	return syncDir(filepath.Dir(dir))
}

// inheritOwner gives a file that root has created to the owner of the store. Otherwise a command that was run with
// sudo would lock the brokers out.
func (s *Store) inheritOwner(path string) {
	var store syscall.Stat_t
	if os.Geteuid() == 0 && syscall.Stat(s.dir, &store) == nil {
		_ = os.Lchown(path, int(store.Uid), int(store.Gid)) // a share that forbids this maps the users itself
	}
}

func syncDir(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
