package controller

import (
	"slices"
	"strings"
	"testing"
	"time"

	"kserver/cluster/control/quorum/quorumtest"
	"kserver/cluster/metadata"
	"kserver/internal/clock"
	"kserver/protocol"
	"kserver/security/sasl"
)

// The behaviour matches Kafka's DelegationTokenControlManager.
func TestDelegationTokens(t *testing.T) {
	cfg := testConfig()
	clock := clock.NewManual(time.Unix(1e9, 0))
	cfg.Clock = clock
	cfg.Tokens = TokenConfig{Secret: "secret", Lifetime: time.Hour, MaxLifetime: 3 * time.Hour}
	c := open(t, &quorumtest.Log{}, cfg)
	type result struct {
		metadata.DelegationToken
		code protocol.ErrorCode
	}
	run := func(change func(done func(metadata.DelegationToken, *protocol.Error))) result {
		out := make(chan result, 1)
		change(func(token metadata.DelegationToken, err *protocol.Error) {
			r := result{DelegationToken: token}
			if err != nil {
				r.code = err.Code
			}
			out <- r
		})
		return <-out
	}
	create := func(most time.Duration) result {
		return run(func(done func(metadata.DelegationToken, *protocol.Error)) {
			c.CreateToken(time.Minute, NewToken{Owner: "User:a", Requester: "User:r", Renewers: []string{"User:b"}, MaxLifetime: most}, done)
		})
	}
	renew := func(id, who string, period time.Duration) result {
		return run(func(done func(metadata.DelegationToken, *protocol.Error)) {
			c.RenewToken(time.Minute, sasl.TokenHMAC("secret", id), who, period, done)
		})
	}
	expire := func(id, who string, period time.Duration) result {
		return run(func(done func(metadata.DelegationToken, *protocol.Error)) {
			c.ExpireToken(time.Minute, sasl.TokenHMAC("secret", id), who, period, done)
		})
	}
	start := clock.Now().UnixMilli()
	after := func(ms int64, d time.Duration) bool { return ms == start+d.Milliseconds() }

	first := create(-1)
	if first.code != 0 || !after(first.Issued, 0) || !after(first.Expires, time.Hour) || !after(first.Max, 3*time.Hour) {
		t.Errorf("%+v", first)
	}
	if short := create(time.Minute); !after(short.Expires, time.Minute) || !after(short.Max, time.Minute) || short.ID == first.ID {
		t.Errorf("%+v", short)
	}
	if long := create(1000 * time.Hour); !after(long.Max, 3*time.Hour) {
		t.Errorf("%+v", long)
	}
	if r := renew(first.ID, "User:r", -1); r.code != protocol.DelegationTokenOwnerMismatch {
		t.Errorf("somebody else renews: %+v", r)
	}
	if r := renew("unheard-of", "User:a", -1); r.code != protocol.DelegationTokenNotFound {
		t.Errorf("%+v", r)
	}
	clock.Advance(50 * time.Minute)
	if r := renew(first.ID, "User:b", -1); !after(r.Expires, 110*time.Minute) {
		t.Errorf("%+v", r)
	}
	if r := renew(first.ID, "User:a", 20*time.Minute); !after(r.Expires, 70*time.Minute) {
		t.Errorf("%+v", r)
	}
	if r := expire(first.ID, "User:a", 1000*time.Hour); !after(r.Expires, 3*time.Hour) {
		t.Errorf("%+v", r)
	}
	if r := expire(first.ID, "User:a", time.Minute); !after(r.Expires, 51*time.Minute) {
		t.Errorf("%+v", r)
	}
	clock.Advance(2 * time.Minute)
	if r := renew(first.ID, "User:a", -1); r.code != protocol.DelegationTokenExpired {
		t.Errorf("%+v", r)
	}
	// Creating a token removes the expired ones.
	last := create(-1)
	if n := len(c.Image().DelegationTokens()); n != 2 {
		t.Errorf("%d tokens are left", n)
	}
	if r := expire(last.ID, "User:b", -1); r.code != 0 || len(c.Image().DelegationTokens()) != 1 {
		t.Errorf("%+v, %d tokens", r, len(c.Image().DelegationTokens()))
	}
	c = open(t, &quorumtest.Log{}, testConfig())
	if r := create(-1); r.code != protocol.DelegationTokenAuthDisabled {
		t.Errorf("without a secret: %+v", r)
	}
}

// Every authenticated user may create tokens, and all nodes keep them in memory.
func TestTokensOfOneRequesterAreBounded(t *testing.T) {
	cfg := testConfig()
	clock := clock.NewManual(time.Unix(1e9, 0))
	cfg.Clock, cfg.Tokens = clock, TokenConfig{Secret: "secret", Lifetime: time.Hour, MaxLifetime: time.Hour}
	c := open(t, &quorumtest.Log{}, cfg)
	renewers := slices.Repeat([]string{"User:" + strings.Repeat("r", 30_000)}, 50)
	create := func(user string) *protocol.Error {
		out := make(chan *protocol.Error, 1)
		wanted := NewToken{Owner: user, Requester: user, Renewers: renewers}
		c.CreateToken(time.Minute, wanted, func(_ metadata.DelegationToken, err *protocol.Error) { out <- err })
		return <-out
	}
	var err *protocol.Error
	for i := 0; i < 20 && err == nil; i++ {
		err = create("User:a")
	}
	if err == nil || err.Code != protocol.PolicyViolation {
		t.Fatalf("30 MB of tokens: %v", err)
	}
	if err := create("User:b"); err != nil {
		t.Errorf("another user: %v", err)
	}
	clock.Advance(2 * time.Hour)
	if err := create("User:a"); err != nil {
		t.Errorf("after the tokens have expired: %v", err)
	}
}
