package configs

import (
	"crypto/ecdh"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"kserver/protocol"
)

// Live is the configuration of a running broker: the static configuration, overridden by the
// cluster-wide and per-broker dynamic settings (KIP-226). Any goroutine may call Current. Calls of
// Update must not overlap.
type Live struct {
	start   *Broker
	current atomic.Pointer[Broker]
	key     atomic.Pointer[ecdh.PrivateKey] // see UseKey
}

// NewLive returns a Live with the static configuration start and no dynamic settings.
func NewLive(start *Broker) *Live {
	l := &Live{start: start}
	l.current.Store(start)
	return l
}

// Current returns the effective configuration. The result is immutable; Update creates a new one.
func (l *Live) Current() *Broker { return l.current.Load() }

// Update applies the dynamic settings: shared for all brokers, and own for this broker, which takes
// precedence. The settings were validated when they were made. Update skips those that this release
// does not understand or cannot change at run time, and returns an error to log for each setting
// without effect.
func (l *Live) Update(shared, own map[string]string) (idle []error) {
	next, idle := l.overlaySealed(shared, own)
	l.current.Store(next)
	return idle
}

// CheckDynamic validates new dynamic settings for one broker (own) or, if perBroker is false, for
// all brokers (shared). before holds the previous settings of the same scope. The error is a
// *protocol.Error. It has Kafka's code and message if Kafka also rejects the change, and
// INVALID_CONFIG if only kserver cannot make it at run time.
func (l *Live) CheckDynamic(perBroker bool, before, shared, own map[string]string) error {
	after := shared
	if perBroker {
		after = own
	}
	if err := checkScope(perBroker, changed(before, after)); err != nil {
		return err
	}
	if err := checkDynamicValues(before, after); err != nil {
		return err
	}
	if err := brokerFlush.check(after); err != nil {
		return err
	}
	next, _ := l.start.overlay(shared, nil)
	if err := next.checkDynamicRelations(); err != nil {
		return err
	}
	if perBroker { // possibly a broker other than this one
		next, _ = l.overlaySealed(shared, own)
		if err := next.checkDynamicRelations(); err != nil {
			return err
		}
	}
	for _, key := range changed(before, after) {
		if err := checkTopicDefault(key, after[key], next.values[key].parsed); err != nil {
			return protocol.Errorf(protocol.InvalidRequest, "%s", err.Error())
		}
		check, ok := threadChanges[key]
		if !ok {
			continue
		}
		from := l.Current()
		switch {
		case !l.start.Roles.Broker && before[key] == "" && (!perBroker || shared[key] == ""):
			from = next // a dedicated controller does not know the brokers' static settings
		case perBroker:
			from, _ = l.start.overlay(shared, before)
		}
		if err := check(from, next); err != nil {
			return err
		}
	}
	return nil
}

// threadChanges holds the validators for changes of a thread count, by key.
var threadChanges = map[string]func(now, next *Broker) error{cleanerThreads: checkCleanerChange, workerThreads: checkWorkersChange}

// changed returns the sorted keys of after that are new or have a different value than in before.
func changed(before, after map[string]string) []string {
	var keys []string
	for _, key := range sortedKeys(after) {
		if value, ok := before[key]; !ok || value != after[key] {
			keys = append(keys, key)
		}
	}
	return keys
}

// checkScope rejects keys that cannot be set at run time, or not in this scope, with Kafka's errors.
func checkScope(perBroker bool, keys []string) error {
	var readOnly, bare, narrow, wide []string
	for _, key := range keys {
		d, ok := dynamicDef(key)
		switch {
		case ok && d.Update == ReadOnly:
			readOnly = append(readOnly, key)
		case slices.Contains(listenerOnlyKeys, key):
			bare = append(bare, key)
		case ok && d.Update == PerBroker, strings.HasPrefix(key, listenerPrefix):
			narrow = append(narrow, key)
		case ok && (isBalancerKey(key) || IsPolicyKey(key)):
			wide = append(wide, key)
		}
	}
	refuse := func(message string, keys []string) error {
		return protocol.Errorf(protocol.InvalidRequest, "%s: [%s]", message, strings.Join(keys, ", "))
	}
	switch {
	case len(readOnly) > 0:
		return refuse("Cannot update these configs dynamically", readOnly)
	case len(bare) > 0:
		return refuse("These security configs can be dynamically updated only per-listener using the listener prefix", bare)
	case len(narrow) > 0 && !perBroker:
		return refuse("Cannot update these configs at default cluster level, broker id must be specified", narrow)
	case len(wide) > 0 && perBroker:
		return refuse("These configs can be updated only at default cluster level, without a broker id", wide)
	}
	return nil
}

// checkDynamicValues checks each changed setting by itself.
func checkDynamicValues(before, after map[string]string) error {
	for _, key := range changed(before, after) {
		d, ok := dynamicDef(key)
		switch {
		case !ok && strings.HasPrefix(key, listenerPrefix):
			return needsRestart(key)
		case !ok:
			return protocol.Errorf(protocol.InvalidConfig, "Unknown broker config name: %s", key)
		}
		parsed, err := d.Parse(after[key])
		if err != nil {
			return protocol.Errorf(protocol.InvalidRequest, "%s", err.Error())
		}
		if cause, inUse := d.misread(after[key]); cause != "" && !inUse && d.Support == Obeyed {
			return protocol.Errorf(protocol.InvalidRequest, "%s", invalidValue(key, after[key], cause))
		}
		switch text := format(d.Type, parsed); {
		case parsed == int64(0) && (strings.HasSuffix(key, maxConnections) || strings.HasSuffix(key, maxCreationRate)):
			return protocol.Errorf(protocol.InvalidRequest, "Invalid %s 0", key)
		case d.refuses(text):
			return protocol.Errorf(protocol.InvalidConfig, "%s=%s is not supported: %s", key, text, d.Note)
		case !d.changeable():
			return needsRestart(key)
		}
	}
	return nil
}

func needsRestart(key string) error {
	return protocol.Errorf(protocol.InvalidConfig, "%s cannot be changed while the broker runs: set it in the broker's own configuration and restart the broker", key)
}

// changeable reports whether the key may be set at run time. This is true for topic and group
// defaults, for live keys and for some per-listener keys. Keys without effect are accepted too,
// except secrets, which should not be stored needlessly.
func (d *Def) changeable() bool {
	switch {
	case d.Update == ReadOnly, slices.Contains(listenerOnlyKeys, d.Name):
		return false
	case d.Support != Obeyed:
		return !d.Sensitive()
	}
	_, base, own := splitListenerKey(d.Name)
	return own && changeablePerListener(base) || overridableDefaults[d.Name] || d.live
}

// changeablePerListener reports whether a listener's override of a key can change at run time.
func changeablePerListener(key string) bool {
	return key == maxConnections || key == maxCreationRate || slices.Contains(listenerOnlyKeys, key)
}

// live marks a key whose changes take effect at run time. It is for the keys that are read together with others, as
// by cleanerConfig, or at each use.
func live(d *Def) *Def {
	d.live = true
	return d
}

// bound makes a key live, and gives it the function that stores its value: at startup, and after each change.
func bound[T bool | int64](d *Def, set func(*Broker, T)) *Def {
	d.bind = func(b *Broker, parsed any) { set(b, parsed.(T)) }
	return live(d)
}

const workerThreads = "num.io.threads"

// bind fills the typed fields of the dynamic keys that cannot contradict each other.
func (b *Broker) bind() {
	for _, d := range slices.Concat(BrokerDefs(), DynamicDefs()) {
		if d.bind == nil {
			continue
		}
		parsed := b.values[d.Name].parsed
		if parsed == nil { // a dynamic-only key that is not set
			parsed, _ = d.Parse(*d.Default)
		}
		d.bind(b, parsed)
	}
	b.Topics.MinInsyncReplicas = b.minISR(nil)
	b.Balancer = balancerConfig(b.values)
	b.Storage.refreshCordoned(b.values)
}

// refresh updates the typed fields of the dynamic keys from b.values. It returns an error for each listener with invalid settings.
func (b *Broker) refresh() (invalid []error) {
	b.bind()
	b.Remote.refresh(b.values)
	if limits, _, err := connectionLimits(b.values); err == nil { // on error, keep the previous limits
		b.Network.Connections = limits
	}
	if cleaner, _, err := cleanerConfig(b.values); err == nil {
		b.Storage.Cleaner = cleaner
	}
	b.Network.Security, invalid = b.listenerSecurity()
	return invalid
}

// listenerSecurity returns Network.Security with the certificate settings from the current values. A listener for which they are
// invalid keeps its settings, but trusts no client by them if it has a dynamic trust store.
func (b *Broker) listenerSecurity() (_ map[string]Security, invalid []error) {
	security := maps.Clone(b.Network.Security)
	for _, name := range slices.Sorted(maps.Keys(security)) {
		s, settings := security[name], forListener(b.values, name)
		if s.TLS == nil {
			continue
		}
		next, err := settings.tls(s.Protocol)
		if err != nil {
			invalid = append(invalid, fmt.Errorf("listener %s: %w", name, err))
			next = &TLS{new(*s.TLS.Certificates), s.TLS.Users}
		}
		b.markStandIns(name, next.Certificates)
		if err != nil && len(withGroups(b.own, []string{settings.prefixes[0] + "ssl.truststore.location"})) > 0 {
			next.Certificates.Trust.Lost = err.Error()
		}
		s.TLS = next
		security[name] = s
	}
	return security, invalid
}

// CertificateChange reports whether key is a per-listener certificate setting. Only the broker that
// it applies to can validate the value.
func CertificateChange(key string) bool {
	_, base, ok := splitListenerKey(key)
	return ok && slices.Contains(listenerOnlyKeys, base)
}

// With returns the settings that Update would make current.
func (l *Live) With(shared, own map[string]string) *Broker {
	next, _ := l.overlaySealed(shared, own)
	return next
}

// Preview returns the security settings that the listeners would have with the per-broker settings own. It refuses
// to set a key that a lost secret would leave without effect.
func (l *Live) Preview(own map[string]string, set []string) (map[string]Security, error) {
	_, lost := l.unseal(own)
	for _, key := range withGroups(own, set) {
		if slices.Contains(lost, key) {
			return nil, fmt.Errorf("the broker cannot read %s: set it again in the same request", key)
		}
	}
	next, _ := l.overlaySealed(l.Current().shared, own)
	security, invalid := next.listenerSecurity()
	return security, errors.Join(invalid...)
}

// checkWorkersChange validates a dynamic change of num.io.threads, with Kafka's limits.
func checkWorkersChange(now, next *Broker) error {
	want, have := next.Network.Workers, now.Network.Workers
	const message = "Dynamic thread count update validation failed for %s=%d, value should %s the current value %d"
	switch {
	case want < have/2:
		return protocol.Errorf(protocol.InvalidRequest, message, workerThreads, want, "be at least half", have)
	case want > have*2:
		return protocol.Errorf(protocol.InvalidRequest, message, workerThreads, want, "not be greater than double", have)
	case want > maxWorkers:
		return protocol.Errorf(protocol.InvalidRequest, "%s=%d is more than %d threads", workerThreads, want, maxWorkers)
	}
	return nil
}

// overridableDefaults are the broker keys that supply the defaults of topic and group keys.
var overridableDefaults = func() map[string]bool {
	keys := make(map[string]bool)
	for _, t := range []*table{topicTable, groupTable} {
		for _, d := range t.sorted {
			for _, s := range d.Synonyms {
				keys[s.Name] = true
			}
		}
	}
	return keys
}()

// listenerPrefix is the prefix of per-listener keys.
const listenerPrefix = "listener.name."

// listenerOnlyKeys can be changed at run time only with a listener prefix (Kafka's
// SslConfigs.RECONFIGURABLE_CONFIGS).
var listenerOnlyKeys = []string{
	"ssl.key.password", "ssl.keystore.certificate.chain", "ssl.keystore.key", "ssl.keystore.location",
	"ssl.keystore.password", "ssl.keystore.type", "ssl.truststore.certificates", "ssl.truststore.location",
	"ssl.truststore.password", "ssl.truststore.type",
}

// dynamicTable holds the dynamic-only broker keys, which are not read from a properties file.
var dynamicTable = newTable([]*Def{
	bound(obeyed(Long, "leader.replication.throttled.rate", "9223372036854775807", atLeast(0), ClusterWide,
		"Bytes per second at which leaders send the replicas of leader.replication.throttled.replicas."),
		func(b *Broker, rate int64) { b.Replication.LeaderThrottle = rate }),
	bound(obeyed(Long, "follower.replication.throttled.rate", "9223372036854775807", atLeast(0), ClusterWide,
		"Bytes per second at which followers fetch the replicas of follower.replication.throttled.replicas."),
		func(b *Broker, rate int64) { b.Replication.FollowerThrottle = rate }),
	bound(obeyed(Long, dirMoveRate, fmt.Sprint(defaultDirMoveRate), atLeast(0), ClusterWide,
		"Bytes per second at which a broker moves replicas between its log directories. Kafka's default is no limit."),
		func(b *Broker, rate int64) { b.Storage.MoveRate = rate }),
}, policyKeys)

// DynamicDefs returns the dynamic-only broker keys, sorted by name. The slice is shared: do not change it.
func DynamicDefs() []*Def { return dynamicTable.sorted }

// dynamicDef returns the definition of a key named in a dynamic update. The key may be read-only.
func dynamicDef(key string) (*Def, bool) {
	if d, ok := brokerTable.byName[key]; ok {
		return d, true
	}
	if _, base, ok := splitListenerKey(key); ok && changeablePerListener(base) {
		return listenerKey(key)
	}
	d, ok := dynamicTable.byName[key]
	return d, ok
}

// BrokerListDefault returns the default items of a broker key of type List. For any other key it
// returns a *protocol.Error with Kafka's message for the operation ("append" or "subtract").
func BrokerListDefault(key, operation string) (string, error) {
	d, ok := dynamicDef(key)
	switch {
	case !ok:
		return "", protocol.Errorf(protocol.InvalidConfig, "Unknown config name: %s", key)
	case d.Type != List:
		return "", protocol.Errorf(protocol.InvalidConfig, "Config value %s is not allowed for config key: %s", operation, key)
	case d.Default == nil:
		return "", nil
	}
	return *d.Default, nil
}

// TopicListDefault returns the default items of a topic key of type List. ok is false for any other key.
func TopicListDefault(key string) (items string, ok bool) {
	d, ok := topicTable.byName[key]
	if !ok || d.Type != List {
		return "", false
	}
	if d.Default == nil {
		return "", true
	}
	return *d.Default, true
}

// overlay returns a copy of b with the dynamic settings applied. own takes precedence over shared.
func (b *Broker) overlay(shared, own map[string]string) (_ *Broker, idle []error) {
	next := *b
	next.values = maps.Clone(b.values)
	next.start = b
	var more []error
	next.shared, idle = next.set(shared)
	next.own, more = next.set(own)
	for _, level := range []map[string]string{next.shared, next.own} {
		if err := brokerFlush.check(level); err != nil {
			more = append(more, fmt.Errorf("records are synced: %w", err))
		}
	}
	more = append(more, next.refresh()...)
	return &next, append(idle, more...)
}

// set applies settings to b.values. It returns the normalized text of the settings that it applied,
// and an error for each setting without effect.
func (b *Broker) set(settings map[string]string) (set map[string]string, idle []error) {
	set = make(map[string]string, len(settings))
	for _, given := range sortedKeys(settings) {
		key := given
		if strings.HasPrefix(key, listenerPrefix) {
			key = strings.ToLower(key) // listener names are case-insensitive
		}
		d, ok := dynamicDef(key)
		if !ok || !d.changeable() {
			idle = append(idle, fmt.Errorf("%s cannot be changed while the broker runs", key))
			continue
		}
		v, known := b.values[key]
		parsed, err := d.Parse(settings[given])
		v.unreadable = err != nil
		if err != nil {
			idle = append(idle, unreadable(key, err))
			if known {
				b.values[key] = v
			}
			continue
		}
		text := format(d.Type, parsed)
		if d.Support != Obeyed && (d.Default == nil || text != *d.Default) {
			idle = append(idle, fmt.Errorf("%s=%s has no effect: %s", key, text, d.Note))
		}
		set[key] = text
		v.def, v.text, v.parsed = d, &text, parsed
		b.values[key] = v
	}
	return set, idle
}

// checkDynamicRelations validates the dynamic keys beyond their individual ranges, with Kafka's messages.
func (b *Broker) checkDynamicRelations() error {
	for _, rule := range []struct {
		key     string
		valid   func(n int64) bool
		message string
	}{
		{"log.retention.ms", func(n int64) bool { return n != 0 }, "must be unlimited (-1) or, greater than or equal to 1"},
		{"log.roll.ms", func(n int64) bool { return n >= 1 }, "must be greater than or equal to 1"},
		{"log.roll.jitter.ms", func(n int64) bool { return n >= 0 }, "must be greater than or equal to 0"},
	} {
		if n, ok := b.values[rule.key].parsed.(int64); ok && !rule.valid(n) {
			return protocol.Errorf(protocol.InvalidRequest, "requirement failed: %s %s", rule.key, rule.message)
		}
	}
	if _, _, err := connectionLimits(b.values); err != nil {
		return protocol.Errorf(protocol.InvalidRequest, "requirement failed: %s", err)
	}
	if _, key, err := cleanerConfig(b.values); err != nil {
		return protocol.Errorf(protocol.InvalidRequest, "requirement failed: %s %s", key, err)
	}
	return nil
}
