package awsidentity

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// recorder is a transport without a network. It notes the host and the session name of the last request.
type recorder struct{ last string }

func (r *recorder) RoundTrip(req *http.Request) (*http.Response, error) {
	r.last = req.URL.Host + " " + req.FormValue("RoleSessionName")
	return nil, errors.New("not sent")
}

func TestEndpointOfRole(t *testing.T) {
	t.Setenv("AWS_ENDPOINT_URL_STS", "")
	for region, want := range map[string]string{
		"": "sts.amazonaws.com kserver", "aws-global": "sts.amazonaws.com kserver",
		"eu-west-3": "sts.eu-west-3.amazonaws.com kserver", "cn-north-1": "sts.cn-north-1.amazonaws.com.cn kserver",
	} {
		var r recorder
		_, err := Role{ARN: "r", STSRegion: region}.Credentials(credentials.NewStaticV4("id", "s", ""), &r).GetWithContext(nil)
		if !errors.Is(err, ErrNoCredentials) || r.last != want {
			t.Errorf("%q: %q, %v", region, r.last, err)
		}
	}
}

func TestWebIdentityHasFixedSessionName(t *testing.T) {
	dir := t.TempDir()
	token := filepath.Join(dir, "token")
	must(t, os.WriteFile(token, []byte("t"), 0o600))
	for name, value := range map[string]string{
		"AWS_WEB_IDENTITY_TOKEN_FILE": token, "AWS_ROLE_ARN": "r", "AWS_ROLE_SESSION_NAME": "", "AWS_REGION": "", "AWS_ACCESS_KEY_ID": "",
		"AWS_ACCESS_KEY": "", "AWS_CONFIG_FILE": dir + "/none", "AWS_SHARED_CREDENTIALS_FILE": dir + "/none",
		"AWS_EC2_METADATA_DISABLED": "true",
	} {
		t.Setenv(name, value)
	}
	var r recorder
	if _, err := ReadProfile("default").Credentials(true, &r).GetWithContext(nil); r.last != "sts.amazonaws.com kserver" {
		t.Errorf("%q, %v", r.last, err)
	}
}
