//go:build e2e

package main

import (
	"fmt"
	"strings"
	"testing"

	"kserver/client"
	"kserver/client/cli"
	"kserver/cluster/configs"
	"kserver/internal/testkit/testport"
)

// adminAndAnn starts a broker with ACLs, and returns a super user and the user ann, who has no permissions.
func adminAndAnn(t *testing.T, more ...configs.Setting) (admin, ann user) {
	t.Helper()
	secured := testport.Address(t)
	open := startBroker(t, append(more, configs.FlagSetting("listeners", "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://"+secured),
		configs.FlagSetting("sasl.enabled.mechanisms", "PLAIN"),
		configs.FlagSetting("listener.name.sasl_plaintext.plain.sasl.jaas.config", plainModule+` user_ann="secret";`),
		configs.FlagSetting("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		configs.FlagSetting("super.users", "User:ANONYMOUS"))...)
	home := writeProfile(t, "ann", "bootstrap.servers="+secured+"\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"+
		"sasl.jaas.config="+plainModule+` username="ann" password="secret";`)
	return user{t, []string{cli.EnvBootstrap + "=" + open}}, user{t, []string{home, cli.EnvProfile + "=ann"}}
}

const plainModule = "org.apache.kafka.common.security.plain.PlainLoginModule required"

const exported = `topics:
  - name: orders
    partitions: 3
    replicas: 1
    config:
      min.cleanable.dirty.ratio: "1.0"
      retention.ms: "-1"
users: []
acls:
  - principal: User:ann
    host: '*'
    permission: allow
    resource: topic
    name: orders
    pattern: literal
    operations: [read, write]
quotas:
  - user: <default>
    client_id: shop
    limits:
      producer_byte_rate: "1048576"
`

func TestApply(t *testing.T) {
	t.Parallel()
	u, _ := adminAndAnn(t)
	const empty = "topics: []\nusers: []\nacls: []\nquotas: []\n"
	file := u.file(`topics: [{name: orders, partitions: 3, config: {retention.ms: -1, min.cleanable.dirty.ratio: 1.00}}]
acls: [{principal: "User:ann", resource: topic, name: orders, operations: [write, read]}]
quotas: [{user: <default>, client_id: shop, limits: {producer_byte_rate: 1048576}}]`)
	if plan, _ := u.run(client.ExitDrift, "apply", "-f", file, "--dry-run"); !strings.Contains(plan, "topic orders could be created\n") {
		t.Error(plan)
	}
	u.fails(exitFailed, "input:3: topic bad: ", "apply", "-f", u.file("topics:\n- name: good\n- name: bad\n  config: {retention.ms: x}"))
	u.prints(empty, "export")
	u.run(exitOK, "apply", "-f", file)
	if got, _ := u.run(exitOK, "export"); strings.Replace(got, `"1.00"`, `"1.0"`, 1) != exported {
		t.Error(got)
	}
	u.prints("", "apply", "-f", file, "--dry-run")
	u.prints("", "apply", "-f", u.file(exported), "--prune", "topics,settings,acls,quotas")

	u.fails(exitFailed, "input:1: topic orders: ", "apply", "-f", u.file("topics: [{name: orders, partitions: 2}]"))
	u.fails(exitFailed, "topic alter orders --replicas 2", "apply", "-f", u.file("topics: [{name: orders, replicas: 2}]"))
	grown := u.file("topics: [{name: orders, partitions: 4, config: {min.cleanable.dirty.ratio: 1}}]")
	u.run(exitOK, "apply", "-f", grown)
	u.fails(exitFailed, "no section", "apply", "-f", grown, "--prune", "acls")
	u.prints("topic orders altered\n  retention.ms  -1 -> none\n", "apply", "-f", grown, "--prune", "settings")

	u.run(exitOK, "topic", "create", "_schemas")
	u.fails(exitOK, "topics that are not in the file: 1", "apply", "-f", u.file(empty))
	u.run(exitOK, "apply", "-f", u.file(empty), "--prune", "topics,acls,quotas")
	u.prints(empty, "export")
	u.run(exitOK, "topic", "describe", "_schemas")
}

func TestExportNeverOmitsWhatIsHidden(t *testing.T) {
	t.Parallel()
	admin, ann := adminAndAnn(t)
	admin.run(exitOK, "topic", "create", "open", "pay-1")
	grant := func(words string) { admin.run(exitOK, strings.Fields("acl add --user ann "+words)...) }
	refused := func(why string) {
		t.Helper()
		if stdout, stderr := ann.run(exitFailed, "export"); stdout != "" || !strings.Contains(stderr, why) {
			t.Errorf("want %q: %s%s", why, stdout, stderr)
		}
		partial, _ := ann.run(exitOK, "export", "--partial")
		admin.fails(exitFailed, "--prune needs a complete file", "apply", "-f", admin.file(partial), "--prune", "topics")
	}
	refused("unknown whether they hide topics")
	ann.fails(exitFailed, "input:1: topic open: ", "apply", "-f", ann.file("topics: [{name: open}]"))
	grant("--cluster describe describe_configs")
	refused("topics that no ACL names: hidden")
	grant("--topic * describe")
	refused("topic open: ")
	grant("--topic * describe_configs")
	ann.run(exitOK, "export")
	grant("--topic pay- --prefixed --deny all")
	refused("topics that begin with pay-: hidden")
}

func TestApplyNamesOtherKinds(t *testing.T) {
	t.Parallel()
	u := user{t, []string{cli.EnvBootstrap + "=SASL_SSL://" + startBroker(t)}}
	const head = "---\napiVersion: kafka.strimzi.io/v1beta2\nmetadata: {name: a}\n"
	file := u.file(head + "kind: KafkaTopic\nspec:\n  config:\n" + head + "kind: KafkaConnector\nspec: {tasksMax: 1}\n")
	u.fails(exitFailed, "KafkaConnector a", "apply", "-f", file, "--prune", "topics")
	u.contains(exitOK, "apply -f "+file, "topic a created", "input:8: KafkaConnector a is skipped")
}

func TestApplyCarriesInheritedSettings(t *testing.T) {
	t.Parallel()
	source := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t, configs.FlagSetting("log.retention.hours", "2160"))}}
	target := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t, configs.FlagSetting("log.retention.bytes", "5000"))}}
	source.run(exitOK, words("topic create new old")...)
	target.run(exitOK, words("topic create old")...)
	source.fails(exitOK, "flush.messages=1000", "export")
	text, _ := source.run(exitOK, "export")
	apply := "apply --prune settings -f " + source.file(text)
	target.contains(exitOK, apply, "retention.ms none -> 7776000000", "retention.bytes=5000", "topic old has retention.ms=604800000")
	target.contains(exitOK, "config get topic new", "retention.ms 7776000000")
	target.prints("", words(apply)...)
	source.prints("", words(apply)...)
	source.run(exitOK, words("topic delete new")...)
	source.run(exitOK, words(apply)...)
	source.prints(text, "export")

	apply = "apply --prune settings -f " +
		target.file("topics: [{name: three, config: {message.format.version: 2.8-IV1, message.timestamp.difference.max.ms: 5}}]")
	target.contains(exitOK, apply, "message.format.version", "message.timestamp.before.max.ms none -> 5")
	target.prints("", words(apply)...)
}

func TestApplyMoreACLsThanOneRequestTakes(t *testing.T) {
	t.Parallel()
	u, ann := adminAndAnn(t)
	var file strings.Builder
	file.WriteString("acls:\n")
	for i := range 2600 {
		fmt.Fprintf(&file, "  - {principal: User:ann, resource: topic, name: t%d, operations: [read, write, alter, delete]}\n", i)
	}
	file.WriteString("  - {principal: User:eve, resource: topic, name: t0, permission: deny, operations: [all]}\n")
	file.WriteString("  - {principal: User:ann, resource: cluster, operations: [all]}\n")
	added, _ := u.run(exitOK, "apply", "-f", u.file(file.String()))
	if strings.Index(added, "deny") > strings.Index(added, "read on topic") {
		t.Error("the denial comes after a permission")
	}
	u.prints("", "apply", "-f", u.file(file.String()))
	ann.run(exitOK, "apply", "-f", u.file("acls: []"), "--prune", "acls") // she needs her own ACL until the last step
	u.prints("[]\n", words("acl list -o json")...)
}
