//go:build e2e

package main

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
)

// The log level of a broker that is not the controller changes, and that of no other node.
func TestLogLevel(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	c.start(2, "broker")
	c.run(exitOK, words("config set broker-logger 2 root=DEBUG --dry-run")...)
	c.prints("INFO\n", words("config get broker-logger 2 root")...)
	c.run(exitOK, words("config set broker-logger 2 root=DEBUG")...)
	c.prints("DEBUG\n", words("config get broker-logger 2 root")...)
	c.prints("INFO\n", words("config get broker-logger 1 root")...)
	c.run(exitOK, words("config set broker-logger 1 root=FATAL")...)
	c.prints("FATAL\n", words("config get broker-logger 1 root")...)
	c.fails(exitFailed, "Valid log levels are DEBUG, ERROR, FATAL, INFO, TRACE, WARN", words("config set broker-logger 2 root=loud")...)
	c.fails(exitFailed, "Logger kafka does not exist", words("config set broker-logger 2 root=WARN kafka=WARN")...)
	c.prints("DEBUG\n", words("config get broker-logger 2 root")...)
}

// In one request, the broker changes its logger and the controller the rest. Each checks the ACLs.
func TestLogLevelBesideOtherChanges(t *testing.T) {
	t.Parallel()
	set := configs.FlagSetting
	settings := []configs.Setting{
		set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"), set("allow.everyone.if.no.acl.found", "true"),
	}
	c := startCluster(t, settings...)
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.start(2, "broker", settings...)))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	alter := func(level string, want int16) {
		t.Helper()
		type entries = []kmsg.IncrementalAlterConfigsRequestResourceConfig
		req := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeBrokerLogger, ResourceName: "2", Configs: entries{{Name: "root", Value: &level}}},
			{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "2", Configs: entries{{Name: "num.io.threads", Value: new("8")}}},
		}}
		resp, err := req.RequestWith(t.Context(), cl.SeedBrokers()[0])
		if err != nil || len(resp.Resources) != 2 || resp.Resources[0].ErrorCode != want || resp.Resources[1].ErrorCode != want {
			t.Fatalf("%+v, %v", resp, err)
		}
	}
	alter("WARN", 0)
	c.prints("8\n", words("config get broker 2 num.io.threads")...)
	c.run(exitOK, words("acl add --user ANONYMOUS --cluster all")...)
	c.run(exitOK, words("acl add --user ANONYMOUS --cluster --deny alter-configs")...)
	c.eventually("broker 2 has the ACLs", func(kadm.Metadata) bool {
		req := kmsg.DescribeACLsRequest{ResourceType: 1, ResourcePatternType: 1, Operation: 1, PermissionType: kmsg.ACLPermissionTypeDeny}
		resp, err := req.RequestWith(t.Context(), cl.SeedBrokers()[0])
		return err == nil && len(resp.Resources) > 0
	})
	alter("DEBUG", kerr.ClusterAuthorizationFailed.Code)
	c.prints("WARN\n", words("config get broker-logger 2 root")...)
}
