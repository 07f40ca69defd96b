package s3

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"kserver/engine/objstore"
)

const (
	// roleTimeout limits a request for the credentials of a role.
	roleTimeout = 5 * time.Second
	// renewBackoff is the time after a failed renewal for which credentials that are still valid are used.
	renewBackoff = 30 * time.Second
)

// newCredentials returns the keys of cfg if it has any. Otherwise it uses the first of these that has keys: the AWS
// environment variables, the AWS credentials file, and, if allowed, the role of the pod, task or machine.
func newCredentials(cfg Config, p profile, transport http.RoundTripper) *credentials.Credentials {
	if cfg.AccessKeyID != "" {
		return credentials.NewStaticV4(cfg.AccessKeyID, cfg.SecretAccessKey, "")
	}
	c := &chain{sources: []source{
		{"AWS_ACCESS_KEY_ID", &credentials.EnvAWS{}},
		{"credentials file", &credentials.FileAWSCredentials{Profile: profileName()}},
	}}
	if p["role_arn"] != "" {
		c.sources[1] = source{"profile", new(assumedRole)}
	}
	if mayAskForRole(cfg.Location, os.Getenv) && !p.namesIdentity() {
		c.sources = append(c.sources, source{"role", &credentials.IAM{Client: &http.Client{Transport: transport, Timeout: roleTimeout}}})
	}
	return credentials.New(c)
}

// mayAskForRole obeys AWS_EC2_METADATA_DISABLED, which the library ignores. The library asks the metadata service
// only if none of the other three variables is set.
func mayAskForRole(l objstore.Location, getenv func(string) string) bool {
	ownService := getenv("AWS_WEB_IDENTITY_TOKEN_FILE")+getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")+
		getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI") != ""
	return l.RoleCredentials && (ownService || !strings.EqualFold(getenv("AWS_EC2_METADATA_DISABLED"), "true"))
}

// assumedRole refuses a profile with role_arn. The library would use the profile's own keys instead of the role.
type assumedRole struct{ credentials.Static }

func (*assumedRole) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return credentials.Value{}, errors.New("role_arn is not supported: use credential_process, or AWS_ROLE_ARN with a web identity")
}

type source struct {
	name     string
	provider credentials.Provider
}

// chain is a credentials.Provider. Unlike the library's, it reports why it has found no keys, instead of going on
// anonymously. Its Credentials serializes the calls.
type chain struct {
	sources []source
	current credentials.Provider
	value   credentials.Value // from current
	retry   time.Time         // of the next attempt, after a failed renewal
}

// RetrieveWithCredContext keeps credentials that are still valid if their renewal fails.
func (c *chain) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	provider, value, err := c.search(cc)
	if err != nil && time.Now().Before(c.value.Expiration) {
		c.retry = time.Now().Add(min(renewBackoff, time.Until(c.value.Expiration)))
		return c.value, nil
	}
	c.current, c.value, c.retry = provider, value, time.Time{}
	return value, err
}

func (c *chain) search(cc *credentials.CredContext) (credentials.Provider, credentials.Value, error) {
	var tried []string
	for _, s := range c.sources {
		value, err := s.provider.RetrieveWithCredContext(cc)
		switch {
		case err != nil:
			reason := err.Error()
			if _, isFile := s.provider.(*credentials.FileAWSCredentials); isFile && !os.IsNotExist(err) && !os.IsPermission(err) {
				reason = "malformed, or without the profile" // the parser's message would quote a line
				if strings.HasPrefix(err.Error(), "invalid credential process") || errors.As(err, new(*exec.ExitError)) {
					reason = "credential_process has failed, or has no argument"
				}
			}
			tried = append(tried, s.name+": "+reason)
		case value.AccessKeyID == "" || value.SecretAccessKey == "":
			tried = append(tried, s.name+": no keys")
		default:
			return s.provider, value, nil
		}
	}
	return nil, credentials.Value{}, fmt.Errorf("%w: found no credentials (%s)", objstore.ErrDenied, strings.Join(tried, "; "))
}

func (c *chain) Retrieve() (credentials.Value, error) { return c.RetrieveWithCredContext(nil) }

func (c *chain) IsExpired() bool {
	return c.current == nil || c.current.IsExpired() && !time.Now().Before(c.retry)
}
