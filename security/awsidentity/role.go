package awsidentity

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	awscredentials "github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// Role is an IAM role to assume through STS. Only ARN is required.
type Role struct {
	ARN, SessionName, ExternalID string
	// STSRegion selects a regional endpoint instead of the global one. AWS_ENDPOINT_URL_STS overrides both.
	STSRegion string
}

// Assume returns the role's temporary credentials, which it requests and renews with the profile's Credentials.
func (p Profile) Assume(r Role) *credentials.Credentials {
	caller := p.Credentials(true)
	return renewed(func(ctx context.Context) (aws.Credentials, error) {
		own, err := caller.GetWithContext(nil)
		if err != nil {
			return aws.Credentials{}, fmt.Errorf("role %s: %w", r.ARN, err)
		}
		client := sts.New(sts.Options{
			Region: cmp.Or(r.STSRegion, globalRegion), BaseEndpoint: optional(os.Getenv("AWS_ENDPOINT_URL_STS")),
			Credentials: awscredentials.NewStaticCredentialsProvider(own.AccessKeyID, own.SecretAccessKey, own.SessionToken),
			HTTPClient:  p.httpClient(), RetryMaxAttempts: 1,
		})
		keys, err := stscreds.NewAssumeRoleProvider(client, r.ARN, func(o *stscreds.AssumeRoleOptions) {
			o.RoleSessionName, o.ExternalID = r.SessionName, optional(r.ExternalID)
		}, setSessionDefaults).Retrieve(ctx)
		if err == nil {
			return keys, nil
		}
		reason := err.Error()
		if own.SessionToken != "" { // a refusal may quote the request
			reason = strings.ReplaceAll(reason, own.SessionToken, "[hidden]")
		}
		return aws.Credentials{}, fmt.Errorf("role %s: %s", r.ARN, reason)
	})
}

// optional returns nil for "".
func optional(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}
