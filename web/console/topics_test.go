package console

import (
	"net/http"
	"strings"
	"testing"
)

func TestTopics(t *testing.T) {
	b := open(t)
	if _, err := b.admin().CreateTopics(t.Context(), 3, 1, nil, "orders", "payments"); err != nil {
		t.Fatal(err)
	}
	shows(t, b.get(http.StatusOK, "/"), "<dt>Topics</dt>", "<dt>Partitions</dt><dd>6</dd>")
	found := b.get(http.StatusOK, "/topics?q=ORD")
	shows(t, found, `href="/topic?name=orders"`, "1 of 2")
	if strings.Contains(found, "payments") {
		t.Error("a search for orders finds payments")
	}
}
