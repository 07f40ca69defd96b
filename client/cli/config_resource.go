package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/client/command"
)

// resource is a config resource: a topic, broker, group or client metrics subscription.
type resource struct {
	kind kmsg.ConfigResourceType
	// name is empty for the defaults of all brokers.
	name string
}

// resourceKinds are the names of the kinds on the command line.
var resourceKinds = []struct {
	name string
	kind kmsg.ConfigResourceType
}{
	{"topic", kmsg.ConfigResourceTypeTopic},
	{"broker", kmsg.ConfigResourceTypeBroker},
	{"broker-logger", kmsg.ConfigResourceTypeBrokerLogger},
	{"group", kmsg.ConfigResourceTypeGroupConfig},
	{"client-metrics", kmsg.ConfigResourceTypeClientMetrics},
}

// parseResource parses a resource from the command line. The broker name "default" means the
// cluster-wide defaults.
func parseResource(kind, name string) (resource, error) {
	for _, k := range resourceKinds {
		if k.name != strings.TrimSuffix(kind, "s") && k.name != kind {
			continue
		}
		if k.kind == kmsg.ConfigResourceTypeBroker {
			if name == "default" {
				return resource{kind: k.kind}, nil
			}
			if _, err := strconv.ParseInt(name, 10, 32); err != nil {
				return resource{}, client.Usagef("broker %s: give a broker ID, or default for the cluster-wide defaults", name)
			}
		}
		if name == "" {
			return resource{}, client.Usagef("the name of the %s is empty", k.name)
		}
		return resource{k.kind, name}, nil
	}
	return resource{}, client.Usagef("unknown resource kind %s; give topic, broker, broker-logger, group or client-metrics", kind)
}

func (r resource) String() string {
	if r.kind == kmsg.ConfigResourceTypeBroker && r.name == "" {
		return "the defaults of all brokers"
	}
	for _, k := range resourceKinds {
		if k.kind == r.kind {
			return k.name + " " + r.name
		}
	}
	return r.name
}

// configEntry is one setting as the broker describes it.
type configEntry struct {
	Name string `json:"name"`
	// Value is null if the broker hides it, as for a password.
	Value     *string `json:"value"`
	Source    string  `json:"source"`
	ReadOnly  bool    `json:"read_only"`
	Sensitive bool    `json:"sensitive"`
	// Doc is the setting's documentation, "" if the broker sends none.
	Doc    string `json:"doc,omitempty"`
	source kmsg.ConfigSource
	// synonyms are the value in effect, and then those that it overrides.
	synonyms []kmsg.DescribeConfigsResponseResourceConfigConfigSynonym
}

// own reports whether the setting is set on the resource itself, rather than inherited or a default.
// For a broker, that includes its properties file.
func (e configEntry) own(kind kmsg.ConfigResourceType) bool {
	switch e.source {
	case kmsg.ConfigSourceDynamicTopicConfig, kmsg.ConfigSourceGroupConfig, kmsg.ConfigSourceClientMetricsConfig,
		kmsg.ConfigSourceDynamicBrokerLoggerConfig:
		return true
	case kmsg.ConfigSourceDynamicBrokerConfig, kmsg.ConfigSourceDynamicDefaultBrokerConfig, kmsg.ConfigSourceStaticBrokerConfig:
		return kind == kmsg.ConfigResourceTypeBroker
	}
	return false
}

// storedFor reports whether the cluster stores the value for exactly this resource, so that it can be unset there.
func (e configEntry) storedFor(r resource) bool {
	switch {
	case r.kind != kmsg.ConfigResourceTypeBroker:
		return e.own(r.kind)
	case r.name == "":
		return e.source == kmsg.ConfigSourceDynamicDefaultBrokerConfig
	}
	return e.source == kmsg.ConfigSourceDynamicBrokerConfig
}

// overridden returns the value that the entry overrides, in the entry's unit. It needs a second synonym.
func (e configEntry) overridden() *string {
	s := e.synonyms[1]
	if s.Value == nil || !strings.HasSuffix(e.Name, ".ms") {
		return s.Value
	}
	return new(inMillis(s.Name, *s.Value))
}

// inMillis converts the value of a setting in minutes or hours. It returns other values unchanged.
func inMillis(key, value string) string {
	unit := map[string]int64{".minutes": 60_000, ".hours": 3_600_000}[path.Ext(key)]
	n, err := strconv.ParseInt(value, 10, 32)
	if unit == 0 || err != nil || n < 0 {
		return value
	}
	return fmt.Sprint(n * unit)
}

// sourceNames are the display names of config sources.
var sourceNames = map[kmsg.ConfigSource]string{
	kmsg.ConfigSourceDynamicTopicConfig:         "topic",
	kmsg.ConfigSourceDynamicBrokerConfig:        "broker",
	kmsg.ConfigSourceDynamicDefaultBrokerConfig: "all brokers",
	kmsg.ConfigSourceStaticBrokerConfig:         "broker's file",
	kmsg.ConfigSourceDefaultConfig:              "default",
	kmsg.ConfigSourceDynamicBrokerLoggerConfig:  "running broker",
	kmsg.ConfigSourceGroupConfig:                "group",
	kmsg.ConfigSourceClientMetricsConfig:        "client metrics",
}

func sourceName(source kmsg.ConfigSource) string {
	return cmp.Or(sourceNames[source], fmt.Sprintf("source %d", source))
}

// shownValue formats a value. A hidden value becomes ***.
func shownValue(value *string) string {
	if value == nil {
		return "***"
	}
	return *value
}

// text formats the entry's value. That of a setting without one is empty.
func (e configEntry) text() string {
	if e.Sensitive {
		return shownValue(nil)
	}
	return deref(e.Value)
}

// checkBroker fails if r is an unknown broker, because the client could not route the request.
func checkBroker(ctx context.Context, cc *clusterClient, r resource) error {
	if r.kind != kmsg.ConfigResourceTypeBroker && r.kind != kmsg.ConfigResourceTypeBrokerLogger || r.name == "" {
		return nil
	}
	m, err := cc.adm.BrokerMetadata(ctx)
	if err != nil {
		return err
	}
	for _, id := range m.Brokers.NodeIDs() {
		if strconv.Itoa(int(id)) == r.name {
			return nil
		}
	}
	return client.Failf(client.ExitNotFound, "broker %s is down, or does not exist; the running brokers are %s",
		r.name, ids(m.Brokers.NodeIDs()))
}

// configValues returns the values of entries by name. A null value becomes "".
func configValues(entries []configEntry) map[string]string {
	values := make(map[string]string, len(entries))
	for _, e := range entries {
		values[e.Name] = deref(e.Value)
	}
	return values
}

// describeConfig returns the settings of a resource, or only those with the given keys, sorted by name.
func (cc *clusterClient) describeConfig(ctx context.Context, r resource, keys ...string) ([]configEntry, error) {
	if err := cc.need(ctx, "reading settings", kmsg.DescribeConfigs); err != nil {
		return nil, err
	}
	if err := checkBroker(ctx, cc, r); err != nil {
		return nil, err
	}
	req := kmsg.NewPtrDescribeConfigsRequest()
	res := kmsg.NewDescribeConfigsRequestResource()
	res.ResourceType, res.ResourceName, res.ConfigNames = r.kind, r.name, keys
	req.Resources, req.IncludeSynonyms, req.IncludeDocumentation = append(req.Resources, res), true, true
	resp, err := req.RequestWith(ctx, cc.cl)
	if err != nil {
		return nil, err
	}
	if len(resp.Resources) != 1 {
		return nil, client.Failf(client.ExitFailed, "the broker described %d resources instead of %s", len(resp.Resources), r)
	}
	answer := resp.Resources[0]
	if err := resourceError(r, answer.ErrorCode, answer.ErrorMessage); err != nil {
		return nil, err
	}
	entries := make([]configEntry, 0, len(answer.Configs))
	for _, c := range answer.Configs {
		e := configEntry{Name: c.Name, Value: c.Value, Source: sourceName(c.Source), ReadOnly: c.ReadOnly, Sensitive: c.IsSensitive, Doc: deref(c.Documentation), source: c.Source}
		if c.IsSensitive {
			e.Value = nil
		}
		e.synonyms = c.ConfigSynonyms
		entries = append(entries, e)
	}
	slices.SortFunc(entries, func(a, b configEntry) int { return strings.Compare(a.Name, b.Name) })
	return entries, nil
}

func resourceError(r resource, code int16, message *string) error {
	if r.kind == kmsg.ConfigResourceTypeTopic {
		return client.TopicError(r.name, kerr.ErrorForCode(code), deref(message))
	}
	return brokerError(r.String(), code, message)
}

// configChange lists the settings to set and to unset.
type configChange struct {
	set    []string
	values map[string]string
	unset  []string
	// op is what happens with the values: by default they replace the old ones, but they can also be added to a list, or taken from it.
	op kmsg.IncrementalAlterConfigOp
}

// newConfigChange parses a change from the command line. Error messages use the parameter from to say
// where the key=value pairs came from.
func newConfigChange(from string, set, unset []string) (configChange, error) {
	keys, values, err := keyValues(from, set)
	if err != nil {
		return configChange{}, err
	}
	for i, key := range unset {
		if _, both := values[key]; both || slices.Contains(unset[:i], key) {
			return configChange{}, client.Usagef("%s is changed twice", key)
		}
	}
	return configChange{set: keys, values: values, unset: unset}, nil
}

func (c configChange) empty() bool { return len(c.set) == 0 && len(c.unset) == 0 }

func (c configChange) has(key string) bool {
	return slices.Contains(c.set, key) || slices.Contains(c.unset, key)
}

// applyTo returns a changed copy of settings.
func (c configChange) applyTo(settings map[string]string) map[string]string {
	settings = maps.Clone(settings)
	for _, key := range c.set {
		settings[key] = c.values[key]
	}
	for _, key := range c.unset {
		delete(settings, key)
	}
	return settings
}

// planConfig returns the old and new values for a change of settings.
func planConfig(ctx context.Context, cc *clusterClient, r resource, change configChange) ([]command.Change, error) {
	entries, err := cc.describeConfig(ctx, r)
	if err != nil {
		return nil, err
	}
	now := make(map[string]configEntry, len(entries))
	for _, e := range entries {
		now[e.Name] = e
	}
	var defaults map[string]kadm.Config
	if r.kind == kmsg.ConfigResourceTypeTopic && len(change.unset) > 0 {
		defaults = cc.topicDefaults(ctx)
	}
	var changes []command.Change
	for _, key := range change.set {
		e, after := now[key], new(change.values[key])
		if e.Sensitive {
			after = new(shownValue(nil))
		}
		c := command.Change{What: key, Old: e.shown(), New: after}
		if e.Name != "" && !e.storedFor(r) {
			c.Note = "from: " + e.Source
		}
		changes = append(changes, c)
	}
	for _, key := range change.unset {
		e := now[key]
		c := command.Change{What: key, Old: e.shown(), New: e.shown(), Note: "not set"}
		if e.storedFor(r) {
			c.New, c.Note = nil, "the default"
			if len(e.synonyms) > 1 {
				c.New, c.Note = e.overridden(), "from: "+sourceName(e.synonyms[1].Source)
			} else if d, ok := defaults[key]; ok {
				c.New, c.Note = d.Value, "from: "+sourceName(d.Source)
			}
		}
		changes = append(changes, c)
	}
	return changes, nil
}

// notStored returns a sentence for each key that cannot be unset, because the resource only inherits it. It returns none if the user
// may not read the settings.
func (cc *clusterClient) notStored(ctx context.Context, r resource, keys []string) (reasons []string) {
	if len(keys) == 0 {
		return nil
	}
	entries, err := cc.describeConfig(ctx, r)
	if err != nil {
		return nil
	}
	for _, key := range keys {
		switch i := slices.IndexFunc(entries, func(e configEntry) bool { return e.Name == key }); {
		case i < 0:
			reasons = append(reasons, fmt.Sprintf("%s is not set for %s", key, r))
		case !entries[i].storedFor(r):
			reasons = append(reasons, fmt.Sprintf("%s is not set for %s, and keeps its value (from: %s)", key, r, entries[i].Source))
		}
	}
	return reasons
}

// topicDefaults returns the default topic settings, as far as the broker reveals them. It gets them by
// validating the creation of a topic.
func (cc *clusterClient) topicDefaults(ctx context.Context) map[string]kadm.Config {
	answers, err := cc.adm.ValidateCreateTopics(ctx, 1, 1, nil, probeTopic)
	if errors.Is(answers[probeTopic].Err, kerr.PolicyViolation) {
		answers, err = cc.adm.ValidateCreateTopics(ctx, 1, -1, nil, probeTopic)
	}
	if err != nil {
		return nil
	}
	return answers[probeTopic].Configs
}

// probeTopic is the topic name in a validate-only CreateTopics request, which reveals the cluster's
// defaults. The topic is never created.
const probeTopic = "kserver-asks-for-the-defaults"

// shown returns the entry's value for a plan, nil for a missing entry.
func (e configEntry) shown() *string {
	if e.Sensitive {
		return new(shownValue(nil))
	}
	return e.Value
}

// alterConfig changes the settings of a resource atomically. With dryRun, the broker only validates
// the change.
func (cc *clusterClient) alterConfig(ctx context.Context, r resource, change configChange, dryRun bool) error {
	if err := cc.need(ctx, "changing settings", kmsg.IncrementalAlterConfigs); err != nil {
		return err
	}
	if err := checkBroker(ctx, cc, r); err != nil {
		return err
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.ValidateOnly = dryRun
	res := kmsg.NewIncrementalAlterConfigsRequestResource()
	res.ResourceType, res.ResourceName = r.kind, r.name
	for _, key := range change.set {
		value := change.values[key]
		c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		c.Name, c.Op, c.Value = key, change.op, &value
		res.Configs = append(res.Configs, c)
	}
	for _, key := range change.unset {
		c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		c.Name, c.Op = key, kmsg.IncrementalAlterConfigOpDelete
		res.Configs = append(res.Configs, c)
	}
	req.Resources = append(req.Resources, res)
	resp, err := req.RequestWith(ctx, cc.cl)
	if err != nil {
		return err
	}
	if len(resp.Resources) != 1 {
		return client.Failf(client.ExitFailed, "the broker returned results for %d resources instead of %s", len(resp.Resources), r)
	}
	return resourceError(r, resp.Resources[0].ErrorCode, resp.Resources[0].ErrorMessage)
}
