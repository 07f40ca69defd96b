package awsidentity

import (
	"cmp"
	"errors"
	"net/http"
	"os"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// Role is an IAM role to assume through STS. Only ARN is required.
type Role struct {
	ARN, SessionName, ExternalID string
	// STSRegion selects a regional endpoint instead of the global one. AWS_ENDPOINT_URL_STS overrides both.
	STSRegion string
}

// Credentials returns the role's temporary credentials, which it requests and renews with those of caller.
func (r Role) Credentials(caller *credentials.Credentials, transport http.RoundTripper) *credentials.Credentials {
	endpoint, region := credentials.DefaultSTSRoleEndpoint, "us-east-1"
	if r.STSRegion != "" && r.STSRegion != "aws-global" {
		endpoint, region = "https://sts."+r.STSRegion+".amazonaws.com", r.STSRegion
	}
	if strings.HasPrefix(region, "cn-") {
		endpoint += ".cn"
	}
	session := &roleSession{caller: caller, STSAssumeRole: credentials.STSAssumeRole{
		Client:      &http.Client{Transport: transport, Timeout: roleTimeout},
		STSEndpoint: cmp.Or(os.Getenv("AWS_ENDPOINT_URL_STS"), endpoint),
		Options: credentials.STSAssumeRoleOptions{
			RoleARN: r.ARN, RoleSessionName: cmp.Or(r.SessionName, sessionName), ExternalID: r.ExternalID, Location: region,
		},
	}}
	return credentials.New(&chain{sources: []source{{"role " + r.ARN, session}}})
}

// roleSession gives the library the caller's current keys for each request, since they may be temporary too.
type roleSession struct {
	credentials.STSAssumeRole
	caller *credentials.Credentials
}

func (s *roleSession) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	keys, err := s.caller.GetWithContext(cc)
	if err != nil {
		return credentials.Value{}, err
	}
	s.Options.AccessKey, s.Options.SecretKey, s.Options.SessionToken = keys.AccessKeyID, keys.SecretAccessKey, keys.SessionToken
	value, err := s.STSAssumeRole.RetrieveWithCredContext(cc)
	if err != nil && keys.SessionToken != "" { // a refusal may quote the request
		err = errors.New(strings.ReplaceAll(err.Error(), keys.SessionToken, "[hidden]"))
	}
	return value, err
}
