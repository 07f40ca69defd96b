package connflags

import (
	"crypto/tls"
	"fmt"
	"os"
	"sync"
)

// renewingTLS returns the configuration of the TLS flags for a connection to a host. It reads the files again when they have changed,
// because a connection ends with its certificate. While they are invalid, it keeps what it has.
func (c *Flags) renewingTLS() (func(host string) *tls.Config, error) {
	var mu sync.Mutex
	read := c.tlsFilesVersion()
	current, err := c.tlsConfig()
	return func(host string) *tls.Config {
		mu.Lock()
		defer mu.Unlock()
		if version := c.tlsFilesVersion(); version != read && version != "" {
			if next, err := c.tlsConfig(); err == nil {
				current, read = next, version
			}
		}
		config := current.Clone()
		config.ServerName = host
		return config
	}, err
}

// tlsFilesVersion returns a text that changes with the files of the TLS flags. It is "" if one cannot be read again, such as a pipe.
func (c *Flags) tlsFilesVersion() (version string) {
	for _, name := range []string{c.tlsCA, c.tlsCert, c.tlsKey} {
		if name == "" {
			continue
		}
		info, err := os.Stat(name)
		if err != nil || !info.Mode().IsRegular() {
			return ""
		}
		version += fmt.Sprintln(info.Size(), info.ModTime().UnixNano())
	}
	return version
}
