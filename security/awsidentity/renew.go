package awsidentity

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
)

const (
	// renewBackoff is the time after a failed renewal for which credentials that are still valid are used.
	renewBackoff = 30 * time.Second
	// rereadInterval is the time for which keys without an expiry are used. They may be rotated.
	rereadInterval = time.Minute
)

// findTimeout limits one search for credentials. Tests replace it.
var findTimeout = 30 * time.Second

// renewed returns the SDK's cache, which calls find when the credentials are used and due. Calls of find do not overlap.
func renewed(find aws.CredentialsProviderFunc) *aws.CredentialsCache {
	return aws.NewCredentialsCache(&renewal{find: find})
}

// renewal tells the cache when credentials are due, in place of their expiry. Temporary ones are due after 80% of their lifetime.
type renewal struct {
	find    aws.CredentialsProviderFunc
	expires time.Time // the real expiry of the last credentials, or zero
	// processFailed means that the last search has ended in a credential_process that failed.
	processFailed bool
}

// Retrieve implements aws.CredentialsProvider.
func (r *renewal) Retrieve(ctx context.Context) (aws.Credentials, error) {
	ctx, cancel := context.WithTimeout(ctx, findTimeout)
	defer cancel()
	keys, err := r.find(ctx)
	r.processFailed = errors.As(err, new(*processcreds.ProviderError))
	if err != nil {
		return keys, fmt.Errorf("%w (%v)", ErrNoCredentials, err)
	}
	r.expires = keys.Expires
	if !keys.CanExpire {
		return dueAfter(keys, rereadInterval), nil
	}
	return dueAfter(keys, time.Until(keys.Expires)/5*4), nil
}

// HandleFailToRefresh implements aws.HandleFailRefreshCredentialsCacheStrategy: it keeps credentials that are still valid.
func (r *renewal) HandleFailToRefresh(_ context.Context, last aws.Credentials, err error) (aws.Credentials, error) {
	switch left := time.Until(r.expires); {
	case last.Source == ec2rolecreds.ProviderName: // the SDK cuts their expiry to an hour, and EC2 extends it during an outage
		return dueAfter(last, renewBackoff), nil
	case last.Source == processcreds.ProviderName && r.processFailed && r.expires.IsZero():
		return dueAfter(last, renewBackoff), nil
	case last.HasKeys() && left > 0:
		return dueAfter(last, min(renewBackoff, left)), nil
	}
	return aws.Credentials{}, err
}

func dueAfter(keys aws.Credentials, d time.Duration) aws.Credentials {
	keys.CanExpire, keys.Expires = true, time.Now().Add(d)
	return keys
}
