package certificates

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// file is the result of a stat, used to detect changes. The zero value represents a missing file.
type file struct {
	size     int64
	modified time.Time
	info     os.FileInfo // detects that the file was replaced
}

// files returns the files of the key store. A PEM store may be a directory with tls.crt and tls.key,
// which is how Kubernetes mounts a TLS Secret.
func (k *Keys) files() []string {
	if info, err := os.Stat(k.Location); err == nil && info.IsDir() && k.Type == typePEM {
		return []string{filepath.Join(k.Location, "tls.crt"), filepath.Join(k.Location, "tls.key")}
	}
	return []string{k.Location}
}

// load returns the contents of the key store.
func (k *Keys) load() ([]byte, error) {
	var parts [][]byte
	for _, location := range k.files() {
		data, err := load(location, k.Certificates+"\n"+k.Key)
		if err != nil {
			return nil, err
		}
		parts = append(parts, data)
	}
	return bytes.Join(parts, []byte("\n")), nil
}

// statFiles returns the current state of the configured files.
func (c *Config) statFiles() []file { return statFiles(append(c.Keys.files(), c.Trust.Location)...) }

func statFiles(locations ...string) (files []file) {
	for _, location := range locations {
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
	var stores [][2]string
	for _, location := range c.Keys.files() {
		stores = append(stores, [2]string{c.Keys.setting(), location})
	}
	for _, store := range append(stores, [2]string{c.Trust.setting(), c.Trust.Location}) {
		if info, err := os.Stat(store[1]); err == nil && !info.Mode().IsRegular() {
			return settingErrorf(store[0], "cannot be used: %s is not a regular file", store[1])
		}
	}
	return nil
}

// maxFileBytes limits the size of a store. A bundle of all public CAs has a few hundred KiB.
const maxFileBytes = 16 << 20

// load returns the contents of the file at location, or text if location is empty.
func load(location, text string) ([]byte, error) {
	if location == "" {
		return []byte(text), nil
	}
	f, err := os.Open(location)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxFileBytes+1))
	if err == nil && len(data) > maxFileBytes {
		err = fmt.Errorf("the file is longer than %d bytes", maxFileBytes)
	}
	return data, err
}
