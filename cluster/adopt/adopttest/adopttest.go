// Package adopttest unpacks the log directory of a cleanly stopped Apache Kafka node, as input for
// adoption tests. It is for tests only. It imports no other kserver package, so the tests of any
// package may use it.
package adopttest

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
)

// EachFile calls visit for each file of a tar.gz, in archive order. The path is clean, relative and
// cannot escape its base directory. visit may keep the contents. EachFile returns the first error.
func EachFile(archive string, visit func(path string, contents []byte) error) (err error) {
	f, err := os.Open(archive)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	z, err := gzip.NewReader(f)
	if err != nil {
		return err
	}
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		if h.FileInfo().IsDir() {
			continue
		}
		b, err := io.ReadAll(r)
		if err != nil {
			return err
		}
		if err := visit(filepath.Clean("/" + h.Name)[1:], b); err != nil {
			return err
		}
	}
}

// Unpack writes all files of a tar.gz below dir.
func Unpack(archive, dir string) error {
	return EachFile(archive, func(path string, contents []byte) error {
		path = filepath.Join(dir, path)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		return os.WriteFile(path, contents, 0o644)
	})
}
