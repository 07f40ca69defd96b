package controller

import (
	"maps"
	"strings"
	"testing"

	"kserver/cluster/control/quorum/quorumtest"
	"kserver/cluster/metadata"
	"kserver/protocol"
)

func alter(t *testing.T, c *node, a ConfigAlteration) *protocol.Error {
	t.Helper()
	return c.AlterConfigs(t.Context(), []ConfigAlteration{a}, false)[0]
}

func set(name, value string) ConfigChange {
	return ConfigChange{Name: name, Op: ConfigSet, Value: value}
}

// Every operation works on settings that are set and unset, and the result survives a restart.
func TestAlterConfigs(t *testing.T) {
	log := &quorumtest.Log{}
	c := open(t, log, testConfig())
	create(t, c, "t", 1)
	topic := metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "t"}
	broker := metadata.ConfigResource{Type: metadata.ResourceBroker, Name: ""}
	for _, step := range []struct {
		resource metadata.ConfigResource
		replace  bool
		changes  []ConfigChange
		want     string
	}{
		{topic, false, []ConfigChange{set("x", "1"), set("y", "2")}, "x=1 y=2"},
		{topic, false, []ConfigChange{{Name: "x", Op: ConfigDelete}, {Name: "never set", Op: ConfigDelete}}, "y=2"},
		{topic, false, []ConfigChange{{Name: "list", Op: ConfigAppend, Value: "b,a,c"}}, "list=a,b,c y=2"},
		{topic, false, []ConfigChange{{Name: "list", Op: ConfigSubtract, Value: "b,nope"}}, "list=a,c y=2"},
		{topic, false, []ConfigChange{{Name: "list", Op: ConfigSubtract, Value: "a,c"}}, "list= y=2"},
		{topic, true, []ConfigChange{set("z", "3")}, "z=3"},
		{topic, true, nil, ""},
		{broker, false, []ConfigChange{{Name: "list", Op: ConfigSubtract, Value: "a"}}, "list="},
		{topic, false, []ConfigChange{set("k", "v")}, "k=v"},
	} {
		if err := alter(t, c, ConfigAlteration{step.resource, step.changes, step.replace}); err != nil {
			t.Fatalf("%v: %v", step.changes, err)
		}
		if got := settings(c.Image(), step.resource); got != step.want {
			t.Fatalf("after %v: %q, want %q", step.changes, got, step.want)
		}
	}
	restarted := loadImage(t, log.Copy())
	if got := settings(restarted, topic) + "|" + settings(restarted, broker); got != "k=v|list=" {
		t.Errorf("after a restart: %q", got)
	}
	if got := restarted.ConfigResources(metadata.ResourceBroker); len(got) != 1 || got[0] != "" {
		t.Errorf("broker resources %q", got)
	}
}

func settings(m *metadata.MetadataImage, r metadata.ConfigResource) string {
	var out []string
	for _, key := range sortedKeys(maps.Clone(m.Configs(r))) {
		out = append(out, key+"="+m.Configs(r)[key])
	}
	return strings.Join(out, " ")
}

// A refused resource keeps all its settings, while the other resources of the request are changed.
func TestAlterConfigsRefused(t *testing.T) {
	c := open(t, &quorumtest.Log{}, testConfig())
	create(t, c, "t", 1)
	create(t, c, "u", 1)
	topic, other := metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "t"}, metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "u"}
	if err := alter(t, c, ConfigAlteration{Resource: topic, Changes: []ConfigChange{set("x", "1")}}); err != nil {
		t.Fatal(err)
	}
	for name, a := range map[string]ConfigAlteration{
		"INVALID_CONFIG: bad":         {Resource: topic, Changes: []ConfigChange{set("x", "2"), set("bad", "1")}},
		"INVALID_CONFIG: APPEND of x": {Resource: topic, Changes: []ConfigChange{set("y", "2"), {Name: "x", Op: ConfigAppend, Value: "2"}}},
		"INVALID_CONFIG: The configuration value cannot be added because it exceeds the maximum value size of 32767 bytes.": {
			Resource: topic, Changes: []ConfigChange{set("x", strings.Repeat("x", maxSettingBytes+1))},
		},
		"UNKNOWN_TOPIC_OR_PARTITION: The topic 'absent' does not exist.": {
			Resource: metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "absent"}, Changes: []ConfigChange{set("x", "2")}, Replace: true,
		},
	} {
		results := c.AlterConfigs(t.Context(), []ConfigAlteration{a, {Resource: other, Changes: []ConfigChange{set("n", name)}}}, false)
		if results[0] == nil || results[0].Error() != name {
			t.Errorf("%v, want %s", results[0], name)
		}
		if got := settings(c.Image(), topic); got != "x=1" {
			t.Errorf("%s: %q is left", name, got)
		}
		if results[1] != nil || settings(c.Image(), other) != "n="+name {
			t.Errorf("%s: the other resource: %v", name, results[1])
		}
	}
}

// Nothing is written to the log for a validate-only request, or for settings that keep their values.
func TestAlterConfigsWithoutChange(t *testing.T) {
	log := &quorumtest.Log{}
	c := open(t, log, testConfig())
	create(t, c, "t", 1)
	a := ConfigAlteration{Resource: metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "t"}, Changes: []ConfigChange{set("x", "1")}}
	before := log.Appends
	if err := c.AlterConfigs(t.Context(), []ConfigAlteration{a}, true)[0]; err != nil {
		t.Fatal(err)
	}
	if got := settings(c.Image(), a.Resource); got != "" || log.Appends != before {
		t.Errorf("validation left %q and wrote %d times", got, log.Appends-before)
	}
	for range 2 {
		if err := alter(t, c, a); err != nil {
			t.Fatal(err)
		}
	}
	if log.Appends != before+1 {
		t.Errorf("%d writes for one change made twice", log.Appends-before)
	}
}

// A request with more changes than fit in a batch is refused entirely.
func TestAlterConfigsTooMany(t *testing.T) {
	c := open(t, &quorumtest.Log{}, testConfig())
	var a ConfigAlteration
	a.Resource = metadata.ConfigResource{Type: metadata.ResourceGroup, Name: "g"}
	for i := range metadata.MaxRecordsPerBatch + 1 {
		a.Changes = append(a.Changes, set(strings.Repeat("k", 1+i%50)+string(rune('a'+i/50%26))+string(rune('a'+i/1300)), "v"))
	}
	if err := alter(t, c, a); err != errTooLarge {
		t.Errorf("%v", err)
	}
}
