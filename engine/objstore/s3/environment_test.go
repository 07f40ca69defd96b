package s3

import (
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"kserver/engine/objstore"
)

// isolate replaces the machine's AWS settings with a config file and variables.
func isolate(t *testing.T, config string, pairs ...string) {
	for _, v := range os.Environ() {
		if name, _, _ := strings.Cut(v, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	home := t.TempDir()
	must(t, os.WriteFile(home+"/config", []byte(config), 0o600))
	for pair := range slices.Chunk(append(pairs, "HOME", home, "AWS_CONFIG_FILE", home+"/config", "AWS_EC2_METADATA_DISABLED", "true"), 2) {
		t.Setenv(pair[0], pair[1])
	}
}

func TestRoleDoesNotReplaceProfile(t *testing.T) {
	role := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"AccessKeyId":"of the machine","SecretAccessKey":"s"}`)
	}))
	defer role.Close()
	for config, want := range map[string]string{
		"[profile p]\nregion=r":                                                 "of the machine",
		"[profile p]\nrole_arn=r\nsource_profile=q":                             "failed to load assume role",
		"[profile p]\nrole_arn=r\naws_access_key_id=i\naws_secret_access_key=s": "127.0.0.1:1",
		"[profile p]\ncredential_process=false now":                             "error in credential_process",
		"[profile p]\nROLE_ARN=r":                                               "incomplete",
		"[profile p]\nregion=r\nnonsense":                                       "malformed",
		"[profile q]\nregion=r":                                                 "failed to get shared config profile, p",
	} {
		isolate(t, config, "AWS_PROFILE", "p", "AWS_CONTAINER_CREDENTIALS_FULL_URI", role.URL, "AWS_ENDPOINT_URL_STS", "http://127.0.0.1:1")
		s, err := New(Config{Location: objstore.Location{Bucket: "test", Endpoint: "127.0.0.1:1", RoleCredentials: true}})
		must(t, err)
		if value, err := s.keys.Retrieve(t.Context()); !strings.Contains(fmt.Sprint(value.AccessKeyID, err), want) {
			t.Errorf("%q: %q, %v", config, value.AccessKeyID, err)
		}
		must(t, s.Close())
	}
}

func TestMissingCredentialsAreDenied(t *testing.T) {
	role := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		t.Errorf("unexpected request: %s %s", r.Method, r.URL)
		fail(w, http.StatusForbidden, "AccessDenied")
	}))
	defer role.Close()
	isolate(t, "", "AWS_CONTAINER_CREDENTIALS_FULL_URI", role.URL)
	for _, options := range []string{"", "&credentials=static", "&region=r", "&region=r&dialect=google"} { // none allows the role
		location, err := objstore.ParseLocation("s3://test?endpoint=" + role.URL + options)
		must(t, err)
		s, err := New(Config{Location: location})
		must(t, err)
		_, _, getErr := s.Get(t.Context(), "k", 0, 1)
		_, putErr := s.Put(t.Context(), "k", strings.NewReader("x"), 1, objstore.Condition{Absent: true})
		for _, err := range []error{getErr, putErr} {
			if !errors.Is(err, objstore.ErrDenied) || !strings.Contains(err.Error(), "found no credentials") {
				t.Errorf("%q: %v", options, err)
			}
		}
		must(t, s.Close())
	}
}

func TestRegionAndBundleOfTheEnvironment(t *testing.T) {
	var lookups atomic.Int32
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Query().Has("location"):
			lookups.Add(1)
			fmt.Fprint(w, "<LocationConstraint>eu-west-3</LocationConstraint>")
		case !strings.Contains(r.Header.Get("Authorization"), "/eu-west-3/"):
			fail(w, http.StatusMovedPermanently, "PermanentRedirect")
		default:
			w.Header().Set("ETag", `"v1"`)
		}
	}))
	defer server.Close()
	bundle := filepath.Join(t.TempDir(), "ca.pem")
	must(t, os.WriteFile(bundle, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
	for _, c := range []struct{ region, bundle, want string }{
		{"eu-west-3", bundle, "0 <nil>"}, {"us-west-1", bundle, "1 <nil>"}, {"eu-west-3", bundle + "-missing", "AWS_CA_BUNDLE"},
	} {
		isolate(t, "", "AWS_REGION", c.region, "AWS_CA_BUNDLE", c.bundle)
		location, err := objstore.ParseLocation("s3://test?endpoint=" + server.URL)
		must(t, err)
		s, err := New(Config{Location: location, AccessKeyID: testKey, SecretAccessKey: testSecret})
		must(t, err)
		_, err = s.Put(t.Context(), "k", strings.NewReader("x"), 1, objstore.Condition{Absent: true})
		if got := fmt.Sprint(lookups.Swap(0), err); !strings.Contains(got, c.want) {
			t.Errorf("%+v: lookups and error: %s", c, got)
		}
		must(t, s.Close())
	}
}

// The store answers 403 to a wrong region and to a missing permission alike. Its CA is trusted without the bundle.
func TestEnvironmentOfAnotherProgram(t *testing.T) {
	for _, c := range []struct {
		actual, region, bundle string
		locates                bool
	}{
		{"eu-west-3", "", t.TempDir() + "/missing", true}, {"eu-west-3", "", os.DevNull, true},
		{"eu-west-3", "us-west-1", "", true}, {"us-east-1", "us-west-1", "", false}, {"eu-west-3", "eu-west-3", "", false},
	} {
		var denied atomic.Bool
		server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch signed := strings.Contains(r.Header.Get("Authorization"), "/"+c.actual+"/"); {
			case denied.Load():
				fail(w, http.StatusForbidden, "AccessDenied")
			case r.URL.Query().Has("location") && c.locates:
				fmt.Fprintf(w, "<LocationConstraint>%s</LocationConstraint>", c.actual)
			case signed && r.Method == http.MethodPut:
				w.Header().Set("ETag", `"v1"`)
			case signed && r.FormValue("prefix") == "ours/":
				fmt.Fprint(w, "<ListBucketResult/>")
			default:
				fail(w, http.StatusForbidden, "AccessDenied")
			}
		}))
		t.Cleanup(server.Close)
		isolate(t, "", "AWS_REGION", c.region, "AWS_CA_BUNDLE", c.bundle)
		location, err := objstore.ParseLocation("s3://test/ours?endpoint=" + server.URL)
		must(t, err)
		s, err := New(Config{Location: location, AccessKeyID: testKey, SecretAccessKey: testSecret})
		must(t, err)
		s.transport.TLSClientConfig.RootCAs = server.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs
		if denied.Store(c.region != ""); denied.Load() { // the permissions come late
			if _, err = s.Put(t.Context(), "k", strings.NewReader("x"), 1, objstore.Condition{}); !errors.Is(err, objstore.ErrDenied) {
				t.Errorf("%+v: %v", c, err)
			}
		}
		denied.Store(false)
		if _, err = s.Put(t.Context(), "k", strings.NewReader("x"), 1, objstore.Condition{}); err != nil {
			t.Errorf("%+v: %v", c, err)
		}
		must(t, s.Close())
	}
}
