//go:build e2e

package stores

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"kserver/cluster/configs"
	"kserver/cluster/tier/bucket"
	"kserver/internal/testkit"
	"kserver/internal/testkit/slowtest"
	"kserver/internal/testkit/testport"
)

// rclone's S3 server accepts conditional writes, and ignores the conditions.
func TestRcloneIgnoresConditions(t *testing.T) {
	slowtest.SkipIfShort(t)
	program, err := exec.LookPath("rclone")
	if err != nil {
		t.Skip("rclone is not installed")
	}
	address, dir := testport.Address(t), t.TempDir()
	server := exec.Command(program, "serve", "s3", "--addr", address, "--auth-key", "testkey,testsecret123", dir)
	server.Env = []string{"HOME=" + t.TempDir()}
	if err := os.Mkdir(filepath.Join(dir, "test"), 0o700); err != nil {
		t.Fatal(err)
	}
	testkit.Run(t, server)
	store, err := Open(configs.Remote{
		URL: "s3://test/prefix?region=us-east-1&endpoint=http://" + address, AccessKeyID: "testkey", SecretAccessKey: "testsecret123",
	})
	if err != nil {
		t.Fatal(err)
	}
	defer store.(io.Closer).Close()
	testkit.Slow.WaitFor(t, "the server", func() bool {
		err = bucket.CheckConditions(t.Context(), store, "node")
		return !errors.Is(err, syscall.ECONNREFUSED)
	})
	if !errors.Is(err, bucket.ErrIgnoresConditions) {
		t.Errorf("got %v", err)
	}
}
