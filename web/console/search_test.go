//go:build e2e

package console

import (
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// listed returns the partition and offset of each message on a page, as in "0:2 1:0".
func listed(page string) string {
	var found []string
	for _, m := range regexp.MustCompile(`>(\d+) : (\d+)</a>`).FindAllStringSubmatch(page, -1) {
		found = append(found, m[1]+":"+m[2])
	}
	return strings.Join(found, " ")
}

func TestStartAt(t *testing.T) {
	b := open(t, "num.partitions", "1")
	var list []*kgo.Record
	for i := range int64(60) {
		list = append(list, &kgo.Record{Topic: "t", Timestamp: time.UnixMilli(1700000000123 + i)})
	}
	b.produce(list...)
	for query, want := range map[string]string{
		"from=2": "0:2 0:1 0:0", "from=0": "0:0", "from=58&order=old": "0:58 0:59",
		"from=2023-11-14+22:13:20.124": "0:1 0:0", "from=2023-11-14+22:13:20.124+UTC": "0:1 0:0",
		"from=1700000000124": "0:1 0:0", "from=1700000000181&order=old": "0:58 0:59",
	} {
		if got := listed(b.get(http.StatusOK, "/messages?topic=t&partition=0&"+query)); got != want {
			t.Errorf("%s lists %q, want %q", query, got, want)
		}
	}
	shows(t, b.get(http.StatusOK, "/messages?topic=t&from=1700000000"), "looks like seconds")
	next := b.get(http.StatusOK, follow(t, b.get(http.StatusOK, "/messages?topic=t&from=51"), "Older messages"))
	shows(t, next, `name="from" value="51"`)
	if got := listed(next); got != "0:1 0:0" {
		t.Errorf("the second page lists %q", got)
	}
}

func TestFieldsMayBeSeparatedByCommas(t *testing.T) {
	b := open(t, "num.partitions", "1")
	b.produce(&kgo.Record{Topic: "t", Value: []byte(`{"status":"FAILED","total":1500,"tags":"a,b,"}`)})
	for _, filter := range []string{"status=FAILED, total>100", `status="FAILED"; total>1,000,`, `tags="a,b,"`, "tags~a,b"} {
		if got := listed(b.get(http.StatusOK, "/messages?topic=t&filter="+url.QueryEscape(filter))); got != "0:0" {
			t.Errorf("%s finds %q", filter, got)
		}
	}
}

func TestALargeValueIsDecodedInTheList(t *testing.T) {
	b := open(t, "num.partitions", "1")
	b.produce(
		&kgo.Record{Topic: "_schemas", Key: []byte(`{"keytype":"SCHEMA","subject":"t-value","version":1}`),
			Value: []byte(`{"id":1,"schema":"\"string\""}`)},
		&kgo.Record{Topic: "t"},
	)
	b.post(http.StatusOK, "/messages/send", url.Values{"topic": {"t"}, "value": {`"` + strings.Repeat("x", 70<<10) + `"`}})
	shows(t, b.get(http.StatusOK, "/messages?topic=t"), "Avro, schema t-value, version 1 (id 1) (truncated)", "&#34;xxx")
}

// transact produces a record to the topic t in a new transaction, and returns the function that ends it.
func (b *browser) transact(id string) (end func(kgo.TransactionEndTry)) {
	b.t.Helper()
	must := func(err error) {
		b.t.Helper()
		if err != nil {
			b.t.Fatal(err)
		}
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(b.address), kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))
	must(err)
	b.t.Cleanup(cl.Close)
	must(cl.BeginTransaction())
	must(cl.ProduceSync(b.t.Context(), &kgo.Record{Topic: "t", Value: []byte(id)}).FirstErr())
	return func(try kgo.TransactionEndTry) { must(cl.EndTransaction(b.t.Context(), try)) }
}

func TestAbortedMessagesAreMarkedAndNotSentAgain(t *testing.T) {
	b := open(t)
	b.kserver("topic create t --partitions=1")
	commit, abort := b.transact("committed"), b.transact("aborted")
	b.transact("open")
	commit(kgo.TryCommit)
	abort(kgo.TryAbort)
	b.await("/messages?topic=t&partition=0&from=1", "transaction aborted")
	page := b.await("/messages?topic=t&committed=1", "0 : 0")
	lacks(t, page, "transaction aborted", "transaction pending")
	rows := strings.Split(b.get(http.StatusOK, "/messages?topic=t&order=old"), "<li>\n")[1:]
	lacks(t, rows[0], `class="warn"`)
	shows(t, b.get(http.StatusOK, messageAddress("/message", "t", 0, 0)), "Send again")
	for offset, outcome := range map[int64]string{1: "aborted", 2: "pending"} {
		shows(t, rows[offset], fmt.Sprint("0 : ", offset), "transaction "+outcome)
		address := messageAddress("/message", "t", 0, offset)
		lacks(t, b.get(http.StatusOK, address), "Send again", "resend")
		shows(t, b.post(http.StatusConflict, address, nil), "cannot be sent again")
		b.get(http.StatusConflict, messageAddress("/messages/send", "t", 0, offset))
	}
}
