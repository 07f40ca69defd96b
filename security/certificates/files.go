package certificates

import (
	"fmt"
	"io"
	"os"
	"slices"
	"time"
)

// file is what a cheap look at a file shows. The zero value stands for one that is not there.
type file struct {
	size     int64
	modified time.Time
	info     os.FileInfo // tells a file from one that was put in its place
}

// look returns how the files of the settings are now.
func (c *Config) look() (files []file) {
	for _, location := range []string{c.Keys.Location, c.Trust.Location} {
		var f file
		if info, err := os.Stat(location); location != "" && err == nil {
			f = file{size: info.Size(), modified: info.ModTime(), info: info}
		}
		files = append(files, f)
	}
	return files
}

func same(a, b []file) bool {
	return slices.EqualFunc(a, b, func(a, b file) bool {
		return a.size == b.size && a.modified.Equal(b.modified) && (a.info == nil || os.SameFile(a.info, b.info))
	})
}

// checkRegular refuses pipes and devices, which could block a running node for ever.
func (c *Config) checkRegular() error {
	for _, store := range [][2]string{{c.Keys.setting(), c.Keys.Location}, {c.Trust.setting(), c.Trust.Location}} {
		if info, err := os.Stat(store[1]); err == nil && !info.Mode().IsRegular() {
			return wrong(store[0], "cannot be used: %s is not a regular file", store[1])
		}
	}
	return nil
}

// largestFile bounds the files that are read: a store of all public authorities has a few hundred KiB.
const largestFile = 16 << 20

// load returns the contents of the file at a location, or text without one.
func load(location, text string) ([]byte, error) {
	if location == "" {
		return []byte(text), nil
	}
	f, err := os.Open(location)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, largestFile+1))
	if err == nil && len(data) > largestFile {
		err = fmt.Errorf("the file is longer than %d bytes", largestFile)
	}
	return data, err
}
