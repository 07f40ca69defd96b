package awsidentity

import (
	"context"
	"fmt"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

const (
	// renewBackoff is the time after a failed renewal for which credentials that are still valid are used.
	renewBackoff = 30 * time.Second
	// Keys without an expiry may be rotated. These are the times for which those of a file and those of a process are used.
	rereadInterval, rerunInterval = time.Second, 5 * time.Minute
)

// renewed returns credentials that call find when they are used and due. Temporary ones are due after 80% of their lifetime.
func renewed(find aws.CredentialsProviderFunc) *credentials.Credentials {
	return credentials.New(&renewer{find: find})
}

// renewer is a credentials.Provider. Its Credentials serializes the calls.
type renewer struct {
	find  aws.CredentialsProviderFunc
	value credentials.Value // the last that was found
	due   time.Time         // when find is called again
}

// Retrieve keeps credentials that are still valid if their renewal fails.
func (r *renewer) Retrieve() (credentials.Value, error) {
	keys, err := r.find(context.Background())
	if err != nil {
		left := time.Until(r.value.Expiration)
		r.due = time.Now().Add(max(0, min(renewBackoff, left)))
		if left <= 0 {
			return credentials.Value{}, fmt.Errorf("%w (%v)", ErrNoCredentials, err)
		}
		return r.value, nil
	}
	r.value = credentials.Value{
		AccessKeyID: keys.AccessKeyID, SecretAccessKey: keys.SecretAccessKey, SessionToken: keys.SessionToken,
		Expiration: keys.Expires, SignerType: credentials.SignatureV4,
	}
	r.due = time.Now().Add(timeOfUse(keys))
	return r.value, nil
}

func timeOfUse(keys aws.Credentials) time.Duration {
	switch {
	case keys.CanExpire:
		return time.Until(keys.Expires) / 5 * 4
	case keys.Source == processcreds.ProviderName:
		return rerunInterval
	}
	return rereadInterval
}

func (r *renewer) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return r.Retrieve()
}

func (r *renewer) IsExpired() bool { return !time.Now().Before(r.due) }
