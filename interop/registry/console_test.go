package registry

import (
	"errors"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/sr"

	"kserver/interop/broker"
	"kserver/interop/tools"
)

// TestJavaReadsAvroFromTheConsole sends JSON through the console's forms, and reads it with Kafka's consumer and Apache Avro.
func TestJavaReadsAvroFromTheConsole(t *testing.T) {
	java, err := tools.LocateAvro()
	if errors.Is(err, tools.ErrUnavailable) && os.Getenv("INTEROP_REQUIRE_ALL") == "" {
		t.Skip(err)
	}
	must(0, err)
	nodes := startNodes(t, 1, broker.Spec{Console: true})
	ctx, node := testContext(t), nodes[0]
	must(kadm.NewClient(newClient(t, nodes)).CreateTopic(ctx, 1, 1, nil, "orders"))
	registry := must(sr.NewClient(sr.URLs(node.RegistryURL())))
	must(registry.CreateSchema(ctx, "orders-key", sr.Schema{Schema: `"long"`}))
	must(registry.CreateSchema(ctx, "orders-value", sr.Schema{Schema: `{"type": "record", "name": "Order", "fields": [
		{"name": "state", "type": {"type": "enum", "name": "State", "symbols": ["OPEN", "PAID"]}},
		{"name": "note", "type": ["null", "string"], "default": null},
		{"name": "at", "type": {"type": "long", "logicalType": "timestamp-millis"}},
		{"name": "prices", "type": {"type": "map", "values": {"type": "array", "items": "double"}}, "default": {}}]}`}))
	post := func(path string, form url.Values) {
		t.Helper()
		resp := must(http.PostForm(node.ConsoleURL()+path, form))
		defer resp.Body.Close()
		if page := string(must(io.ReadAll(resp.Body))); !strings.Contains(page, "Sent to partition 0.") {
			t.Fatalf("%s %v: %s", path, form, page)
		}
	}
	post("/messages/send", url.Values{"topic": {"orders"}, "key": {"9007199254740993"},
		"value": {`{"state": "PAID", "note": "Grüße", "at": "2023-11-14T22:13:20.123Z", "prices": {"a": [1.5, -2]}}`}})
	post("/messages/send", url.Values{"topic": {"orders"}, "value": {"{\r\n\"at\": 0, \"state\": \"OPEN\"\r\n}"}})
	post("/messages/send", url.Values{"topic": {"orders"}, "key": {"-1"}, "tombstone": {"1"}})
	post("/message?topic=orders&partition=0&offset=0", nil) // Send again

	const first = `9007199254740993 {"state": "PAID", "note": "Grüße", "at": 1700000000123, "prices": {"a": [1.5, -2.0]}}` + "\n"
	const want = first + `null {"state": "OPEN", "note": null, "at": 0, "prices": {}}` + "\n-1 null\n" + first
	if got, err := java.Run(ctx, "", "AvroConsumer", node.Addr(), node.RegistryURL(), "orders"); err != nil || got != want {
		t.Errorf("Java has read\n%s\nwant\n%s\nerror: %v", got, want, err)
	}
}
