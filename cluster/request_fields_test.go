//go:build e2e

package cluster

import (
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/group"
	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// latestOffset returns the result of ListOffsets for "t": the offset, or the error code.
func (s *subject) latestOffset(replicaID int32, isolation int8) any {
	p := exchange[*kmsg.ListOffsetsResponse](s.conn, 7, &kmsg.ListOffsetsRequest{
		ReplicaID: replicaID, IsolationLevel: isolation,
		Topics: []kmsg.ListOffsetsRequestTopic{{
			Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: protocol.LatestTimestamp}},
		}},
	}).Topics[0].Partitions[0]
	if p.ErrorCode != 0 {
		return protocol.ErrorCode(p.ErrorCode)
	}
	return int(p.Offset)
}

// TestReadLimits: a consumer sees nothing past the high watermark, whatever isolation level it names. ListOffsets with
// another replica id sees the log end, and with the id -2 a follower answers too.
func TestReadLimits(t *testing.T) {
	t.Parallel()
	asController, asBroker := dedicatedSettings(t)
	startNode(t, 1, asController...)
	first, stopFirst := startNode(t, 2, asBroker...)
	second, stopFollower := startNode(t, 3, asBroker...)
	createOnNodes(t, []*Broker{first, second}, client(t, second), "t", 1, 2, minInSync(2))
	if first.topic(t, "t").Partitions[0].Leader == 3 {
		first, second, stopFollower = second, first, stopFirst
	}
	leader, follower := &subject{Broker: first, t: t, conn: dialRaw(t, first)}, &subject{t: t, conn: dialRaw(t, second)}
	leader.produce(recordbatch.BuilderConfig{}, 2)
	if debugging, other := follower.latestOffset(-2, 0), follower.latestOffset(7, 0); debugging != 2 || other != protocol.NotLeaderOrFollower {
		t.Errorf("the follower answers %v to the replica id -2, and %v to another", debugging, other)
	}

	stopFollower()
	appendTxn(t, first, "t", 7, 0, false, "not replicated")
	if end := leader.latestOffset(7, 1); end != 3 {
		t.Errorf("the latest offset for a broker is %v, want the log end", end)
	}
	for level := range int8(4) {
		req := kmsg.NewPtrFetchRequest()
		req.ReplicaID, req.IsolationLevel = -1, level
		req.Topics = []kmsg.FetchRequestTopic{{
			Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{{CurrentLeaderEpoch: -1, FetchOffset: 2, PartitionMaxBytes: 1 << 20}},
		}}
		p := exchange[*kmsg.FetchResponse](leader.conn, 11, req).Topics[0].Partitions[0]
		if end := leader.latestOffset(-1, level); end != 2 || p.ErrorCode != 0 || len(p.RecordBatches) > 0 {
			t.Errorf("isolation level %d: latest offset %v, error %d, %d bytes past the high watermark",
				level, end, p.ErrorCode, len(p.RecordBatches))
		}
	}
}

// TestRequestFieldsChangeAnswers sends requests that differ in a field which no other test sets.
func TestRequestFieldsChangeAnswers(t *testing.T) {
	t.Parallel()
	address := freeAddresses(t, 1)[0]
	s := newSubject(t, "controller.quorum.voters", "1@"+address, "listeners", "PLAINTEXT://127.0.0.1:0,CONTROLLER://"+address,
		"authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users", "User:ANONYMOUS",
		"broker.session.timeout.ms", "3600000")
	socket, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	controller, cluster, epoch := &rawConn{socket, t}, s.logs.ClusterID(), s.control.Quorum.Status().Epoch
	expect := func(what string, got, want any) {
		t.Helper()
		if code, ok := got.(int16); ok {
			got = protocol.ErrorCode(code)
		}
		if got != want {
			t.Errorf("%s: %v, want %v", what, got, want)
		}
	}

	versions := func(cluster string, node int32) int16 {
		req := &kmsg.ApiVersionsRequest{ClientSoftwareName: "a", ClientSoftwareVersion: "1", ClusterID: &cluster, NodeID: node}
		return exchange[*kmsg.ApiVersionsResponse](s.conn, 5, req).ErrorCode
	}
	expect("ApiVersions for this node", versions(cluster, 1), protocol.None)
	expect("ApiVersions for another node", versions(cluster, 2), protocol.RebootstrapRequired)
	expect("ApiVersions for another cluster", versions("other", 1), protocol.RebootstrapRequired)

	acls := kadm.NewACLs().Topics("t").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead)
	acls.Allow("User:a", "User:b").AllowHosts("127.0.0.2", "127.0.0.3")
	if _, err := kadm.NewClient(client(t, s.Broker)).CreateACLs(testContext(t), acls); err != nil {
		t.Fatal(err)
	}
	const anything = 1
	expect("ACLs of one principal", len(exchange[*kmsg.DescribeACLsResponse](s.conn, 3, &kmsg.DescribeACLsRequest{
		ResourceType: anything, ResourcePatternType: anything, Operation: anything, PermissionType: anything, Principal: new("User:a"),
	}).Resources[0].ACLs), 2)
	deleted := exchange[*kmsg.DeleteACLsResponse](s.conn, 3, &kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{
		ResourceType: anything, ResourcePatternType: anything, Operation: anything, PermissionType: anything, Host: new("127.0.0.2"),
	}}})
	expect("deleted ACLs of one host", len(deleted.Results[0].MatchingACLs), 2)

	alter(t, client(t, s.Broker), kmsg.ConfigResourceTypeClientMetrics, "all", "metrics", new("*"))
	push := func(compression int8, terminating ...bool) (code int16) {
		sub := exchange[*kmsg.GetTelemetrySubscriptionsResponse](s.conn, 0, &kmsg.GetTelemetrySubscriptionsRequest{})
		for _, last := range terminating {
			code = exchange[*kmsg.PushTelemetryResponse](s.conn, 0, &kmsg.PushTelemetryRequest{
				ClientInstanceID: sub.ClientInstanceID, SubscriptionID: sub.SubscriptionID, CompressionType: compression, Terminating: last,
			}).ErrorCode
		}
		return code
	}
	expect("telemetry with an unknown codec", push(9, false), protocol.UnsupportedCompressionType)
	expect("telemetry pushed too soon", push(0, false, false), protocol.ThrottlingQuotaExceeded)
	expect("the last push of telemetry", push(0, false, true), protocol.None)

	downgrade := func(allow bool) int16 {
		return exchange[*kmsg.UpdateFeaturesResponse](s.conn, 0, &kmsg.UpdateFeaturesRequest{
			FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: metadata.StreamsFeature, AllowDowngrade: allow}},
		}).ErrorCode
	}
	expect("a downgrade that is not allowed", downgrade(false), protocol.InvalidUpdateVersion)
	expect("a downgrade", downgrade(true), protocol.None)

	expect("metadata of another cluster", exchange[*kmsg.FetchResponse](controller, 12, &kmsg.FetchRequest{ClusterID: new("other")}).ErrorCode,
		protocol.InconsistentClusterID)
	expect("a snapshot of another cluster",
		exchange[*kmsg.FetchSnapshotResponse](controller, 0, &kmsg.FetchSnapshotRequest{ClusterID: new("other")}).ErrorCode, protocol.InconsistentClusterID)
	type piece = kmsg.FetchSnapshotRequestTopicPartition
	snapshot := func(p piece) int16 {
		req := &kmsg.FetchSnapshotRequest{Topics: []kmsg.FetchSnapshotRequestTopic{{Topic: protocol.ClusterMetadataTopic, Partitions: []piece{p}}}}
		return exchange[*kmsg.FetchSnapshotResponse](controller, 0, req).Topics[0].Partitions[0].ErrorCode
	}
	expect("a snapshot of another partition", snapshot(piece{Partition: 1}), protocol.UnknownTopicOrPartition)
	expect("a snapshot from a later leader", snapshot(piece{CurrentLeaderEpoch: epoch + 1}), protocol.UnknownLeaderEpoch)

	updateVoter := func(epoch int32, least, most int16, listener string) int16 {
		req := &kmsg.UpdateRaftVoterRequest{VoterID: 9, VoterDirectoryID: [16]byte{1}, CurrentLeaderEpoch: epoch}
		req.KRaftVersionFeature.MinSupportedVersion, req.KRaftVersionFeature.MaxSupportedVersion = least, most
		req.Listeners = []kmsg.UpdateRaftVoterRequestListener{{Name: listener}}
		return exchange[*kmsg.UpdateRaftVoterResponse](controller, 0, req).ErrorCode
	}
	expect("an update of an unknown voter", updateVoter(epoch, 0, 1, "CONTROLLER"), protocol.VoterNotFound)
	expect("a voter update for an earlier leader", updateVoter(epoch-1, 0, 1, "CONTROLLER"), protocol.FencedLeaderEpoch)
	expect("a voter update without a kraft.version", updateVoter(epoch, 1, 0, "CONTROLLER"), protocol.InvalidRequest)
	expect("a voter update for another listener", updateVoter(epoch, 0, 1, "OTHER"), protocol.InvalidRequest)

	register := func(cluster string, zooKeeper bool) *kmsg.BrokerRegistrationResponse {
		req := &kmsg.BrokerRegistrationRequest{
			BrokerID: 2, ClusterID: cluster, IncarnationID: [16]byte{1}, IsMigratingZkBroker: zooKeeper, Rack: new("r"),
			Listeners: []kmsg.BrokerRegistrationRequestListener{{Name: "OTHER", Host: "127.0.0.1", SecurityProtocol: 1}},
		}
		for _, f := range metadata.SupportedFeatures() {
			req.Features = append(req.Features, kmsg.BrokerRegistrationRequestFeature{
				Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max,
			})
		}
		return exchange[*kmsg.BrokerRegistrationResponse](controller, 1, req)
	}
	expect("a broker of another cluster", register("other", false).ErrorCode, protocol.InconsistentClusterID)
	expect("a broker in ZooKeeper mode", register(cluster, true).ErrorCode, protocol.BrokerIDNotRegistered)
	brokerEpoch := register(cluster, false).BrokerEpoch
	waitFor(t, "the registration", func() bool { return s.image().Version >= brokerEpoch })
	registered, _ := s.image().Broker(2)
	expect("the registered rack and protocol", fmt.Sprint(*registered.Rack, registered.Endpoints[0].SecurityProtocol), "r1")
	for _, fence := range []bool{true, false, true} {
		req := &kmsg.BrokerHeartbeatRequest{BrokerID: 2, BrokerEpoch: brokerEpoch, CurrentMetadataOffset: brokerEpoch, WantFence: fence}
		expect("fenced on request", exchange[*kmsg.BrokerHeartbeatResponse](controller, 1, req).IsFenced, fence)
	}
}

// TestStreamsTopicReplicas: the internal topics of a streams group get the replication factor that its topology names.
func TestStreamsTopicReplicas(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 2, append(longSessions, "offsets.topic.num.partitions", "1")...)
	cl := client(t, nodes[0])
	createOnNodes(t, nodes, cl, "t", 1, 1, nil)
	none := []kmsg.TaskIDs{}
	req := &kmsg.StreamsGroupHeartbeatRequest{
		Group: "g", MemberID: "a", RebalanceTimeoutMillis: 60_000, ActiveTasks: none, StandbyTasks: none, WarmupTasks: none, ProcessID: new("p"),
		Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
			{SubtopologyID: "0", SourceTopics: []string{"t"}, StateChangelogTopics: []kmsg.TopicInfo{{Topic: "changelog", ReplicationFactor: 2}}},
		}},
	}
	(&subject{Broker: nodes[0], t: t}).ensure(group.TopicName)
	conn := dialRaw(t, nodes[nodes[0].topic(t, group.TopicName).Partitions[0].Leader-1])
	waitFor(t, "the changelog topic", func() bool {
		exchange[*kmsg.StreamsGroupHeartbeatResponse](conn, 0, req)
		_, ok := nodes[0].image().Topic("changelog")
		return ok
	})
	if replicas := nodes[0].topic(t, "changelog").Partitions[0].Replicas; len(replicas) != 2 {
		t.Errorf("the changelog has the replicas %v, want two", replicas)
	}
}

// TestTokenOwnerAndRenewers: a delegation token is made for the owner and the renewers that the request names.
func TestTokenOwnerAndRenewers(t *testing.T) {
	t.Parallel()
	b, _ := startNode(t, 1, withSASL("delegation.token.secret.key", "secret")...)
	cl := client(t, b, adminLogin)
	create := func(renewerType string) protocol.ErrorCode {
		resp, err := (&kmsg.CreateDelegationTokenRequest{
			OwnerPrincipalType: new("User"), OwnerPrincipalName: new("alice"), MaxLifetimeMillis: time.Hour.Milliseconds(),
			Renewers: []kmsg.CreateDelegationTokenRequestRenewer{{PrincipalType: renewerType, PrincipalName: "bob"}},
		}).RequestWith(testContext(t), cl)
		if err != nil {
			t.Fatal(err)
		}
		return protocol.ErrorCode(resp.ErrorCode)
	}
	if group, user := create("Group"), create("User"); group != protocol.InvalidPrincipalType || user != protocol.None {
		t.Fatalf("with a group as renewer: %v; with a user: %v", group, user)
	}
	tokens, err := kadm.NewClient(cl).DescribeDelegationTokens(testContext(t))
	if err != nil || len(tokens) != 1 || fmt.Sprint(tokens[0].Owner, tokens[0].Renewers) != "{User alice} [{User bob}]" {
		t.Errorf("tokens: %+v, %v", tokens, err)
	}
}
