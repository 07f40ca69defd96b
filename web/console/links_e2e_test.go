//go:build e2e

package console

import (
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client"
	"kserver/protocol/operations"
)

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
