//go:build e2e

package console

import (
	"context"
	"encoding/binary"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/web"
)

const resetPath = "/group/reset-offsets"

// fill produces n records to a topic.
func (b *browser) fill(topic string, n int) {
	b.t.Helper()
	list := make([]*kgo.Record, n)
	for i := range list {
		list[i] = &kgo.Record{Topic: topic}
	}
	b.produce(list...)
}

// committed returns the offsets of a group as CSV.
func (b *browser) committed(group string) string {
	b.t.Helper()
	return b.kserver("group reset-offsets --all-topics --to-current --export", group)
}

// uncached returns another console of the cluster. Its client has no metadata from a moment ago.
func (b *browser) uncached() *browser {
	return browse(b.t, b.address, Config{Cluster: b.console.handler.cluster})
}

func TestAResetCommitsItsPreview(t *testing.T) {
	b := open(t, "num.partitions", "1")
	for topic, to := range map[string]url.Values{
		"latest": {"to": {"latest"}},
		"time":   {"to": {"datetime"}, "value": {"2999-01-01"}},
		"offset": {"to": {"offset"}, "value": {"1000"}},
		"shift":  {"to": {"shift-by"}, "value": {"1000"}},
	} {
		b.fill(topic, 10)
		b.kserver("group reset-offsets --to-offset=3 --execute --topic", topic, topic)
		to.Set("group", topic)
		plan := b.post(http.StatusOK, resetPath, to)
		shows(t, plan, "<td>3</td><td>10</td>", "The group skips 7 records.")
		b.fill(topic, 500)
		shows(t, b.confirm(http.StatusOK, resetPath, plan, nil), "Done: ", "The group skips 7 records.")
		if got, want := b.committed(topic), topic+",0,10\n"; got != want {
			t.Errorf("committed %q, want %q", got, want)
		}
	}
	b.change(resetPath, url.Values{"group": {"latest"}, "to": {"earliest"}}, nil, "The group skips no record, and reads 10 records again.")
}

// The group reads the same records as previewed, as far as they still exist.
func TestAResetIsConfirmedWhileRecordsAreDeleted(t *testing.T) {
	b := open(t, "num.partitions", "1")
	for to, want := range map[string]struct{ committed, notice string }{
		"latest":   {"10", "The group skips 6 records."},
		"earliest": {"4", "The group skips no record; it starts 4 records later than previewed"},
	} {
		b.fill(to, 10)
		b.kserver("group reset-offsets --to-offset=1 --execute --topic", to, to)
		plan := b.post(http.StatusOK, resetPath, url.Values{"group": {to}, "to": {to}})
		b.kserver("topic delete-records --before=4", to)
		shows(t, b.confirm(http.StatusOK, resetPath, plan, nil), want.notice)
		if got := b.committed(to); got != to+",0,"+want.committed+"\n" {
			t.Errorf("committed %q", got)
		}
	}
}

func TestAChangeIsForTheTopicThatWasPreviewed(t *testing.T) {
	b := open(t)
	b.kserver("topic create t")
	plans := map[string]string{
		"/settings/set": b.submit(http.StatusOK, "/settings/set", "kind=topic&name=t&key=retention.ms&value=1"),
		resetPath:       b.submit(http.StatusOK, resetPath, "group=g&topic=t&to=earliest"),
	}
	b.kserver("topic delete t")
	b.kserver("topic create t")
	for path, plan := range plans {
		shows(t, b.uncached().confirm(http.StatusUnprocessableEntity, path, plan, nil), "The cluster has changed since the preview")
	}
}

// A plan that no longer holds is replaced by that of the present, and changes nothing.
func TestAnOutdatedResetIsPreviewedAgain(t *testing.T) {
	b := open(t, "num.partitions", "1")
	for topic, c := range map[string]struct {
		to        url.Values
		meanwhile string
		want      string
	}{
		"extended": {url.Values{"to": {"latest"}}, "topic alter extended --partitions=2", ">extended/1<"},
		"consumed": {url.Values{"to": {"shift-by"}, "value": {"1"}}, "group reset-offsets consumed --all-topics --to-offset=7 --execute",
			"<td>7</td><td>8</td>"},
	} {
		b.fill(topic, 10)
		b.kserver("group reset-offsets --to-offset=3 --execute --topic", topic, topic)
		c.to.Set("group", topic)
		c.to.Set("topic", topic)
		plan := b.post(http.StatusOK, resetPath, c.to)
		b.kserver(c.meanwhile)
		b, before := b.uncached(), b.committed(topic)
		plan = b.confirm(http.StatusUnprocessableEntity, resetPath, plan, nil)
		shows(t, plan, "The cluster has changed since the preview", c.want)
		if after := b.committed(topic); after != before {
			t.Errorf("%s: the offsets changed from %q to %q", topic, before, after)
		}
		shows(t, b.confirm(http.StatusOK, resetPath, plan, nil), "Done: ")
	}
}

func TestADeletionIsOfTheTopicThatWasPreviewed(t *testing.T) {
	b := open(t, "num.partitions", "1")
	const path = "/topic/delete"
	typed := url.Values{"typed": {"t"}}
	b.kserver("topic create t")
	plan := b.get(http.StatusOK, path+"?topic=t")
	b.kserver("topic delete t")
	b.kserver("topic create t")
	plan = b.confirm(http.StatusUnprocessableEntity, path, plan, typed)
	b.fill("t", 1) // it was shown as empty
	plan = b.confirm(http.StatusUnprocessableEntity, path, plan, typed)
	b.fill("t", 1) // a topic that is being written can still be deleted
	shows(t, b.confirm(http.StatusOK, path, plan, typed), "Done: ")
}

func TestThePreviewOfADeletionListsStoppedGroups(t *testing.T) {
	b := open(t)
	b.kserver("topic create t --partitions=2")
	b.kserver("topic create other")
	b.kserver("group reset-offsets stopped --topic=t --to-earliest --execute")
	b.kserver("group reset-offsets unrelated --topic=other --to-earliest --execute")
	var share kmsg.AlterShareGroupOffsetsRequest
	share.GroupID = "workers"
	first := []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{Partition: 0}}
	share.Topics = []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: "t", Partitions: first}}
	cl, err := kgo.NewClient(kgo.SeedBrokers(b.address))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if resp, err := share.RequestWith(t.Context(), cl); err != nil || resp.ErrorCode != 0 {
		t.Fatal(resp, err)
	}
	plan := b.get(http.StatusOK, "/topic/delete?topic=t")
	shows(t, plan, ">offsets of group stopped</th><td>2 partitions</td><td>none</td>", ">offsets of group workers</th><td>1 partition</td>")
	lacks(t, plan, "unrelated", "not listed")
}

func TestThePreviewOfADeletionAdmitsHiddenGroups(t *testing.T) {
	const hidden = "Groups that you may not describe are not listed"
	for _, denied := range []string{"--group=secret", "--group=secret|--cluster"} {
		b := open(t, "authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
			"allow.everyone.if.no.acl.found", "true")
		b.kserver("topic create t")
		for _, group := range []string{"mine", "secret"} {
			b.kserver("group reset-offsets --topic=t --to-earliest --execute", group)
		}
		for resource := range strings.SplitSeq(denied, "|") {
			b.kserver("acl add --user=other describe " + resource)
		}
		plan := b.get(http.StatusOK, "/topic/delete?topic=t")
		shows(t, plan, hidden, "offsets of group mine")
		lacks(t, plan, "secret")
	}
}

func TestSendAgainSendsTheMessageThatWasShown(t *testing.T) {
	b := open(t, "num.partitions", "1")
	b.kserver("topic create retry")
	b.produce(&kgo.Record{Topic: "t", Value: []byte("shown")})
	address := messageAddress("/message", "t", 0, 0)
	page := b.get(http.StatusOK, address)
	b.kserver("topic delete t")
	b.produce(&kgo.Record{Topic: "t", Value: []byte("other")})
	b = b.uncached()
	page = b.confirm(http.StatusConflict, address, page, url.Values{"to": {"retry"}})
	shows(t, page, "Nothing was sent", "other")
	shows(t, b.confirm(http.StatusUnprocessableEntity, address, page, url.Values{"to": {" "}}), "Enter a topic.")
	shows(t, b.confirm(http.StatusOK, address, page, url.Values{"to": {"retry"}}), "A copy was sent to retry.", `name="to" value="retry"`)
	if got := b.kserver("consume retry -e"); got != "other\n" {
		t.Errorf("sent %q", got)
	}
}

// deafConn passes requests on, but loses all responses from the first request of one API on.
type deafConn struct {
	net.Conn
	api  kmsg.Key
	deaf atomic.Bool
}

func (c *deafConn) Write(request []byte) (int, error) {
	if kmsg.Key(binary.BigEndian.Uint16(request[4:])) == c.api {
		c.deaf.Store(true)
	}
	return c.Conn.Write(request)
}

func (c *deafConn) Read(b []byte) (int, error) {
	for {
		if n, err := c.Conn.Read(b); err != nil || !c.deaf.Load() {
			return n, err
		}
	}
}

// openDeaf opens a console whose broker carries out the requests of an API, but whose responses to them are lost.
func openDeaf(t *testing.T, api kmsg.Key) *browser {
	broker, _, _ := startBroker(t, "num.partitions", "1")
	address := addressOf(broker, "PLAINTEXT")
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		return &deafConn{Conn: conn, api: api}, err
	}
	return browse(t, address, Config{Cluster: web.Cluster{Seeds: []string{address}, Dial: dial}})
}

func TestASendThatTimesOutMayBeStored(t *testing.T) {
	t.Parallel()
	b := openDeaf(t, kmsg.Produce)
	b.kserver("topic create t")
	const path = "/messages/send"
	form, typed := b.get(http.StatusOK, path+"?topic=t"), url.Values{"value": {"pay once"}}
	page := b.confirm(http.StatusGatewayTimeout, path, form, typed)
	shows(t, page, "It is not known whether the message was stored.", "pay once</textarea>")
	lacks(t, page, "already sent", "Try again")
	// A reload submits the form again.
	page = b.confirm(http.StatusOK, path, form, typed)
	shows(t, page, "It is not known whether the message was stored.", "<h1>Messages of t</h1>", "pay once")
	if got := b.kserver("consume t -e"); got != "pay once\n" {
		t.Errorf("the topic has %q", got)
	}
}

func TestAChangeThatTimesOutMayBeMade(t *testing.T) {
	t.Parallel()
	b := openDeaf(t, kmsg.OffsetCommit)
	b.fill("t", 10)
	b.kserver("group reset-offsets g --topic=t --to-earliest --execute")
	plan := b.post(http.StatusOK, resetPath, url.Values{"group": {"g"}, "to": {"shift-by"}, "value": {"1"}})
	page := b.confirm(http.StatusGatewayTimeout, resetPath, plan, nil)
	shows(t, page, "It is not known whether the change was made.")
	lacks(t, page, "Try again")
	page = b.confirm(http.StatusOK, resetPath, plan, nil)
	shows(t, page, "It is not known whether the change was made.")
	if got := b.committed("g"); strings.Contains(page, "Done") || got != "t,0,1\n" {
		t.Errorf("committed %q\n%s", got, page)
	}
}

func TestAPreviewDuringAnOutageRecovers(t *testing.T) {
	t.Parallel()
	b := openDeaf(t, kmsg.ListGroups)
	shows(t, b.get(http.StatusGatewayTimeout, "/group/delete?group=g"), "data-failed")
	lacks(t, open(t).get(http.StatusUnprocessableEntity, "/group/delete?group=g"), "data-failed")
}
