package audit

import (
	"errors"
	"log/slog"
	"os"
)

// File is a line-oriented file that rotates when it is full. The previous file is kept with the suffix
// .1 until the next rotation. A File is not safe for concurrent use.
type File struct {
	path     string
	maxBytes int64
	log      *slog.Logger
	f        *os.File
	size     int64
	failing  bool
}

// OpenFile opens a file for appending. Only its owner may read it.
func OpenFile(path string, maxBytes int64, log *slog.Logger) (*File, error) {
	f := &File{path: path, maxBytes: maxBytes, log: log}
	return f, f.open()
}

func (f *File) open() (err error) {
	if f.f, err = os.OpenFile(f.path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600); err != nil {
		return err
	}
	info, err := f.f.Stat()
	if err != nil {
		return errors.Join(err, f.f.Close())
	}
	f.size = info.Size()
	return nil
}

// Write writes a line. It logs when writes start failing and when they recover.
func (f *File) Write(line []byte) {
	err := f.write(line)
	if failing := err != nil; failing != f.failing {
		if f.failing = failing; failing {
			f.log.Error("cannot write the audit log: events are lost", "file", f.path, "err", err)
		} else {
			f.log.Info("audit log writes have resumed", "file", f.path)
		}
	}
}

func (f *File) write(line []byte) error {
	if f.f == nil {
		if err := f.open(); err != nil {
			return err
		}
	}
	if f.size > 0 && f.size+int64(len(line)) > f.maxBytes {
		err := errors.Join(f.f.Close(), os.Rename(f.path, f.path+".1"))
		f.f = nil
		if err := errors.Join(err, f.open()); err != nil {
			return err
		}
	}
	n, err := f.f.Write(line)
	f.size += int64(n)
	return err
}

// Close closes the file.
func (f *File) Close() error {
	if f.f == nil {
		return nil
	}
	return f.f.Close()
}
