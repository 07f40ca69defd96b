package awsidentity

import (
	"crypto/sha1"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
)

const (
	profileKeys = "aws_access_key_id=profile\naws_secret_access_key=hunter2\n"
	ssoRole     = "sso_account_id=1\nsso_role_name=r\n"
	ssoPortal   = "sso_start_url=portal\nsso_region=eu-west-3\n"
)

// TestMain keeps every request on this machine. The error of any other request names its host.
func TestMain(m *testing.M) {
	proxy = func(r *http.Request) (*url.URL, error) {
		if r.URL.Hostname() != "127.0.0.1" {
			return nil, errors.New("not sent to " + r.URL.Host + ".")
		}
		return nil, nil
	}
	m.Run()
}

// services stands for STS, SSO, a task's endpoint and the instance metadata. The id of each key says where it comes from.
func services(w http.ResponseWriter, r *http.Request) {
	const keys = `{"Code":"Success","AccessKeyId":%q,"SecretAccessKey":"hunter2","Expiration":"2100-01-01T00:00:00Z"}`
	w.Header().Set("Connection", "close") // an idle connection would keep a synctest bubble from ending
	switch action := r.FormValue("Action"); {
	case action != "":
		fmt.Fprintf(w, "<%[1]sResponse><%[1]sResult><Credentials><AccessKeyId>%[1]s as %s</AccessKeyId><SecretAccessKey>hunter2"+
			"</SecretAccessKey><SessionToken>t</SessionToken><Expiration>2100-01-01T00:00:00Z</Expiration></Credentials>"+
			"</%[1]sResult></%[1]sResponse>", action, r.FormValue("RoleSessionName"))
	case r.URL.Path == "/federation/credentials":
		fmt.Fprint(w, `{"roleCredentials":{"accessKeyId":"sso","secretAccessKey":"hunter2","expiration":4102444800000}}`)
	case r.URL.Path == "/task":
		fmt.Fprintf(w, keys, "task")
	case strings.HasSuffix(r.URL.Path, "/security-credentials/name"):
		fmt.Fprintf(w, keys, "instance")
	default:
		w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "60")
		fmt.Fprint(w, "name")
	}
}

// isolate replaces the machine's AWS settings with a config file and variables, and points every service at a local server.
// In both, $HOME is a new directory and $URL is that server.
func isolate(t *testing.T, config string, pairs ...string) {
	for _, v := range os.Environ() {
		if name, _, _ := strings.Cut(v, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	server := httptest.NewServer(http.HandlerFunc(services))
	t.Cleanup(server.Close)
	for pair := range slices.Chunk(append([]string{
		"HOME", t.TempDir(), "URL", server.URL, "AWS_ENDPOINT_URL_STS", "$URL", "AWS_ENDPOINT_URL_SSO", "$URL",
		"AWS_EC2_METADATA_DISABLED", "true", "AWS_EC2_METADATA_SERVICE_ENDPOINT", "$URL",
	}, pairs...), 2) {
		t.Setenv(pair[0], os.ExpandEnv(pair[1]))
	}
	write(t, ".aws/config", os.ExpandEnv(config))
	write(t, "token", "t")
}

// write stores an executable file in the home directory.
func write(t *testing.T, name, text string) {
	path := filepath.Join(os.Getenv("HOME"), name)
	must(t, os.MkdirAll(filepath.Dir(path), 0o700))
	must(t, os.WriteFile(path, []byte(text), 0o700))
}

// identity returns the id of the key, or the error.
func identity(t *testing.T, c *aws.CredentialsCache) string {
	t.Helper()
	value, err := c.Retrieve(t.Context())
	if err == nil {
		return value.AccessKeyID
	}
	if !errors.Is(err, ErrNoCredentials) || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("the error has the wrong type, or a secret: %v", err)
	}
	return "error: " + err.Error()
}

// expect compares an identity with want, which for an error is "error: " and a part of its text.
func expect(t *testing.T, c *aws.CredentialsCache, want string) {
	t.Helper()
	got := identity(t, c)
	part, wantsError := strings.CutPrefix(want, "error: ")
	matchesError := wantsError && strings.HasPrefix(got, "error: ") && strings.Contains(got, part)
	if got != want && !matchesError {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestChoiceOfIdentity(t *testing.T) {
	const webIdentity = "AssumeRoleWithWebIdentity as kserver"
	var (
		keys     = []string{"AWS_ACCESS_KEY_ID", "variable", "AWS_SECRET_ACCESS_KEY", "hunter2"}
		pod      = []string{"AWS_WEB_IDENTITY_TOKEN_FILE", "$HOME/token", "AWS_ROLE_ARN", "r"}
		task     = []string{"AWS_CONTAINER_CREDENTIALS_FULL_URI", "$URL/task"}
		instance = []string{"AWS_EC2_METADATA_DISABLED", "false"}
		named    = []string{"AWS_PROFILE", "p"}
	)
	and := slices.Concat[[]string]
	for name, c := range map[string]struct {
		config string
		env    []string
		noRole bool
		want   string
	}{
		"variables first":             {config: "nonsense", env: and(keys, pod, named), want: "variable"},
		"old variables":               {env: []string{"AWS_ACCESS_KEY", "old", "AWS_SECRET_KEY", "hunter2"}, want: "old"},
		"pod before default profile":  {config: "[default]\n" + profileKeys, env: pod, want: webIdentity},
		"named profile before pod":    {config: "[profile p]\n" + profileKeys, env: and(pod, named), want: "profile"},
		"profile without an identity": {config: "[profile p]\nregion=r", env: and(pod, named), want: webIdentity},
		"default profile before task": {config: "[default]\n" + profileKeys, env: task, want: "profile"},
		"task":                        {env: task, want: "task"},
		"instance":                    {env: instance, want: "instance"},
		"instance disabled":           {want: "error: AWS_EC2_METADATA_DISABLED"},
		"session name":                {env: and(pod, []string{"AWS_ROLE_SESSION_NAME", "n"}), want: "AssumeRoleWithWebIdentity as n"},
		"role of a profile": {
			config: "[default]\nrole_arn=r\nsource_profile=p\n[profile p]\n" + profileKeys, want: "AssumeRole as kserver",
		},

		"named default before pod":   {config: "[default]\n" + profileKeys, env: and(pod, []string{"AWS_PROFILE", "default"}), want: "profile"},
		"variables beside a mistake": {env: and(keys, []string{"AWS_RETRY_MODE", "legacy"}), want: "variable"},
		"file of Windows":            {config: strings.ReplaceAll("# keys\n\n[default]\n"+profileKeys, "\n", "\r\n"), want: "profile"},
		"nested settings":            {config: "[default] ; ours\ns3 =\n  max_queue_size = 1\n" + profileKeys, want: "profile"},
		"half of an SSO login":       {config: "[default]\n" + ssoPortal, env: task, want: "error: sso_role_name"},

		"no role, but a profile": {config: "[default]\n" + profileKeys, env: pod, noRole: true, want: "profile"},
		"no role":                {env: and(pod, task, instance), noRole: true, want: "error: no keys"},

		"failed pod": {
			config: "[default]\n" + profileKeys, env: and(pod, task, []string{"AWS_WEB_IDENTITY_TOKEN_FILE", "$HOME/missing"}),
			want: "error: missing",
		},
		"missing profile":          {env: and(pod, named), want: "error: failed to get shared config profile, p"},
		"missing default profile":  {env: and(task, []string{"AWS_DEFAULT_PROFILE", "p"}), want: "error: failed to get shared config profile, p"},
		"malformed file":           {config: "[default]\nhunter2", env: task, want: "error: config:2 is malformed"},
		"byte order mark":          {config: "\ufeff[default]\n" + profileKeys, env: task, want: "error: byte order mark"},
		"missing bundle":           {env: and(task, []string{"AWS_CA_BUNDLE", "$HOME/missing"}), want: "error: missing"},
		"retries of another SDK":   {config: "[default]\nretry_mode=legacy\n" + profileKeys, env: task, want: "error: retry_mode"},
		"missing source of a role": {config: "[default]\nrole_arn=r\nsource_profile=gone", env: task, want: "error: gone"},
		"unreadable file":          {env: and(task, []string{"AWS_CONFIG_FILE", "$HOME"}), want: "error: is a directory"},
		"half of the keys":         {config: "[default]\naws_access_key_id=i", env: instance, want: "error: partial credentials"},
		"role without a source":    {config: "[default]\nrole_arn=r", env: instance, want: "error: has role_arn"},
		"empty secret":             {config: "[default]\naws_access_key_id=i\naws_secret_access_key=", env: instance, want: "error: incomplete"},
		"misnamed section":         {config: "[profile p]\nregion=r\n[p]\n" + profileKeys, env: and(task, named), want: "error: misnamed"},
		"keys without a section":   {config: profileKeys, env: instance, want: "error: misnamed"},
		"section in another case":  {config: "[Default]\n" + profileKeys, env: instance, want: "error: misnamed"},
		"variable without secret":  {env: and(instance, keys[:2]), want: "error: AWS_ACCESS_KEY_ID is set"},
		"variable without id":      {config: "[default]\n" + profileKeys, env: and(pod, keys[2:]), want: "error: is set alone"},
		"keys of another profile":  {config: "[default]\nregion=r\n\n[profile p]\n" + profileKeys, env: task, want: "task"},
		"failed process":           {config: "[default]\ncredential_process=false", env: task, want: "error: exit status 1"},
		"process with bad output":  {config: "[default]\ncredential_process=echo hunter2", env: task, want: "error: has printed no keys"},
		"the same for a role": {
			config: "[default]\nrole_arn=r\nsource_profile=p\n[profile p]\ncredential_process=echo hunter2", want: "error: has printed no keys",
		},
	} {
		t.Run(name, func(t *testing.T) {
			isolate(t, c.config, c.env...)
			expect(t, ReadProfile("").Credentials(!c.noRole), c.want)
		})
	}
}

func TestSSOLogin(t *testing.T) {
	for cacheKey, config := range map[string]string{
		"portal": "[default]\n" + ssoRole + ssoPortal,
		"s":      "[default]\n" + ssoRole + "sso_session=s\n[sso-session s]\n" + ssoPortal,
	} {
		for year, want := range map[int]string{2001: "error: expired", 2100: "sso"} {
			isolate(t, config, "AWS_CONTAINER_CREDENTIALS_FULL_URI", "$URL/task")
			write(t, fmt.Sprintf(".aws/sso/cache/%x.json", sha1.Sum([]byte(cacheKey))),
				fmt.Sprintf(`{"accessToken":"hunter2","expiresAt":"%d-01-01T00:00:00Z"}`, year))
			expect(t, ReadProfile("").Credentials(true), want)
		}
	}
}

// helper is a credential_process. It counts its runs, and prints its arguments as the id of a key without Expiration.
const helper = `#!/bin/sh
echo >>"$HOME/runs"
IFS=,
echo "{\"Version\":1,\"AccessKeyId\":\"[$*]\",\"SecretAccessKey\":\"hunter2\"}"
`

func TestCommandLineOfProcess(t *testing.T) {
	for line, want := range map[string]string{
		`$HOME/helper a  b`:             "[a,b]",
		`$HOME/helper`:                  "[]",
		`"$HOME/helper a b"`:            "[a,b]",
		`"$HOME/my helper" a`:           "[a]",
		`$HOME/helper a#b "c;d"`:        "[a#b,c;d]",
		`$HOME/missing`:                 "error: no such file",
		`$HOME/my\ helper --x='a b' ''`: "[--x=a b,]",
		`$HOME/helper "a`:               "error: quote",
	} {
		isolate(t, "[default]\ncredential_process = "+line, "PATH", "") // the container image has no shell
		write(t, "helper", helper)
		write(t, "my helper", helper)
		expect(t, ReadProfile("").Credentials(true), want)
	}
}

func TestProcessWithoutExpirationRunsRarely(t *testing.T) {
	isolate(t, "[default]\ncredential_process=$HOME/helper a")
	write(t, "helper", helper)
	synctest.Test(t, func(t *testing.T) {
		c := ReadProfile("").Credentials(true)
		for range 100 {
			expect(t, c, "[a]")
			time.Sleep(time.Second)
		}
	})
	if runs, err := os.ReadFile(os.ExpandEnv("$HOME/runs")); len(runs) != 2 {
		t.Errorf("%d runs in 100 s, %v", len(runs), err)
	}
}

func TestFileIsReadAgain(t *testing.T) {
	isolate(t, "[default]\n"+profileKeys, "AWS_CONTAINER_CREDENTIALS_FULL_URI", "$URL/task")
	synctest.Test(t, func(t *testing.T) {
		c := ReadProfile("").Credentials(true)
		expect(t, c, "profile")
		write(t, ".aws/config", "[default]\naws_access_key_id=rotated\naws_secret_access_key=hunter2")
		time.Sleep(rereadInterval)
		expect(t, c, "rotated")
		write(t, ".aws/config", "")
		time.Sleep(rereadInterval)
		expect(t, c, "error: no keys")
	})
}

func TestSecretWithCommentCharacters(t *testing.T) {
	const secret = "a#b;c"
	isolate(t, "[default]\naws_access_key_id=i\naws_secret_access_key="+secret)
	if keys, err := ReadProfile("").Credentials(false).Retrieve(t.Context()); keys.SecretAccessKey != secret {
		t.Errorf("%q, %v", keys.SecretAccessKey, err)
	}
}

// The process and its child hang until the test ends. If it waits for them, they give up, and it gets the keys.
func TestHangingProcessFails(t *testing.T) {
	defer func(usual time.Duration) { findTimeout = usual }(findTimeout)
	findTimeout = 100 * time.Millisecond
	for _, config := range []string{"[default]\n", "[default]\nrole_arn=r\nsource_profile=p\n[profile p]\n"} {
		isolate(t, config+"credential_process=$HOME/helper")
		write(t, "helper", helper+`unset IFS; (for i in $(seq 200); do [ -e "$0" ] || exit; sleep 0.1; done)`)
		expect(t, ReadProfile("").Credentials(true), "error: profile default")
	}
}
