package clientconfig

import (
	"crypto/tls"
	"fmt"
	"os"
	"sync"
)

// TLSFor returns the configuration for a connection to a host.
type TLSFor = func(host string) *tls.Config

// Renewing returns the result of load, and calls it again when one of the files has changed, because a connection ends with its
// certificate. While load fails, the last result stays in use. Empty names are ignored.
func Renewing(files []string, load func() (TLSFor, error)) (TLSFor, error) {
	var mu sync.Mutex
	loaded := versionOf(files)
	current, err := load()
	if current == nil || err != nil {
		return nil, err
	}
	return func(host string) *tls.Config {
		mu.Lock()
		defer mu.Unlock()
		if version := versionOf(files); version != loaded && version != "" {
			if next, err := load(); err == nil {
				current, loaded = next, version
			}
		}
		return current(host)
	}, nil
}

// versionOf returns a text that changes with the files. It is "" if one cannot be read again, such as a pipe.
func versionOf(files []string) (version string) {
	for _, name := range files {
		info, err := os.Stat(name)
		if err != nil {
			continue
		}
		if !info.Mode().IsRegular() && !info.IsDir() {
			return ""
		}
		version += fmt.Sprintln(info.Size(), info.ModTime().UnixNano())
	}
	return version
}
