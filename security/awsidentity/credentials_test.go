package awsidentity

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestChain(t *testing.T) {
	file := filepath.Join(t.TempDir(), "credentials")
	c := &chain{sources: []source{
		{"first", &credentials.Static{}},
		{"file", &credentials.FileAWSCredentials{Filename: file, Profile: "default"}},
	}}
	must(t, os.WriteFile(file, []byte("[default]\na line with a secret\n"), 0o600))
	const want = "found no credentials (first: no keys; file: malformed, or without the profile)"
	if _, err := c.Retrieve(); fmt.Sprint(err) != want || !errors.Is(err, ErrNoCredentials) || !c.IsExpired() {
		t.Errorf("got %v", err)
	}
	must(t, os.WriteFile(file, []byte("[default]\naws_access_key_id=id\naws_secret_access_key=key\n"), 0o600))
	if value, err := c.Retrieve(); err != nil || value.AccessKeyID != "id" {
		t.Errorf("got %q, %v", value.AccessKeyID, err)
	}
}

// onceOnly gives credentials for an hour, and then fails.
type onceOnly struct {
	credentials.FileAWSCredentials
	calls int
}

func (p *onceOnly) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	if p.calls++; p.calls > 1 {
		return credentials.Value{}, errors.New("down")
	}
	value := credentials.Value{AccessKeyID: "id", SecretAccessKey: "s", Expiration: time.Now().Add(time.Hour)}
	p.SetExpiration(value.Expiration, credentials.DefaultExpiryWindow)
	return value, nil
}

func TestFailedRenewalKeepsValidCredentials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		provider := &onceOnly{}
		c := credentials.New(&chain{sources: []source{{"role", provider}}})
		for second := range 3601 {
			if _, err := c.GetWithContext(nil); (err == nil) != (second < 3600) {
				t.Fatalf("after %d s: %v", second, err)
			}
			time.Sleep(time.Second)
		}
		if provider.calls < 10 || provider.calls > 30 {
			t.Errorf("%d requests", provider.calls)
		}
	})
}

// This test only asks the question; it creates no provider.
func TestMayAskForRole(t *testing.T) {
	const disabled = "AWS_EC2_METADATA_DISABLED"
	for _, test := range []struct {
		env  map[string]string
		want bool
	}{
		{nil, true},
		{map[string]string{disabled: "TRUE"}, false},
		{map[string]string{disabled: "true", "AWS_WEB_IDENTITY_TOKEN_FILE": "token"}, true},
	} {
		if got := mayAskForRole(func(name string) string { return test.env[name] }); got != test.want {
			t.Errorf("%v: %v", test.env, got)
		}
	}
}
