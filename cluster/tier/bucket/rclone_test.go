package bucket

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"kserver/cluster/configs"
	"kserver/internal/slowtest"
	"kserver/internal/testport"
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
	server.Env, server.SysProcAttr = []string{"HOME=" + t.TempDir()}, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := errors.Join(os.Mkdir(filepath.Join(dir, "test"), 0o700), server.Start()); err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = server.Process.Kill(), server.Wait() }()
	store, err := Open(configs.Remote{
		URL: "s3://test/prefix?region=us-east-1&endpoint=http://" + address, AccessKeyID: "testkey", SecretAccessKey: "testsecret123",
	})
	if err != nil {
		t.Fatal(err)
	}
	defer store.(io.Closer).Close()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		if err = CheckConditions(t.Context(), store, "node"); !errors.Is(err, syscall.ECONNREFUSED) || time.Now().After(deadline) {
			break
		}
	}
	if !errors.Is(err, ErrIgnoresConditions) {
		t.Errorf("got %v", err)
	}
}
