package interop

import (
	"encoding/base64"
	"maps"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kserver/internal/testkit/testport"
	"kserver/interop/broker"
)

// adoptedLogins are the users and delegation tokens that an adoption must preserve.
type adoptedLogins struct {
	address string // of the SCRAM listener; each broker reuses it in turn
	all     []scram.Auth
}

func newAdoptedLogins(t *testing.T) *adoptedLogins {
	t.Helper()
	port, err := testport.Port()
	if err != nil {
		t.Fatal(err)
	}
	return &adoptedLogins{address: "127.0.0.1:" + strconv.Itoa(port)}
}

// listen adds the SCRAM listener to a broker's spec.
func (l *adoptedLogins) listen(spec *broker.Spec) {
	spec.Listeners = "SASL_PLAINTEXT://" + l.address
	spec.Settings = maps.Clone(spec.Settings)
	maps.Copy(spec.Settings, map[string]string{
		"sasl.enabled.mechanisms": "SCRAM-SHA-256", "delegation.token.secret.key": "secret",
		"listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config": "org.apache.kafka.common.security.scram.ScramLoginModule required;",
	})
}

// add sets a user's password through the broker's other listener, and creates a token as that user.
func (l *adoptedLogins) add(t *testing.T, addr, user string) {
	t.Helper()
	ctx, password := testContext(t), "password of "+user
	changed, err := kadm.NewClient(newKgoAt(t, addr)).AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: user, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password}})
	if err != nil || changed.Error() != nil {
		t.Fatal(err, changed.Error())
	}
	login := scram.Auth{User: user, Pass: password}
	eventually(t, user+" can log in", func() error { return l.try(t, login) })
	token, err := kadm.NewClient(newKgoAt(t, l.address, kgo.SASL(login.AsSha256Mechanism()))).CreateDelegationToken(ctx, kadm.CreateDelegationToken{})
	if err != nil {
		t.Fatal(err)
	}
	l.all = append(l.all, login, scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true})
}

func (l *adoptedLogins) try(t *testing.T, login scram.Auth) error {
	client := newKgoAt(t, l.address, kgo.SASL(login.AsSha256Mechanism()))
	defer client.Close()
	return client.Ping(testContext(t))
}

// check logs in with every user and token.
func (l *adoptedLogins) check(t *testing.T) {
	t.Helper()
	for _, login := range l.all {
		eventually(t, login.User+" can log in", func() error { return l.try(t, login) })
	}
}
