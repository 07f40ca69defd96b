package configs

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// value is the effective value of a key. setting is its origin, with layer FromDefault if the key
// is not set. text is nil for null. parsed is nil for null and for keys outside the table.
type value struct {
	def     *Def
	setting Setting
	text    *string
	parsed  any
	// unreadable is true if a dynamic value does not parse. The other fields then hold the fallback value.
	unreadable bool
}

// parser gathers the values and problems of one ParseBroker.
type parser struct {
	values   map[string]value
	problems Problems
	notices  []string
	// withoutSecrets is true for the described settings of another node. Its secrets and files are not available.
	withoutSecrets bool
}

// ParseBroker builds the effective configuration of a node from settings of any layers. Their order
// matters only within a layer, where the last value of a key wins. The error, if any, is of type
// Problems and lists every mistake.
func ParseBroker(settings ...Setting) (*Broker, error) {
	p := parser{values: make(map[string]value)}
	b := p.parse(settings)
	if len(p.problems) > 0 {
		return nil, p.problems
	}
	b.Notices = p.notices
	return b, nil
}

// parse collects the problems and notices of the settings. The result must not be used if there are problems.
func (p *parser) parse(settings []Setting) *Broker {
	p.take(settings)
	p.joinNodeID()
	p.fillDefaults()
	p.checkListenerCopies()
	b := p.build()
	slices.SortStableFunc(p.problems, func(a, b Problem) int { return comparePlace(a.Setting, b.Setting) })
	p.problems = slices.Compact(p.problems) // several listeners may cause the same problem
	return b
}

// foldListener puts a per-listener key in lower case, because listener names are case-insensitive.
func foldListener(key string) string {
	if lower := strings.ToLower(key); strings.HasPrefix(lower, listenerPrefix) {
		return lower
	}
	return key
}

// take keeps the setting of the highest layer for each key, and validates it on its own.
func (p *parser) take(settings []Setting) {
	given := make(map[string]Setting)
	for _, s := range settings {
		s.Key = foldListener(s.Key)
		before, twice := given[s.Key]
		switch {
		case twice && before.Layer > s.Layer:
			continue
		case twice && before.Layer == s.Layer && before.Where != s.Where:
			p.notices = append(p.notices, fmt.Sprintf("%s: %s overrides the value given at %s", s.Where, s.Key, before.Where))
		}
		given[s.Key] = s
	}
	ordered := make([]Setting, 0, len(given))
	for _, s := range given {
		ordered = append(ordered, s)
	}
	slices.SortFunc(ordered, func(a, b Setting) int {
		return cmp.Or(comparePlace(a, b), strings.Compare(a.Key, b.Key))
	})
	for _, s := range p.takeVendorKeys(ordered) {
		p.takeOne(s)
	}
}

// comparePlace orders settings by layer, then by origin. Settings from one file are ordered by line
// number.
func comparePlace(a, b Setting) int {
	fileA, lineA := place(a.Where)
	fileB, lineB := place(b.Where)
	return cmp.Or(cmp.Compare(a.Layer, b.Layer), strings.Compare(fileA, fileB), cmp.Compare(lineA, lineB))
}

// place splits file:line. For any other text, line is 0.
func place(where string) (file string, line int) {
	if i := strings.LastIndex(where, ":"); i >= 0 {
		if n, err := strconv.Atoi(where[i+1:]); err == nil {
			return where[:i], n
		}
	}
	return where, 0
}

// unknownKey returns the Problem for a key that is in no table.
func unknownKey(s Setting) Problem {
	hint := "correct or delete it; kserver keys lists all of them"
	if i := strings.IndexFunc(s.Key, invisible); i >= 0 {
		hint = fmt.Sprintf("it has the invisible character %U; remove it", []rune(s.Key[i:])[0])
	} else if IsPolicyKey(s.Key) {
		hint = "the cluster stores the topic policy: delete the key here, and use kserver config set broker default"
	} else if near := brokerTable.nearest(s.Key); near != "" {
		hint = "did you mean " + near + "? Otherwise delete it"
	} else if d, topic := topicTable.byName[s.Key]; topic {
		hint = "this is a topic-level key; the broker-level key is " + d.brokerKey()
	} else if strings.HasPrefix(s.Key, "//") || strings.HasPrefix(s.Key, ";") {
		hint = "a comment begins with #"
	}
	return Problem{Setting: s, Message: "unknown configuration key", Hint: hint, unknown: true}
}

func (p *parser) takeOne(s Setting) {
	d, ok := findDef(s.Key)
	if !ok {
		p.problems = append(p.problems, unknownKey(s))
		return
	}
	s.Value = p.fromKafka3(d, s)
	parsed, err := d.Parse(s.Value)
	if err == nil {
		err = checkTopicDefault(s.Key, s.Value, parsed)
	}
	var invalid *ValueError
	if errors.As(err, &invalid) {
		message := strings.TrimPrefix(invalid.Message, invalidValue(s.Key, s.Value, ""))
		hint := cmp.Or(invalid.Hint, d.hint())
		if d.Sensitive() || s.Written != "" {
			message, hint = "is not a valid value for this key", cmp.Or(d.foreignSyntax(s.Value), d.hint())
		}
		p.problems = append(p.problems, Problem{Setting: s, Message: message, Hint: hint, sensitive: d.Sensitive()})
		return
	}
	if !p.checkLiteral(d, s) {
		return
	}
	text := format(d.Type, parsed)
	if d.refuses(text) && !strings.HasPrefix(s.Key, listenerPrefix) { // see checkListenerCopies
		p.problem(s, "is not supported", d.Note)
		return
	}
	if d.ignores(text) {
		p.notices = append(p.notices, d.noEffect(s))
	}
	p.values[s.Key] = value{def: d, setting: s, text: &text, parsed: parsed}
}

// fromKafka3 translates a value with which Kafka 3 starts, but Kafka 4 does not.
func (p *parser) fromKafka3(d *Def, s Setting) string {
	switch {
	case d.Type == List || d.Name == "listener.security.protocol.map" || d.Name == maxPerIPOverrides:
		return cmp.Or(strings.TrimRight(trim(s.Value), ", "), s.Value) // a comma alone is not the empty list
	case d.Name == "authorizer.class.name" && slices.Contains(zooKeeperAuthorizers, trim(s.Value)):
		p.notices = append(p.notices, fmt.Sprintf("%s: %s is read as %s: the ACLs in the cluster metadata apply, and none from ZooKeeper",
			s.Where, s.shown(false), standardAuthorizer))
		return standardAuthorizer
	}
	return s.Value
}

// noEffect returns the notice for a setting of an Inert key.
func (d *Def) noEffect(s Setting) string {
	return fmt.Sprintf("%s: %s has no effect: %s", s.Where, s.shown(d.Sensitive()), d.Note)
}

// checkListenerCopies rejects a per-listener override of a key that must be equal for all
// listeners, unless it repeats the common value.
func (p *parser) checkListenerCopies() {
	for _, key := range sortedKeys(p.values) {
		v := p.values[key]
		if _, base, own := splitListenerKey(key); own && v.def.Support == Refused && !reflect.DeepEqual(v.parsed, p.values[base].parsed) {
			p.problem(v.setting, "is not supported", v.def.Note)
		}
	}
}

// hint says which values the key takes.
func (d *Def) hint() string {
	bounds := ""
	if d.Valid != nil && d.Valid.String() != "" {
		bounds = " in " + d.Valid.String()
	}
	unset := "delete the key"
	if d.Default != nil && *d.Default != "" {
		unset += " for the default " + *d.Default
	}
	return fmt.Sprintf("give a value of type %s%s, or %s", d.Type, bounds, unset)
}

// brokerKey returns the broker key that supplies the default of a topic key, or "fixed" if there is none.
func (d *Def) brokerKey() string {
	if len(d.Synonyms) == 0 {
		return "fixed"
	}
	return d.Synonyms[0].Name
}

// joinNodeID copies node.id to broker.id, or the reverse, if only one is set. A broker.id of -1
// counts as unset.
func (p *parser) joinNodeID() {
	node, hasNode := p.values["node.id"]
	broker, hasBroker := p.values["broker.id"]
	if hasBroker && broker.parsed.(int64) == -1 {
		delete(p.values, "broker.id")
		hasBroker = false
	}
	switch {
	case hasNode && !hasBroker:
		node.def = brokerTable.byName["broker.id"]
		p.values["broker.id"] = node
	case hasBroker && !hasNode && broker.parsed.(int64) >= 0:
		broker.def = brokerTable.byName["node.id"]
		p.values["node.id"] = broker
	}
}

// fillDefaults sets every unset key of the table to its default.
func (p *parser) fillDefaults() {
	for _, d := range brokerTable.sorted {
		if _, set := p.values[d.Name]; set {
			continue
		}
		v := value{def: d, setting: Setting{Key: d.Name, Where: "default"}, text: d.Default}
		if d.Default != nil {
			parsed, problem := parse(d.Type, *d.Default)
			if problem != "" {
				panic("configs: invalid default for " + d.Name + ": " + problem)
			}
			v.parsed, v.setting.Value = parsed, *d.Default
		}
		p.values[d.Name] = v
	}
}

func (p *parser) problem(s Setting, message, hint string) {
	d, ok := findDef(s.Key)
	p.problems = append(p.problems, Problem{Setting: s, Message: message, Hint: hint, sensitive: ok && d.Sensitive()})
}

// fail reports a mistake in the effective value of a key.
func (p *parser) fail(key, message, hint string) {
	p.problem(p.values[key].setting, message, hint)
}

// isSet reports whether the key was set explicitly.
func (p *parser) isSet(key string) bool { return p.values[key].setting.Layer != FromDefault }

func (p *parser) long(key string) int64 {
	n, ok := p.values[key].parsed.(int64)
	if !ok {
		panic("configs: " + key + " is null or not a number")
	}
	return n
}

func (p *parser) integer(key string) int { return int(p.long(key)) }

func (p *parser) boolean(key string) bool { return p.values[key].parsed.(bool) }

// list returns nil for null.
func (p *parser) list(key string) []string {
	items, _ := p.values[key].parsed.([]string)
	return items
}

// text returns "" for null.
func (p *parser) text(key string) string {
	text, _ := p.values[key].parsed.(string)
	return text
}

// hostname returns the machine's host name, to be advertised to clients.
func hostname() (string, error) { return os.Hostname() }
