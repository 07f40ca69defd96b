//go:build e2e

package cluster

import (
	"bytes"
	"encoding/base64"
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
	"kserver/internal/testkit"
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

// TestClientsGetNoSecrets: a broker gives the keys in its metadata only to nodes, and only without a quorum.
func TestClientsGetNoSecrets(t *testing.T) {
	t.Parallel()
	closedACLs := testkit.OpenACLs[:2]
	for name, c := range map[string]struct {
		settings []string
		granted  []string // have all permissions on the cluster
		want     []string // get the secrets
	}{
		"no authorizer":              {want: []string{"node on NODES", "root on NODES"}},
		"allow everyone":             {settings: testkit.OpenACLs, want: []string{"node on NODES", "root on NODES"}},
		"ACL for all users":          {closedACLs, []string{"User:*", "User:ann"}, []string{"node on NODES", "root on NODES"}},
		"allow everyone and own ACL": {testkit.OpenACLs, []string{"User:ann", "User:node"}, []string{"node on NODES", "root on NODES"}},
		"own ACL": {closedACLs, []string{"User:ann"},
			[]string{"ann on CLIENTS", "ann on NODES", "root on CLIENTS", "root on NODES"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			roles := []string{"controller", "broker"}
			nodes := newRestartable(t, "NODES", roles, slices.Concat(c.settings, scramLogin("node", "n"), []string{
				"listener.security.protocol.map", "NODES:SASL_PLAINTEXT,CLIENTS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
				"sasl.enabled.mechanisms", "SCRAM-SHA-256", "super.users", "User:root;User:ANONYMOUS", "delegation.token.secret.key", "k",
			})...)
			free := freeAddresses(t, 2)
			addresses := map[string]string{"NODES": free[0], "CLIENTS": free[1]}
			nodes.set(2, "listeners", "NODES://"+free[0]+",CLIENTS://"+free[1], "inter.broker.listener.name", "NODES")
			nodes.setAll("cluster.initial.scram.users", "SCRAM-SHA-256=[name=root,password=p]")
			nodes.start(1, 2)
			versions := kversion.Stable()
			versions.SetMaxKeyVersion(protocol.KeyDescribeLogs, 0)
			login := func(auth scram.Auth, listener string) *kgo.Client {
				return client(t, nodes.nodes[1], kgo.SeedBrokers(addresses[listener]), kgo.MaxVersions(versions),
					kgo.SoftwareNameAndVersion(protocol.PrivateSoftwareName, "1"), kgo.SASL(auth.AsSha256Mechanism()))
			}
			root := login(scram.Auth{User: "root", Pass: "p"}, "NODES")
			admin := kadm.NewClient(root)
			setScramPasswords(t, admin, "p", "ann", "bob")
			setScramPasswords(t, admin, "n", "node")
			token, err := admin.CreateDelegationToken(testContext(t), kadm.CreateDelegationToken{})
			if err != nil {
				t.Fatal(err)
			}
			if c.granted != nil {
				allowOnCluster(t, admin, []kadm.ACLOperation{kadm.OpAll}, c.granted...)
			}
			awaitMetadata(t, nodes.nodes)
			bob, _ := nodes.nodes[1].image().ScramCredential("bob", int8(kadm.ScramSha256))
			ask := func(cl *kgo.Client) (report recovery.Report, keys bool) {
				req := &protocol.DescribeLogsRequest{Arguments: []byte(`{"snapshot_after":{}}`)}
				r, err := cl.SeedBrokers()[0].Request(testContext(t), req)
				if err != nil {
					t.Fatal(err)
				}
				resp := r.(*protocol.DescribeLogsResponse)
				if resp.ErrorCode == int16(protocol.ClusterAuthorizationFailed) {
					return report, false
				}
				err = json.Unmarshal(resp.Result, &report)
				sent := slices.Concat(report.Snapshot, report.Redacted)
				if err != nil || !bytes.Contains(sent, bob.Salt) {
					t.Fatal("no metadata: ", err, resp)
				}
				return report, bytes.Contains(sent, bob.StoredKey) || bytes.Contains(sent, bob.ServerKey)
			}
			if report, keys := ask(root); keys && report.Leader >= 0 {
				t.Error("secrets were sent while the quorum is alive")
			}

			ann := login(scram.Auth{User: "ann", Pass: "p"}, "CLIENTS").SeedBrokers()[0]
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

			nodes.kill(1)
			testkit.Slow.WaitFor(t, "the loss of the leader", func() bool { report, _ := ask(root); return report.Leader < 0 })
			var got []string
			for user, auth := range map[string]scram.Auth{
				"ann": {User: "ann", Pass: "p"}, "node": {User: "node", Pass: "n"}, "root": {User: "root", Pass: "p"},
				"root's token": {User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true},
			} {
				for listener := range addresses {
					if _, keys := ask(login(auth, listener)); keys {
						got = append(got, user+" on "+listener)
					}
				}
			}
			if slices.Sort(got); !slices.Equal(got, c.want) {
				t.Errorf("the secrets went to %q, want %q", got, c.want)
			}
			nodes.kill(2)
		})
	}
}

// TestOriginReachesTheController: the address in a client id restricts a forwarded request, and never grants one.
func TestOriginReachesTheController(t *testing.T) {
	t.Parallel()
	roles := []string{"controller", "broker"}
	c := newRestartable(t, "SASL_PLAINTEXT", roles, slices.Concat(testkit.OpenACLs, scramLogin("node", "n"), []string{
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
