package awsidentity

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestFailedRenewalKeepsValidCredentials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		c := renewed(func(context.Context) (aws.Credentials, error) {
			calls++
			if calls > 1 {
				return aws.Credentials{}, errors.New("down")
			}
			return aws.Credentials{AccessKeyID: "id", SecretAccessKey: "s", CanExpire: true, Expires: time.Now().Add(time.Hour)}, nil
		})
		for second := range 3601 {
			if _, err := c.Retrieve(t.Context()); (err == nil) != (second < 3600) {
				t.Fatalf("after %d s: %v", second, err)
			}
			time.Sleep(time.Second)
		}
		if calls < 10 || calls > 30 {
			t.Errorf("%d requests", calls)
		}
	})
}

// The SDK reports at most an hour as the lifetime of an instance's keys, which are valid for six.
func TestInstanceKeysOutlastAnOutage(t *testing.T) {
	isolate(t, "", "AWS_EC2_METADATA_DISABLED", "false")
	synctest.Test(t, func(t *testing.T) {
		c := ReadProfile("").Credentials(true)
		expect(t, c, "instance")
		t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
		time.Sleep(2 * time.Hour)
		expect(t, c, "instance")
		c.Invalidate() // as when a service has rejected them
		expect(t, c, "error: AWS_EC2_METADATA_DISABLED")
	})
}

// Keys without an expiry are only asked for again in case they were rotated.
func TestKeysOfAProcessOutlastItsOutage(t *testing.T) {
	isolate(t, "[default]\ncredential_process=$HOME/helper a")
	write(t, "helper", helper)
	synctest.Test(t, func(t *testing.T) {
		c := ReadProfile("").Credentials(true)
		expect(t, c, "[a]")
		write(t, "helper", "#!/bin/sh\nexit 1")
		time.Sleep(time.Hour)
		expect(t, c, "[a]")
		write(t, ".aws/config", "") // the operator has withdrawn the identity
		time.Sleep(renewBackoff)
		expect(t, c, "error: no keys")
	})
}
