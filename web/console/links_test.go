package console

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client"
	"kserver/protocol/operations"
)

func TestLinksPage(t *testing.T) {
	unknown := operations.MirrorLag{Records: operations.Unknown, Ms: operations.Unknown, ContactMs: 90_000}
	l := operations.LinkStatus{Name: "prod", MirrorLag: unknown, Problems: []string{"the source says <no>"}, Hidden: 2}
	l.NotCopied.Add(operations.Reason{Group: "<g>", Reason: "it is active here"})
	l.Mirrors = []operations.MirrorStatus{
		{Topic: "fine", State: operations.Mirroring, MirrorLag: operations.MirrorLag{Records: 1200}},
		{Topic: "truncated", State: operations.Mirroring, MirrorLag: unknown, Stopped: 1, Unverified: 3, Problem: "partition 0: <why>"},
	}
	page := render(t, "links", newLinksPage(&url.URL{}, []operations.LinkStatus{l}))
	shows(t, page, "The source says &lt;no&gt;.", "(time)</dt><dd>–", "(records)</dt><dd>–", "1 min 30 s", "2 topics that you may not",
		"&lt;g&gt;</code>: it is active here", "1,200", "1 stopped", "3 unverified", "&lt;why&gt;")
	if strings.Index(page, "name=truncated") > strings.Index(page, "name=fine") {
		t.Error("the mirror with a problem is not the first")
	}
}

func TestPagesShowALink(t *testing.T) {
	t.Parallel()
	source, b := open(t), open(t)
	if _, err := source.admin().CreateTopic(t.Context(), 1, 1, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	shows(t, b.get(http.StatusOK, "/links"), "There is no link.")
	cl, err := kgo.NewClient(append(client.PrivateAPIs(), kgo.SeedBrokers(b.address))...)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	settings := &operations.LinkSettings{Source: []string{source.address}, Topics: []string{"orders"}}
	create := operations.AlterLink{Action: operations.LinkCreate, Name: "prod", Settings: settings}
	if _, err := client.AlterLink(t.Context(), cl, create); err != nil {
		t.Fatal(err)
	}
	b.await("/links", "<h2>prod</h2>", `href="/topic?name=orders"`)
	for _, path := range []string{"/", "/topic?name=orders"} {
		if b.await(path, `href="/links`); strings.Contains(source.get(http.StatusOK, path), `href="/links`) {
			t.Errorf("%s mentions links in a cluster without any", path)
		}
	}
}
