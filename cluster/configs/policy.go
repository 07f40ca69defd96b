package configs

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"kserver/protocol/operations"
)

// The keys of the topic policy, which package policy enforces. They exist only as cluster-wide dynamic settings, so that all
// nodes agree on them.
const (
	PolicyProtected      = operations.ProtectedKey
	PolicyMinFactor      = operations.MinFactorKey
	PolicyMaxPartitions  = "topic.policy.max.partitions"
	PolicyMaxReplicas    = "topic.policy.max.replicas.per.broker"
	PolicyAllowedConfigs = "topic.policy.allowed.configs"
)

var policyKeys = []*Def{
	policyKey(List, PolicyProtected, "", topicPatterns{},
		"Topics that nobody can delete, trim, give less retention or take out of the backup, separated by commas. * matches any characters."),
	policyKey(Short, PolicyMinFactor, "1", atLeast(1), "Lowest replication factor that a topic can be given."),
	policyKey(Int, PolicyMaxPartitions, "2147483647", atLeast(1), "Highest number of partitions that a topic can be given."),
	policyKey(Int, PolicyMaxReplicas, "2147483647", atLeast(1), "Highest number of replicas that clients can give a broker."),
	policyKey(List, PolicyAllowedConfigs, "", allowances{},
		"Values that topic settings can be given, as KEY:VALUE or KEY:MIN..MAX, separated by commas. Repeat a key to allow more."),
}

func policyKey(t Type, name, def string, valid Validator, doc string) *Def {
	return live(clusterWide(own(t, name, def, valid, doc)))
}

// IsPolicyKey reports whether a broker key belongs to the topic policy.
func IsPolicyKey(key string) bool { return strings.HasPrefix(key, "topic.policy.") }

// PolicyValue returns the parsed value that a key of the policy has in the cluster-wide settings, or its default.
func PolicyValue[T int64 | []string](shared map[string]string, key string) T {
	d := dynamicTable.byName[key]
	v, problem := parse(d.Type, cmp.Or(shared[key], *d.Default))
	if problem != "" { // only Kafka's controller can have stored it
		v = kafkaDefault(d)
	}
	return v.(T)
}

// Allowed holds the values that the policy allows, by topic key.
type Allowed map[string][]allowance

// allowance is one value, or a range of numbers with both its bounds.
type allowance struct {
	text     string
	min, max float64
}

// ParseAllowed parses the items of PolicyAllowedConfigs. It returns the valid ones, and the first error.
func ParseAllowed(items []string) (_ Allowed, first error) {
	allowed := Allowed{}
	for _, item := range items {
		key, text, _ := strings.Cut(item, ":")
		if a, err := parseAllowance(trim(key), trim(text)); err == nil {
			allowed[trim(key)] = append(allowed[trim(key)], a)
		} else if first == nil {
			first = fmt.Errorf("%s: %w", item, err)
		}
	}
	return allowed, first
}

func parseAllowance(key, text string) (allowance, error) {
	a := allowance{text, math.Inf(-1), math.Inf(1)}
	d, known := TopicDef(key)
	switch {
	case text == "":
		return a, errors.New("expected KEY:VALUE or KEY:MIN..MAX")
	case !known || d.Internal:
		return a, errors.New("there is no such topic setting")
	case !d.numeric():
		_, err := d.Parse(text)
		a.text = d.shown(text)
		return a, err
	}
	from, to, isRange := strings.Cut(text, "..")
	if !isRange {
		to = from
	}
	if from != "" {
		a.min = d.magnitude(from)
	}
	if to != "" {
		a.max = d.magnitude(to)
	}
	switch {
	case math.IsNaN(a.min) || math.IsNaN(a.max):
		return a, fmt.Errorf("expected numbers of type %s", d.Type)
	case a.min > a.max || isRange && math.IsInf(a.min, 1):
		return a, errors.New("the minimum must not be above the maximum, or unlimited")
	}
	return a, nil
}

func (d *Def) numeric() bool { return d.Type == Int || d.Type == Long || d.Type == Double }

// magnitude returns a value as a number to compare, or NaN. Unlimited retention is above all numbers.
func (d *Def) magnitude(text string) float64 {
	v, _ := d.read(text)
	switch n := v.(type) {
	case float64:
		return n
	case int64:
		if n < 0 && strings.Contains(d.Name, "retention.") {
			return math.Inf(1)
		}
		return float64(n)
	}
	return math.NaN()
}

// Has reports whether the value of a restricted key is allowed. For a list, each item must be.
func (a Allowed) Has(key, value string) bool {
	d := topicTable.byName[key]
	if d.numeric() {
		n := d.magnitude(value)
		return slices.ContainsFunc(a[key], func(r allowance) bool { return r.min <= n && n <= r.max })
	}
	for item := range strings.SplitSeq(value, ",") {
		if !slices.ContainsFunc(a[key], func(r allowance) bool { return r.text == item }) {
			return false
		}
	}
	return true
}

// Describe lists what a key may be.
func (a Allowed) Describe(key string) string {
	var texts []string
	for _, r := range a[key] {
		switch from, to, isRange := strings.Cut(r.text, ".."); {
		case !isRange:
			texts = append(texts, r.text)
		case to == "":
			texts = append(texts, "at least "+from)
		case from == "":
			texts = append(texts, "at most "+to)
		default:
			texts = append(texts, from+" to "+to)
		}
	}
	return strings.Join(texts, " or ")
}

// allowances accepts what ParseAllowed does.
type allowances struct{}

func (allowances) String() string { return "KEY:VALUE or KEY:MIN..MAX" }

func (allowances) check(key string, v any) string {
	if _, err := ParseAllowed(v.([]string)); err != nil {
		return fmt.Sprintf("Invalid item for configuration %s: %v", key, err)
	}
	return ""
}
