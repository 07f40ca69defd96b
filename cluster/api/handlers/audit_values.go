package handlers

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
	"kserver/security/sasl"
)

const (
	// maxValuesBytes limits the values of an audit event, and maxValueBytes each name and value in them, so that a long one does
	// not displace the others.
	maxValuesBytes = 2000
	maxValueBytes  = 256
	// maxListed is the number of broker ids that are enough to fill maxValueBytes.
	maxListed = maxValueBytes / 2

	hiddenValue = "[hidden]"
	unsetValue  = "[unset]"
)

// changedValues describes the values that a request asks for, as in "topic a: retention.ms=7 segment.ms=[unset]; topic b: ...".
// It names each field that it shows, so that a new field cannot leak a secret.
func changedValues(req kmsg.Request) string {
	var v valueList
	switch req := req.(type) {
	case *kmsg.CreateTopicsRequest:
		listEach(&v, req.Topics, v.createdTopic)
	case *kmsg.AlterConfigsRequest:
		listEach(&v, req.Resources, v.replacedConfigs)
	case *kmsg.IncrementalAlterConfigsRequest:
		listEach(&v, req.Resources, v.alteredConfigs)
	case *kmsg.AlterClientQuotasRequest:
		listEach(&v, req.Entries, v.quotas)
	case *kmsg.DeleteRecordsRequest:
		listEach(&v, req.Topics, v.trimmed)
	case *kmsg.AlterPartitionAssignmentsRequest:
		listEach(&v, req.Topics, v.reassigned)
	case *kmsg.CreatePartitionsRequest:
		listEach(&v, req.Topics, func(t kmsg.CreatePartitionsRequestTopic) {
			v.begin("topic", t.Topic)
			v.add("partitions", t.Count)
		})
	case *kmsg.UpdateFeaturesRequest:
		listEach(&v, req.FeatureUpdates, func(u kmsg.UpdateFeaturesRequestFeatureUpdate) {
			v.begin("feature", u.Feature)
			v.add("level", u.MaxVersionLevel)
		})
	case *kmsg.AlterUserSCRAMCredentialsRequest:
		v.credentials(req)
	case *kmsg.ElectLeadersRequest:
		v.add("unclean", req.ElectionType == 1)
	}
	return clippedTo(maxValuesBytes, strings.TrimLeft(v.String(), "; "))
}

// valueList builds the result of changedValues.
type valueList struct{ strings.Builder }

// listEach calls add for each item until the list is full.
func listEach[T any](v *valueList, items []T, add func(T)) {
	for i := 0; i < len(items) && v.Len() <= maxValuesBytes+len("; "); i++ {
		add(items[i])
	}
}

func (v *valueList) begin(kind, name string) { fmt.Fprintf(v, "; %s %s:", kind, auditWord(name)) }

func (v *valueList) add(key string, value any) { fmt.Fprintf(v, " %s=%v", key, value) }

// auditWord clips a client's text, and quotes it if it could be taken for a part of the list's syntax.
func auditWord(text string) string {
	text = clippedTo(maxValueBytes, text)
	if quoted := strconv.QuoteToASCII(text); text == "" || len(quoted) != len(text)+2 || strings.ContainsAny(text, " ;=[") {
		return quoted
	}
	return text
}

func (v *valueList) createdTopic(t kmsg.CreateTopicsRequestTopic) {
	v.begin("topic", t.Topic)
	partitions, replicas := int(t.NumPartitions), int(t.ReplicationFactor)
	if assigned := t.ReplicaAssignment; len(assigned) > 0 {
		partitions, replicas = len(assigned), len(assigned[0].Replicas)
	}
	v.add("partitions", partitions)
	v.add("replication.factor", replicas)
	listEach(v, t.Configs, func(c kmsg.CreateTopicsRequestTopicConfig) {
		v.add(auditWord(c.Name), configValue(kmsg.ConfigResourceTypeTopic, c.Name, c.Value))
	})
}

func (v *valueList) replacedConfigs(r kmsg.AlterConfigsRequestResource) {
	v.begin(strings.ToLower(r.ResourceType.String()), r.ResourceName)
	listEach(v, r.Configs, func(c kmsg.AlterConfigsRequestResourceConfig) {
		v.add(auditWord(c.Name), configValue(r.ResourceType, c.Name, c.Value))
	})
	v.add("[others]", unsetValue)
}

func (v *valueList) alteredConfigs(r kmsg.IncrementalAlterConfigsRequestResource) {
	v.begin(strings.ToLower(r.ResourceType.String()), r.ResourceName)
	listEach(v, r.Configs, func(c kmsg.IncrementalAlterConfigsRequestResourceConfig) {
		key := auditWord(c.Name)
		switch c.Op {
		case kmsg.IncrementalAlterConfigOpDelete:
			c.Value = nil
		case kmsg.IncrementalAlterConfigOpAppend:
			key += "+"
		case kmsg.IncrementalAlterConfigOpSubtract:
			key += "-"
		}
		v.add(key, configValue(r.ResourceType, c.Name, c.Value))
	})
}

func configValue(kind kmsg.ConfigResourceType, key string, value *string) string {
	switch {
	case value == nil:
		return unsetValue
	case !publicConfig(kind, key, *value):
		return hiddenValue
	}
	return auditWord(*value)
}

// publicConfig reports whether a value is known to be no secret. An unknown key may be the misspelt key of a password.
func publicConfig(kind kmsg.ConfigResourceType, key, value string) bool {
	public := func(d *configs.Def) bool { return d.Name == key && !d.Sensitive() }
	switch kind {
	case kmsg.ConfigResourceTypeTopic:
		return slices.ContainsFunc(configs.TopicDefs(), public)
	case kmsg.ConfigResourceTypeGroupConfig:
		return slices.ContainsFunc(configs.GroupDefs(), public)
	case kmsg.ConfigResourceTypeClientMetrics:
		return slices.ContainsFunc(configs.ClientMetricsDefs(), public)
	case kmsg.ConfigResourceTypeBrokerLogger:
		_, known := logLevels[value]
		return known
	case kmsg.ConfigResourceTypeBroker:
		mayHoldCredentials := strings.HasSuffix(key, ".url") || strings.HasPrefix(key, "config.providers.")
		return !mayHoldCredentials && (!configs.MayBeSecret(key) || slices.ContainsFunc(configs.DynamicDefs(), public))
	}
	return false
}

func (v *valueList) quotas(e kmsg.AlterClientQuotasRequestEntry) {
	v.WriteString(";")
	listEach(v, e.Entity, func(part kmsg.AlterClientQuotasRequestEntryEntity) {
		name := "[default]"
		if part.Name != nil {
			name = auditWord(*part.Name)
		}
		fmt.Fprintf(v, " %s %s", auditWord(part.Type), name)
	})
	v.WriteString(":")
	listEach(v, e.Ops, func(op kmsg.AlterClientQuotasRequestEntryOp) {
		value := unsetValue
		if !op.Remove {
			value = strconv.FormatFloat(op.Value, 'f', -1, 64)
		}
		v.add(auditWord(op.Key), value)
	})
}

func (v *valueList) trimmed(t kmsg.DeleteRecordsRequestTopic) {
	v.begin("topic", t.Topic)
	listEach(v, t.Partitions, func(p kmsg.DeleteRecordsRequestTopicPartition) { v.add(fmt.Sprint(p.Partition, ".before"), p.Offset) })
}

func (v *valueList) reassigned(t kmsg.AlterPartitionAssignmentsRequestTopic) {
	v.begin("topic", t.Topic)
	listEach(v, t.Partitions, func(p kmsg.AlterPartitionAssignmentsRequestTopicPartition) {
		replicas := "[cancel]"
		if p.Replicas != nil {
			replicas = strings.ReplaceAll(fmt.Sprint(p.Replicas[:min(len(p.Replicas), maxListed)]), " ", ",")
		}
		v.add(fmt.Sprint(p.Partition, ".replicas"), clippedTo(maxValueBytes, replicas))
	})
}

func (v *valueList) credentials(req *kmsg.AlterUserSCRAMCredentialsRequest) {
	add := func(user string, mechanism int8, value string) {
		v.begin("user", user)
		v.add(auditWord(sasl.ScramMechanism(mechanism).String()), value)
	}
	listEach(v, req.Deletions, func(d kmsg.AlterUserSCRAMCredentialsRequestDeletion) { add(d.Name, d.Mechanism, unsetValue) })
	listEach(v, req.Upsertions, func(u kmsg.AlterUserSCRAMCredentialsRequestUpsertion) { add(u.Name, u.Mechanism, hiddenValue) })
}
