package handlers

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestChangedValues(t *testing.T) {
	for _, c := range []struct {
		key           kmsg.Key
		request, want string
	}{
		{kmsg.CreateTopics, `{"Topics":[{"Topic":"a","NumPartitions":9,"ReplicationFactor":-1,"Configs":[{"Name":"retention.ms","Value":"7"},
			{"Name":"pasword","Value":"x"}]}, {"Topic":"b","ReplicaAssignment":[{"Replicas":[1,2]}]}]}`,
			"topic a: partitions=9 replication.factor=-1 retention.ms=7 pasword=[hidden]; topic b: partitions=1 replication.factor=2"},
		{kmsg.AlterConfigs, `{"Resources":[{"ResourceType":"BROKER","Configs":[{"Name":"log.retention.ms","Value":"7"},
			{"Name":"listener.name.A.ssl.key.password","Value":"x"}, {"Name":"ssl.key.pasword","Value":"x"}]}]}`,
			`broker "": log.retention.ms=7 listener.name.A.ssl.key.password=[hidden] ssl.key.pasword=[hidden] [others]=[unset]`},
		{kmsg.IncrementalAlterConfigs, `{"Resources":[{"ResourceType":"BROKER","ResourceName":"1","Configs":[
			{"Name":"leader.replication.throttled.rate","Value":"7"}, {"Name":"remote.log.storage.url","Value":"s3://a:x@b"},
			{"Name":"listener.name.a.plain.sasl.jaas.config","Value":"x"}]}]}`,
			"broker 1: leader.replication.throttled.rate=7 remote.log.storage.url=[hidden] listener.name.a.plain.sasl.jaas.config=[hidden]"},
		{kmsg.IncrementalAlterConfigs, `{"Resources":[{"ResourceType":"TOPIC","ResourceName":"a","Configs":[
			{"Name":"segment.ms","Op":"DELETE","Value":"x"}, {"Name":"cleanup.policy","Op":"APPEND","Value":"delete"},
			{"Name":"retention.ms","Value":"1; topic b: x=1"}]}]}`,
			`topic a: segment.ms=[unset] cleanup.policy+=delete retention.ms="1; topic b: x=1"`},
		{kmsg.AlterClientQuotas, `{"Entries":[{"Entity":[{"Type":"user","Name":"ann"},{"Type":"client-id"}],
			"Ops":[{"Key":"producer_byte_rate","Value":1e8},{"Key":"request_percentage","Remove":true}]}]}`,
			"user ann client-id [default]: producer_byte_rate=100000000 request_percentage=[unset]"},
		{kmsg.CreatePartitions, `{"Topics":[{"Topic":"a","Count":9}]}`, "topic a: partitions=9"},
		{kmsg.DeleteRecords, `{"Topics":[{"Topic":"a","Partitions":[{"Partition":2,"Offset":9}]}]}`, "topic a: 2.before=9"},
		{kmsg.AlterPartitionAssignments, `{"Topics":[{"Topic":"a","Partitions":[{"Replicas":[3,1]},{"Partition":1}]}]}`,
			"topic a: 0.replicas=[3,1] 1.replicas=[cancel]"},
		{kmsg.UpdateFeatures, `{"FeatureUpdates":[{"Feature":"f","MaxVersionLevel":2}]}`, "feature f: level=2"},
		{kmsg.ElectLeaders, `{"ElectionType":1}`, "unclean=true"},
		{kmsg.AlterUserSCRAMCredentials, `{"Upsertions":[{"Name":"ann","Mechanism":1,"SaltedPassword":"eA=="}]}`,
			"user ann: SCRAM-SHA-256=[hidden]"},
		{kmsg.RenewDelegationToken, `{"HMAC":"eA=="}`, ""},
	} {
		req := c.key.Request()
		if err := json.Unmarshal([]byte(c.request), req); err != nil {
			t.Fatal(err)
		}
		if got := changedValues(req); got != c.want {
			t.Errorf("\ngot  %s\nwant %s", got, c.want)
		}
	}
}

func TestChangedValuesAreBounded(t *testing.T) {
	topic := kmsg.CreateTopicsRequestTopic{Topic: "a", Configs: []kmsg.CreateTopicsRequestTopicConfig{
		{Name: "cleanup.policy", Value: new(strings.Repeat("x", 30_000))}, {Name: "retention.ms", Value: new("7")},
	}}
	got := changedValues(&kmsg.CreateTopicsRequest{Topics: slices.Repeat([]kmsg.CreateTopicsRequestTopic{topic}, 1000)})
	if len(got) > maxValuesBytes+len("...") || !strings.HasSuffix(got, "...") || !strings.Contains(got, "... retention.ms=7") {
		t.Errorf("%d bytes: %.3000s", len(got), got)
	}
}
