package interop

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"kserver/internal/testkit/testport"
	"kserver/interop/tools"
)

// The bucket and the static credentials of the MinIO that a test starts.
const s3Bucket, s3AccessKey, s3SecretKey = "interop", "testkey", "testsecret123"

// s3URL is remote.log.storage.url for the MinIO at endpoint.
func s3URL(endpoint string) string {
	return "s3://" + s3Bucket + "/cluster?region=us-east-1&credentials=static&endpoint=" + endpoint
}

// startMinIO starts a MinIO on the loopback address, with an empty bucket, and returns its URL.
func startMinIO(t *testing.T) *url.URL {
	t.Helper()
	program, err := exec.LookPath("minio")
	if err != nil {
		available(t, fmt.Errorf("%w: the package minio-server of conda-forge has it: %w", tools.ErrUnavailable, err))
	}
	port, err := testport.Port()
	if err != nil {
		t.Fatal(err)
	}
	dir, endpoint := t.TempDir(), &url.URL{Scheme: "http", Host: fmt.Sprint("127.0.0.1:", port)}
	if err := os.MkdirAll(filepath.Join(dir, "data", s3Bucket), 0o755); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), program, "server", "--quiet", "--address", endpoint.Host, filepath.Join(dir, "data"))
	cmd.Env = []string{
		"HOME=" + dir, "MINIO_ROOT_USER=" + s3AccessKey, "MINIO_ROOT_PASSWORD=" + s3SecretKey,
		"MINIO_UPDATE=off", "MINIO_BROWSER=off", "MINIO_CALLHOME_ENABLE=off",
	}
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = t.Output(), t.Output(), &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test's context has killed it
	eventually(t, "MinIO", func() error {
		resp, err := http.Get(endpoint.JoinPath("minio/health/cluster").String())
		if err != nil {
			return err
		}
		if resp.Body.Close(); resp.StatusCode != http.StatusOK {
			return fmt.Errorf("status %s", resp.Status)
		}
		return nil
	})
	return endpoint
}

// addMinIOUser adds a user with s3SecretKey, and with the manual's least policy for these actions on objects.
func addMinIOUser(t *testing.T, endpoint *url.URL, name string, actions ...string) {
	t.Helper()
	program, err := exec.LookPath("mc")
	if err != nil {
		available(t, fmt.Errorf("%w: the package minio-client of conda-forge has it: %w", tools.ErrUnavailable, err))
	}
	dir, root := t.TempDir(), *endpoint
	root.User = url.UserPassword(s3AccessKey, s3SecretKey)
	policy := fmt.Sprintf(`{"Version": "2012-10-17", "Statement": [
		{"Effect": "Allow", "Action": "s3:ListBucket", "Resource": "arn:aws:s3:::%[1]s"},
		{"Effect": "Allow", "Action": ["%[2]s"], "Resource": "arn:aws:s3:::%[1]s/cluster/*"}]}`, s3Bucket, strings.Join(actions, `", "`))
	if err := os.WriteFile(filepath.Join(dir, "policy"), []byte(policy), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, command := range []string{"user add test NAME " + s3SecretKey, "policy create test NAME policy", "policy attach test NAME --user NAME"} {
		cmd := exec.CommandContext(t.Context(), program, strings.Fields("admin "+strings.ReplaceAll(command, "NAME", name))...)
		cmd.Dir, cmd.Env = dir, []string{"HOME=" + dir, "MC_HOST_test=" + root.String(), "MC_UPDATE=off"}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("mc admin %s: %v\n%s", command, err, out)
		}
	}
}

// storeProxy passes requests to a store, and can hold back a write.
type storeProxy struct {
	*httptest.Server
	next *httputil.ReverseProxy
	trap atomic.Pointer[trap]
}

// trap catches the next write of a partition's object whose key has a suffix.
type trap struct {
	suffix string
	key    chan string   // gets the key of the caught write
	open   chan struct{} // is closed to let the write go on
}

func startStoreProxy(t *testing.T, store *url.URL) *storeProxy {
	p := &storeProxy{next: httputil.NewSingleHostReverseProxy(store)}
	p.next.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	p.Server = httptest.NewServer(p)
	t.Cleanup(p.Close)
	return p
}

func (p *storeProxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	trap := p.trap.Load()
	caught := trap != nil && r.Method == http.MethodPut &&
		strings.Contains(r.URL.Path, "/topics/") && strings.HasSuffix(r.URL.Path, trap.suffix)
	if caught {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
	}
	if caught && p.trap.CompareAndSwap(trap, nil) {
		trap.key <- r.URL.Path
		<-trap.open
		// The write reaches the store although its sender is gone.
		ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
		defer cancel()
		r = r.WithContext(ctx)
	}
	p.next.ServeHTTP(w, r)
}

// hold waits for the next write of an object whose key has the suffix. The write reaches the store after f has returned.
func (p *storeProxy) hold(t *testing.T, suffix string, f func(key string)) {
	trap := &trap{suffix, make(chan string, 1), make(chan struct{})}
	defer close(trap.open)
	p.trap.Store(trap)
	select {
	case key := <-trap.key:
		f(key)
	case <-testContext(t).Done():
		t.Fatalf("no broker writes an object named *%s", suffix)
	}
}
