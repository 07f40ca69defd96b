package clientconfig

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"kserver/security/certificates/certificatestest"
	"kserver/security/sasl"
)

const (
	iamFile = "security.protocol=SASL_SSL\nsasl.mechanism=AWS_MSK_IAM\nsasl.client.callback.handler.class=" + iamHandler + "\n"
	// mskBroker is only signed, never contacted.
	mskBroker = "b-1.shop.abc123.c2.kafka.eu-west-1.amazonaws.com:9098"
)

func iamLine(options string) string {
	return "sasl.jaas.config=" + iamModule + " required " + options + ";\n"
}

// isolateAWS replaces the machine's AWS settings with a credentials file and variables. It disables the metadata service, and
// points STS at a closed port on loopback.
func isolateAWS(t *testing.T, profiles string, pairs ...string) {
	for _, v := range os.Environ() {
		if name, _, _ := strings.Cut(v, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	home := t.TempDir()
	for pair := range slices.Chunk(append([]string{
		"HOME", home, "AWS_SHARED_CREDENTIALS_FILE", certificatestest.File(t, home, "credentials", profiles),
		"AWS_EC2_METADATA_DISABLED", "true", "AWS_ENDPOINT_URL_STS", "http://127.0.0.1:1",
	}, pairs...), 2) {
		t.Setenv(pair[0], pair[1])
	}
}

func loadText(t *testing.T, text string) (*Connection, error) {
	return Load(certificatestest.File(t, t.TempDir(), "c.properties", text), nil)
}

func iamClientWith(t *testing.T, options string) sasl.Client {
	t.Helper()
	c, err := loadText(t, iamFile+iamLine(options))
	if err != nil {
		t.Fatal(err)
	}
	return c.Login
}

// signedBy returns the access key and the region of a login, or its error.
func signedBy(t *testing.T, c sasl.Client, address string) string {
	t.Helper()
	_, message, err := c.Authenticate(t.Context(), address)
	if strings.Contains(fmt.Sprint(err), "hunter2") {
		t.Errorf("an error has a secret: %v", err)
	}
	if err != nil {
		return err.Error()
	}
	var fields map[string]string
	if err := json.Unmarshal(message, &fields); err != nil {
		t.Fatal(err)
	}
	if host, _, _ := strings.Cut(address, ":"); fields["host"] != host {
		t.Errorf("the login to %s is signed for %s", address, fields["host"])
	}
	scope := strings.Split(fields["x-amz-credential"], "/")
	return scope[0] + " in " + scope[2]
}

func TestIAMSettings(t *testing.T) {
	isolateAWS(t, "")
	jaasFile := func(module string) string {
		return sasl.JAASFileKey + "=" + certificatestest.File(t, t.TempDir(), "jaas.conf", "KafkaClient { "+module+"; };")
	}
	const oauth = "security.protocol=SASL_SSL\nsasl.mechanism=OAUTHBEARER\n" +
		"sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;\n" +
		"sasl.login.callback.handler.class=" + iamPackage + "IAMOAuthBearerLoginCallbackHandler"
	usual := iamFile + iamLine("")
	for text, want := range map[string]string{
		usual: "",
		iamFile + iamLine(`awsProfileName=p awsAddDefaultProviders=false`): "",
		iamFile + jaasFile(iamModule+" required"):                          "",
		iamFile + jaasFile(iamModule+" required awsMaxRetries=1"):          "awsMaxRetries, which kserver does not support",
		iamFile + jaasFile("a.Module required"):                            "has no login module " + iamModule,
		iamFile:                                                            "sasl.jaas.config names no login module",
		oauth:                                                              "c.properties:2: sasl.mechanism must be AWS_MSK_IAM",
		"security.protocol=SASL_SSL\n" + iamLine(""):                       "sasl.mechanism must be AWS_MSK_IAM",
		usual + "security.protocol=SASL_PLAINTEXT":                         "c.properties:5: security.protocol must be SASL_SSL",
		usual + clientHandlerKey + "=a.Handler":                            "cannot load Java classes",
		usual + loginHandlerKey + "=a.Handler":                             "delete it",
		iamFile + iamLine(`awsRoleSecretAccessKey="hunter2"`):              "c.properties:4: sasl.jaas.config has the option awsRoleSecret",
		iamFile + iamLine(`awsDebugCreds=true`):                            "only with the value false",
		iamFile + iamLine(`awsRoleArn=""`):                                 "empty value for the option awsRoleArn",
		iamFile + iamLine(`awsRoleExternalId="hunter2"`):                   "needs awsRoleArn",
		iamFile + iamLine(`awsAddDefaultProviders=false`):                  "needs awsProfileName or awsRoleArn",
		iamFile + iamLine(`awsRoleArn=r awsProfileName=p`):                 "has both",
	} {
		switch c, err := loadText(t, text); {
		case want == "" && (err != nil || c.Login.Name() != iamMechanism || len(c.Notices) > 0):
			t.Errorf("%q: %+v, %v", text, c, err)
		case !strings.Contains(fmt.Sprint(err), want) || strings.Contains(fmt.Sprint(err), "hunter2"):
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

// A node builds its listeners and its own logins from package sasl alone.
func TestNodesDoNotKnowIAM(t *testing.T) {
	if _, err := sasl.ParseJAAS(iamModule + " required;"); err == nil {
		t.Error("the login module is accepted")
	}
	user := sasl.JAAS{Options: map[string]string{"username": "u", "password": "p"}}
	if _, err := sasl.NewClient(iamMechanism, user, func(string) string { return "" }); err == nil {
		t.Error("the mechanism is accepted")
	}
}

func TestIAMRegion(t *testing.T) {
	for _, c := range []struct{ host, variable, want string }{
		{"b-1.shop.abc123.c2.kafka.eu-west-1.amazonaws.com", "us-west-2", "id in eu-west-1"},
		{"boot-abc123.c1.kafka-serverless.us-east-2.amazonaws.com", "", "id in us-east-2"},
		{"b-1.iam.shop.abc123.c2.kafka.us-gov-west-1.amazonaws.com", "", "id in us-gov-west-1"},
		{"b-1.shop.abc123.c2.kafka.cn-north-1.amazonaws.com.cn", "", "id in cn-north-1"},
		{"kafka.example.com", "us-west-2", "id in us-west-2"},
		{"kafka.example.com", "", "set AWS_REGION"},
	} {
		isolateAWS(t, "", "AWS_ACCESS_KEY_ID", "id", "AWS_SECRET_ACCESS_KEY", "hunter2", "AWS_REGION", c.variable)
		if got := signedBy(t, iamClientWith(t, ""), c.host+":9098"); !strings.HasSuffix(got, c.want) {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestIAMIdentity(t *testing.T) {
	const profile = "[p]\naws_access_key_id=profile\naws_secret_access_key=hunter2\n"
	keys := []string{"AWS_ACCESS_KEY_ID", "variable", "AWS_SECRET_ACCESS_KEY", "hunter2"}
	for _, c := range []struct {
		options, profiles string
		env               []string
		want              string
	}{
		{"", profile, keys, "variable in"},
		{"", profile, []string{"AWS_PROFILE", "p"}, "profile in"},
		{"", profile, nil, "found no credentials ("},
		{"awsProfileName=p", profile, keys, "profile in"},
		{"awsProfileName=q", profile, keys, "failed to get shared config profile, q"},
		{"awsProfileName=p", "[p]\nhunter2", keys, "malformed"},
		{"awsRoleArn=r", "", keys, "found no credentials (role r: "},
	} {
		isolateAWS(t, c.profiles, c.env...)
		if got := signedBy(t, iamClientWith(t, c.options), mskBroker); !strings.Contains(got, c.want) {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

// The task's credentials and the first two of the role expire at once, so the next login has to renew both.
func TestIAMRoleIsRenewed(t *testing.T) {
	var tasks, roles atomic.Int32
	var deny atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/task" {
			fmt.Fprintf(w, `{"AccessKeyId":"task%d","SecretAccessKey":"s","Token":"hunter2","Expiration":"2001-01-01T00:00:00Z"}`,
				tasks.Add(1))
			return
		}
		const namespace = `xmlns="https://sts.amazonaws.com/doc/2011-06-15/"`
		if deny.Load() {
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprintf(w, "<ErrorResponse %s><Error><Message>bad token %s</Message></Error></ErrorResponse>",
				namespace, r.Header.Get("X-Amz-Security-Token"))
			return
		}
		signature := r.Header.Get("Authorization")
		if !strings.Contains(signature, fmt.Sprintf("=task%d/", tasks.Load())) || !strings.Contains(signature, "/eu-west-3/sts/") {
			t.Errorf("STS got the signature %s", signature)
		}
		if got := r.FormValue("RoleArn") + " " + r.FormValue("RoleSessionName") + " " + r.FormValue("ExternalId"); got != "r link e" {
			t.Errorf("STS got %q", got)
		}
		n, expiry := roles.Add(1), time.Now().Add(-time.Second)
		if n > 2 {
			expiry = expiry.Add(time.Hour)
		}
		fmt.Fprintf(w, "<AssumeRoleResponse %s><AssumeRoleResult><Credentials><AccessKeyId>role%d</AccessKeyId>"+
			"<SecretAccessKey>s</SecretAccessKey><Expiration>%s</Expiration></Credentials></AssumeRoleResult></AssumeRoleResponse>",
			namespace, n, expiry.Format(time.RFC3339))
	}))
	defer server.Close()
	isolateAWS(t, "", "AWS_CONTAINER_CREDENTIALS_FULL_URI", server.URL+"/task", "AWS_ENDPOINT_URL_STS", server.URL)
	c := iamClientWith(t, `awsRoleArn=r awsRoleSessionName=link awsRoleExternalId=e awsStsRegion="eu-west-3"`)
	for _, want := range []string{"role1 in", "bad token [hidden]", "role2 in", "role3 in", "role3 in"} {
		deny.Store(strings.HasPrefix(want, "bad"))
		if got := signedBy(t, c, mskBroker); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestIAMLoginEndsWhileItsSourceHangs(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	release := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		cancel()
		<-release
	}))
	defer server.Close()
	defer close(release)
	isolateAWS(t, "", "AWS_CONTAINER_CREDENTIALS_FULL_URI", server.URL)
	if _, _, err := iamClientWith(t, "").Authenticate(ctx, mskBroker); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}
