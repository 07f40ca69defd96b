package s3

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"

	"kserver/engine/objstore"
	"kserver/engine/objstore/objstoretest"
	"kserver/internal/testkit"
	"kserver/internal/testkit/slowtest"
	"kserver/internal/testkit/testport"
)

const testKey, testSecret = "testkey", "testsecret123"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// open returns a store with static credentials. endpoint is on this machine.
func open(t *testing.T, endpoint, bucketAndPrefix, secret string) *Store {
	t.Helper()
	location, err := objstore.ParseLocation("s3://" + bucketAndPrefix + "?region=us-east-1&endpoint=" + endpoint)
	must(t, err)
	s, err := New(Config{Location: location, AccessKeyID: testKey, SecretAccessKey: secret})
	must(t, err)
	t.Cleanup(func() { must(t, s.Close()) })
	return s
}

// startMinIO returns the endpoint of a new server with the bucket "test". It skips the test if minio is not in PATH.
func startMinIO(t *testing.T) string {
	slowtest.SkipIfShort(t)
	program, err := exec.LookPath("minio")
	if err != nil {
		t.Skip("minio is not installed")
	}
	address, dir := testport.Address(t), t.TempDir()
	server := exec.Command(program, "server", "--quiet", "--address", address, dir)
	server.Env = []string{
		"HOME=" + t.TempDir(), "PATH=" + os.Getenv("PATH"), "MINIO_ROOT_USER=" + testKey, "MINIO_ROOT_PASSWORD=" + testSecret,
		"MINIO_UPDATE=off", "MINIO_BROWSER=off", "MINIO_CALLHOME_ENABLE=off",
	}
	testkit.Run(t, server)
	s := open(t, "http://"+address, "test", testSecret)
	testkit.Slow.Eventually(t, "the bucket", func() error { return s.once.MakeBucket(t.Context(), "test", minio.MakeBucketOptions{}) })
	return "http://" + address
}

func TestMinIO(t *testing.T) {
	endpoint, stores := startMinIO(t), 0
	empty := func(t *testing.T) *Store {
		stores++
		return open(t, endpoint, fmt.Sprint("test/some/prefix", stores), testSecret)
	}
	objstoretest.TestContract(t, func(t *testing.T) objstore.Store { return empty(t) })

	t.Run("wrong secret", func(t *testing.T) {
		expectAll(t, open(t, endpoint, "test", "not-the-secret"), objstore.ErrDenied, "SignatureDoesNotMatch")
	})
	t.Run("missing bucket", func(t *testing.T) {
		expectAll(t, open(t, endpoint, "absent", testSecret), objstore.ErrNoBucket, "absent")
	})
	t.Run("multipart", func(t *testing.T) {
		s, data := empty(t), make([]byte, 11<<20)
		s.partBytes = 5 << 20
		_, _ = rand.NewChaCha8([32]byte{}).Read(data)
		version, err := s.Put(t.Context(), "k", bytes.NewReader(data), int64(len(data)), objstore.Condition{Absent: true})
		must(t, err)
		_, err = s.Put(t.Context(), "k", bytes.NewReader(data), 6<<20, objstore.Condition{Absent: true})
		if !errors.Is(err, objstore.ErrConflict) {
			t.Errorf("second conditional upload: %v", err)
		}
		got, info, err := objstore.ReadAll(t.Context(), s, "k", 20<<20)
		if err != nil || !bytes.Equal(got, data) || info.Version != version {
			t.Errorf("read %+v, %v; wrote version %s", info, err, version)
		}
		left, err := s.client.ListMultipartUploads(t.Context(), s.bucket, s.prefix+"k", "", "", "", 10)
		if err != nil || len(left.Uploads) > 0 {
			t.Errorf("unfinished uploads: %v, %v", left.Uploads, err)
		}
	})
}

// expectAll checks that every operation fails with an error that wraps want, contains text and reveals no secret.
func expectAll(t *testing.T, s *Store, want error, text string) {
	t.Helper()
	_, putErr := s.Put(t.Context(), "k", strings.NewReader("x"), 1, objstore.Condition{})
	_, _, getErr := s.Get(t.Context(), "k", 0, -1)
	_, listErr := s.List(t.Context(), "", "", 1)
	for i, err := range []error{putErr, getErr, listErr, s.Delete(t.Context(), "k")} {
		if !errors.Is(err, want) || !strings.Contains(err.Error(), text) || strings.Contains(err.Error(), "secret") {
			t.Errorf("call %d: %v, want %v with %q", i, err, want, text)
		}
	}
}
