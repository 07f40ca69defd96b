package configs

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// describedEntry builds an entry of a DescribeConfigs response from key=value. A key alone is hidden.
func describedEntry(source Source, line string) Entry {
	key, text, shown := strings.Cut(line, "=")
	e := Entry{Name: key, Source: source}
	if shown {
		e.Value = &text
	}
	e.Synonyms = []EntrySynonym{{key, e.Value, source}}
	return e
}

// expectRemark checks that exactly one remark is about key, or none if text is empty.
func expectRemark(t *testing.T, remarks []Remark, key string, effect Effect, text string) {
	t.Helper()
	about := slices.DeleteFunc(slices.Clone(remarks), func(r Remark) bool { return !strings.Contains(r.Text, key) })
	if text == "" && len(about) == 0 || len(about) == 1 && text != "" && about[0].Effect == effect && strings.Contains(about[0].Text, text) {
		return
	}
	t.Errorf("%s: %v, want effect %d and %q", key, remarks, effect, text)
}

func TestReviewDescribed(t *testing.T) {
	var node []Entry
	for line := range strings.FieldsSeq(`process.roles=broker node.id=4 controller.quorum.voters=1@c:9093 log.dirs=/data
		listeners=IN://:9092 inter.broker.listener.name=IN listener.security.protocol.map=IN:SASL_SSL,CONTROLLER:SSL
		sasl.enabled.mechanisms=PLAIN sasl.mechanism.inter.broker.protocol=PLAIN listener.name.in.plain.sasl.jaas.config
		ssl.keystore.location=/elsewhere.jks ssl.keystore.password`) {
		node = append(node, describedEntry(SourceStaticBroker, line))
	}
	for _, r := range ReviewDescribed(node) {
		if r.Effect != Informs {
			t.Errorf("a node with hidden secrets: %v", r)
		}
	}
	const static, own, shared = SourceStaticBroker, SourceDynamicBroker, SourceDynamicDefault
	for _, c := range []struct {
		source Source
		line   string
		effect Effect
		text   string
	}{
		{static, "authorizer.class.name=com.example.Ranger", Breaks, "cannot load Java classes"},
		{static, "authorizer.class.name=" + standardAuthorizer, 0, ""},
		{static, "principal.builder.class=com.example.Builder", Weakens, "has no effect"},
		{static, "listener.name.in.plain.sasl.server.callback.handler.class=com.example.Ldap", Breaks, "cannot load"},
		{static, "listener.name.in.principal.builder.class=com.example.Builder", Weakens, "has no effect"},
		{static, "principal.builder.class=Builder", Weakens, "has no effect"},
		{static, "principal.builder.class=org.apache.kafka.common.security.auth.GroupsBuilder", Weakens, "has no effect"},
		{static, "listener.name.in.principal.builder.class=" + defaultPrincipalBuilder, Informs, "has no effect"},
		{static, "sasl.oauthbearer.jwt.validator.class=Acme.Validator", Weakens, "has no effect"},
		{static, "create.topic.policy.class.name=com.example.Policy", Breaks, "is not supported"},
		{static, "client.quota.callback.class=com.example.Quota", Breaks, "is not supported"},
		{static, "group.consumer.assignors=uniform,com.example.Assignor", Breaks, "only uniform and range"},
		{static, "replica.selector.class=com.example.Selector", Breaks, "cannot load"},
		{static, "metric.reporters=com.example.Reporter", Changes, "metrics.listeners"},
		{static, "remote.log.storage.system.enable=true", Breaks, "cannot load Kafka's storage plug-ins"},
		{static, "zookeeper.metadata.migration.enable=false", Informs, "has no effect"},
		{static, "background.threads=20", Informs, "has no effect"},
		{static, "log.retention.hours=1", 0, ""},
		{static, "log.retention.horus", Breaks, "did you mean log.retention.hours"},
		{static, "super.users", 0, ""},
		{static, "config.providers.vault.class", Undecided, "is hidden"},
		{static, "confluent.tier.enable", Undecided, "is hidden"},
		{own, "advertised.listeners=IN://other:9092", Weakens, "only at startup"},
		{own, "listener.name.in.scram-sha-512.sasl.jaas.config", Weakens, "only at startup"},
		{own, "listener.name.in.ssl.keystore.password", 0, ""},
		{shared, "num.network.threads=6", Changes, "only at startup"},
		{shared, "log.retention.ms=1000", 0, ""},
		{shared, "log.preallocate=true", Informs, "has no effect"},
		{SourceDefault, "log.message.timestamp.after.max.ms=9223372036854775807", Changes, "default is 3600000"},
		{SourceDefault, "log.message.timestamp.after.max.ms=3600000", 0, ""},
		{SourceDefault, "log.flush.interval.messages=9223372036854775807", Informs, "default is 1 "},
		{static, "log.flush.interval.messages=5", 0, ""},
	} {
		e := describedEntry(c.source, c.line)
		expectRemark(t, ReviewDescribed(append(slices.Clone(node), e)), e.Name, c.effect, c.text)
	}
}

func TestReviewOverrides(t *testing.T) {
	for _, c := range []struct {
		source Source
		line   string
		effect Effect
		text   string
	}{
		{SourceTopic, "retention.ms=5", 0, ""},
		{SourceTopic, "remote.storage.enable=true", Breaks, "cannot read Kafka's tiered storage"},
		{SourceTopic, "confluent.value.schema.validation=true", Changes, "until no node runs Kafka"},
		{SourceTopic, "confluent.value.schema.validation=false", 0, ""},
		{SourceTopic, "preallocate=true", Informs, "has no effect"},
		{SourceStaticBroker, "preallocate=true", 0, ""},
		{SourceTopic, "message.format.version=2.8", Changes, "has no effect"},
		{SourceGroup, "consumer.session.timeout.ms=50000", 0, ""},
		{SourceGroup, "from.the.future=1", Changes, "does not know"},
	} {
		e := describedEntry(c.source, c.line)
		expectRemark(t, ReviewOverrides([]Entry{e}), e.Name, c.effect, c.text)
	}
}

func TestReviewSettings(t *testing.T) {
	for _, c := range []struct{ file, want string }{
		{"broker.id=1\nzookeeper.connect=zk:2181\nlisteners=PLAINTEXT://:9092\nlog.dirs=/d", "process.roles is not"},
		{"process.roles=controller\nlisteners=CONTROLLER://:9093\nlog.dirs=/d\nzookeeper.metadata.migration.enable=true", "finish the migration"},
		{"process.roles=broker,controller\nlog.dirs=/d", "listeners is not set"},
		{"process.roles=broker,controller\nlisteners=PLAINTEXT://:9092\nmetadata.log.dir=/m", "log.dir is not set"},
		{"process.roles=controller\nlisteners=CONTROLLER://:9093\nmetadata.log.dir=/m\nzookeeper.connect=zk:2181", ""},
		{"process.roles=controller\nlisteners=CONTROLLER://:9093\nlog.dirs=/d§", "f:3: the line has characters outside ASCII"},
		{"process.roles=controller\nlisteners=CONTROLLER://:9093\nlog.dirs=/d\xa7", "f:3: the line has characters outside ASCII"},
		{"process.roles=controller\nlisteners=CONTROLLER://:9093\n# §\nlog.dirs=/d\\u00c2\\u00a7", ""},
	} {
		settings, err := ParseProperties("f", c.file)
		if err != nil {
			t.Fatal(err)
		}
		breaking := slices.DeleteFunc(ReviewSettings(settings), func(r Remark) bool { return r.Effect != Breaks })
		if (c.want == "") != (len(breaking) == 0) || !strings.Contains(fmt.Sprint(breaking), c.want) {
			t.Errorf("%q: %v, want %q", c.file, breaking, c.want)
		}
	}
}

func TestFindControllers(t *testing.T) {
	q, protocol := FindControllers([]Entry{
		describedEntry(SourceStaticBroker, "controller.quorum.voters=1@c:9093"),
		describedEntry(SourceStaticBroker, "controller.listener.names=ctl,other"),
		describedEntry(SourceStaticBroker, "listener.security.protocol.map=CTL:SASL_SSL,OTHER:SSL"),
	})
	if !slices.Equal(q.Voters, []Voter{{1, "c", 9093}}) || protocol != SASLSSL {
		t.Errorf("%v, %s", q.Voters, protocol)
	}
}
