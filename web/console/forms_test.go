package console

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"kserver/client/cli"
)

// noForm lists the commands that change the cluster but have no form, each with the reason.
var noForm = map[string]string{
	"cluster-log-dirs-move":     "it goes with a change of disks and of log.dirs on the broker's machine",
	"cluster-log-dirs-balance":  "it goes with a change of disks and of log.dirs on the broker's machine",
	"cluster-log-dirs-empty":    "it goes with a change of disks and of log.dirs on the broker's machine",
	"cluster-log-dirs-cancel":   "it goes with a change of disks and of log.dirs on the broker's machine",
	"produce":                   "the pages with messages send records",
	"consume":                   "it moves a group only to show records, which the pages with messages do without one",
	"apply":                     "it reads a file that is kept in version control",
	"topic-delete-records":      "it cannot be undone, and no page offers it",
	"topic-protect":             viaSettings,
	"topic-unprotect":           viaSettings,
	"transaction-abort-hanging": "brokers abort hanging transactions themselves, unless a coordinator runs Apache Kafka",
	"schema-register":           viaRegistry,
	"schema-delete":             viaRegistry,
	"schema-compatibility":      viaRegistry,
	"schema-mode":               viaRegistry,
	"schema-import":             viaRegistry,
	"link-create":               twoClusters,
	"link-alter":                twoClusters,
	"link-pause":                twoClusters,
	"link-resume":               twoClusters,
	"link-promote":              twoClusters,
	"link-failover":             twoClusters,
	"link-delete":               twoClusters,
}

const twoClusters = "it is a step of a move between two clusters, which the console only shows"

const viaSettings = "the form for the brokers' settings edits the list, and names the topics that lose their protection"

const viaRegistry = "it uses the registry's REST API, and forms run commands only through a Kafka client"

// reading lists the read-only commands.
var reading = strings.Fields(`topic-list topic-describe group-list group-describe transaction-list transaction-describe config-get quota-list
	user-list acl-list cluster cluster-health cluster-apis cluster-log-dirs cluster-controllers
	schema-list schema-get schema-versions schema-check top export link-list link-status link-verify`)

// Every command that changes the cluster has a form in the console.
func TestEveryChangeHasAForm(t *testing.T) {
	var walk func(cmd *cobra.Command, name string)
	walk = func(cmd *cobra.Command, name string) {
		for _, below := range cmd.Commands() {
			walk(below, name+"-"+below.Name())
		}
		if cmd.HasSubCommands() && !slices.Contains(reading, name) || noForm[name] != "" {
			return // a command that only groups subcommands
		}
		command := strings.Replace(name, "-", " ", 1)
		has := slices.ContainsFunc(forms, func(f *form) bool { return f.command == command })
		switch changes := cmd.Flags().Lookup("dry-run") != nil; {
		case changes && !has:
			t.Errorf("kserver %s: no form, and no reason for that", command)
		case !changes && !slices.Contains(reading, name):
			t.Errorf("kserver %s: it has no --dry-run, and is not among those that only read", command)
		}
	}
	for _, cmd := range cli.Commands(nil) {
		walk(cmd, cmd.Name())
	}
}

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
	b.change("/user/remove", url.Values{"user": {"ann"}}, url.Values{"typed": {"ann"}}, "cannot be undone")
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
