//go:build e2e

package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kserver/engine/vfs"
	"kserver/security/sasl"
)

// setSalted sets a password with a chosen salt. Strimzi's user operator keeps its salt while it runs.
func setSalted(t *testing.T, cl *kgo.Client, m sasl.ScramMechanism, user, password, salt string) {
	t.Helper()
	salted, _ := m.SaltedPassword(password, []byte(salt), sasl.MinIterations)
	done, err := kadm.NewClient(cl).AlterUserSCRAMs(testContext(t), nil, []kadm.UpsertSCRAM{{
		User: user, Mechanism: kadm.ScramMechanism(m), Iterations: sasl.MinIterations, Salt: []byte(salt), SaltedPassword: salted,
	}})
	if err != nil || done.Error() != nil {
		t.Fatal(err, done.Error())
	}
}

// awaitRemovals returns when b has ended the sessions that the changes so far must end.
func awaitRemovals(t *testing.T, b *Broker, admin *kgo.Client) {
	t.Helper()
	setSalted(t, admin, sasl.SHA256, "witness", "1", "salt")
	witness := logInRaw(t, b, scram.Auth{User: "witness", Pass: "1"})
	if setSalted(t, admin, sasl.SHA256, "witness", "2", "salt"); !witness.ended() {
		t.Fatal("a session outlasts its password")
	}
}

func TestUnchangedCredentialKeepsItsSessions(t *testing.T) {
	t.Parallel()
	b, _ := startNode(t, 1, withSASL()...)
	admin := client(t, b, adminLogin)
	setSalted(t, admin, sasl.SHA256, "bob", "1", "salt")
	setSalted(t, admin, sasl.SHA512, "bob", "1", "salt")
	bob := logInRaw(t, b, scram.Auth{User: "bob", Pass: "1"})
	setSalted(t, admin, sasl.SHA256, "bob", "1", "salt")
	setSalted(t, admin, sasl.SHA512, "bob", "1", "other salt") // the session has the other mechanism
	awaitRemovals(t, b, admin)
	bob.wantServed()
}

// Kafka's admin client draws a new salt each time, so the same password looks like another one. The session then ends in a way that
// lets a producer continue on a new connection.
func TestEndedSessionLosesAndRepeatsNothing(t *testing.T) {
	t.Parallel()
	for _, backend := range []string{"epoll", "auto"} {
		t.Run(backend, func(t *testing.T) {
			t.Parallel()
			gate := newGateFS(vfs.NewMem(), "/t-0/")
			b := serveOn(t, gate, "/data", withSASL("io.backend", backend, "metadata.log.dir", "/metadata")...)
			admin := client(t, b, adminLogin)
			createTopic(t, admin, "t", 1, nil)
			p, _ := b.replicas.Partition("t", 0)
			setSalted(t, admin, sasl.SHA256, "bob", "1", "salt")
			c := logInRaw(t, b, scram.Auth{User: "bob", Pass: "1"})

			gate.setShut(true)
			pending := produceRequest(t, "t", -1, time.Minute, "pending")
			c.send(1, pending)
			waitFor(t, "the append", func() bool { return p.Log().LogEndOffset() == 1 })
			setSalted(t, admin, sasl.SHA256, "bob", "1", "other salt")
			awaitRemovals(t, b, admin)
			gate.setShut(false)
			if got := c.produced(1, pending); got.ErrorCode != 0 || !c.ended() {
				t.Fatalf("code %d, or the session goes on", got.ErrorCode)
			}

			// These are on their way when the client learns of the end. It repeats only the first.
			c.send(2, produceRequest(t, "t", 1, time.Minute, "repeated"))
			c.send(3, produceRequest(t, "t", 0, time.Minute, "sent once"))
			// This client does not close its side, so the broker does.
			waitFor(t, "the close", func() bool { return b.front.Closed()["removed_user"] == 2 })
			reader, values := client(t, b, adminLogin, kgo.ConsumeTopics("t")), []string{}
			for int64(len(values)) < p.Log().LogEndOffset() && !t.Failed() {
				fetches := reader.PollFetches(testContext(t))
				fetches.EachError(func(_ string, _ int32, err error) { t.Error(err) })
				fetches.EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
			}
			if got := strings.Join(values, ", "); got != "pending, sent once" {
				t.Errorf("the topic has %s", got)
			}
		})
	}
}

// After its session has ended, a client with a quota sends more than that allows. It is served only if its password may be unchanged.
func TestEndedSessionAndRecordsWithoutAcks(t *testing.T) {
	t.Parallel()
	const records = 20
	for name, change := range map[string]struct {
		password, salt string
		stored         int64
	}{"a new salt": {"1", "other salt", records}, "a new password": {"2", "salt", 0}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, _ := startNode(t, 1, withSASL()...)
			admin := client(t, b, adminLogin)
			createTopic(t, admin, "t", 1, nil)
			_, err := kadm.NewClient(admin).AlterClientQuotas(testContext(t), []kadm.AlterClientQuotaEntry{{
				Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new("bob")}},
				Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1}},
			}})
			must(t, err)
			setSalted(t, admin, sasl.SHA256, "bob", "1", "salt")
			c := logInRaw(t, b, scram.Auth{User: "bob", Pass: "1"})
			if setSalted(t, admin, sasl.SHA256, "bob", change.password, change.salt); !c.ended() {
				t.Fatal("the session goes on")
			}
			for i := range int32(records) {
				c.send(i, produceRequest(t, "t", 0, time.Minute, "sent once"))
			}
			waitFor(t, "the close", func() bool { return b.front.Closed()["removed_user"] == 1 })
			if p, _ := b.replicas.Partition("t", 0); p.Log().LogEndOffset() != change.stored {
				t.Errorf("%d records are stored, want %d", p.Log().LogEndOffset(), change.stored)
			}
		})
	}
}
