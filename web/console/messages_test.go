package console

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// produce sends records to the browser's broker. Topics are created on first use.
func (b *browser) produce(list ...*kgo.Record) {
	b.t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(b.address), kgo.AllowAutoTopicCreation())
	if err != nil {
		b.t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(b.t.Context(), list...).FirstErr(); err != nil {
		b.t.Fatal(err)
	}
}

// follow returns the URL of the link with this label.
func follow(t *testing.T, page, name string) string {
	t.Helper()
	found := regexp.MustCompile(`<a href="([^"]*)"[^>]*>` + regexp.QuoteMeta(name) + `</a>`).FindStringSubmatch(page)
	if found == nil {
		t.Fatalf("there is no link %q:\n%s", name, page)
	}
	return html.UnescapeString(found[1])
}

func TestFileName(t *testing.T) {
	for topic, want := range map[string]string{"orders": "orders-1-2.key", "..": "-1-2.key", ".hidden/../x\n": "hidden_.._x_-1-2.key"} {
		if got := fileName(topic, 1, 2, ".key"); got != want {
			t.Errorf("%q: %q, want %q", topic, got, want)
		}
	}
}

func TestSendMessage(t *testing.T) {
	b := open(t, "num.partitions", "3")
	b.produce(&kgo.Record{Topic: "orders", Key: []byte("first")})
	form := url.Values{"topic": {"orders"}, "partition": {"2"}, "key": {"k"}, "value": {"a\r\n<b>\r\n"}, "headers": {"source=shop\r\nempty=\r\n"}}
	sent := b.post(http.StatusOK, "/messages/send", form)
	shows(t, sent, "Sent to partition 2. Its offset is 0.", "Message 0 of orders, partition 2", "a\n&lt;b&gt;\n</pre>", "source", "6 bytes", "1 byte<")
	if got := b.get(http.StatusOK, follow(t, sent, "Download the value")); got != "a\n<b>\n" {
		t.Errorf("%q", got)
	}
	shows(t, b.get(http.StatusOK, follow(t, sent, "Edit and resend")), "a\n&lt;b&gt;\n</textarea>", "source=shop\nempty=\n</textarea>", `value="2"`)

	form.Set("tombstone", "1")
	form.Del("value")
	shows(t, b.post(http.StatusOK, "/messages/send", form), "Its offset is 1.", "<p>null</p>")
	form.Set("partition", "3")
	shows(t, b.post(http.StatusUnprocessableEntity, "/messages/send", form), "Enter a partition from 0 to 2", "source=shop")
	form.Set("headers", "no")
	shows(t, b.post(http.StatusUnprocessableEntity, "/messages/send", form), "Write it as name=value")
}
