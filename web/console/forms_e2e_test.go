//go:build e2e

package console

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

var hidden = regexp.MustCompile(`<input type="hidden" name="([^"]*)" value="([^"]*)">`)

// confirm sends the form of a plan, with more values.
func (b *browser) confirm(status int, path, plan string, more url.Values) string {
	b.t.Helper()
	in := url.Values{"step": {"do"}}
	for _, m := range hidden.FindAllStringSubmatch(plan, -1) {
		in.Add(html.UnescapeString(m[1]), html.UnescapeString(m[2]))
	}
	for name, values := range more {
		in[name] = values
	}
	return b.post(status, path, in)
}

// change submits a form, checks that its plan contains want, and confirms the plan.
func (b *browser) change(path string, in, more url.Values, want ...string) {
	b.t.Helper()
	b.get(http.StatusOK, path)
	plan := b.post(http.StatusOK, path, in)
	shows(b.t, plan, want...)
	follow := b.client.CheckRedirect
	defer func() { b.client.CheckRedirect = follow }()
	b.client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	b.confirm(http.StatusSeeOther, path, plan, more)
}

func TestForms(t *testing.T) {
	b := open(t)
	b.change("/topic/create", url.Values{"topic": {"t"}, "partitions": {"2"}, "config": {"retention.ms=1000\r\n"}}, nil,
		"<h1>Create topic t?</h1>", "<td>604800000</td><td>1000</td>", "kserver topic create --bootstrap-server="+b.address+" --partitions=2 --config=retention.ms=1000 t")
	b.change("/topic/partitions", url.Values{"topic": {"t"}, "partitions": {"3"}}, nil, "<td>2</td><td>3</td>")
	b.change("/settings/set", url.Values{"kind": {"topic"}, "name": {"t"}, "key": {"retention.ms"}, "value": {"2000"}}, nil, "<td>1000</td><td>2000</td>")
	b.change("/settings/unset", url.Values{"kind": {"topic"}, "name": {"t"}, "key": {"retention.ms"}}, nil, "<td>2000</td><td>604800000</td>")

	b.change("/quota/set", url.Values{"user": {"<i>ann"}, "quota": {"producer_byte_rate"}, "value": {"5"}}, nil, " &#39;--user=&lt;i&gt;ann&#39; producer_byte_rate=5")
	shows(t, b.get(http.StatusOK, "/quotas"), "<td>&lt;i&gt;ann</td>", `href="/quota/unset?user=%3ci%3eann&amp;client-id=&amp;ip=&amp;quota=producer_byte_rate"`)
	b.change("/quota/unset", url.Values{"user": {"<i>ann"}, "quota": {"producer_byte_rate"}}, nil, "<td>5</td><td>none</td>")

	b.change("/user/add", url.Values{"user": {"ann"}}, url.Values{"secret": {"pass"}}, "SCRAM-SHA-512", "New password")
	shows(t, b.get(http.StatusOK, "/users"), `<th scope="row">ann</th>`)
	b.change("/user/remove", url.Values{"user": {"ann"}, "purge": {"yes"}}, url.Values{"typed": {"ann"}}, "cannot be undone", "--purge ann")
	shows(t, b.get(http.StatusOK, "/users"), "No user.")

	b.get(http.StatusOK, "/transactions")
	b.get(http.StatusOK, "/controllers")
	b.get(http.StatusOK, "/features")
	b.change("/feature/change", url.Values{"feature": {"group.version"}, "level": {"0"}, "downgrade": {"yes"}}, nil, "<td>1</td><td>0</td>")
	b.change("/topic/delete", url.Values{"topic": {"t"}}, url.Values{"typed": {"t"}}, "<td>3</td><td>none</td>")
}

func TestFormsForGroupsAndRights(t *testing.T) {
	b := open(t, "authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users", "User:ANONYMOUS")
	admin := b.admin()
	if _, err := admin.CreateTopics(t.Context(), 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	var offsets kadm.Offsets
	offsets.AddOffset("t", 0, 0, -1)
	if err := admin.CommitAllOffsets(t.Context(), "g", offsets); err != nil {
		t.Fatal(err)
	}
	b.change("/group/reset-offsets", url.Values{"group": {"g"}, "to": {"latest"}}, nil, `<th scope="row">t/0</th><td>0</td><td>0</td>`, "--all-topics --to-latest --execute g")
	shows(t, b.get(http.StatusOK, "/group/delete?group=g"), "offsets of t", "1 partition", "To confirm, type <code>g</code>")
	b.change("/group/delete", url.Values{"group": {"g"}}, url.Values{"typed": {"g"}}, "offsets of t")

	b.change("/rule/add", url.Values{"user": {"ann"}, "kind": {"topic"}, "resource": {"t"}, "operation": {"read", "write"}}, nil, "2 ACLs could be added", "<td>none</td><td>read, write, describe</td>")
	rules := b.get(http.StatusOK, "/rules")
	remove := regexp.MustCompile(`href="(/rule/remove[^"]*)"`).FindStringSubmatch(rules)
	if remove == nil {
		t.Fatal(rules)
	}
	shows(t, b.get(http.StatusOK, html.UnescapeString(remove[1])), "1 ACL could be removed",
		"--user=ann &#39;--host=*&#39; --topic=t --allow read")
}

// Errors appear next to their field, and nothing changes without a valid confirmation.
func TestFormsRefuse(t *testing.T) {
	b := open(t)
	for _, c := range []struct {
		path string
		in   url.Values
		want string
	}{
		{"/topic/create", url.Values{"partitions": {"2"}}, `id="topic-problem">This field is required.`},
		{"/topic/create", url.Values{"topic": {"a b"}}, `id="topic-problem">`},
		{"/topic/create", url.Values{"topic": {"t"}, "partitions": {"x"}}, `id="partitions-problem">`},
		{"/topic/create", url.Values{"topic": {"t"}, "config": {"x=1"}}, `id="config-problem">`},
		{"/topic/delete", url.Values{"topic": {"nope"}}, "there is no topic nope</p>"},
		{"/quota/set", url.Values{"user": {"u"}, "quota": {"producer_byte_rate"}, "value": {"x"}}, `id="value-problem">`},
		{"/quota/set", url.Values{"quota": {"producer_byte_rate"}, "value": {"1"}}, `id="user-problem">Enter a user`},
		{"/rule/add", url.Values{"user": {"u"}, "kind": {"topic"}, "operation": {"read"}}, `id="resource-problem">Enter a name`},
		{"/group/reset-offsets", url.Values{"group": {"g"}, "to": {"offset"}, "value": {"-1"}}, `id="value-problem">`},
	} {
		page := b.post(http.StatusUnprocessableEntity, c.path, c.in)
		shows(t, page, c.want)
		if n := strings.Count(page, " autofocus"); n > 1 {
			t.Errorf("%s %v: %d fields want the focus", c.path, c.in, n)
		}
	}
	admin := b.admin()
	if _, err := admin.CreateTopics(t.Context(), 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	plan := b.post(http.StatusOK, "/topic/delete", url.Values{"topic": {"t"}})
	shows(t, b.confirm(http.StatusUnprocessableEntity, "/topic/delete", plan, url.Values{"typed": {"x"}}), "does not match the name above")
	if _, err := admin.CreatePartitions(t.Context(), 1, "t"); err != nil {
		t.Fatal(err)
	}
	shows(t, b.confirm(http.StatusUnprocessableEntity, "/topic/delete", plan, url.Values{"typed": {"t"}}), "The cluster has changed since the preview", "<td>2</td><td>none</td>")
	if topics, err := admin.ListTopics(t.Context(), "t"); err != nil || topics["t"].Err != nil {
		t.Error("the topic is gone", err, topics["t"].Err)
	}
}
