//go:build e2e

package main

import (
	"encoding/json"
	"strings"
	"testing"

	"kserver/cmd/kserver/internal/migrate"
	"kserver/internal/testkit"
)

func TestMigrateOnAFinishedCluster(t *testing.T) {
	t.Parallel()
	layout := testkit.NewLayout(t, testkit.Controller, testkit.Broker, testkit.Broker)
	_, stopController := serveWith(t, layout.Settings(1)...)
	u, _ := serveWith(t, layout.Settings(2, "controlled.shutdown.enable", "false")...)
	_, stopBroker := serveWith(t, layout.Settings(3)...)
	u.run(exitOK, "topic", "create", "orders", "--replicas", "2", "-c", "preallocate=true")

	var status migrate.Status
	text, _ := u.run(exitOK, "migrate", "status", "--wait", "--timeout", "1m", "-o", "json")
	if err := json.Unmarshal([]byte(text), &status); err != nil || status.Next.Action != migrate.Done || status.WayBack != migrate.Closed ||
		strings.Count(text, `"runs": "kserver"`) != 3 || strings.Contains(text, "null") || len(status.Unchecked) > 0 {
		t.Errorf("%v\n%s", err, text)
	}
	u.contains(exitOK, "migrate check", "note: topic orders: preallocate=true has no effect", "a managed Kafka), kserver link")

	u.run(exitOK, "config", "set", "broker", "default", "balancer.enable=false")
	u.contains(exitOK, "migrate status --wait --timeout 1m", "next step: nothing", "warning: the balancer is off")

	stopBroker()
	u.contains(exitFailed, "migrate status", "problem: broker 3 is down", "problem: under-replicated partitions: 1", "no step is safe now")
	u.contains(exitFailed, "migrate check", "blocker: broker 3 is down")
	stopController()
	u.contains(exitFailed, "migrate status", "1 "+layout.Nodes[0].ControllerAddress+" controller down",
		"problem: no active controller responds")
}

// What the user may not see could be out of sync, or tiered.
func TestMigrateWithoutPermissions(t *testing.T) {
	t.Parallel()
	u, stop := serveWith(t, "log.dirs", t.TempDir(), "allow.everyone.if.no.acl.found", "true",
		"authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
	defer stop()
	u.run(exitOK, "topic", "create", "hidden", "listed")
	u.run(exitOK, "acl", "add", "--user", "*", "--topic", "listed", "describe")
	u.contains(exitFailed, "migrate check", "blocker: topic listed: the settings cannot be read", "TOPIC_AUTHORIZATION_FAILED")
	u.contains(exitOK, "migrate status", "unchecked: min.insync.replicas of some topics")
	u.run(exitOK, "acl", "add", "--user", "ann", "--topic", "hidden", "describe")
	u.contains(exitFailed, "migrate status", "topics that this user may not describe")
	u.run(exitOK, "acl", "add", "--user", "ann", "--cluster", "describe")
	u.contains(exitFailed, "migrate status --wait", "needs the Describe permission on the cluster")
}

// Kafka may have got its authorizer from --override or from the environment, and kserver then starts without one.
func TestMigrateFindsABrokerWithoutTheAuthorizer(t *testing.T) {
	t.Parallel()
	layout := testkit.NewLayout(t, testkit.Combined, testkit.Broker)
	u, _ := serveWith(t, layout.Settings(1,
		"allow.everyone.if.no.acl.found", "true", "authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")...)
	serveWith(t, layout.Settings(2)...)
	u.run(exitOK, "topic", "create", "orders", "--replicas", "2")
	u.contains(exitFailed, "migrate status --wait --timeout 1m", "kserver enforces no ACLs on broker 2, unlike broker 1")
}
