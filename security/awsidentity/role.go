package awsidentity

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
)

const (
	// sessionName is the default name of a role's session. It is part of the principal, which must not change when a Kafka
	// connection reauthenticates. The SDK would choose a new name for each renewal.
	sessionName = "kserver"
	// sessionDuration is the default lifetime of an assumed role's credentials.
	sessionDuration = time.Hour
	// globalRegion selects the global endpoint of STS, whose requests are signed for globalSigningRegion.
	globalRegion, globalSigningRegion = "aws-global", "us-east-1"
)

// Role is an IAM role to assume through STS. Only ARN is required.
type Role struct {
	ARN, SessionName, ExternalID string
	// STSRegion selects a regional endpoint instead of the global one. AWS_ENDPOINT_URL_STS overrides both.
	STSRegion string
}

// Assume returns the role's temporary credentials, which it requests and renews with the profile's Credentials.
func (p Profile) Assume(r Role) *aws.CredentialsCache {
	caller := p.Credentials(true)
	return renewed(func(ctx context.Context) (aws.Credentials, error) {
		own, err := caller.Retrieve(ctx)
		if err != nil {
			return aws.Credentials{}, fmt.Errorf("role %s: %w", r.ARN, err)
		}
		client := sts.New(sts.Options{
			Region: stsRegion(r.STSRegion), BaseEndpoint: optional(os.Getenv("AWS_ENDPOINT_URL_STS")),
			Credentials: credentials.StaticCredentialsProvider{Value: own},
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

// stsRegion returns the region for a client of STS. With another endpoint, the SDK signs for the region as it is given.
func stsRegion(region string) string {
	region = cmp.Or(region, globalRegion)
	if region == globalRegion && os.Getenv("AWS_ENDPOINT_URL_STS") != "" {
		return globalSigningRegion
	}
	return region
}

func setSessionDefaults(o *stscreds.AssumeRoleOptions) {
	o.RoleSessionName = cmp.Or(o.RoleSessionName, sessionName)
	o.Duration = cmp.Or(o.Duration, sessionDuration)
}

// optional returns nil for "".
func optional(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}
