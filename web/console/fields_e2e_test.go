//go:build e2e

package console

import (
	"html"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func openWithACLs(t *testing.T) *browser {
	return open(t, "authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users", "User:ANONYMOUS")
}

// submit posts a form that is written like a query.
func (b *browser) submit(status int, path, query string) string {
	b.t.Helper()
	in, err := url.ParseQuery(query)
	if err != nil {
		b.t.Fatal(err)
	}
	return b.post(status, path, in)
}

func (b *browser) refuses(path, query string) string {
	b.t.Helper()
	return b.submit(http.StatusUnprocessableEntity, path, query)
}

func TestRemoveACLsObeysTheResourceType(t *testing.T) {
	b := openWithACLs(t)
	for _, resource := range []string{"--topic=t", "--transactional-id=a", "--transactional-id=b --prefixed", "--cluster"} {
		b.kserver("acl add --user=ann describe " + resource)
	}
	b.change("/rule/remove", url.Values{"user": {"ann"}, "kind": {"transactional-id"}}, nil, "2 ACLs could be removed")
	left := b.kserver("acl list")
	shows(t, left, "topic", "cluster")
	lacks(t, left, "transactional")
	b.change("/rule/remove", url.Values{"user": {"ann"}, "kind": {""}}, nil, "2 ACLs could be removed")
}

func TestAFieldThatWouldBeIgnoredIsRefused(t *testing.T) {
	b := openWithACLs(t)
	for _, c := range []struct{ path, query, field string }{
		{"/rule/add", "user=ann&kind=cluster&resource=orders&operation=alter", "resource"},
		{"/rule/add", "user=ann&kind=cluster&prefixed=yes&operation=alter", "prefixed"},
		{"/rule/remove", "user=ann&kind=cluster&resource=orders", "resource"},
		{"/rule/remove", "user=ann&kind=topic&prefixed=yes", "prefixed"},
		{"/rule/remove", "user=ann&kind=&resource=orders", "resource"},
	} {
		shows(t, b.refuses(c.path, c.query), `id="`+c.field+`-problem">This field does not apply`)
	}
}

func TestAmbiguousNumbersAreRefused(t *testing.T) {
	b := open(t)
	shows(t, b.refuses("/topic/create", "topic=t&partitions=010"), "Enter a whole number")
	shows(t, b.refuses(resetPath, "group=g&to=offset&value=010"), "Enter an offset")
	shows(t, b.refuses(resetPath, "group=g&to=datetime&value=30"), "Add a unit")
}

func TestATombstoneHasNoValue(t *testing.T) {
	b := open(t)
	b.kserver("topic create t")
	shows(t, b.refuses("/messages/send", "topic=t&key=k&value=typed&tombstone=1"), "A tombstone has no value.", "typed</textarea>")
	shows(t, b.refuses("/messages/send", "topic=t&key=k&value-subject=typo&tombstone=1"), "The subject typo cannot encode the value")
	if got := b.kserver("consume t -e"); got != "" {
		t.Errorf("sent %q", got)
	}
}

func TestNamesKeepTheirSpaces(t *testing.T) {
	b := open(t, "num.partitions", "1")
	b.fill("t", 2)
	for _, group := range []string{"sp", "sp "} {
		b.kserver("group reset-offsets --topic=t --to-earliest --execute", group)
	}
	// No topic has a space in its name, so there it is dropped.
	b.change(resetPath, url.Values{"group": {"sp "}, "topic": {" t "}, "to": {"latest"}}, nil, "begins or ends with white space")
	if got := b.committed("sp") + b.committed("sp "); got != "t,0,0\nt,0,2\n" {
		t.Errorf("committed %q", got)
	}
	lacks(t, b.post(http.StatusOK, resetPath, url.Values{"group": {"sp"}, "topic": {" t "}, "to": {"latest"}}), "white space")
	shows(t, b.submit(http.StatusOK, "/quota/set", "client-id=+c&quota=producer_byte_rate&value=1"), "--client-id= c")
	shows(t, b.post(http.StatusOK, "/user/add", url.Values{"user": {"ann "}}), "&#39;ann &#39;")
}

// A browser drops line breaks from a field, and shows the first option instead of one that is missing.
func TestAFormSaysWhatItCannotHold(t *testing.T) {
	b := openWithACLs(t)
	shows(t, b.get(http.StatusUnprocessableEntity, resetPath+"?group=a%0Ab"), `name="group" value=""`, "which a form would change",
		"<code>kserver group reset-offsets</code>")
	shows(t, b.get(http.StatusUnprocessableEntity, "/settings/set?kind=broker&name=1&key=k&value=a%0Ab"), `id="value-problem"`)
	form := b.submit(http.StatusOK, "/rule/remove", "step=edit&user=ann&kind=user&operation=create_tokens")
	shows(t, form, `<option value="user" selected>`, `value="create_tokens" checked>`)
}

func TestRefusedMessagesNameTheCause(t *testing.T) {
	b := open(t)
	b.kserver("topic create compacted --partitions=2 --config=cleanup.policy=compact")
	b.produce(&kgo.Record{Topic: "plain"})
	const needsKey = "each record needs a key, because the topic is compacted"
	shows(t, b.post(http.StatusUnprocessableEntity, "/messages/send", url.Values{"topic": {"compacted"}, "value": {"v"}}), needsKey)
	shows(t, b.post(http.StatusUnprocessableEntity, messageAddress("/message", "plain", 0, 0), url.Values{"to": {"compacted"}}), needsKey)
	for _, partition := range []string{"x", "-1", "-2", "2", "0,1", "0x1", "99999999999"} {
		for _, button := range []string{"", "&preview=1"} {
			shows(t, b.refuses("/messages/send", "topic=compacted&key=k&partition="+partition+button), "Enter a partition from 0 to 1")
		}
	}
}

func TestAQuotaTakesSizes(t *testing.T) {
	b := open(t)
	for size, want := range map[string]string{"1MB": "1000000", "1 MiB/s": "1048576", "1e3": "1000"} {
		plan := b.post(http.StatusOK, "/quota/set", url.Values{"user": {"ann"}, "quota": {"producer_byte_rate"}, "value": {size}})
		shows(t, plan, "<td>"+want+"</td>")
	}
	b.post(http.StatusUnprocessableEntity, "/quota/set", url.Values{"user": {"ann"}, "quota": {"request_percentage"}, "value": {"1MB"}})
	shows(t, b.get(http.StatusOK, "/quota/set"), "that clients produce", "that clients consume")
}

var (
	problemText  = regexp.MustCompile(`<p class="problem"[^>]*>(.*)</p>`)
	wholeCommand = regexp.MustCompile(`kserver [^;]*`)
)

// Every field of every form gets bad values. A page has no flags, so an error may have one only in a whole command.
func TestErrorsOfFormsNameNoFlags(t *testing.T) {
	b := openWithACLs(t)
	b.kserver("topic create t")
	good := url.Values{
		"topic": {"t"}, "unpin": {"t"}, "name": {"t"}, "resource": {"t"}, "group": {"g"}, "user": {"u"}, "id": {"i"}, "node": {"1"}, "to": {"1"},
		"partitions": {"9"}, "key": {"retention.ms"}, "value": {"1"}, "feature": {"group.version"}, "level": {"0"}, "operation": {"read"},
	}
	for _, f := range forms {
		for _, base := range withEachOption(f, good) {
			for _, d := range slices.DeleteFunc(slices.Clone(f.fields), func(d field) bool { return d.options != nil }) {
				for _, bad := range []string{"", "x y", "-7", "0", "99", "t:x", "User:", "10.0.0.1"} {
					in := maps.Clone(base)
					in.Set(d.name, bad)
					if text := flagInProblem(b.post(anyStatus, f.path, in)); text != "" {
						t.Errorf("%s with %s=%s: %s", f.path, d.name, bad, text)
					}
				}
			}
		}
	}
}

// withEachOption returns copies of an input, in which every option of a form's choices is chosen at least once.
func withEachOption(f *form, in url.Values) (all []url.Values) {
	for i, more := 0, true; more; i++ {
		all, more = append(all, maps.Clone(in)), false
		for _, d := range f.fields {
			if d.kind == choiceField {
				all[i].Set(d.name, d.options[i%len(d.options)].Value)
				more = more || i+1 < len(d.options)
			}
		}
	}
	return all
}

func flagInProblem(page string) string {
	for _, m := range problemText.FindAllStringSubmatch(page, -1) {
		if text := html.UnescapeString(m[1]); strings.Contains(wholeCommand.ReplaceAllString(text, ""), "--") {
			return text
		}
	}
	return ""
}
