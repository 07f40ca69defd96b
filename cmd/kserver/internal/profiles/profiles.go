// Package profiles serves Go's profiles over HTTP on a Unix socket (profiles.socket), and fetches them. Only the node's own user
// and root may connect. A loopback port would also admit other users, and whatever a proxy forwards.
package profiles

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"runtime/pprof"
	"slices"
	"strconv"
	"syscall"
	"time"
)

const (
	prefix        = "/debug/pprof/"
	headerTimeout = 5 * time.Second
)

// Serve serves the profiles until the result is closed. It replaces a socket that a killed process has left at path, but no
// other file.
func Serve(path string) (io.Closer, error) {
	if abandoned(path) {
		_ = os.Remove(path) // otherwise Listen fails
	}
	private := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		var err error // Linux creates the file with the mode of the socket, so it is never open to others
		if failed := c.Control(func(fd uintptr) { err = syscall.Fchmod(int(fd), 0o600) }); failed != nil {
			return failed
		}
		return err
	}}
	l, err := private.Listen(context.Background(), "unix", path)
	if err != nil {
		return nil, err
	}
	mux := http.NewServeMux() // not net/http/pprof, which is large and serves the command line with its passwords
	mux.HandleFunc("GET "+prefix+"profile", serveCPU)
	mux.HandleFunc("GET "+prefix+"{name}", serveNamed)
	server := http.Server{Handler: mux, ReadHeaderTimeout: headerTimeout}
	server.SetKeepAlivesEnabled(false)
	go func() { _ = server.Serve(l) }() // it ends when l is closed
	return l, nil
}

// serveCPU profiles for the given seconds, or until the client leaves.
func serveCPU(w http.ResponseWriter, r *http.Request) {
	seconds, err := strconv.ParseUint(cmp.Or(r.URL.Query().Get("seconds"), "30"), 10, 16)
	if err != nil || seconds == 0 {
		http.Error(w, "seconds must be from 1 to 65535", http.StatusBadRequest)
		return
	}
	if err := pprof.StartCPUProfile(w); err != nil {
		http.Error(w, err.Error(), http.StatusConflict)
		return
	}
	defer pprof.StopCPUProfile()
	select {
	case <-time.After(time.Duration(seconds) * time.Second):
	case <-r.Context().Done():
	}
}

// serveNamed serves the profiles that the runtime always collects.
func serveNamed(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("name")
	if !slices.Contains([]string{"heap", "allocs", "goroutine"}, name) || r.URL.RawQuery != "" {
		http.Error(w, "the profiles are profile?seconds=N, heap, allocs and goroutine", http.StatusNotFound)
		return
	}
	_ = pprof.Lookup(name).WriteTo(w, 0) // the client has left
}

// abandoned reports whether path is a socket on which no process listens.
func abandoned(path string) bool {
	if info, err := os.Lstat(path); err != nil || info.Mode().Type() != fs.ModeSocket {
		return false
	}
	conn, err := net.Dial("unix", path)
	if err == nil {
		_ = conn.Close() // nothing was sent
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}

// Fetch returns a profile of at most maxBytes, such as "heap" or "profile?seconds=5", from the socket at path.
func Fetch(ctx context.Context, path, profile string, maxBytes int64) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://localhost"+prefix+profile, nil)
	if err != nil {
		return nil, err
	}
	transport := http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", path)
	}}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxBytes+1))
	switch {
	case err != nil:
		return nil, err
	case int64(len(body)) > maxBytes:
		return nil, fmt.Errorf("the profile has more than %d bytes", maxBytes)
	case resp.StatusCode != http.StatusOK:
		return nil, fmt.Errorf("%s: %s", resp.Status, body)
	}
	return body, nil
}
