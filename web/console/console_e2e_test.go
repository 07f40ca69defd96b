//go:build e2e

package console

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"kserver/cluster"
)

// addressOf returns the address of a broker's listener.
func addressOf(broker *cluster.Broker, listener string) string {
	for _, l := range broker.Listening() {
		if address, ok := strings.CutPrefix(l, listener+"://"); ok {
			return address
		}
	}
	return ""
}

// await reloads a page until it has all of these texts, as cached data requires.
func (b *browser) await(path string, texts ...string) string {
	b.t.Helper()
	for end := time.Now().Add(time.Minute); ; time.Sleep(200 * time.Millisecond) {
		page := b.get(http.StatusOK, path)
		if time.Now().After(end) || !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(page, text) }) {
			shows(b.t, page, texts...)
			return page
		}
	}
}
