package handlers

import (
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/cluster/policy"
	"kserver/protocol"
)

// DescribeConfigs (key 32), versions 0-4.
//
// Returns the effective configs of topics, this broker, the cluster-wide broker default (name ""),
// groups and client metrics subscriptions: all keys, or the requested keys that exist. For the log
// level, see loggers.go. Unlike Kafka, it shows allow.everyone.if.no.acl.found and super.users to a request
// that names these keys, so that kserver's commands can tell whom a change of ACLs or users locks out or lets in.
// v0 leaves is_default false, as Kafka 3.9 does · v1 source and synonyms (KIP-226) · v3 type and documentation (KIP-569) · v4 flexible.
func handle32DescribeConfigs(b *Broker, r *Request) {
	var req kmsg.DescribeConfigsRequest
	if !r.Decode(&req) {
		return
	}
	resp := kmsg.NewPtrDescribeConfigsResponse()
	for i := range req.Resources {
		rr := &req.Resources[i]
		out := kmsg.NewDescribeConfigsResponseResource()
		out.ResourceType, out.ResourceName = rr.ResourceType, rr.ResourceName
		entries, err := describeResource(b, rr)
		out.ErrorMessage = new(string) // on success Kafka's message is empty, not null
		if err != nil {
			out.ErrorCode, out.ErrorMessage = int16(err.Code), &err.Message
		}
		for i := range entries {
			e := &entries[i]
			if len(rr.ConfigNames) > 0 && !slices.Contains(rr.ConfigNames, e.Name) {
				continue
			}
			out.Configs = append(out.Configs, describedConfig(e, &req))
		}
		resp.Resources = append(resp.Resources, out)
	}
	r.Reply(resp)
}

// describeResource returns the settings of one resource.
func describeResource(b *Broker, rr *kmsg.DescribeConfigsRequestResource) ([]configs.Entry, *protocol.Error) {
	image := b.Image()
	switch metadata.ResourceType(rr.ResourceType) {
	case metadata.ResourceTopic:
		entries, err := describeTopicConfigs(b, image, rr.ResourceName)
		if err == nil && slices.Contains(rr.ConfigNames, configs.PolicyProtected) { // see operations.ProtectedKey
			entries = append(entries, configs.Entry{
				Name: configs.PolicyProtected, Value: new(policy.Protection(image, rr.ResourceName)),
				Source: configs.SourceDynamicDefault, Type: configs.List, ReadOnly: true,
			})
		}
		return entries, err
	case metadata.ResourceBroker:
		if rr.ResourceName == "" {
			return configs.DescribeBrokerDefaults(b.Live.Current()), nil
		}
		if err := checkBrokerName(rr.ResourceName, b.Configs.NodeID, "expected %d or empty string, but received %s"); err != nil {
			return nil, err
		}
		entries := configs.FitReplication(configs.DescribeBroker(b.Live.Current()), image.ReplicaHosts())
		if a := b.Configs.Authorizer; a != nil && slices.Contains(rr.ConfigNames, configs.AllowEveryone) {
			entries = append(entries, configs.Entry{
				Name: configs.AllowEveryone, Value: new(strconv.FormatBool(a.Open)),
				Source: configs.SourceStaticBroker, Type: configs.Boolean, ReadOnly: true,
			})
		}
		if slices.Contains(rr.ConfigNames, configs.SuperUsers) {
			entries = append(entries, describeSuperUsers(b))
		}
		return entries, nil
	case metadata.ResourceBrokerLogger:
		if rr.ResourceName == "" {
			return nil, protocol.Errorf(protocol.InvalidRequest, "Broker id must not be empty")
		}
		if err := checkBrokerName(rr.ResourceName, b.Configs.NodeID, "expected %d but received %s"); err != nil {
			return nil, err
		}
		return describeLoggers(b), nil
	case metadata.ResourceClientMetrics:
		if rr.ResourceName == "" {
			return nil, protocol.Errorf(protocol.InvalidRequest, "Client metrics subscription name must not be empty")
		}
		overrides := image.Configs(metadata.ConfigResource{Type: metadata.ResourceClientMetrics, Name: rr.ResourceName})
		return configs.DescribeClientMetrics(overrides), nil
	case metadata.ResourceGroup:
		if rr.ResourceName == "" {
			return nil, protocol.Errorf(protocol.InvalidRequest, "Group name must not be empty")
		}
		overrides := image.Configs(metadata.ConfigResource{Type: metadata.ResourceGroup, Name: rr.ResourceName})
		return configs.DescribeGroup(b.Live.Current(), overrides), nil
	}
	return nil, &protocol.Error{Code: protocol.InvalidRequest, Message: protocol.InvalidRequest.Message()}
}

func describeSuperUsers(b *Broker) configs.Entry {
	var principals []string
	for _, p := range b.Configs.SuperUsers {
		principals = append(principals, p.String())
	}
	return configs.Entry{
		Name: configs.SuperUsers, Value: new(strings.Join(principals, ";")),
		Source: configs.SourceStaticBroker, Type: configs.String, ReadOnly: true,
	}
}

func describeTopicConfigs(b *Broker, image *metadata.MetadataImage, name string) ([]configs.Entry, *protocol.Error) {
	if err := protocol.ValidateTopicName(name); err != nil {
		return nil, &protocol.Error{Code: protocol.CodeOf(err), Message: *protocol.MessageOf(err)}
	}
	t, ok := image.Topic(name)
	if !ok {
		return nil, &protocol.Error{Code: protocol.UnknownTopicOrPartition}
	}
	entries := topicEntries(b, t)
	if image.HasDefaultBackup(t) && configs.Tiered(t.Configs) { // tools must neither copy nor remove the key
		e := &entries[slices.IndexFunc(entries, func(e configs.Entry) bool { return e.Name == metadata.TieringKey })]
		e.Source, e.Synonyms = configs.SourceDefault, nil
	}
	return entries, nil
}

// topicEntries returns the settings of a topic.
func topicEntries(b *Broker, t *metadata.Topic) []configs.Entry {
	return configs.FitReplication(configs.DescribeTopic(b.Live.Current(), t.Name, t.Configs), t.Partitions[0].Settled())
}

// checkBrokerName checks that a resource names this broker.
func checkBrokerName(name string, nodeID int32, unexpected string) *protocol.Error {
	id, err := strconv.ParseInt(name, 10, 32)
	if err != nil {
		return protocol.Errorf(protocol.InvalidRequest, "Broker id must be an integer, but it is: %s", name)
	}
	if int32(id) != nodeID {
		return protocol.Errorf(protocol.InvalidRequest, "Unexpected broker id, "+unexpected, nodeID, name)
	}
	return nil
}

// describedConfig builds the response entry of one config.
func describedConfig(e *configs.Entry, req *kmsg.DescribeConfigsRequest) kmsg.DescribeConfigsResponseResourceConfig {
	out := kmsg.NewDescribeConfigsResponseResourceConfig()
	out.Name, out.Value, out.ReadOnly, out.IsSensitive = e.Name, e.Value, e.ReadOnly, e.Sensitive
	out.Source, out.ConfigType = kmsg.ConfigSource(e.Source), kmsg.ConfigType(e.Type)
	if req.IncludeSynonyms {
		for _, s := range e.Synonyms {
			out.ConfigSynonyms = append(out.ConfigSynonyms, kmsg.DescribeConfigsResponseResourceConfigConfigSynonym{
				Name: s.Name, Value: s.Value, Source: kmsg.ConfigSource(s.Source),
			})
		}
	}
	if req.IncludeDocumentation {
		out.Documentation = &e.Doc
	}
	return out
}
