package s3

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"kserver/engine/objstore"
)

// roleTimeout limits a request for the credentials of a role.
const roleTimeout = 5 * time.Second

// newCredentials returns the keys of cfg if it has any. Otherwise it uses the first of these that has keys: the AWS
// environment variables, the AWS credentials file, and, if allowed, the role of the pod, task or machine.
func newCredentials(cfg Config) *credentials.Credentials {
	if cfg.AccessKeyID != "" {
		return credentials.NewStaticV4(cfg.AccessKeyID, cfg.SecretAccessKey, "")
	}
	c := &chain{sources: []source{
		{"AWS_ACCESS_KEY_ID", &credentials.EnvAWS{}},
		{"credentials file", &credentials.FileAWSCredentials{}},
	}}
	if mayAskForRole(cfg.Location, os.Getenv) {
		c.sources = append(c.sources, source{"role", &credentials.IAM{Client: &http.Client{Timeout: roleTimeout}}})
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

type source struct {
	name     string
	provider credentials.Provider
}

// chain is a credentials.Provider. Unlike the library's, it reports why it has found no keys, instead of going on
// anonymously. Its Credentials serializes the calls.
type chain struct {
	sources []source
	current credentials.Provider
}

func (c *chain) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	c.current = nil
	var tried []string
	for _, s := range c.sources {
		value, err := s.provider.RetrieveWithCredContext(cc)
		switch {
		case err != nil:
			reason := err.Error()
			if _, isFile := s.provider.(*credentials.FileAWSCredentials); isFile && !os.IsNotExist(err) && !os.IsPermission(err) {
				reason = "malformed, or without the profile" // the parser's message would quote a line
			}
			tried = append(tried, s.name+": "+reason)
		case value.AccessKeyID == "" || value.SecretAccessKey == "":
			tried = append(tried, s.name+": no keys")
		default:
			c.current = s.provider
			return value, nil
		}
	}
	return credentials.Value{}, fmt.Errorf("%w: found no credentials (%s)", objstore.ErrDenied, strings.Join(tried, "; "))
}

func (c *chain) Retrieve() (credentials.Value, error) { return c.RetrieveWithCredContext(nil) }

func (c *chain) IsExpired() bool { return c.current == nil || c.current.IsExpired() }
