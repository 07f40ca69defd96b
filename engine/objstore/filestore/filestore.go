// Package filestore is an object store in a directory, which several processes or machines may share.
//
// An object is a file with the path of its key. It is written under a temporary name, synced and renamed, so it
// appears whole and survives a crash. Renames and deletions hold an exclusive flock on one lock file, which makes
// conditional writes atomic between processes. The directory must exist: it may be a share that is not mounted.
package filestore

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"kserver/engine/objstore"
)

const (
	// workDir holds the lock file and unfinished objects. It is not part of the key space.
	workDir  = ".kserver"
	lockFile = "lock"
	// abandonedAfter is the age at which an unfinished object is taken to be left by a crash.
	abandonedAfter = 24 * time.Hour
	// Objects hold records and password hashes, so other users get no access.
	dirMode, fileMode = 0o770, 0o660
)

// Store implements objstore.Store.
type Store struct{ dir string }

// New returns the store in dir, without accessing it.
func New(dir string) *Store { return &Store{filepath.Clean(dir)} }

// Put implements objstore.Store.
func (s *Store) Put(ctx context.Context, key string, body io.ReaderAt, size int64, only objstore.Condition) (string, error) {
	version, err := s.put(ctx, key, body, size, only)
	return version, s.explain("put", key, err)
}

func (s *Store) put(ctx context.Context, key string, body io.ReaderAt, size int64, only objstore.Condition) (string, error) {
	path, err := s.path(key)
	if err != nil {
		return "", err
	}
	if err := s.makeWorkDir(); err != nil {
		return "", err
	}
	temporary := filepath.Join(s.dir, workDir, rand.Text())
	defer os.Remove(temporary)
	version, err := writeFile(ctx, temporary, body, size)
	if err != nil {
		return "", err
	}
	s.inheritOwner(temporary)
	unlock, err := s.lock(ctx)
	if err != nil {
		return "", err
	}
	defer unlock()
	if err := checkCondition(path, only); err != nil {
		return "", err
	}
	if err := s.makeDirs(filepath.Dir(path)); err != nil {
		return "", err
	}
	if err := os.Rename(temporary, path); err != nil {
		return "", err
	}
	return version, syncDir(filepath.Dir(path))
}

func checkCondition(path string, only objstore.Condition) error {
	if only == (objstore.Condition{}) {
		return nil
	}
	f, info, err := open(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if only.Version == "" {
			return nil
		}
		return objstore.ErrConflict
	case err != nil:
		return err
	}
	defer f.Close()
	if only.Absent || info.Version != only.Version {
		return objstore.ErrConflict
	}
	return nil
}

// Get implements objstore.Store.
func (s *Store) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, objstore.Info, error) {
	path, err := s.path(key)
	if err != nil {
		return nil, objstore.Info{}, err
	}
	if err := ctx.Err(); err != nil {
		return nil, objstore.Info{}, err
	}
	f, info, err := open(path)
	if errors.Is(err, fs.ErrNotExist) {
		err = objstore.ErrNotFound
	}
	if err != nil {
		return nil, objstore.Info{}, s.explain("get", key, err)
	}
	if length < 0 {
		length = info.Size
	}
	info.Key = key
	return struct {
		io.Reader
		io.Closer
	}{cancelable{ctx, io.NewSectionReader(f, offset, length)}, f}, info, nil
}

// List implements objstore.Store. It leaves versions empty.
func (s *Store) List(ctx context.Context, prefix, after string, limit int) ([]objstore.Info, error) {
	var infos []objstore.Info
	var walk func(dir string) error // dir is empty or ends in a slash
	walk = func(dir string) error {
		names, err := s.sortedNames(dir)
		for _, name := range names {
			key := dir + name
			if err != nil || len(infos) >= limit {
				break
			}
			switch isDir := strings.HasSuffix(key, "/"); {
			case key == workDir+"/":
			case isDir && (strings.HasPrefix(key, prefix) || strings.HasPrefix(prefix, key)) && (key > after || strings.HasPrefix(after, key)):
				err = walk(key)
			case !isDir && strings.HasPrefix(key, prefix) && key > after:
				var stat fs.FileInfo
				if stat, err = os.Stat(filepath.Join(s.dir, key)); err == nil {
					infos = append(infos, objstore.Info{Key: key, Size: stat.Size(), Modified: stat.ModTime()})
				}
			}
			if errors.Is(err, fs.ErrNotExist) { // deleted meanwhile
				err = nil
			}
		}
		return errors.Join(err, ctx.Err())
	}
	if err := walk(""); err != nil {
		return nil, s.explain("list", prefix, err)
	}
	return infos, nil
}

// sortedNames lists a directory in the order of keys, with a slash after each subdirectory.
func (s *Store) sortedNames(dir string) ([]string, error) {
	entries, err := os.ReadDir(filepath.Join(s.dir, dir))
	names := make([]string, len(entries))
	for i, e := range entries {
		if names[i] = e.Name(); e.IsDir() {
			names[i] += "/"
		}
	}
	slices.Sort(names)
	return names, err
}

// Delete implements objstore.Store. It also removes the directories that become empty.
func (s *Store) Delete(ctx context.Context, keys ...string) error {
	for _, key := range keys {
		if err := s.delete(ctx, key); err != nil {
			return s.explain("delete", key, err)
		}
	}
	return nil
}

func (s *Store) delete(ctx context.Context, key string) error {
	path, err := s.path(key)
	if err != nil {
		return err
	}
	if err := s.makeWorkDir(); err != nil {
		return err
	}
	unlock, err := s.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	if err := syscall.Unlink(path); err == syscall.ENOENT || err == syscall.ENOTDIR || err == syscall.EISDIR {
		return nil
	} else if err != nil {
		return err
	}
	dir := filepath.Dir(path)
	for dir != s.dir && syscall.Rmdir(dir) == nil {
		dir = filepath.Dir(dir)
	}
	return syncDir(dir)
}

func (s *Store) path(key string) (string, error) {
	if first, _, _ := strings.Cut(key, "/"); first == workDir {
		return "", fmt.Errorf("the object key %q is reserved", key)
	}
	return filepath.Join(s.dir, key), objstore.CheckKey(key)
}

// explain adds the operation to an error, and maps it to those of objstore.
func (s *Store) explain(op, key string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return fmt.Errorf("%s %s: %w: %w", op, key, objstore.ErrFull, err)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%s %s: %w: %v", op, key, objstore.ErrDenied, err)
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, objstore.ErrNotFound), errors.Is(err, syscall.ENOTDIR):
		if stat, statErr := os.Stat(s.dir); statErr != nil || !stat.IsDir() {
			return fmt.Errorf("%s %s: %w: there is no directory %s", op, key, objstore.ErrNoBucket, s.dir)
		}
	}
	return fmt.Errorf("%s %s: %w", op, key, err)
}
