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
			if _, err := c.GetWithContext(nil); (err == nil) != (second < 3600) {
				t.Fatalf("after %d s: %v", second, err)
			}
			time.Sleep(time.Second)
		}
		if calls < 10 || calls > 30 {
			t.Errorf("%d requests", calls)
		}
	})
}
