//go:build e2e

package obeyed

import (
	"bytes"
	"fmt"
	"go/types"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/api/handlers"
	"kserver/protocol"
)

// scripts are the requests whose responses are compared with Apache Kafka's.
var scripts = []string{"interop/differential/testdata/*.txt", "interop/differential/testdata/*/*.txt"}

// TestRequestFields checks the fields of the advertised request versions; the package comment says how, and what that
// proves.
func TestRequestFields(t *testing.T) {
	p, found := source(t), findings{}
	scripted := fieldsInScripts(t)
	for _, api := range handlers.Advertised(handlers.Everybody) {
		if protocol.IsPrivate(api.Key) {
			continue // the handler rejects JSON fields that it does not know
		}
		request := kmsg.NameForKey(api.Key)
		for path, f := range wireFields(api) {
			name := request + path
			v := p.lookup(t, f)
			holders := []*types.Var{v}
			if own, ok := ownDecoders[name]; ok {
				holders = append(holders, p.lookup(t, own))
			}
			switch {
			case !slices.ContainsFunc(holders, func(v *types.Var) bool { return p.used(v) }):
				found["ignored "+name] = fmt.Sprintf("Clients can send %s (%v), and the server never uses it. Do with it what Kafka does, "+
					"refuse values that cannot be obeyed, or lower the API's Max in cluster/api/handlers/table.go.", name, f)
			case !p.setByTests[v] && !scripted[request+"."+f.name]:
				found["untested "+name] = fmt.Sprintf("No test sets %v. Add a test in which its value changes the answer, such as a row in "+
					"cluster/request_fields_test.go or a script in interop/differential/testdata.", f)
			}
		}
	}
	found.report(t, "request fields")
}

// ownDecoders maps the fields of Produce and Fetch, which are decoded without kmsg, to the fields
// that hold their values.
var ownDecoders = func() map[string]field {
	out := make(map[string]field)
	add := func(prefix string, of any, names ...string) {
		for _, name := range names {
			wire, own, renamed := strings.Cut(name, "=")
			if !renamed {
				own = wire
			}
			out[prefix+"."+wire] = field{reflect.TypeOf(of), own}
		}
	}
	add("Produce", protocol.ProduceRequest{}, "TransactionID", "Acks", "TimeoutMillis=TimeoutMs")
	add("Produce.Topics", protocol.ProduceTopic{}, "Topic=Name", "TopicID=ID")
	add("Produce.Topics.Partitions", protocol.ProducePartition{}, "Partition=Index", "Records")
	add("Fetch", protocol.FetchRequest{}, "ReplicaID", "ReplicaState.ID=ReplicaID", "ReplicaState.Epoch=ReplicaEpoch",
		"MaxWaitMillis=MaxWaitMs", "MinBytes", "MaxBytes", "IsolationLevel=Isolation", "SessionID", "SessionEpoch", "Rack")
	add("Fetch.Topics", protocol.FetchTopic{}, "Topic=Name", "TopicID=ID")
	add("Fetch.Topics.Partitions", protocol.FetchRequestPartition{}, "Partition=Index", "CurrentLeaderEpoch", "FetchOffset=Offset",
		"LastFetchedEpoch", "LogStartOffset", "PartitionMaxBytes=MaxBytes")
	add("Fetch.ForgottenTopics", protocol.ForgottenTopic{}, "Topic=Name", "TopicID=ID", "Partitions")
	return out
}()

// wireFields returns, by path, the fields of a request that change its encoding in one of the versions. Structs and arrays
// of structs are represented by their fields.
func wireFields(api protocol.VersionRange) map[string]field {
	req := kmsg.RequestForKey(api.Key)
	encode := func() (all []byte) {
		for version := api.Min; version <= api.Max; version++ {
			req.SetVersion(version)
			all = req.AppendTo(all)
		}
		return all
	}
	out := make(map[string]field)
	var visit func(path string, s reflect.Value)
	visit = func(path string, s reflect.Value) {
		for f, v := range s.Fields() {
			if f.Name == "UnknownTags" || path == "" && f.Name == "Version" {
				continue
			}
			before, was := encode(), reflect.ValueOf(v.Interface())
			if inner := change(v); inner.Kind() == reflect.Struct {
				visit(path+"."+f.Name, inner)
			} else if !bytes.Equal(before, encode()) {
				out[path+"."+f.Name] = field{s.Type(), f.Name}
			}
			v.Set(was)
		}
	}
	visit("", reflect.ValueOf(req).Elem())
	return out
}

// change gives v a different value, and returns its innermost part.
func change(v reflect.Value) reflect.Value {
	switch kind := v.Kind(); {
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		return change(v.Elem())
	case kind == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fallthrough
	case kind == reflect.Array:
		return change(v.Index(0))
	case kind == reflect.Bool:
		v.SetBool(!v.Bool())
	case kind == reflect.String:
		v.SetString(v.String() + "x")
	case v.CanInt():
		v.SetInt(v.Int() ^ 2)
	case v.CanUint():
		v.SetUint(v.Uint() ^ 2)
	case v.CanFloat():
		v.SetFloat(v.Float() + 1)
	}
	return v
}

// fieldsInScripts returns API.Field for the fields that the differential scripts set, at any depth of the request.
func fieldsInScripts(t *testing.T) map[string]bool {
	var (
		define  = regexp.MustCompile(`(?m)^define (\w+) = (.*)`)
		request = regexp.MustCompile(`(?m)^> (?:@\w+ )?(?:send )?([A-Z]\w+)(.*(?:\n>  .*)*)`)
		word    = regexp.MustCompile(`(\w+)(:?)`)
	)
	out := make(map[string]bool)
	for _, text := range readFiles(t, scripts...) {
		defined := make(map[string]string)
		for _, m := range define.FindAllStringSubmatch(text, -1) {
			defined[m[1]] = m[2]
		}
		for _, m := range request.FindAllStringSubmatch(text, -1) {
			expanded := word.ReplaceAllStringFunc(m[2], func(w string) string { return w + " " + defined[w] })
			for _, w := range word.FindAllStringSubmatch(expanded, -1) {
				if w[2] == ":" {
					out[m[1]+"."+w[1]] = true
				}
			}
		}
	}
	for name := range out { // a script's Topic fills in the id too
		if strings.HasSuffix(name, ".Topic") {
			out[name+"ID"] = true
		}
	}
	return out
}
