//go:build e2e

package manual

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kserver/internal/checks/waystest"
)

// optionalServices switches on what the checklist leaves to its reader.
const optionalServices = `console.listeners=https://:9080
schema.registry.listeners=https://:8081
profiles.socket=%s
`

// addUsers takes the stranger, the scraper, their password and the topic. It ends when every node knows both users.
const addUsers = `for user in %[1]s %[2]s; do echo %[3]s | kserver user add $user; done
echo '"string"' >order.avsc
kserver schema register %[4]s-value order.avsc --registry https://kafka-1:8081
sed 's/admin/%[2]s/; s/ADMIN-SECRET/%[3]s/' admin.properties >scraper.properties
for host in kafka-1 kafka-2 kafka-3; do until kserver acl list -b $host --command-config scraper.properties; do sleep 0.1; done; done`

// No way into the checklist's cluster serves a client without a credential, or a user without ACLs.
func TestWaysIntoTheChecklistsCluster(t *testing.T) {
	t.Parallel()
	const path = "docs/production.md"
	r, checklist := newReader(t), *pages(t, path)[0]
	if r.lacks(path, "openssl") {
		t.Skip("the page needs certificates")
	}
	start := slices.IndexFunc(checklist.blocks, func(b block) bool { return b.mark == "on" })
	last := slices.IndexFunc(checklist.blocks, func(b block) bool { return strings.Contains(b.text, "user add "+waystest.Scraper) })
	checklist.blocks = slices.Clone(checklist.blocks[:last+1])
	socket := filepath.Join(t.TempDir(), "p") // the first node gets it
	checklist.blocks[start].text += fmt.Sprintf(optionalServices, socket)
	checklist.blocks = append(checklist.blocks, block{language: "sh", text: fmt.Sprintf(addUsers,
		waystest.Stranger, waystest.Scraper, waystest.Password, waystest.Topic)})
	r.followBlocks(&checklist)
	defer r.stopServers(0)
	if t.Failed() {
		return
	}

	scheme := regexp.MustCompile(`metrics.listeners=(\w+)`).FindStringSubmatch(checklist.blocks[start].text)[1]
	for _, name := range r.machines {
		host := r.address.toReader.Replace(name)
		waystest.Try(t, waystest.Node{
			Clients: []string{host + ":9092"}, Controller: host + ":9093", Metrics: []string{scheme + "://" + host + ":9404"},
			Console: "https://" + host + ":9080", Registry: "https://" + host + ":8081",
		})
		checkPrivate(t, filepath.Join(r.rootOf(name), "var/lib/kserver"))
	}
	checkPrivate(t, socket)
}

// checkPrivate checks that only their owner may use the files at and below a path.
func checkPrivate(t *testing.T, top string) {
	err := filepath.WalkDir(top, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		if info, err := d.Info(); err == nil && info.Mode().Perm()&0o077 != 0 { // a temporary file may be gone
			t.Errorf("%s has the mode %v", path, info.Mode())
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}
