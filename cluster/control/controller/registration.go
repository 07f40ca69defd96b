package controller

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
	"kserver/cluster/control/elect"
	"kserver/cluster/metadata"
	"kserver/protocol"
)

// register handles BrokerRegistration (key 62). The broker epoch is the offset of the registration
// record. A broker starts fenced, so that its partitions get other leaders and it returns as a
// follower. The exception is a broker that runs in this process and is the only broker of the cluster:
// it has nothing to catch up with.
func (c *Controller) register(req *kmsg.BrokerRegistrationRequest, done func(*kmsg.BrokerRegistrationResponse)) {
	resp := kmsg.NewPtrBrokerRegistrationResponse()
	resp.BrokerEpoch = -1
	refuse := func(code protocol.ErrorCode) {
		resp.ErrorCode = int16(code)
		done(resp)
	}
	if c.term == nil {
		refuse(protocol.NotController)
		return
	}
	if id := c.draft.ClusterID; req.ClusterID != "" && id != "" && req.ClusterID != id {
		c.log.Error("registration rejected: the broker has a different cluster id; check its log directories and controller addresses",
			"broker", req.BrokerID, "cluster", req.ClusterID, "own", id)
		refuse(protocol.InconsistentClusterID)
		return
	}
	if req.IsMigratingZkBroker {
		c.log.Error("registration rejected: brokers in ZooKeeper mode are not supported", "broker", req.BrokerID)
		refuse(protocol.BrokerIDNotRegistered)
		return
	}
	b := brokerOf(req)
	if missing := missingFeatures(c.draft, &b); len(missing) > 0 && b.ID != c.localBroker() {
		c.log.Error("registration rejected: the broker does not support the cluster's feature levels; upgrade the broker", "broker", b.ID, "missing", strings.Join(missing, ", "))
		refuse(protocol.UnsupportedVersion)
		return
	}
	old, known := c.draft.Broker(b.ID)
	if known && !old.Fenced && !old.InControlledShutdown && old.Incarnation != b.Incarnation && !c.evidence.Displace(old, &b) {
		c.log.Warn("registration rejected: duplicate broker id; the new node can register once the current session expires", "broker", b.ID)
		refuse(protocol.DuplicateBrokerRegistration)
		return
	}
	if !known {
		c.holdBack(&b)
	}
	b.Fenced = b.ID != c.localBroker() || !c.draft.IsOnlyBroker(b.ID) || hasReplicatedPartitions(c.draft)
	doubt, notes := doubtAfter(old, req), metadata.DecodeSoleLeaders(&req.UnknownTags)
	b.Features = append(b.Features, declare(doubt)...)
	var epoch int64
	answer := func(err error) {
		if err != nil {
			refuse(protocol.CodeOf(err))
			return
		}
		resp.BrokerEpoch = epoch
		done(resp)
	}
	c.evidence.Registered(b.ID) // first, so that the elections of this change find it starting
	c.changeBroker(func(image *metadata.MetadataImage) metadata.Record {
		epoch = image.Version + 1
		b.Epoch = epoch
		return &metadata.RegisterBrokerRecord{Broker: b}
	}, func(err error) {
		if err != nil || doubt == elect.NoDoubt {
			answer(err)
			return
		}
		// Do this before responding. Until the broker gets its epoch, it stays fenced and cannot be
		// elected.
		c.cfg.Executor.Post(func() { c.doubtAllReplicas(b.ID, doubt, notes, answer) })
	})
	if !c.sessionCheck.Pending() {
		c.nextSessionCheck()
	}
}

// hasReplicatedPartitions reports whether any partition has several replicas, including replicas on unregistered brokers.
func hasReplicatedPartitions(image *metadata.MetadataImage) bool {
	for t := range image.Topics() {
		if slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return len(p.Replicas) > 1 }) {
			return true
		}
	}
	return false
}

// brokerOf converts a request to a broker registration.
func brokerOf(req *kmsg.BrokerRegistrationRequest) metadata.Broker {
	b := metadata.Broker{ID: req.BrokerID, Incarnation: req.IncarnationID, Rack: req.Rack}
	for _, l := range req.Listeners {
		b.Endpoints = append(b.Endpoints, metadata.Endpoint{Name: l.Name, Host: l.Host, Port: l.Port, SecurityProtocol: l.SecurityProtocol})
	}
	for _, f := range req.Features {
		b.Features = append(b.Features, metadata.FeatureRange{Name: f.Name, Min: f.MinSupportedVersion, Max: f.MaxSupportedVersion})
	}
	for _, d := range req.LogDirs {
		b.LogDirs = append(b.LogDirs, d)
	}
	return b
}

// Serve handles a request from a broker to the controller: BrokerRegistration, BrokerHeartbeat,
// AlterPartition, AllocateProducerIds, AssignReplicasToDirs, or CreateTopics for a topic that the
// broker needs. done is called once and must not block.
func (c *Controller) Serve(req kmsg.Request, done func(kmsg.Response)) {
	c.cfg.Executor.Post(func() {
		switch req := req.(type) {
		case *kmsg.BrokerRegistrationRequest:
			c.register(req, func(r *kmsg.BrokerRegistrationResponse) { done(r) })
		case *kmsg.BrokerHeartbeatRequest:
			c.commitLosses(req, func(r *kmsg.BrokerHeartbeatResponse) { done(r) })
			c.growTopics()
		case *kmsg.AlterPartitionRequest:
			c.alterPartition(req, func(r *kmsg.AlterPartitionResponse) { done(r) })
		case *kmsg.AllocateProducerIDsRequest:
			c.allocateProducerIDs(req, func(r *kmsg.AllocateProducerIDsResponse) { done(r) })
		case *kmsg.AssignReplicasToDirsRequest:
			c.assignDirs(req, func(r *kmsg.AssignReplicasToDirsResponse) { done(r) })
		case *kmsg.CreateTopicsRequest:
			c.ensureTopics(req, func(r *kmsg.CreateTopicsResponse) { done(r) })
		case *protocol.LinkNodesRequest:
			c.changeLink(req, func(r *protocol.LinkNodesResponse) { done(r) })
		case *protocol.DescribeStatusRequest:
			c.describeStatus(func(r *protocol.DescribeStatusResponse) { done(r) })
		default:
			panic("controller: unexpected request type")
		}
	})
}

// missingFeatures lists the feature levels of the cluster that keep a broker from registering.
//
// An Apache Kafka broker needs no kserver.version: it reports nothing that the feature adds, and can never
// become the controller. The exceptions are tiered topics, which Kafka cannot read, and schema validation and links, which it
// would ignore.
func missingFeatures(image *metadata.MetadataImage, b *metadata.Broker) []string {
	supported := b.Features
	if b.RunsKafka() && !excludesKafka(image) {
		supported = append(slices.Clip(supported), metadata.FeatureRange{Name: metadata.KServerFeature, Max: metadata.KServerLevel})
	}
	return image.Unsupported(supported)
}

func excludesKafka(image *metadata.MetadataImage) bool {
	_, tiered := image.TopicWith(configs.Tiered)
	_, validated := image.TopicWith(configs.ValidatesSchemas)
	return tiered || validated || image.HasLinks()
}
