//go:build e2e

package console

import (
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/internal/testkit"
	"kserver/schema/avro"
)

func TestMessages(t *testing.T) {
	b := open(t, "num.partitions", "1")
	at := time.UnixMilli(1700000000123)
	b.produce(
		&kgo.Record{Topic: "orders", Key: []byte("<b>k</b>"), Value: []byte(`{"id":12345678901234567890,"a":{"b":1}}`), Timestamp: at, Headers: []kgo.RecordHeader{{Key: "h<i>", Value: []byte("</pre><script>")}}},
		&kgo.Record{Topic: "orders", Key: []byte{0, 0, 0, 42}, Value: []byte("</pre><script>alert(1)</script>\n"), Timestamp: at.Add(time.Hour)},
		&kgo.Record{Topic: "orders", Value: []byte{1, 2, 3}, Timestamp: at.Add(2 * time.Hour)},
	)
	page := b.get(http.StatusOK, "/messages?topic=orders")
	shows(t, page, "3 messages; there are no older ones.", "2023-11-14 22:13:20.123", "&lt;b&gt;k&lt;/b&gt;", "12345678901234567890", ">42<", "&lt;script&gt;alert(1)", "01 02 03", "null")
	if strings.Contains(page, "<script>alert") || strings.Contains(page, "<b>k") {
		t.Error("text of a record became part of the page")
	}
	if newest, oldest := strings.Index(page, "01 02 03"), strings.Index(page, "12345678901234567890"); newest > oldest {
		t.Error("the newest message does not come first")
	}
	shows(t, b.get(http.StatusOK, "/messages?topic=orders&key=42"), "1 found in 3 messages", ">42<")
	shows(t, b.get(http.StatusOK, "/messages?topic=orders&order=old&from=2023-11-14+23:00"), "2 messages; there are no newer ones yet.")
	shows(t, b.get(http.StatusOK, "/messages?topic=orders&from=yesterday"), "yesterday&#34; is not a time", `value="yesterday"`)
	shows(t, b.get(http.StatusOK, "/messages?topic=orders&partition=7"), "has no partition 7, only 0 to 0")
	shows(t, b.get(http.StatusOK, "/messages?topic=orders&at=!"), "start the search again")
	b.get(http.StatusNotFound, "/messages?topic=nothing")

	last := b.get(http.StatusOK, "/messages?topic=orders&order=old")
	b.produce(&kgo.Record{Topic: "orders", Value: []byte("came later")})
	newer := b.get(http.StatusOK, follow(t, last, "Look for newer messages"))
	shows(t, newer, "1 message; there are no newer ones yet.", "came later")

	one := b.get(http.StatusOK, "/message?topic=orders&partition=0&offset=0")
	shows(t, one, "Message 0 of orders", "  &#34;id&#34;: 12345678901234567890", "h&lt;i&gt;", "&lt;/pre&gt;&lt;script&gt;", "8 bytes", "kserver produce orders --input json --file orders-0-0.json")
	if got := b.get(http.StatusOK, follow(t, one, "Download the value")); got != `{"id":12345678901234567890,"a":{"b":1}}` {
		t.Errorf("%q", got)
	}
	shows(t, b.get(http.StatusOK, follow(t, one, "Download the JSON")), `"key":"<b>k</b>"`, `"headers":[{"key":"h<i>"`)
	b.get(http.StatusNotFound, "/message?topic=orders&partition=0&offset=99")
	b.get(http.StatusBadRequest, "/message?topic=orders&partition=x&offset=99")
	b.get(http.StatusBadRequest, "/topic")
}

// A search decodes messages with the schemas in the cluster, and says so if it cannot.
func TestSearchDecodedMessages(t *testing.T) {
	b := open(t, "num.partitions", "1")
	const schema = `{"type":"record","name":"P","fields":[{"name":"currency","type":{"type":"enum","name":"C","symbols":["EUR","USD"]}}]}`
	parsed, err := avro.ParseLenient(schema)
	if err != nil {
		t.Fatal(err)
	}
	fingerprint := parsed.Fingerprint()
	b.produce(
		&kgo.Record{Topic: "_schemas", Key: []byte(`{"keytype":"SCHEMA"}`), Value: fmt.Appendf(nil, `{"id":1,"schema":%q}`, schema)},
		&kgo.Record{Topic: "payments", Value: []byte{0, 0, 0, 0, 1, 0}},
		&kgo.Record{Topic: "payments", Value: []byte{0, 0, 0, 0, 1, 2}},
		&kgo.Record{Topic: "payments", Value: slices.Concat([]byte{0xc3, 1}, fingerprint[:], []byte{2})},
		&kgo.Record{Topic: "payments", Value: []byte{0, 0, 0, 0, 9, 2}},
		&kgo.Record{Topic: "payments", Value: []byte(`{"status":"FAILED"}`),
			Headers: []kgo.RecordHeader{{Key: "try", Value: []byte{0, 0, 1, 44}}}},
	)
	search := func(field, text string) string {
		return b.get(http.StatusOK, "/messages?topic=payments&order=old&"+url.Values{field: {text}}.Encode())
	}
	shows(t, search("text", "USD"), "2 found in 5 messages", "searched as raw bytes. It may have been written with schema 9")
	shows(t, search("text", `"status": "FAILED"`), "1 found", "0 : 4")
	shows(t, search("text", "300"), "1 found", "0 : 4")
	shows(t, search("filter", "header.try>299"), "1 found", "0 : 4")
	page := search("filter", "currency=EUR")
	shows(t, page, "1 found", "0 : 0")
	shows(t, follow(t, page, "Look for newer messages"), "filter=currency%3DEUR")
	shows(t, search("filter", "currency"), "the filter cannot be read", `name="filter" value="currency"`)
}

// The broker serves no registry, so the schemas are those that another has stored.
func TestSendMessageWithSchemas(t *testing.T) {
	b := open(t, "num.partitions", "1")
	version := func(subject string, version, id int, schemaType, text string) *kgo.Record {
		return &kgo.Record{
			Topic: "_schemas", Key: fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":%d}`, subject, version),
			Value: fmt.Appendf(nil, `{"id":%d,"schemaType":%q,"schema":%q}`, id, schemaType, text),
		}
	}
	b.kserver("topic create orders bills")
	deleted := version("orders-value", 2, 3, "AVRO", `"int"`)
	b.produce(
		version("orders-key", 1, 1, "AVRO", `"string"`),
		version("orders-value", 1, 2, "AVRO",
			`{"type":"record","name":"O","fields":[{"name":"n","type":"int"},{"name":"note","type":"string","default":"<i>"}]}`),
		deleted, &kgo.Record{Topic: "_schemas", Key: deleted.Key},
		version("bills-<B>", 1, 4, "PROTOBUF", `syntax = "proto3"; message A {} message B { int32 n = 1; }`),
		version("events", 1, 5, "JSON", `{"required":["n"]}`),
	)
	shows(t, b.get(http.StatusOK, "/messages/send?topic=orders"), `name="value-subject" value="orders-value"`, "version 1 (id 2)")
	form := url.Values{"topic": {"orders"}, "key": {"k"}, "value": {"{\r\n\"n\": 1.0\r\n}"}, "preview": {"1"}}
	shows(t, b.post(http.StatusOK, "/messages/send", form), "&#34;note&#34;: &#34;&lt;i&gt;&#34;", "schema orders-key, version 1")
	form.Del("preview")
	sends := func(want string) string {
		t.Helper()
		sent := b.post(http.StatusOK, "/messages/send", form)
		if got := b.get(http.StatusOK, follow(t, sent, "Download the value")); got != want {
			t.Errorf("%v is stored as %q, want %q", form, got, want)
		}
		return sent
	}
	refused := func(field, value, want string) {
		t.Helper()
		wrong := maps.Clone(form)
		wrong.Set(field, value)
		shows(t, b.post(http.StatusUnprocessableEntity, "/messages/send", wrong), want)
	}
	refused("value", `{"n":"<b>"}`, "&#34;&lt;b&gt;&#34; is not a valid int")
	refused("value-subject", "nothing", "The subject nothing cannot encode the value")
	refused("headers", "__value_schema_id=x", "Remove the header")
	sent := sends("\x00\x00\x00\x00\x02\x02\x06<i>")
	shows(t, sent, "Its offset is 0.")
	if key := b.get(http.StatusOK, follow(t, sent, "Download the key")); key != "\x00\x00\x00\x00\x01\x02k" {
		t.Errorf("the key is %q", key)
	}

	shows(t, b.get(http.StatusOK, "/messages/send?topic=bills"), `value="bills-&lt;B&gt;"`, "<option>B</option>")
	form = url.Values{"topic": {"bills"}, "value": {`{"n": 1}`}, "value-message": {"B"}}
	sends("\x00\x00\x00\x00\x04\x02\x02\x08\x01")
	form = url.Values{"topic": {"orders"}, "value": {`{"n": 1}`}, "value-subject": {"events"}}
	sends("\x00\x00\x00\x00\x05" + `{"n":1}`)
	refused("value", "{}", "does not match the schema events")
	form.Set("value-subject", "")
	sends(`{"n": 1}`)
	form.Set("value", "")
	shows(t, b.post(http.StatusOK, "/messages/send", form), "<p>empty</p>")
	shows(t, b.post(http.StatusOK, "/messages/send", url.Values{"topic": {"orders"}, "tombstone": {"1"}}), "<p>null</p>")
}

func TestHeadersAreListedAndSentAgain(t *testing.T) {
	b := open(t, "num.partitions", "3")
	r := &kgo.Record{Topic: "failed", Key: []byte{}, Value: []byte{0, 0xff, '\r'}, Headers: []kgo.RecordHeader{
		{Key: "<i>", Value: []byte("<b>why")}, {Key: "n", Value: []byte{0, 0, 0, 0xff}}, {Key: "n"}, {Key: "", Value: []byte{}},
	}}
	b.produce(r)
	shows(t, b.get(http.StatusOK, "/messages?topic=failed"), "&lt;i&gt;", "&lt;b&gt;why", ">255<")
	content := func(page string) string {
		_, text, _ := strings.Cut(b.get(http.StatusOK, follow(t, page, "Download the JSON")), `"key"`)
		return text
	}
	address := messageAddress("/message", r.Topic, r.Partition, r.Offset)
	shows(t, b.post(http.StatusNotFound, address, url.Values{"to": {"typo"}}), "There is no topic typo.")
	if _, err := b.admin().CreateTopic(t.Context(), 1, 1, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	shows(t, b.post(http.StatusOK, address, url.Values{"to": {"orders"}}), "A copy was sent to orders.", "Message 0 of failed")
	for title, page := range map[string]string{
		fmt.Sprint("1 of failed, partition ", r.Partition): b.post(http.StatusOK, address, url.Values{"to": {"failed"}}),
		"0 of orders": b.get(http.StatusOK, messageAddress("/message", "orders", 0, 0)),
	} {
		shows(t, page, "Message "+title)
		if got, want := content(page), content(b.get(http.StatusOK, address)); got != want {
			t.Errorf("sent %s, want %s", got, want)
		}
	}
}

// A position is one in a topic, and means nothing in a later topic with the same name.
func TestLinksOfADeletedTopicStartOver(t *testing.T) {
	b := open(t, "num.partitions", "1")
	fill := func(value string, n int) {
		for i := range n {
			b.produce(&kgo.Record{Topic: "t", Value: fmt.Append(nil, value, "-", i, ".")})
		}
	}
	fill("deleted", 2)
	page := b.get(http.StatusOK, "/messages?topic=t&order=old")
	newer, older := follow(t, page, "Look for newer messages"), follow(t, page, "Older than these")
	b.kserver("topic delete t")
	b.kserver("topic create t")
	fill("new", 3)
	testkit.Slow.WaitFor(t, "the console's metadata has the new topic", func() bool {
		resp, err := b.client.Head(b.console.URLs()[0] + "/messages?topic=t")
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	})
	for _, link := range []string{newer, older} {
		shows(t, b.get(http.StatusOK, link), "3 messages", "new-0.", "new-2.", "deleted and created again")
	}
	next := follow(t, b.get(http.StatusOK, newer), "Look for newer messages")
	lacks(t, b.get(http.StatusOK, next), "new-0.", "deleted and created again")
}

// A list that follows a topic would otherwise repeat the whole partition once it is back.
func TestAnOfflinePartitionKeepsItsPosition(t *testing.T) {
	b, dir := openGrowing(t), t.TempDir()
	stop := b.add("2", dir)
	b.await("/health", "2 of 2")
	b.kserver("topic create t --partitions=2 --replicas=1")
	for _, key := range strings.Fields("a b c d e f g h") { // these reach both partitions
		b.produce(&kgo.Record{Topic: "t", Key: []byte(key)})
	}
	const more, offline = "Look for newer messages", "1 partition without a leader"
	before := b.await("/messages?topic=t&order=old", "8 messages", ">0 : 0<", ">1 : 0<")
	stop()
	b.await("/health", "1 partition is offline")
	during := b.await(follow(t, before, more), offline)
	b.add("2", dir)
	b.await("/health", "The cluster is healthy.")
	after := b.get(http.StatusOK, follow(t, during, more))
	shows(t, after, "No messages found.")
	lacks(t, after, offline)
}
