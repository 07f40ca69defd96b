//go:build e2e

package obeyed

import (
	"fmt"
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kserver/cluster/configs"
)

// controllerPackages run only on controllers.
var controllerPackages = []string{
	"kserver/cluster/control/quorum", "kserver/cluster/control/controller", "kserver/cluster/control/evidence",
	"kserver/cluster/control/elect", "kserver/cluster/control/balancer",
}

// TestKeys checks the keys that are called obeyed; the package comment says how, and what that proves.
func TestKeys(t *testing.T) {
	p, found := source(t), findings{}
	named := keysInTests(t, p)
	for scope, defs := range map[scope][]*configs.Def{
		ofBroker: configs.BrokerDefs(), ofAuthorizer: configs.AuthorizerDefs(), atRunTime: configs.DynamicDefs(),
		ofTopic: configs.TopicDefs(), ofGroup: configs.GroupDefs(), ofClientMetrics: configs.ClientMetricsDefs(),
	} {
		for _, d := range defs {
			if d.Support != configs.Obeyed {
				continue
			}
			name := string(scope) + "/" + d.Name
			changed, stale := tryKey(scope, d)
			if len(changed) == 0 {
				found["no-effect "+name] = name + " is called obeyed, but no value that was tried changes the typed configuration. " +
					"Read it into a field in cluster/configs, or define it with inert() or refused(). " +
					"If it needs a special value or other keys, add them to samples or surroundings in internal/checks/obeyed."
				continue
			}
			if len(stale) > 0 {
				found["not-dynamic "+name] = fmt.Sprintf("A change of %s is accepted at run time, but does not reach %v. "+
					"Update the field in refresh() in cluster/configs/dynamic.go, or make changeable() refuse the key.", name, stale)
			}
			onBrokers, tested := false, named[d.Name]
			for _, f := range changed {
				v := p.lookup(t, f)
				if !p.used(v) {
					found["unused "+f.String()] = fmt.Sprintf("%s is parsed into %v, which the server never uses. "+
						"Make the server act on the field, or define the key with inert() or refused().", name, f)
				}
				onBrokers = onBrokers || p.used(v, controllerPackages...)
				holders := reach(v, []string{"kserver/internal/clock"}, p.copies) // a test of Backoff tests no key
				tested = tested || slices.ContainsFunc(holders, func(v *types.Var) bool { return v.Exported() && p.setByTests[v] })
			}
			switch {
			case !onBrokers && !d.ControllerOnly:
				found["role "+name] = name + " is used only by the quorum or the controller, so a node with process.roles=broker ignores it. " +
					"Make brokers obey it if Kafka's do; else wrap its definition in controllerOnly(), so that kserver keys says so."
			case onBrokers && d.ControllerOnly:
				found["role "+name] = name + " is used outside the quorum and the controller. Remove controllerOnly() from its definition."
			}
			if !tested {
				found["untested "+name] = fmt.Sprintf("No test outside cluster/configs sets %s, or a field that %v is copied to. "+
					"Add a test in which the value changes what a client sees, such as a row in cluster/settings_test.go.", name, changed)
			}
		}
	}
	found.report(t, "keys")
}

// keysInTests returns the key-like words in the strings of tests and in the interop tests, and the
// topic keys that the differential scripts set.
func keysInTests(t *testing.T, p *program) map[string]bool {
	texts := slices.Clone(p.literals)
	for _, text := range readFiles(t, "interop/*_test.go") {
		texts = append(texts, regexp.MustCompile(`"[^"\n]*"`).FindAllString(text, -1)...)
	}
	for _, text := range readFiles(t, scripts...) {
		texts = append(texts, regexp.MustCompile(`(?m)^> topic .*`).FindAllString(text, -1)...)
	}
	// A key stands alone, before its value, or after "--" or a listener's prefix. Within a sentence it is only mentioned.
	setting := regexp.MustCompile(`(?:^"?(?:--)?|[ \n])(?:listener\.name\.\w+\.(?:oauthbearer\.|gssapi\.)?)?([a-z][a-z0-9.]*)(=|"?$)`)
	named := make(map[string]bool)
	for _, text := range texts {
		for _, m := range setting.FindAllStringSubmatch(text, -1) {
			if m[2] == "=" || m[0] == text {
				named[m[1]] = true
			}
		}
	}
	return named
}

// readFiles returns the texts of the files that match patterns within the module.
func readFiles(t *testing.T, patterns ...string) (texts []string) {
	for _, pattern := range patterns {
		paths, err := filepath.Glob(filepath.Join(root, pattern))
		if err != nil || len(paths) == 0 {
			t.Fatalf("no files match %s: %v", pattern, err)
		}
		for _, path := range paths {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			texts = append(texts, string(text))
		}
	}
	return texts
}

// scope is where a key is set.
type scope string

const (
	ofBroker        scope = "broker"
	ofAuthorizer    scope = "authorizer"
	atRunTime       scope = "dynamic"
	ofTopic         scope = "topic"
	ofGroup         scope = "group"
	ofClientMetrics scope = "client-metrics"
)

// settings are values by scope and key.
type settings map[scope]map[string]string

func (s settings) with(in scope, key, value string) settings {
	out := settings{}
	maps.Copy(out, s)
	out[in] = map[string]string{}
	maps.Copy(out[in], s[in])
	out[in][key] = value
	return out
}

// tryKey returns the fields of the typed configuration that change when a key gets other values, in
// the first surroundings in which any field changes. stale lists the fields that do not change when
// the key is accepted at run time.
func tryKey(in scope, d *configs.Def) (changed, stale []field) {
	for _, around := range surroundings {
		before := around.typed()
		for _, value := range otherValues(d) {
			after := around.with(in, d.Name, value).typed()
			if after == nil {
				continue
			}
			changed = append(changed, before.differences(after)...)
			if in != ofBroker || d.Update == configs.ReadOnly {
				continue
			}
			if live := around.with(atRunTime, d.Name, value).typed(); live != nil {
				stale = append(stale, live.differences(after)...)
			}
		}
		if len(changed) > 0 {
			break
		}
	}
	return distinct(changed), distinct(stale)
}

func distinct(fields []field) []field {
	slices.SortFunc(fields, func(a, b field) int { return strings.Compare(a.String(), b.String()) })
	return slices.Compact(fields)
}

// otherValues are the values that a key is tried with. Those that it does not accept are skipped.
func otherValues(d *configs.Def) []string {
	if values, ok := samples[d.Name]; ok {
		return values
	}
	switch d.Type {
	case configs.Boolean:
		return []string{"true", "false"}
	case configs.Double:
		return []string{"0.25"}
	case configs.Short, configs.Int, configs.Long:
		n := int64(1 << 20)
		if d.Default != nil {
			n, _ = strconv.ParseInt(*d.Default, 10, 64)
		}
		return []string{"2", fmt.Sprint(n - 1), fmt.Sprint(n + 1)}
	}
	if d.Valid != nil {
		if _, choices, ok := strings.Cut(d.Valid.String(), "["); ok {
			return strings.Split(strings.TrimSuffix(choices, "]"), ", ")
		}
	}
	return []string{"other"}
}

// leaves are the values of a typed configuration by their path, with the innermost field that holds each.
type leaves map[string]leaf

type leaf struct {
	field field
	value string
}

// typed returns the typed configurations that cluster/configs builds from the settings, or nil if
// it rejects them.
func (s settings) typed() leaves {
	var flags []configs.Setting
	for _, in := range []scope{ofBroker, ofAuthorizer} {
		for key, value := range s[in] {
			flags = append(flags, configs.FlagSetting(key, value))
		}
	}
	start, err := configs.ParseBroker(flags...)
	if err != nil {
		return nil
	}
	live := configs.NewLive(start)
	if len(s[atRunTime]) > 0 {
		if live.CheckDynamic(true, nil, nil, s[atRunTime]) != nil {
			return nil
		}
		live.Update(nil, s[atRunTime])
	}
	b, group := live.Current(), s[ofGroup]
	topic, topicErr := configs.ResolveTopic(b, s[ofTopic])
	subscription, subscriptionErr := configs.ParseClientMetrics("name", s[ofClientMetrics])
	if topicErr != nil || subscriptionErr != nil {
		return nil
	}
	out := leaves{}
	out.add("", field{}, reflect.ValueOf([]any{
		b, topic, subscription, b.ShareGroup(group), b.StreamsSettings(group),
		b.GroupTimes("consumer", group), b.GroupTimes("share", group), b.GroupTimes("streams", group),
	}))
	return out
}

func (l leaves) add(path string, in field, v reflect.Value) {
	switch kind := v.Kind(); {
	case kind == reflect.Func, v.IsZero():
	case kind == reflect.Pointer, kind == reflect.Interface:
		l.add(path, in, v.Elem())
	case kind == reflect.Slice:
		for i := range v.Len() {
			l.add(path+"/"+strconv.Itoa(i), in, v.Index(i))
		}
	case kind == reflect.Map:
		for key, element := range v.Seq2() {
			l.add(fmt.Sprint(path, "/", key), in, element)
		}
	case kind == reflect.Struct && ours(v.Type().PkgPath()):
		for f, value := range v.Fields() {
			// Broker keeps the values that it was made from, and notices that repeat them.
			if v.Type() != reflect.TypeFor[configs.Broker]() || f.IsExported() && f.Name != "Notices" {
				l.add(path+"/"+f.Name, field{v.Type(), f.Name}, value)
			}
		}
	case kind == reflect.Struct: // of a library: only its presence counts
		l[path] = leaf{in, "set"}
	default:
		l[path] = leaf{in, fmt.Sprint(v)}
	}
}

// differences returns the fields whose values differ.
func (l leaves) differences(other leaves) (fields []field) {
	for _, pair := range [][2]leaves{{l, other}, {other, l}} {
		for path, leaf := range pair[0] {
			if pair[1][path] != leaf {
				fields = append(fields, leaf.field)
			}
		}
	}
	return fields
}
