//go:build e2e

package cluster

import (
	"encoding/base64"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// TestLifeOfADelegationToken: a client creates a token, authenticates with it, shortens its lifetime,
// and expires it.
func TestLifeOfADelegationToken(t *testing.T) {
	t.Parallel()
	b := startBroker(t, "epoll", t.TempDir(), withSASL("delegation.token.secret.key", "secret")...)
	defer stopBroker(t, b)
	ctx, admin := testContext(t), kadm.NewClient(client(t, b, adminLogin))
	token, err := admin.CreateDelegationToken(ctx, kadm.CreateDelegationToken{})
	if err != nil {
		t.Fatal(err)
	}
	login := scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true}
	byToken := client(t, b, kgo.SASL(login.AsSha256Mechanism()))
	if _, err := kadm.NewClient(byToken).RenewDelegationToken(ctx, token.HMAC, time.Hour); !errors.Is(err, kerr.DelegationTokenRequestNotAllowed) {
		t.Errorf("renewed by who logged in with a token: %v", err)
	}
	if _, err := admin.RenewDelegationToken(ctx, []byte("another"), time.Hour); !errors.Is(err, kerr.DelegationTokenNotFound) {
		t.Errorf("renewed a token that is not there: %v", err)
	}
	before := time.Now().Add(time.Hour - time.Millisecond)
	if end, err := admin.RenewDelegationToken(ctx, token.HMAC, time.Hour); err != nil || end.Before(before) || !end.Before(token.ExpiryTimestamp) {
		t.Errorf("renewed for an hour: until %v, %v", end, err)
	}
	if _, err := admin.ExpireDelegationToken(ctx, token.HMAC, -time.Millisecond); err != nil {
		t.Error(err)
	}
	if left, err := admin.DescribeDelegationTokens(ctx); err != nil || len(left) != 0 {
		t.Errorf("after its end: %v, %v", left, err)
	}
}

func TestRenewedTokenKeepsItsSessions(t *testing.T) {
	t.Parallel()
	b, _ := startNode(t, 1, withSASL("delegation.token.secret.key", "secret", "delegation.token.expiry.time.ms", "3600000")...)
	admin := client(t, b, adminLogin)
	token, err := kadm.NewClient(admin).CreateDelegationToken(testContext(t), kadm.CreateDelegationToken{})
	if err != nil {
		t.Fatal(err)
	}
	job := logInRaw(t, b, scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true})
	if _, err := kadm.NewClient(admin).RenewDelegationToken(testContext(t), token.HMAC, -time.Millisecond); err != nil { // the default period
		t.Fatal(err)
	}
	awaitRemovals(t, b, admin)
	job.wantServed()
}
