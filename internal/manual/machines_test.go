package manual

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// hosts are the machines of the examples. Each has an address of its own, and a directory of its name for its files.
var hosts = []string{"kafka-1", "kafka-2", "kafka-3", "kafka-4", "controller-1", "controller-2", "controller-3"}

var (
	packagedDir = regexp.MustCompile(`dst: (\S+), type: dir`)
	systemPath  = regexp.MustCompile(`([=:"])(/etc/|/var/|/run/)`)
	nodeID      = regexp.MustCompile(`(?m)^node\.id=[0-9]+`)
	advertised  = regexp.MustCompile(`(?m)^advertised\.listeners=.*`)
)

// Every block of settings is used by an example, or says why it is not.
func TestSettingsAreStarted(t *testing.T) {
	for _, p := range manual(t) {
		for _, b := range p.blocks {
			if b.language == "properties" && !slices.Contains([]string{"file", "on", "added", "not run"}, b.mark) {
				t.Errorf("%s:%d: no test starts these settings", p.path, b.line)
			}
		}
	}
}

// startOn starts a node on each of some machines, which have just installed the package. The settings are those
// of the first machine: the others get the number in their name as node.id, and advertise themselves.
func (r *reader) startOn(where string, machines []string, settings string) {
	r.t.Helper()
	var started []*server
	for _, host := range machines {
		own := nodeID.ReplaceAllString(settings, "node.id="+host[strings.LastIndex(host, "-")+1:])
		own = advertised.ReplaceAllStringFunc(own, func(line string) string { return strings.ReplaceAll(line, machines[0], host) })
		own = strings.NewReplacer("//:", "//"+host+":", "127.0.0.1", host).Replace(own)
		own = systemPath.ReplaceAllString(own, "${1}"+host+"${2}")
		top := filepath.Join(r.directory(), r.address.toReader.Replace(host))
		r.install(top)
		r.write(filepath.Join(top, "etc/kserver/server.properties"), r.address.toReader.Replace(own))
		started = append(started, r.start(fmt.Sprintf("kserver --config %s/etc/kserver/server.properties", host)))
	}
	for _, s := range started {
		r.await(where, s, "...\nI/O ...\n...\n")
	}
	r.machines, r.settings = machines, settings
}

// install makes the empty directories of the package below top, and keeps the files in /etc.
func (r *reader) install(top string) {
	r.t.Helper()
	if err := os.RemoveAll(filepath.Join(top, "var")); err != nil {
		r.t.Fatal(err)
	}
	for _, dir := range packagedDir.FindAllStringSubmatch(r.read(filepath.Join(root, "release/nfpm.yaml")), -1) {
		if err := os.MkdirAll(filepath.Join(top, dir[1]), 0o755); err != nil {
			r.t.Fatal(err)
		}
	}
}
