package cluster

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/netip"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kserver/cluster/control/recovery"
	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/security/acl"
)

func setScramPasswords(t *testing.T, admin *kadm.Client, password string, users ...string) {
	t.Helper()
	var add []kadm.UpsertSCRAM
	for _, user := range users {
		add = append(add, kadm.UpsertSCRAM{User: user, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password})
	}
	if done, err := admin.AlterUserSCRAMs(testContext(t), nil, add); err != nil || done.Error() != nil {
		t.Fatal(err, done.Error())
	}
}

// TestClientsGetNoSecrets: a broker gives the keys in its metadata only to a user with ClusterAction under its own name.
func TestClientsGetNoSecrets(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		settings []string
		granted  string // has all permissions on the cluster
		want     bool
	}{
		"no authorizer":     {},
		"allow everyone":    {settings: openACLs},
		"ACL for all users": {openACLs, "User:*", false},
		"ACL for the user":  {slices.Concat(openACLs, []string{"super.users", "User:ANONYMOUS"}), "User:ann", true},
	} {
		t.Run(name, func(t *testing.T) {
			nodes := newRestartable(t, "SASL_PLAINTEXT", []string{"controller", "broker"}, slices.Concat(c.settings, scramLogin("node", "n"),
				[]string{"listener.security.protocol.map", "SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
					"sasl.enabled.mechanisms", "SCRAM-SHA-256"})...)
			nodes.start(1, 2)
			versions := kversion.Stable()
			versions.SetMaxKeyVersion(protocol.KeyDescribeLogs, 0)
			login := func(user, password string) *kgo.Client {
				return client(t, nodes.nodes[1], kgo.MaxVersions(versions), kgo.SoftwareNameAndVersion(protocol.PrivateSoftwareName, "1"),
					kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha256Mechanism()))
			}
			admin := kadm.NewClient(login("node", "n"))
			setScramPasswords(t, admin, "a", "ann", "bob")
			if c.granted != "" {
				allowOnCluster(t, admin, []kadm.ACLOperation{kadm.OpAll}, c.granted)
			}
			awaitMetadata(t, nodes.nodes)
			bob, _ := nodes.nodes[1].image().ScramCredential("bob", int8(kadm.ScramSha256))
			ann := login("ann", "a").SeedBrokers()[0]

			resp, err := ann.Request(testContext(t), &protocol.DescribeLogsRequest{Arguments: []byte(`{"snapshot_after":{}}`)})
			if err != nil {
				t.Fatal(err)
			}
			var report recovery.Report
			if err := json.Unmarshal(resp.(*protocol.DescribeLogsResponse).Result, &report); err != nil {
				t.Fatal(err, resp)
			}
			sent := slices.Concat(report.Snapshot, report.Redacted)
			if got := bytes.Contains(sent, bob.StoredKey) || bytes.Contains(sent, bob.ServerKey); got != c.want || len(sent) == 0 {
				t.Errorf("%d bytes of metadata, with keys: %t", len(sent), got)
			}

			for _, replica := range []int32{-1, 7} {
				fetch, partition := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
				partition.PartitionMaxBytes, fetch.ReplicaID, fetch.ReplicaState.ID = 1<<20, replica, replica
				fetch.Topics = []kmsg.FetchRequestTopic{{
					Topic: protocol.ClusterMetadataTopic, TopicID: metadata.MetadataTopicID,
					Partitions: []kmsg.FetchRequestTopicPartition{partition},
				}}
				if resp, err := fetch.RequestWith(testContext(t), ann); err != nil || resp.Topics[0].Partitions[0].ErrorCode == 0 {
					t.Errorf("fetch of the metadata log as replica %d: %v, %+v", replica, err, resp)
				}
			}
		})
	}
}

// TestOriginReachesTheController: the address in a client id restricts a forwarded request, and never grants one.
func TestOriginReachesTheController(t *testing.T) {
	t.Parallel()
	c := newRestartable(t, "SASL_PLAINTEXT", []string{"controller", "broker"}, slices.Concat(openACLs, scramLogin("node", "n"), []string{
		"listener.security.protocol.map", "SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT", "sasl.enabled.mechanisms", "SCRAM-SHA-256",
		"super.users", "User:node;User:ANONYMOUS",
	})...)
	c.start(1, 2)
	login := func(user, password, origin string) *kadm.Client {
		return kadm.NewClient(client(t, c.nodes[1], kgo.ClientID(acl.WithOrigin("console", netip.MustParseAddr(origin))),
			kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha256Mechanism())))
	}
	admin := login("node", "n", "127.0.0.1")
	setScramPasswords(t, admin, "a", "ann", "bob")
	for user, hosts := range map[string][]string{"User:ann": {"127.0.0.1", "127.0.0.2"}, "User:bob": {"127.0.0.2"}} {
		acls := kadm.NewACLs().Allow(user).AllowHosts(hosts...).Clusters().Operations(kadm.OpCreate).
			ResourcePatternType(kadm.ACLPatternLiteral)
		if _, err := admin.CreateACLs(testContext(t), acls.Topics("t")); err != nil {
			t.Fatal(err)
		}
	}
	awaitMetadata(t, c.nodes)
	for _, want := range []struct {
		user, origin string
		err          error
	}{{"ann", "127.0.0.3", kerr.TopicAuthorizationFailed}, {"bob", "127.0.0.2", kerr.TopicAuthorizationFailed}, {"ann", "127.0.0.2", nil}} {
		if _, err := login(want.user, "a", want.origin).CreateTopic(testContext(t), 1, 1, nil, "t"); !errors.Is(err, want.err) {
			t.Errorf("%s from %s: %v", want.user, want.origin, err)
		}
	}
}
