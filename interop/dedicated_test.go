package interop

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/interop/broker"
)

// dedicated reports whether the suite runs on dedicated controllers and brokers, with TLS, SCRAM and ACLs.
func dedicated() bool { return os.Getenv("INTEROP_NODES") == "dedicated" }

// dedicatedSize is the number of controllers, of brokers and of racks.
const dedicatedSize = 3

// initialUsers have SCRAM credentials from the first start. The first two are super users.
var initialUsers = []string{"controller", "admin", "broker", "client"}

// initialACLs are the permissions of the users "broker" and "client". Each ACL names a different resource.
var initialACLs = []kmsg.CreateACLsRequestCreation{
	allow("broker", kmsg.ACLOperationClusterAction, kmsg.ACLResourceTypeCluster, kmsg.ACLResourcePatternTypeLiteral, "kafka-cluster"),
	// To compute a share group's lag, its coordinator sends ListOffsets, as in Kafka.
	allow("broker", kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, kmsg.ACLResourcePatternTypePrefixed, "TestShareGroups"),
	allow("client", kmsg.ACLOperationAll, kmsg.ACLResourceTypeTopic, kmsg.ACLResourcePatternTypeLiteral, "*"),
	allow("client", kmsg.ACLOperationAll, kmsg.ACLResourceTypeGroup, kmsg.ACLResourcePatternTypeLiteral, "*"),
	allow("client", kmsg.ACLOperationAll, kmsg.ACLResourceTypeTransactionalId, kmsg.ACLResourcePatternTypeLiteral, "*"),
}

func allow(user string, op kmsg.ACLOperation, kind kmsg.ACLResourceType, pattern kmsg.ACLResourcePatternType,
	name string) kmsg.CreateACLsRequestCreation {
	return kmsg.CreateACLsRequestCreation{Principal: "User:" + user, Host: "*", Operation: op, PermissionType: kmsg.ACLPermissionTypeAllow,
		ResourceType: kind, ResourcePatternType: pattern, ResourceName: name}
}

// scramLogin is the JAAS line of a user.
func scramLogin(user string) string {
	return fmt.Sprintf("%sscram.ScramLoginModule required username=%q password=%q;", securityPackage, user, passwordOf(user))
}

// startDedicatedSuite starts the dedicated cluster that the tests share, and makes all clients log in there as "client".
func startDedicatedSuite(spec broker.Spec) ([]*broker.Broker, error) {
	if spec.Kind != broker.Kserver {
		return nil, errors.New("the dedicated cluster is for kserver only")
	}
	if err := os.MkdirAll(spec.Dir, 0o755); err != nil {
		return nil, err
	}
	s, err := newSecured(spec.Dir)
	if err != nil {
		return nil, err
	}
	if suite.account, err = s.newAccount("client"); err != nil {
		return nil, err
	}
	file := s.file("client.properties")
	if err := writeProperties(file, javaSecurity()); err != nil {
		return nil, err
	}
	for _, variable := range append(suite.account.environment(), "INTEROP_WAY="+wayScram, "INTEROP_PROPERTIES="+file) {
		name, value, _ := strings.Cut(variable, "=")
		if err := os.Setenv(name, value); err != nil {
			return nil, err
		}
	}
	nodes, err := s.startDedicated(suiteContext, spec)
	suite.endpoint = addresses(s.nodes)
	return nodes, err
}

// javaSecurity returns the settings with which Java clients of all versions log in to the brokers under
// test, or none for plaintext.
func javaSecurity() map[string]string {
	a := suite.account
	if a == nil {
		return nil
	}
	return map[string]string{
		"security.protocol": "SASL_SSL", "sasl.mechanism": wayScram, "sasl.jaas.config": scramLogin(a.name),
		"ssl.truststore.type": "PKCS12", "ssl.truststore.location": a.file(a.name + "-trust.p12"), "ssl.truststore.password": a.password,
	}
}

// startDedicated starts the controllers, creates the ACLs, and then starts the brokers, which need the
// ACLs to register. The listeners and settings in spec are added to the brokers. It returns the brokers,
// followed by the controllers.
func (s *secured) startDedicated(ctx context.Context, spec broker.Spec) ([]*broker.Broker, error) {
	spec.TLS = s.trust()
	control := spec
	control.Listeners, control.Console, control.Settings = "", false, s.dedicatedSettings("controller", nil)
	var users []string
	for _, user := range initialUsers {
		users = append(users, fmt.Sprintf("%s=[name=%s,password=%q]", wayScram, user, passwordOf(user)))
	}
	control.Settings["cluster.initial.scram.users"] = strings.Join(users, ",")
	controllers, err := broker.StartControllers(ctx, control, dedicatedSize)
	if err != nil {
		return nil, err
	}
	if err = s.createInitialACLs(ctx, controllers); err == nil {
		spec.Settings = s.dedicatedSettings("broker", spec.Settings)
		maps.Copy(spec.Settings, map[string]string{
			"security.inter.broker.protocol": "SASL_SSL", "sasl.mechanism.inter.broker.protocol": wayScram,
			"listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config": scramLogin("broker"),
		})
		s.nodes, err = broker.StartBrokers(ctx, spec, dedicatedSize, controllers)
	}
	if err != nil {
		return nil, errors.Join(err, broker.KillAll(controllers))
	}
	return slices.Concat(s.nodes, controllers), nil
}

// dedicatedSettings returns the settings of a node that authenticates to the controllers as user. They
// override the settings in further, except for the enabled mechanisms.
func (s *secured) dedicatedSettings(user string, further map[string]string) map[string]string {
	settings := map[string]string{"sasl.enabled.mechanisms": wayScram}
	for _, more := range []map[string]string{further, replicated, s.nodeSettings(), {
		"super.users":                                             "User:controller;User:admin",
		"listener.security.protocol.map":                          "CONTROLLER:SASL_SSL,SASL_SSL:SASL_SSL,SSL:SSL",
		"sasl.mechanism.controller.protocol":                      wayScram,
		"listener.name.controller.scram-sha-512.sasl.jaas.config": scramLogin(user),
	}} {
		maps.Copy(settings, more)
	}
	return settings
}

// createInitialACLs tries each controller in turn, as "admin", until the active controller has created the ACLs.
func (s *secured) createInitialACLs(ctx context.Context, controllers []*broker.Broker) error {
	admin, err := s.newAccount("admin")
	if err != nil {
		return err
	}
	client, err := kgo.NewClient(append(franzConnection(addresses(controllers)), franzSecurity(admin, wayScram)...)...)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, broker.StartTimeout)
	defer cancel()
	req := kmsg.NewPtrCreateACLsRequest()
	req.Creations = initialACLs
	for i := 0; ; i++ {
		resp, err := req.RequestWith(ctx, client.SeedBrokers()[i%len(controllers)])
		if err == nil {
			for _, result := range resp.Results {
				err = errors.Join(err, kerr.ErrorForCode(result.ErrorCode))
			}
		}
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("create ACLs at the controllers: %w", err)
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// TestDedicatedCluster checks that the suite's dedicated cluster is set up as intended.
func TestDedicatedCluster(t *testing.T) {
	if suite.account == nil {
		t.Skip("needs INTEROP_NODES=dedicated")
	}
	t.Parallel()
	ctx, admin, topic := testContext(t), newAdmin(t), newTopic(t, 30)

	t.Run("only brokers are listed", func(t *testing.T) {
		metadata, err := admin.BrokerMetadata(ctx)
		if err != nil {
			t.Fatal(err)
		}
		var listed []string
		for _, b := range metadata.Brokers {
			listed = append(listed, fmt.Sprintf("%s:%d", b.Host, b.Port))
		}
		if !slices.Equal(listed, seeds()) || !slices.Contains(metadata.Brokers.NodeIDs(), metadata.Controller) {
			t.Errorf("brokers %v with controller %d, want %v and one of them", listed, metadata.Controller, seeds())
		}
	})

	t.Run("replicas are in three racks", func(t *testing.T) {
		eventually(t, "the internal topics", func() error {
			return errors.Join(admin.FindGroupCoordinators(ctx, topic).Error(), admin.FindTxnCoordinators(ctx, topic).Error())
		})
		names := []string{topic, "__consumer_offsets", "__transaction_state"}
		var metadata kadm.Metadata
		eventually(t, "metadata", func() (err error) {
			metadata, err = admin.Metadata(ctx, names...)
			return errors.Join(err, metadata.Topics.Error())
		})
		rackOf := make(map[int32]string)
		for _, b := range metadata.Brokers {
			if b.Rack == nil {
				t.Fatalf("broker %d has no rack", b.NodeID)
			}
			rackOf[b.NodeID] = *b.Rack
		}
		metadata.Topics.EachPartition(func(p kadm.PartitionDetail) {
			racks := make(map[string]bool)
			for _, id := range p.Replicas {
				racks[rackOf[id]] = true
			}
			if len(racks) != dedicatedSize || racks[""] {
				t.Errorf("%s-%d has replicas %v, and the brokers' racks are %v", p.Topic, p.Partition, p.Replicas, rackOf)
			}
		})
	})

	t.Run("brokers and clients are no super users", func(t *testing.T) {
		for _, user := range []string{"broker", "client"} {
			login := &account{secured: suite.account.secured, name: user, password: passwordOf(user), pair: suite.account.pair}
			req := kmsg.NewPtrCreateACLsRequest()
			req.Creations = initialACLs[:1]
			// newKgo would log in as the suite's account.
			resp, err := req.RequestWith(ctx, newKgoAt(t, seeds()[0], franzSecurity(login, wayScram)...))
			if err != nil {
				t.Fatal(err)
			}
			wantCode(t, user+" creates an ACL", resp.Results[0].ErrorCode, kerr.ClusterAuthorizationFailed.Code)
		}
	})
}
