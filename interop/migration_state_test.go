package interop

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// idleTopic has settings and committed offsets. idleGroups have no members, and are spread over
// the coordinators.
const idleTopic = "idle"

var idleGroups = []string{"idle-a", "idle-b", "idle-c", "idle-d"}

// createTopic creates a topic with groupPartitions partitions on all brokers, and waits until they lead it.
func (m *migration) createTopic(name string, settings map[string]*string) {
	m.t.Helper()
	_, err := m.admin.CreateTopic(m.ctx, groupPartitions, migrationSize, settings, name)
	m.must(err)
	eventually(m.t, "topic "+name, func() error {
		offsets, err := m.admin.ListEndOffsets(m.ctx, name)
		return errors.Join(err, offsets.Error())
	})
}

// setConfig sets a dynamic configuration of a broker, a group or another resource.
func (m *migration) setConfig(kind kmsg.ConfigResourceType, resource, key, value string) {
	m.t.Helper()
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kind, ResourceName: resource,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}},
	}}
	resp, err := req.RequestWith(m.ctx, m.client)
	m.must(err)
	m.must(kerr.ErrorForCode(resp.Resources[0].ErrorCode))
}

// setQuota limits the bytes that a user or a client id produces, to more than any test writes.
func setQuota(ctx context.Context, to kmsg.Requestor, kind, name string) error {
	req := kmsg.NewPtrAlterClientQuotasRequest()
	req.Entries = []kmsg.AlterClientQuotasRequestEntry{{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: kind, Name: &name}},
		Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: 1 << 30}},
	}}
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Entries[0].ErrorCode)
}

// fill creates what a migration must preserve: ACLs, users, quotas, settings and committed offsets.
func (m *migration) fill() {
	m.t.Helper()
	if m.dedicated {
		req := kmsg.NewPtrCreateACLsRequest()
		kinds := []kmsg.ACLResourceType{kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeGroup, kmsg.ACLResourceTypeTransactionalId}
		for _, kind := range kinds {
			acl := allow("client", kmsg.ACLOperationAll, kind, kmsg.ACLResourcePatternTypePrefixed, loadPrefix)
			req.Creations = append(req.Creations, acl)
		}
		resp, err := req.RequestWith(m.ctx, m.client)
		m.must(err)
		for _, result := range resp.Results {
			m.must(kerr.ErrorForCode(result.ErrorCode))
		}
	}
	users, err := m.admin.AlterUserSCRAMs(m.ctx, nil, []kadm.UpsertSCRAM{
		{User: "alice", Mechanism: kadm.ScramSha512, Iterations: 8192, Password: passwordOf("alice")},
	})
	m.must(err, users.Error(), setQuota(m.ctx, m.client, "user", "alice"))
	m.setConfig(kmsg.ConfigResourceTypeBroker, "", "log.retention.ms", "86400000")
	for _, b := range m.brokers {
		m.setConfig(kmsg.ConfigResourceTypeBroker, fmt.Sprint(b.ID()), "max.connections", fmt.Sprint(1000+b.ID()))
	}
	m.createTopic(idleTopic, map[string]*string{"cleanup.policy": new("compact"), "max.message.bytes": new("200000")})
	for i, group := range idleGroups {
		offsets := kadm.Offsets{}
		offsets.Add(kadm.Offset{Topic: idleTopic, Partition: int32(i), At: int64(100 + i), LeaderEpoch: -1, Metadata: "of " + group})
		eventually(m.t, "the commit of "+group, func() error { return m.admin.CommitAllOffsets(m.ctx, group, offsets) })
	}
}

// describe returns the state that a migration must preserve, as sorted lines of text.
func (m *migration) describe() string {
	m.t.Helper()
	var lines []string
	eventually(m.t, "the cluster's state", func() error {
		lines = nil
		add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
		return errors.Join(m.describeCluster(add), m.describeConfigs(add), m.describeOffsets(add), m.describeUsers(add))
	})
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// addLine adds a line to a description.
type addLine func(format string, args ...any)

func (m *migration) describeCluster(add addLine) error {
	metadata, err := m.admin.Metadata(m.ctx, idleTopic, loadWritten, "__consumer_offsets")
	if err != nil {
		return err
	}
	add("cluster %s", metadata.Cluster)
	metadata.Topics.EachPartition(func(p kadm.PartitionDetail) {
		add("partition %s-%d of %s on %v", p.Topic, p.Partition, metadata.Topics[p.Topic].ID, p.Replicas)
	})
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "interop", "1"
	for _, b := range m.brokers {
		versions, err := req.RequestWith(m.ctx, m.client.Broker(int(b.ID())))
		if err != nil {
			return err
		}
		if len(versions.FinalizedFeatures) == 0 {
			return fmt.Errorf("broker %d lists no features: %v", b.ID(), kerr.ErrorForCode(versions.ErrorCode))
		}
		for _, f := range versions.FinalizedFeatures {
			// Only Kafka lists the version of its quorum protocol, and kserver sets its own feature when Kafka has left.
			if f.Name != "kraft.version" && f.Name != "kserver.version" {
				add("broker %d: feature %s=%d", b.ID(), f.Name, f.MaxVersionLevel)
			}
		}
	}
	return metadata.Topics.Error()
}

func (m *migration) describeConfigs(add addLine) error {
	req := kmsg.NewPtrDescribeConfigsRequest()
	include := func(kind kmsg.ConfigResourceType, name string) {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kind, ResourceName: name})
	}
	include(kmsg.ConfigResourceTypeTopic, idleTopic)
	include(kmsg.ConfigResourceTypeBroker, "")
	for _, b := range m.brokers {
		include(kmsg.ConfigResourceTypeBroker, fmt.Sprint(b.ID()))
	}
	if m.newGroups() {
		include(kmsg.ConfigResourceTypeGroupConfig, loadPrefix+"share")
	}
	resp, err := req.RequestWith(m.ctx, m.client)
	if err != nil {
		return err
	}
	for _, r := range resp.Resources {
		err = errors.Join(err, kerr.ErrorForCode(r.ErrorCode))
		for _, c := range r.Configs {
			if strings.HasPrefix(c.Source.String(), "DYNAMIC") || c.Source == kmsg.ConfigSourceGroupConfig {
				add("%v %q: %s=%s from %v", r.ResourceType, r.ResourceName, c.Name, *cmp.Or(c.Value, new("null")), c.Source)
			}
		}
	}
	return err
}

func (m *migration) describeOffsets(add addLine) error {
	for _, group := range idleGroups {
		offsets, err := m.admin.FetchOffsets(m.ctx, group)
		if err := errors.Join(err, offsets.Error()); err != nil {
			return err
		}
		offsets.Each(func(o kadm.OffsetResponse) { add("group %s: %+v", group, o.Offset) })
	}
	return nil
}

// describeUsers lists SCRAM credentials, the quotas of users, and ACLs.
func (m *migration) describeUsers(add addLine) error {
	users, usersErr := m.admin.DescribeUserSCRAMs(m.ctx)
	for _, u := range users {
		add("user %s: %v", u.User, u.CredInfos)
	}
	quotas, quotasErr := m.admin.DescribeClientQuotas(m.ctx, false, []kadm.DescribeClientQuotaComponent{
		{Type: "user", MatchType: kmsg.QuotasMatchTypeAny},
	})
	for _, q := range quotas {
		add("quota %v: %v", q.Entity, q.Values)
	}
	if err := errors.Join(usersErr, quotasErr); err != nil || !m.dedicated {
		return err
	}
	all := kadm.NewACLs().AnyResource().Allow().AllowHosts().Deny().DenyHosts().Operations().ResourcePatternType(kadm.ACLPatternAny)
	results, err := m.admin.DescribeACLs(m.ctx, all)
	for _, r := range results {
		err = errors.Join(err, r.Err)
		for _, acl := range r.Described {
			add("ACL %+v", acl)
		}
	}
	return err
}

// wantAccessControl checks that a user of Kafka's time can log in to every broker, and is denied what no ACL allows.
func (m *migration) wantAccessControl() {
	m.t.Helper()
	alice, err := m.operator.newAccount("alice")
	m.must(err)
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: new(loadWritten)}}
	for _, seed := range m.clientOf(alice).SeedBrokers() {
		resp, err := req.RequestWith(m.ctx, seed)
		m.must(err)
		wantCode(m.t, "metadata for a user without ACLs", resp.Topics[0].ErrorCode, kerr.TopicAuthorizationFailed.Code)
	}
}

// wantNewProducerIDs gets a producer id from every broker, and checks that none of them is in given, the
// ids so far. A controller that forgot an allocation would hand out the same block of ids again.
func (m *migration) wantNewProducerIDs(given map[int64]bool) {
	m.t.Helper()
	for _, b := range m.brokers {
		eventually(m.t, "a producer id", func() error {
			resp, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(m.ctx, m.client.Broker(int(b.ID())))
			if err == nil {
				err = kerr.ErrorForCode(resp.ErrorCode)
			}
			if err != nil {
				return err
			}
			if given[resp.ProducerID] {
				m.t.Errorf("broker %d hands out the producer id %d again", b.ID(), resp.ProducerID)
			}
			given[resp.ProducerID] = true
			return nil
		})
	}
}
