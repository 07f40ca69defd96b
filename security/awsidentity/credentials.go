// Package awsidentity finds the AWS credentials of this process, in its environment, in the AWS files, or from the role of its
// pod, task or machine. It contacts no service until the credentials are used. Any goroutine may use them.
package awsidentity

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

const (
	// roleTimeout limits a request for the credentials of a role.
	roleTimeout = 5 * time.Second
	// renewBackoff is the time after a failed renewal for which credentials that are still valid are used.
	renewBackoff = 30 * time.Second
	// sessionName is the default name of a role's session. It is part of the principal, which must not change when a Kafka
	// connection reauthenticates. The library would choose a new name for each renewal.
	sessionName = "kserver"
)

// ErrNoCredentials means that no source has keys. The error that wraps it gives the reason for each source, and no secret.
var ErrNoCredentials = errors.New("found no credentials")

// Credentials uses the first of these that has keys: the AWS environment variables, the profile, and, if withRole is set, the
// role of the pod, task or machine. Temporary credentials are renewed on use, after 80% of their lifetime.
func (p Profile) Credentials(withRole bool, transport http.RoundTripper) *credentials.Credentials {
	c := &chain{sources: []source{{"AWS_ACCESS_KEY_ID", &credentials.EnvAWS{}}, p.source()}}
	if withRole && mayAskForRole(os.Getenv) && !p.namesIdentity() {
		role := &credentials.IAM{Client: &http.Client{Transport: transport, Timeout: roleTimeout}}
		role.EKSIdentity.RoleSessionName = sessionName
		c.sources = append(c.sources, source{"role", role})
	}
	return credentials.New(c)
}

// OwnCredentials is like Credentials, but uses only the profile.
func (p Profile) OwnCredentials() *credentials.Credentials {
	return credentials.New(&chain{sources: []source{p.source()}})
}

func (p Profile) source() source {
	if p.settings["role_arn"] != "" {
		return source{"profile", new(assumedRole)}
	}
	return source{"credentials file", &credentials.FileAWSCredentials{Profile: p.name}}
}

// mayAskForRole obeys AWS_EC2_METADATA_DISABLED, which the library ignores. The library asks the metadata service
// only if none of the other three variables is set.
func mayAskForRole(getenv func(string) string) bool {
	ownService := getenv("AWS_WEB_IDENTITY_TOKEN_FILE")+getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")+
		getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI") != ""
	return ownService || !strings.EqualFold(getenv("AWS_EC2_METADATA_DISABLED"), "true")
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
	return nil, credentials.Value{}, fmt.Errorf("%w (%s)", ErrNoCredentials, strings.Join(tried, "; "))
}

func (c *chain) Retrieve() (credentials.Value, error) { return c.RetrieveWithCredContext(nil) }

func (c *chain) IsExpired() bool {
	return c.current == nil || c.current.IsExpired() && !time.Now().Before(c.retry)
}
