package handlers

import (
	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/security/acl"
)

// Mode selects where a handler runs.
type Mode uint8

const (
	// OnLoop handlers run on the connection's event loop and never block.
	OnLoop Mode = iota
	// OnWorker handlers run on the bounded worker pool and may block.
	OnWorker
)

// Pipeline names a set of APIs whose requests may overlap on a connection. A request starts when the handler of the previous one has
// returned, if both are in the same pipeline. Otherwise it waits until all earlier requests have ended, so that it sees their effects,
// and takes effect after them.
//
// So a handler in a pipeline must have ordered its work when it returns, or else call Request.Detach. It cannot use Request.WaitIn.
type Pipeline uint8

const (
	// NoPipeline requests overlap with no other request.
	NoPipeline Pipeline = iota
	// RecordPipeline requests are ordered by their appends to the partitions' logs.
	RecordPipeline
	// GroupPipeline requests are ordered as events of the group coordinator. An event sees the writes of the earlier ones, and its
	// response waits until those are durable.
	GroupPipeline

	// A broker sends the following requests for all its clients on one connection, without waiting for the responses.

	// TransactionPipeline requests are ordered as events of the transaction coordinator. One that waits there for the markers of its
	// producer's previous transaction may be overtaken. That is harmless, because partitions can be added in any order.
	TransactionPipeline
	// MarkerPipeline requests are ordered by their appends of transaction markers.
	MarkerPipeline
	// ShareStatePipeline requests are ordered as events of the share coordinator.
	ShareStatePipeline
)

// API is one entry of the API table. It holds what package front needs to know about a request before
// the request is decoded.
type API struct {
	Key, Min, Max int16
	// From selects the listeners that serve the API.
	From Audience
	// Controller is set if only the active controller handles the API.
	Controller bool
	// Operation and Resource are the ACL operation and resource type that the API requires. Both are
	// 0 if it requires none. The checks map holds any further requirements, and those for individual
	// entries.
	Operation acl.Operation
	Resource  acl.Resource
	// Feature is the feature that must be finalized above level 0 for the API to be served, "" for none.
	Feature string
	Mode    Mode
	// Pipeline says which requests of the connection may start before the response is sent.
	Pipeline Pipeline
	// Estimate returns the maximum memory, in bytes, needed to handle a frame of the given size. It
	// excludes the frame itself and memory that grows with the cluster's size. The worker pool uses
	// it to admit requests.
	Estimate func(frameBytes int) int64
	Handle   func(*Broker, *Request)
}

// table lists the served APIs. ApiVersions responses are built from it, so they match what is served.
//
// Many APIs begin at a version that Kafka 4 has removed (KIP-896), because some clients send it without asking ApiVersions. The versions
// of Kafka 3.9 that are missing need an old record format (Produce, Fetch) or ZooKeeper (OffsetCommit, OffsetFetch, AlterPartition).
var table = []API{
	{
		Key: 0, Min: 3, Max: 13, From: Clients, Operation: acl.Write, Resource: acl.Topic, Mode: OnLoop, Pipeline: RecordPipeline,
		Estimate: small, Handle: handle00Produce,
	},
	{Key: 1, Min: 4, Max: 18, From: Everybody, Operation: acl.Read, Resource: acl.Topic, Mode: OnLoop, Estimate: decoded, Handle: handle01Fetch},
	{Key: 2, Min: 0, Max: 11, From: Clients, Operation: acl.Describe, Resource: acl.Topic, Mode: OnWorker, Estimate: decoded, Handle: handle02ListOffsets},
	{Key: 3, Min: 0, Max: 13, From: Clients, Operation: acl.Describe, Resource: acl.Topic, Mode: OnLoop, Estimate: decoded, Handle: handle03Metadata},
	{
		Key: 8, Min: 1, Max: 10, From: Clients, Operation: acl.Read, Resource: acl.Group, Mode: OnLoop, Pipeline: GroupPipeline,
		Estimate: decoded, Handle: handle08OffsetCommit,
	},
	{Key: 9, Min: 1, Max: 10, From: Clients, Operation: acl.Describe, Resource: acl.Group, Mode: OnLoop, Estimate: decoded, Handle: handle09OffsetFetch},
	{Key: 10, Min: 0, Max: 6, From: Clients, Operation: acl.Describe, Resource: acl.Group, Mode: OnLoop, Estimate: decoded, Handle: handle10FindCoordinator},
	{Key: 11, Min: 0, Max: 9, From: Clients, Operation: acl.Read, Resource: acl.Group, Mode: OnLoop, Estimate: decoded, Handle: handle11JoinGroup},
	{
		Key: 12, Min: 0, Max: 4, From: Clients, Operation: acl.Read, Resource: acl.Group, Mode: OnLoop, Pipeline: GroupPipeline,
		Estimate: small, Handle: handle12Heartbeat,
	},
	{Key: 13, Min: 0, Max: 5, From: Clients, Operation: acl.Read, Resource: acl.Group, Mode: OnLoop, Estimate: decoded, Handle: handle13LeaveGroup},
	{Key: 14, Min: 0, Max: 5, From: Clients, Operation: acl.Read, Resource: acl.Group, Mode: OnLoop, Estimate: decoded, Handle: handle14SyncGroup},
	{Key: 15, Min: 0, Max: 6, From: Clients, Operation: acl.Describe, Resource: acl.Group, Mode: OnLoop, Estimate: decoded, Handle: handle15DescribeGroups},
	{Key: 16, Min: 0, Max: 5, From: Clients, Operation: acl.Describe, Resource: acl.Group, Mode: OnLoop, Estimate: decoded, Handle: handle16ListGroups},
	{Key: 17, Min: 0, Max: 1, From: Everybody, Mode: OnLoop, Estimate: small, Handle: handle17SaslHandshake},
	{Key: 18, Min: 0, Max: 5, From: Everybody, Mode: OnLoop, Estimate: small, Handle: handle18APIVersions},
	{Key: 19, Min: 0, Max: 7, From: Everybody, Controller: true, Operation: acl.Create, Resource: acl.Topic, Mode: OnWorker, Estimate: decoded, Handle: handle19CreateTopics},
	{Key: 20, Min: 0, Max: 6, From: Everybody, Controller: true, Operation: acl.Delete, Resource: acl.Topic, Mode: OnWorker, Estimate: decoded, Handle: handle20DeleteTopics},
	{Key: 21, Min: 0, Max: 2, From: Clients, Operation: acl.Delete, Resource: acl.Topic, Mode: OnWorker, Estimate: decoded, Handle: handle21DeleteRecords},
	{Key: 22, Min: 0, Max: 5, From: Clients, Operation: acl.IdempotentWrite, Resource: acl.Cluster, Mode: OnWorker, Estimate: small, Handle: handle22InitProducerID},
	{Key: 23, Min: 0, Max: 4, From: Clients, Operation: acl.Describe, Resource: acl.Topic, Mode: OnWorker, Estimate: decoded, Handle: handle23OffsetForLeaderEpoch},
	{
		Key: 24, Min: 0, Max: 5, From: Clients, Operation: acl.Write, Resource: acl.TransactionalID,
		Mode: OnLoop, Pipeline: TransactionPipeline, Estimate: decoded, Handle: handle24AddPartitionsToTxn,
	},
	{Key: 25, Min: 0, Max: 4, From: Clients, Operation: acl.Write, Resource: acl.TransactionalID, Mode: OnLoop, Estimate: decoded, Handle: handle25AddOffsetsToTxn},
	{Key: 26, Min: 0, Max: 5, From: Clients, Operation: acl.Write, Resource: acl.TransactionalID, Mode: OnLoop, Estimate: decoded, Handle: handle26EndTxn},
	{
		Key: 27, Min: 0, Max: 2, From: Clients, Operation: acl.ClusterAction, Resource: acl.Cluster,
		Mode: OnWorker, Pipeline: MarkerPipeline, Estimate: decoded, Handle: handle27WriteTxnMarkers,
	},
	{Key: 28, Min: 0, Max: 6, From: Clients, Operation: acl.Write, Resource: acl.TransactionalID, Mode: OnLoop, Estimate: decoded, Handle: handle28TxnOffsetCommit},
	{Key: 29, Min: 0, Max: 3, From: Everybody, Operation: acl.Describe, Resource: acl.Cluster, Mode: OnLoop, Estimate: small, Handle: handle29DescribeACLs},
	{Key: 30, Min: 0, Max: 3, From: Everybody, Controller: true, Operation: acl.Alter, Resource: acl.Cluster, Mode: OnLoop, Estimate: decoded, Handle: handle30CreateACLs},
	{Key: 31, Min: 0, Max: 3, From: Everybody, Controller: true, Operation: acl.Alter, Resource: acl.Cluster, Mode: OnLoop, Estimate: decoded, Handle: handle31DeleteACLs},
	{Key: 32, Min: 0, Max: 4, From: Everybody, Operation: acl.DescribeConfigs, Resource: acl.Topic, Mode: OnWorker, Estimate: decoded, Handle: handle32DescribeConfigs},
	{Key: 33, Min: 0, Max: 2, From: Everybody, Controller: true, Operation: acl.AlterConfigs, Resource: acl.Topic, Mode: OnWorker, Estimate: decoded, Handle: handle33AlterConfigs},
	{Key: 34, Min: 0, Max: 2, From: Clients, Operation: acl.Alter, Resource: acl.Cluster, Mode: OnWorker, Estimate: decoded, Handle: handle34AlterReplicaLogDirs},
	{Key: 35, Min: 0, Max: 5, From: Clients, Operation: acl.Describe, Resource: acl.Cluster, Mode: OnWorker, Estimate: decoded, Handle: handle35DescribeLogDirs},
	{Key: 36, Min: 0, Max: 2, From: Everybody, Mode: OnWorker, Estimate: small, Handle: handle36SaslAuthenticate},
	{Key: 37, Min: 0, Max: 3, From: Everybody, Controller: true, Operation: acl.Alter, Resource: acl.Topic, Mode: OnWorker, Estimate: decoded, Handle: handle37CreatePartitions},
	{Key: 38, Min: 0, Max: 3, From: Everybody, Controller: true, Mode: OnWorker, Estimate: decoded, Handle: handle38CreateDelegationToken},
	{Key: 39, Min: 0, Max: 2, From: Everybody, Controller: true, Mode: OnWorker, Estimate: decoded, Handle: handle39RenewDelegationToken},
	{Key: 40, Min: 0, Max: 2, From: Everybody, Controller: true, Mode: OnWorker, Estimate: decoded, Handle: handle40ExpireDelegationToken},
	{Key: 41, Min: 0, Max: 3, From: Everybody, Mode: OnLoop, Estimate: decoded, Handle: handle41DescribeDelegationToken},
	{Key: 42, Min: 0, Max: 3, From: Clients, Operation: acl.Delete, Resource: acl.Group, Mode: OnLoop, Estimate: decoded, Handle: handle42DeleteGroups},
	{Key: 43, Min: 0, Max: 2, From: Everybody, Controller: true, Operation: acl.Alter, Resource: acl.Cluster, Mode: OnWorker, Estimate: decoded, Handle: handle43ElectLeaders},
	{Key: 44, Min: 0, Max: 1, From: Everybody, Controller: true, Operation: acl.AlterConfigs, Resource: acl.Topic, Mode: OnWorker, Estimate: decoded, Handle: handle44IncrementalAlterConfigs},
	{Key: 45, Min: 0, Max: 1, From: Everybody, Controller: true, Operation: acl.Alter, Resource: acl.Cluster, Mode: OnWorker, Estimate: decoded, Handle: handle45AlterPartitionReassignments},
	{Key: 46, Min: 0, Max: 0, From: Everybody, Controller: true, Operation: acl.Describe, Resource: acl.Cluster, Mode: OnLoop, Estimate: decoded, Handle: handle46ListPartitionReassignments},
	{Key: 47, Min: 0, Max: 0, From: Clients, Operation: acl.Delete, Resource: acl.Group, Mode: OnLoop, Estimate: decoded, Handle: handle47OffsetDelete},
	{Key: 48, Min: 0, Max: 1, From: Everybody, Operation: acl.DescribeConfigs, Resource: acl.Cluster, Mode: OnLoop, Estimate: decoded, Handle: handle48DescribeClientQuotas},
	{Key: 49, Min: 0, Max: 1, From: Everybody, Controller: true, Operation: acl.AlterConfigs, Resource: acl.Cluster, Mode: OnWorker, Estimate: decoded, Handle: handle49AlterClientQuotas},
	{Key: 50, Min: 0, Max: 0, From: Everybody, Operation: acl.Describe, Resource: acl.Cluster, Mode: OnLoop, Estimate: decoded, Handle: handle50DescribeUserScramCredentials},
	{Key: 51, Min: 0, Max: 0, From: Everybody, Controller: true, Operation: acl.Alter, Resource: acl.Cluster, Mode: OnWorker, Estimate: decoded, Handle: handle51AlterUserScramCredentials},
	{Key: 55, Min: 0, Max: 2, From: Everybody, Controller: true, Operation: acl.Describe, Resource: acl.Cluster, Mode: OnLoop, Estimate: decoded, Handle: handle55DescribeQuorum},
	{Key: 56, Min: 2, Max: 3, From: Controllers, Controller: true, Operation: acl.ClusterAction, Resource: acl.Cluster, Mode: OnLoop, Estimate: decoded, Handle: handleBrokerRequest},
	{Key: 57, Min: 0, Max: 2, From: Everybody, Controller: true, Operation: acl.Alter, Resource: acl.Cluster, Mode: OnWorker, Estimate: decoded, Handle: handle57UpdateFeatures},
	{Key: 58, Min: 0, Max: 0, From: Controllers, Operation: acl.ClusterAction, Resource: acl.Cluster, Mode: OnWorker, Estimate: decoded, Handle: handle58Envelope},
	{Key: 59, Min: 0, Max: 1, From: Controllers, Operation: acl.ClusterAction, Resource: acl.Cluster, Mode: OnWorker, Estimate: snapshotChunk, Handle: handle59FetchSnapshot},
	{Key: 60, Min: 0, Max: 2, From: Everybody, Operation: acl.Describe, Resource: acl.Cluster, Mode: OnLoop, Estimate: decoded, Handle: handle60DescribeCluster},
	{Key: 61, Min: 0, Max: 0, From: Clients, Operation: acl.Read, Resource: acl.Topic, Mode: OnWorker, Estimate: decoded, Handle: handle61DescribeProducers},
	{Key: 62, Min: 0, Max: 4, From: Controllers, Controller: true, Operation: acl.ClusterAction, Resource: acl.Cluster, Mode: OnLoop, Estimate: decoded, Handle: handleBrokerRequest},
	{Key: 63, Min: 0, Max: 2, From: Controllers, Controller: true, Operation: acl.ClusterAction, Resource: acl.Cluster, Mode: OnLoop, Estimate: decoded, Handle: handleBrokerRequest},
	{Key: 65, Min: 0, Max: 0, From: Clients, Operation: acl.Describe, Resource: acl.TransactionalID, Mode: OnLoop, Estimate: decoded, Handle: handle65DescribeTransactions},
	{Key: 66, Min: 0, Max: 2, From: Clients, Operation: acl.Describe, Resource: acl.TransactionalID, Mode: OnLoop, Estimate: decoded, Handle: handle66ListTransactions},
	{Key: 67, Min: 0, Max: 0, From: Controllers, Controller: true, Operation: acl.ClusterAction, Resource: acl.Cluster, Mode: OnLoop, Estimate: small, Handle: handleBrokerRequest},
	{Key: 68, Min: 0, Max: 1, From: Clients, Operation: acl.Read, Resource: acl.Group, Feature: metadata.GroupFeature, Mode: OnLoop, Estimate: decoded, Handle: handle68ConsumerGroupHeartbeat},
	{Key: 69, Min: 0, Max: 1, From: Clients, Operation: acl.Describe, Resource: acl.Group, Feature: metadata.GroupFeature, Mode: OnLoop, Estimate: decoded, Handle: handle69ConsumerGroupDescribe},
	{Key: 71, Min: 0, Max: 0, From: Clients, Mode: OnWorker, Estimate: small, Handle: handle71GetTelemetrySubscriptions},
	{Key: 72, Min: 0, Max: 0, From: Clients, Mode: OnWorker, Estimate: decoded, Handle: handle72PushTelemetry},
	{Key: 64, Min: 0, Max: 0, From: Everybody, Controller: true, Operation: acl.Alter, Resource: acl.Cluster, Mode: OnWorker, Estimate: small, Handle: handle64UnregisterBroker},
	{Key: 73, Min: 0, Max: 0, From: Controllers, Controller: true, Operation: acl.ClusterAction, Resource: acl.Cluster, Mode: OnLoop, Estimate: decoded, Handle: handleBrokerRequest},
	{Key: 74, Min: 0, Max: 1, From: Clients, Operation: acl.DescribeConfigs, Resource: acl.Cluster, Mode: OnLoop, Estimate: decoded, Handle: handle74ListConfigResources},
	{Key: 75, Min: 0, Max: 0, From: Clients, Operation: acl.Describe, Resource: acl.Topic, Mode: OnLoop, Estimate: decoded, Handle: handle75DescribeTopicPartitions},
	{Key: 76, Min: 1, Max: 1, From: Clients, Operation: acl.Read, Resource: acl.Group, Feature: metadata.ShareFeature, Mode: OnLoop, Estimate: decoded, Handle: handle76ShareGroupHeartbeat},
	{Key: 77, Min: 1, Max: 1, From: Clients, Operation: acl.Describe, Resource: acl.Group, Feature: metadata.ShareFeature, Mode: OnLoop, Estimate: decoded, Handle: handle77ShareGroupDescribe},
	{Key: 78, Min: 1, Max: 2, From: Clients, Operation: acl.Read, Resource: acl.Group, Feature: metadata.ShareFeature, Mode: OnWorker, Estimate: decoded, Handle: handle78ShareFetch},
	{Key: 79, Min: 1, Max: 2, From: Clients, Operation: acl.Read, Resource: acl.Group, Feature: metadata.ShareFeature, Mode: OnLoop, Estimate: decoded, Handle: handle79ShareAcknowledge},
	{Key: 80, Min: 0, Max: 1, From: Everybody, Controller: true, Operation: acl.Alter, Resource: acl.Cluster, Mode: OnLoop, Estimate: decoded, Handle: handle80AddRaftVoter},
	{Key: 81, Min: 0, Max: 0, From: Everybody, Controller: true, Operation: acl.Alter, Resource: acl.Cluster, Mode: OnLoop, Estimate: decoded, Handle: handle81RemoveRaftVoter},
	{Key: 82, Min: 0, Max: 0, From: Controllers, Controller: true, Operation: acl.ClusterAction, Resource: acl.Cluster, Mode: OnLoop, Estimate: decoded, Handle: handle82UpdateRaftVoter},
	{
		Key: 83, Min: 0, Max: 0, From: Clients, Operation: acl.ClusterAction, Resource: acl.Cluster, Feature: metadata.ShareFeature,
		Mode: OnLoop, Pipeline: ShareStatePipeline, Estimate: decoded, Handle: handle83ShareGroupState,
	},
	{
		Key: 84, Min: 0, Max: 0, From: Clients, Operation: acl.ClusterAction, Resource: acl.Cluster, Feature: metadata.ShareFeature,
		Mode: OnLoop, Pipeline: ShareStatePipeline, Estimate: decoded, Handle: handle83ShareGroupState,
	},
	{
		Key: 85, Min: 0, Max: 1, From: Clients, Operation: acl.ClusterAction, Resource: acl.Cluster, Feature: metadata.ShareFeature,
		Mode: OnLoop, Pipeline: ShareStatePipeline, Estimate: decoded, Handle: handle83ShareGroupState,
	},
	{
		Key: 86, Min: 0, Max: 0, From: Clients, Operation: acl.ClusterAction, Resource: acl.Cluster, Feature: metadata.ShareFeature,
		Mode: OnLoop, Pipeline: ShareStatePipeline, Estimate: decoded, Handle: handle83ShareGroupState,
	},
	{
		Key: 87, Min: 0, Max: 1, From: Clients, Operation: acl.ClusterAction, Resource: acl.Cluster, Feature: metadata.ShareFeature,
		Mode: OnLoop, Pipeline: ShareStatePipeline, Estimate: decoded, Handle: handle83ShareGroupState,
	},
	{Key: 90, Min: 0, Max: 1, From: Clients, Operation: acl.Describe, Resource: acl.Group, Feature: metadata.ShareFeature, Mode: OnLoop, Estimate: decoded, Handle: handle90ShareGroupOffsets},
	{Key: 91, Min: 0, Max: 0, From: Clients, Operation: acl.Read, Resource: acl.Group, Feature: metadata.ShareFeature, Mode: OnLoop, Estimate: decoded, Handle: handle90ShareGroupOffsets},
	{Key: 92, Min: 0, Max: 0, From: Clients, Operation: acl.Delete, Resource: acl.Group, Feature: metadata.ShareFeature, Mode: OnLoop, Estimate: decoded, Handle: handle90ShareGroupOffsets},
	{Key: 88, Min: 0, Max: 1, From: Clients, Operation: acl.Read, Resource: acl.Group, Feature: metadata.StreamsFeature, Mode: OnLoop, Estimate: decoded, Handle: handle88StreamsGroupHeartbeat},
	{Key: 89, Min: 0, Max: 1, From: Clients, Operation: acl.Describe, Resource: acl.Group, Feature: metadata.StreamsFeature, Mode: OnLoop, Estimate: decoded, Handle: handle89StreamsGroupDescribe},
	{Key: 93, Min: 0, Max: 0, From: Clients, Operation: acl.Read, Resource: acl.Group, Feature: metadata.StreamsFeature, Mode: OnLoop, Estimate: decoded, Handle: handle93StreamsGroupTopologyDescriptionUpdate},
	{Key: 94, Min: 0, Max: 0, From: Everybody, Controller: true, Operation: acl.Alter, Resource: acl.Cluster, Mode: OnWorker, Estimate: small, Handle: handle94UnregisterController},
	{
		Key: protocol.KeyLinkNodes, Min: 0, Max: 0, From: Everybody, Operation: acl.ClusterAction, Resource: acl.Cluster, Mode: OnWorker,
		Estimate: decoded, Handle: handle112LinkNodes,
	},
	{
		Key: protocol.KeyReadLinkSource, Min: 0, Max: 0, From: Clients, Operation: acl.Alter, Resource: acl.Cluster, Mode: OnWorker,
		Estimate: small, Handle: handle113ReadLinkSource,
	},
	{
		Key: protocol.KeyAlterLink, Min: 0, Max: 0, From: Clients, Operation: acl.Alter, Resource: acl.Cluster, Mode: OnWorker,
		Estimate: decoded, Handle: handle114AlterLink,
	},
	{
		Key: protocol.KeyDescribeLinks, Min: 0, Max: 0, From: Clients, Operation: acl.Describe, Resource: acl.Cluster, Mode: OnWorker,
		Estimate: small, Handle: handle115DescribeLinks,
	},
	{
		Key: protocol.KeyTakePoint, Min: 0, Max: 0, From: Clients, Operation: acl.ClusterAction, Resource: acl.Cluster, Mode: OnWorker,
		Estimate: small, Handle: handle116TakePoint,
	},
	{Key: protocol.KeyDescribeUsage, Min: 0, Max: 0, From: Clients, Operation: acl.Describe, Resource: acl.Cluster, Mode: OnWorker, Estimate: small, Handle: handle117DescribeUsage},
	{Key: protocol.KeyCheckRestore, Min: 0, Max: 0, From: Clients, Operation: acl.Alter, Resource: acl.Cluster, Mode: OnWorker, Estimate: small, Handle: handle118CheckRestore},
	{Key: protocol.KeySchemaLog, Min: 0, Max: 0, From: Clients, Operation: acl.ClusterAction, Resource: acl.Cluster, Mode: OnWorker, Estimate: small, Handle: handle119SchemaLog},
	{Key: protocol.KeyRestore, Min: 0, Max: 0, From: Everybody, Controller: true, Operation: acl.Alter, Resource: acl.Cluster, Mode: OnWorker, Estimate: decoded, Handle: handle120Restore},
	{Key: protocol.KeyDescribeIdentity, Min: 0, Max: 0, From: Clients, Mode: OnWorker, Estimate: small, Handle: handle111DescribeIdentity},
	{Key: protocol.KeyDescribeHistory, Min: 0, Max: 0, From: Clients, Operation: acl.Describe, Resource: acl.Cluster, Mode: OnWorker, Estimate: small, Handle: handle122DescribeHistory},
	{Key: protocol.KeyAlterBalancer, Min: 0, Max: 0, From: Everybody, Controller: true, Operation: acl.Alter, Resource: acl.Cluster, Mode: OnWorker, Estimate: small, Handle: handle124AlterBalancer},
	{Key: protocol.KeyDescribeLogs, Min: 0, Max: 0, From: Everybody, Operation: acl.ClusterAction, Resource: acl.Cluster, Mode: OnWorker, Estimate: small, Handle: handle121DescribeLogs},
	{Key: protocol.KeyDescribeTakeover, Min: 0, Max: 0, From: Controllers, Operation: acl.ClusterAction, Resource: acl.Cluster, Mode: OnLoop, Estimate: small, Handle: handle123DescribeTakeover},
	{Key: protocol.KeyDescribeStatus, Min: 0, Max: 0, From: Everybody, Operation: acl.Describe, Resource: acl.Cluster, Mode: OnWorker, Estimate: small, Handle: handle125DescribeStatus},
	{Key: protocol.KeyAlterNodeState, Min: 0, Max: 0, From: Everybody, Controller: true, Operation: acl.Alter, Resource: acl.Cluster, Mode: OnWorker, Estimate: small, Handle: handle126AlterNodeState},
	{Key: protocol.KeyRaftMessages, Min: 0, Max: 0, From: Controllers, Operation: acl.ClusterAction, Resource: acl.Cluster, Mode: OnLoop, Estimate: decoded, Handle: handle127RaftMessages},
}

// small estimates the memory of requests that have no arrays, or whose decoded form aliases the frame.
func small(int) int64 { return 4 << 10 }

// decoded estimates the memory of requests that are decoded into Go values. An element of two bytes in
// the frame may need a hundred bytes in memory, and another hundred in the response. The number of
// elements is bounded.
func decoded(frameBytes int) int64 {
	return min(perFrameByte*int64(frameBytes), perElement*protocol.MaxElements+int64(frameBytes)) + 4<<10
}

const (
	perFrameByte = 100
	perElement   = 400
)

// byKey indexes the table by API key. init fills it, because handlers refer to it and an initializer
// would form a cycle.
var byKey [protocol.KeyRaftMessages + 1]*API

func init() {
	for i := range table {
		byKey[table[i].Key] = &table[i]
	}
}

// Lookup returns the table entry of an API key, or nil if the API is not served.
func Lookup(key int16) *API {
	if key < 0 || int(key) >= len(byKey) {
		return nil
	}
	return byKey[key]
}

// Serves reports whether the version is supported.
func (a *API) Serves(version int16) bool { return version >= a.Min && version <= a.Max }

// Advertised returns the ApiVersions entries for an audience, sorted by key. They include the private
// APIs, which only kserver's own clients are told.
func Advertised(to Audience) []protocol.VersionRange {
	out := make([]protocol.VersionRange, 0, len(byKey))
	for i := range byKey {
		if a := byKey[i]; a != nil && a.From&to != 0 && a.Key != protocol.KeyRaftMessages {
			out = append(out, protocol.VersionRange{Key: a.Key, Min: a.Min, Max: a.Max})
		}
	}
	return out
}
