package odd

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// otherBroker is the id of a broker that exists only in requests.
const otherBroker = 7

// builder gives the fields of a request the values that a client would send.
type builder struct {
	*Scene
	*actor
	req kmsg.Request

	// What earlier fields have chosen, for the later ones that depend on it.
	index     int // of the current entry in its array
	topic     string
	partition int32
	resource  int8 // the type of an ACL's or a setting's resource
	setting   Setting
}

// null is the value of a field that stays at its default.
type null struct{}

func (b *builder) build() {
	b.fill(reflect.ValueOf(b.req).Elem(), "")
	b.reconcile()
}

// fill sets v, which is the named field or an entry of it.
func (b *builder) fill(v reflect.Value, field string) {
	t := v.Type()
	switch {
	case t.Kind() == reflect.Struct:
		b.fillStruct(v)
		return
	case t.Kind() == reflect.Pointer && t.Elem().Kind() == reflect.Struct:
		v.Set(reflect.New(t.Elem()))
		b.fillStruct(v.Elem())
		return
	}
	value := b.value(field)
	if isArray(t) && value != (null{}) {
		n := pick(b.Generator, 1, 1, 2)
		if strings.Contains(field, "Replica") || strings.HasSuffix(field, "ISR") || field == "Entity" {
			n = 1
		}
		v.Set(reflect.MakeSlice(t, n, n))
		for i := range n {
			b.index = i
			b.fill(v.Index(i), field)
		}
		return
	}
	if value == nil || value == (null{}) {
		if t.Kind() == reflect.Bool && value == nil {
			v.SetBool(b.oneIn(2))
		}
		return
	}
	if t.Kind() == reflect.Pointer {
		v.Set(reflect.New(t.Elem()))
		v = v.Elem()
	}
	v.Set(reflect.ValueOf(value).Convert(v.Type()))
}

func (b *builder) fillStruct(v reflect.Value) {
	if d, ok := v.Addr().Interface().(interface{ Default() }); ok {
		d.Default()
	}
	for _, f := range fieldsOf(v.Type()) {
		if f.Name == "Topic" || f.Name == "TopicID" {
			b.topic = b.topics[b.index%len(b.topics)]
		}
	}
	for _, f := range fieldsOf(v.Type()) {
		b.fill(v.Field(f.Index[0]), f.Name)
	}
}

// isArray reports whether t is an array of the protocol, as opposed to bytes.
func isArray(t reflect.Type) bool {
	return t.Kind() == reflect.Slice && t.Elem().Kind() != reflect.Uint8
}

// fieldsOf lists the fields of a structure that are in Kafka's schema.
func fieldsOf(t reflect.Type) []reflect.StructField {
	fields, ok := fieldsByType[t]
	if !ok {
		for f := range t.Fields() {
			if f.IsExported() && f.Name != "Version" && f.Name != "UnknownTags" {
				fields = append(fields, f)
			}
		}
		fieldsByType[t] = fields
	}
	return fields
}

var fieldsByType = map[reflect.Type][]reflect.StructField{}

// sometimes returns value, or null.
func (b *builder) sometimes(value any) any { return pick[any](b.Generator, value, null{}) }

// value returns the value of a field, or of an entry if the field is an array. nil means that any value will do.
func (b *builder) value(field string) any {
	for _, of := range []func(string) any{b.ofThisAPI, b.name, b.number, b.text} {
		if value := of(field); value != nil {
			return value
		}
	}
	return b.learned[field]
}

// name returns values for the fields that name a resource or a member.
func (b *builder) name(field string) any {
	switch field {
	case "Topic":
		return b.topic
	case "TopicID":
		return b.cfg.TopicID(b.topic)
	case "TopicNames", "SubscribedTopicNames", "SourceTopics":
		return b.topics[b.index%len(b.topics)]
	case "Group", "GroupID", "Groups", "GroupIDs", "CoordinatorKey", "CoordinatorKeys":
		return b.group
	case "TransactionalID", "TransactionalIDs", "TransactionID":
		return b.transactional
	case "MemberID":
		return b.member
	case "InstanceID":
		if b.instance == nil {
			return null{}
		}
		return *b.instance
	case "SubscribedTopicRegex", "TransactionalIDPattern":
		return pick[any](b.Generator, null{}, null{}, null{}, ".*", ".*[xt]0")
	case "ClusterID":
		return b.cfg.ClusterID
	case "Arguments":
		state := pick(b.Generator, "in-service", "in-service", "maintenance", "draining", "other")
		node := pick(b.Generator, otherBroker, otherBroker, b.victim())
		if key := b.req.Key(); key == protocol.KeyDescribeStatus || key == protocol.KeyDescribeHistory || key == protocol.KeyDescribeUsage {
			return pick(b.Generator, "", "{}")
		}
		if b.req.Key() == protocol.KeyAlterBalancer {
			return pick(b.Generator, `{"action":"balance-once"}`, `{"action":"stop"}`, `{"action":"unpin","topics":["x"]}`, `{"action":"unpin"}`)
		}
		return fmt.Sprintf(`{"node":%d,"state":%q,"force":%t}`, node, state, b.oneIn(2))
	case "Dir":
		return b.cfg.LogDir
	}
	return nil
}

// number returns values for numbers, flags and ids.
func (b *builder) number(field string) any {
	g := b.Generator
	switch field {
	case "Partition", "Partitions":
		b.partition = int32(b.index)
		return b.partition
	case "Generation", "MemberEpoch":
		return b.epoch
	case "SessionID":
		return b.session
	case "SessionEpoch":
		return b.sessionEpoch
	case "ShareSessionEpoch":
		return b.shareEpoch
	case "TimeoutMillis", "SessionTimeoutMillis", "RebalanceTimeoutMillis", "TransactionTimeoutMillis":
		return pick(g, 6_000, 30_000, 600_000)
	case "MaxLifetimeMillis", "RenewTimeMillis", "ExpiryPeriodMillis":
		return pick(g, -1, 3_600_000)
	case "MaxBytes", "PartitionMaxBytes":
		return 1 << 20
	case "MaxRecords", "BatchSize", "ResponsePartitionLimit":
		return pick(g, 1, 500)
	case "Offset", "FetchOffset", "StartOffset", "FirstOffset", "LastOffset", "StateEpoch", "DeliveryCount":
		return b.index + pick(g, 0, 0, 1)
	case "Timestamp":
		return pick(g, -1, -2, -3, 0)
	case "Acks":
		return pick(g, -1, -1, -1, 1, 0)
	case "NumPartitions":
		return Partitions
	case "Count":
		return Partitions + 1
	case "ReplicationFactor", "Mechanism", "UpgradeType":
		return 1
	case "AcknowledgeTypes", "EndpointType":
		return pick(g, 1, 1, 2, 3)
	case "IsolationLevel", "ElectionType", "CoordinatorType", "Op", "MatchType", "MaxVersionLevel", "ShareAcquireMode":
		return pick(g, 0, 0, 1, 2)
	case "ResourcePatternType":
		return pick(g, 3, 4)
	case "PermissionType":
		return pick(g, 2, 3)
	case "Operation":
		return 2 + b.rng.IntN(10)
	case "ResourceTypes":
		return pick(g, 2, 4, 16, 32)
	case "Iterations":
		return 4096
	case "Replicas", "NewISR":
		return pick(g, b.cfg.NodeID, b.cfg.NodeID, otherBroker)
	case "BrokerID", "VoterID":
		return pick(g, otherBroker, otherBroker, b.victim())
	case "ReplicaID":
		return pick(g, -1, -1, -1, otherBroker)
	case "CurrentMetadataOffset":
		return 1 << 40
	case "IncarnationID", "LogDirs", "VoterDirectoryID":
		return [16]byte{1, 2, byte(b.index)}
	case "Port":
		return 9
	case "ValidateOnly", "VerifyOnly", "ShutdownApplication", "IsRenewAck", "IsMigratingZkBroker", "WantShutdown", "WantFence", "Remove":
		return b.oneIn(10)
	case "StatesFilter", "TypesFilter", "StateFilters", "ProducerIDFilters", "ConfigNames", "Owners", "ForgottenTopics",
		"ForgottenTopicsData", "ReplicaAssignment", "Assignment", "OfflineLogDirs", "CordonedLogDirs", "Deletions":
		if !b.oneIn(4) {
			return null{}
		}
	}
	return nil
}

// victim is the broker that a client may attack.
func (b *builder) victim() int32 {
	if b.privileged {
		return otherBroker + 1
	}
	return b.cfg.NodeID
}

// text returns values for the other string fields and for bytes fields.
func (b *builder) text(field string) any {
	g := b.Generator
	switch field {
	case "ProtocolType":
		return "consumer"
	case "Protocol":
		return "range"
	case "ServerAssignor":
		return b.sometimes(pick(g, "uniform", "range"))
	case "RackID", "Rack", "Reason", "Metadata":
		return b.sometimes("text")
	case "Name", "PrincipalName", "Match", "ProcessID", "ClientSoftwareName", "ClientSoftwareVersion", "Key", "Value":
		return fmt.Sprint("name", b.index)
	case "SubtopologyID":
		return fmt.Sprint(b.index)
	case "Principal":
		return "User:name0"
	case "PrincipalType":
		return "User"
	case "EntityType", "Type":
		return pick(g, "user", "client-id")
	case "Host":
		return "broker.invalid"
	case "Feature":
		return pick(g, "group.version", "share.version", "transaction.version", "metadata.version")
	case "Salt", "SaltedPassword", "SASLAuthBytes":
		return make([]byte, 32)
	case "ClientHostAddress":
		return []byte{127, 0, 0, 1}
	case "RequestPrincipal":
		return protocol.Anonymous.Append(nil)
	case "MemberAssignment":
		return b.assignment()
	}
	return nil
}

// ofThisAPI returns values for the fields whose meaning depends on the API.
func (b *builder) ofThisAPI(field string) any {
	g := b.Generator
	switch b.req.(type) {
	case *kmsg.ProduceRequest:
		if field == "Records" {
			return b.records()
		}
	case *kmsg.JoinGroupRequest:
		switch field {
		case "Name":
			return []string{"range", "sticky"}[b.index]
		case "Metadata":
			return b.subscription()
		}
	case *kmsg.SASLHandshakeRequest:
		return "PLAIN"
	case *kmsg.DescribeACLsRequest, *kmsg.CreateACLsRequest, *kmsg.DeleteACLsRequest:
		switch field {
		case "ResourceType":
			return pick(g, kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeGroup, kmsg.ACLResourceTypeTransactionalId)
		case "ResourceName":
			return b.topic
		case "Host":
			return "*"
		}
	case *kmsg.CreateTopicsRequest:
		b.resource = int8(kmsg.ConfigResourceTypeTopic)
		return b.ofSettings(field)
	case *kmsg.DescribeConfigsRequest, *kmsg.AlterConfigsRequest, *kmsg.IncrementalAlterConfigsRequest:
		return b.ofSettings(field)
	case *kmsg.AlterClientQuotasRequest:
		switch field {
		case "Key":
			return []string{"producer_byte_rate", "consumer_byte_rate"}[b.index]
		case "Value":
			return 1e9
		}
	case *kmsg.DescribeQuorumRequest, *kmsg.FetchSnapshotRequest:
		if field == "Topic" {
			return protocol.ClusterMetadataTopic
		}
	case *kmsg.EnvelopeRequest:
		if field == "RequestData" {
			return b.enclosed()
		}
	case *kmsg.StreamsGroupHeartbeatRequest:
		return b.ofTopology(field)
	}
	return nil
}

func (b *builder) ofSettings(field string) any {
	kind := kmsg.ConfigResourceType(b.resource)
	switch field {
	case "ResourceType":
		b.resource = pick[int8](b.Generator, 2, 2, 2, 4, 16, 32)
		return b.resource
	case "ResourceName":
		switch kind {
		case kmsg.ConfigResourceTypeTopic:
			return b.topics[b.index%len(b.topics)]
		case kmsg.ConfigResourceTypeBroker:
			return pick(b.Generator, "", fmt.Sprint(b.cfg.NodeID))
		case kmsg.ConfigResourceTypeClientMetrics:
			return "metrics"
		}
		return b.group
	case "ConfigNames":
		return b.sometimes(pick(b.Generator, b.cfg.Settings[kind]...).Name)
	case "Name":
		b.setting = pick(b.Generator, b.cfg.Settings[kind]...)
		return b.setting.Name
	case "Value":
		return b.setting.Value
	}
	return nil
}

func (b *builder) ofTopology(field string) any {
	switch field {
	case "Topic": // an internal topic of the application
		return b.topic + "-changelog"
	case "NumPartitions":
		return 0
	case "Key":
		return "cleanup.policy"
	case "Value":
		return "compact"
	case "SourceTopicRegex", "RepartitionSinkTopics", "RepartitionSourceTopics", "CopartitionGroups", "TaskOffsets", "TaskEndOffsets",
		"StandbyTasks", "WarmupTasks":
		return null{}
	}
	return nil
}

// reconcile makes dependent fields consistent with each other.
func (b *builder) reconcile() {
	// In the newer group protocols, the client chooses its member id.
	member := b.member
	if member == "" {
		member = fmt.Sprint("member", b.rng.IntN(4))
	}
	switch req := b.req.(type) {
	case *kmsg.ProduceRequest:
		if !b.inTransaction() {
			req.TransactionID = nil
		}
	case *kmsg.MetadataRequest:
		for i := range req.Topics {
			b.nameOrID(&req.Topics[i].Topic, &req.Topics[i].TopicID)
		}
	case *kmsg.DeleteTopicsRequest:
		for i := range req.Topics {
			b.nameOrID(&req.Topics[i].Topic, &req.Topics[i].TopicID)
		}
	case *kmsg.OffsetCommitRequest:
		if b.member == "" {
			req.Generation, req.InstanceID = -1, nil
		}
	case *kmsg.TxnOffsetCommitRequest:
		if b.member == "" {
			req.Generation, req.InstanceID = -1, nil
		}
	case *kmsg.InitProducerIDRequest:
		if !b.inTransaction() {
			req.TransactionalID = nil
		}
	case *kmsg.CreateTopicsRequest:
		for i := range req.Topics {
			t := &req.Topics[i]
			if t.ReplicaAssignment != nil {
				t.NumPartitions, t.ReplicationFactor = -1, -1
			}
			if b.oneIn(2) {
				t.Topic += "-new"
			}
		}
	case *kmsg.ConsumerGroupHeartbeatRequest:
		req.MemberID, req.Topics = member, req.Topics[:0]
		for _, t := range b.assigned {
			if b.epoch > 0 {
				req.Topics = append(req.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.TopicID, Partitions: t.Partitions})
			}
		}
		b.leaveSometimes(&req.MemberEpoch)
	case *kmsg.ShareGroupHeartbeatRequest:
		req.MemberID = member
		b.leaveSometimes(&req.MemberEpoch)
	case *kmsg.ShareFetchRequest:
		req.MemberID = &member
		for i := range req.Topics {
			for j := range req.Topics[i].Partitions {
				if b.shareEpoch == 0 || b.oneIn(2) {
					req.Topics[i].Partitions[j].AcknowledgementBatches = nil
				}
			}
		}
	case *kmsg.StreamsGroupHeartbeatRequest:
		req.MemberID, req.StandbyTasks, req.WarmupTasks = member, req.ActiveTasks[:0:0], req.ActiveTasks[:0:0]
		if b.epoch > 0 {
			req.Topology = nil
		} else {
			req.ActiveTasks = req.ActiveTasks[:0]
		}
		b.leaveSometimes(&req.MemberEpoch)
	case *kmsg.BrokerRegistrationRequest:
		req.Features = nil
		for _, f := range b.cfg.Features {
			req.Features = append(req.Features, kmsg.BrokerRegistrationRequestFeature{
				Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max,
			})
		}
	case *kmsg.PushTelemetryRequest:
		codec, data := b.metrics()
		req.CompressionType, req.Metrics = int8(codec), data
	}
}

// nameOrID clears one of the two ways to name a topic, most of the time.
func (b *builder) nameOrID(name **string, id *[16]byte) {
	switch b.rng.IntN(5) {
	case 0:
	case 1:
		*name = nil
	default:
		*id = [16]byte{}
	}
}

func (b *builder) leaveSometimes(epoch *int32) {
	if *epoch > 0 && b.oneIn(6) {
		*epoch = pick[int32](b.Generator, -1, -1, -2)
	}
}
