//go:build e2e

package manual

import (
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// hosts are the machines of the examples. Each has its own address, and a directory named after it.
var hosts = []string{"kafka-1", "kafka-2", "kafka-3", "kafka-4", "controller-1", "controller-2", "controller-3"}

// settingsFile is where the package puts a machine's settings.
const settingsFile = "etc/kserver/server.properties"

// machinesScript defines the ssh of the examples.
//
//go:embed testdata/machines.sh
var machinesScript string

var (
	packagedDir = regexp.MustCompile(`dst: (\S+), type: dir`)
	systemPath  = regexp.MustCompile(`([=:"])(/etc/|/var/|/run/)`)
	numbered    = regexp.MustCompile(`(?m)^(node\.id=|broker\.rack=zone-)[0-9]+`)
	advertised  = regexp.MustCompile(`(?m)^advertised\.listeners=.*`)
)

// installOn installs the package on each machine and writes its settings. The given settings are
// those of the first machine. The others use the number in their name as node.id and zone, and
// advertise their own name.
func (r *reader) installOn(machines []string, settings string) {
	r.t.Helper()
	for _, host := range machines {
		r.installAs(machines[0], host, settings)
	}
}

// installLike installs on a machine the settings that another page gives to the machine model.
func (r *reader) installLike(where, path, model, host string) {
	r.t.Helper()
	blocks := pages(r.t, path)[0].blocks
	i := slices.IndexFunc(blocks, func(b block) bool { return b.mark == "installed" && strings.HasPrefix(b.argument, model) })
	if i < 0 {
		r.t.Fatalf("%s: %s installs nothing on %s", where, path, model)
	}
	r.installAs(model, host, blocks[i].text)
}

func (r *reader) installAs(model, host, settings string) {
	r.t.Helper()
	own := numbered.ReplaceAllString(settings, "${1}"+host[strings.LastIndex(host, "-")+1:])
	own = advertised.ReplaceAllStringFunc(own, func(line string) string { return strings.ReplaceAll(line, model, host) })
	own = strings.NewReplacer("//:", "//"+host+":", "127.0.0.1", host).Replace(own)
	own = systemPath.ReplaceAllString(own, "${1}"+host+"${2}")
	r.install(r.rootOf(host))
	r.write(filepath.Join(r.rootOf(host), settingsFile), r.address.toReader.Replace(own))
}

// rootOf returns the directory that holds a machine's files.
func (r *reader) rootOf(host string) string {
	return filepath.Join(r.directory(), r.address.toReader.Replace(host))
}

// editOn sets keys in the settings of each machine, and replaces their earlier values.
func (r *reader) editOn(machines []string, settings string) {
	r.t.Helper()
	for _, host := range machines {
		file := filepath.Join(r.rootOf(host), settingsFile)
		kept := slices.DeleteFunc(slices.Collect(strings.Lines(r.read(file))), func(line string) bool {
			key, _, _ := strings.Cut(line, "=")
			return strings.Contains("\n"+settings, "\n"+key+"=")
		})
		r.write(file, strings.Join(kept, "")+r.address.toReader.Replace(systemPath.ReplaceAllString(settings, "${1}"+host+"${2}")))
	}
}

// startOn installs a node on each machine, and starts it in its own terminal.
func (r *reader) startOn(where string, machines []string, settings string) {
	r.t.Helper()
	r.installOn(machines, settings)
	var started []*server
	for _, host := range machines {
		started = append(started, r.start(fmt.Sprintf("kserver --config %s/%s", host, settingsFile)))
	}
	for _, s := range started {
		r.await(where, s, "...\nI/O ...\n...\n")
	}
	r.machines, r.settings = machines, settings
}

// clusterOf returns the first "on" block of another page.
func (r *reader) clusterOf(where, path string) block {
	r.t.Helper()
	blocks := pages(r.t, path)[0].blocks
	i := slices.IndexFunc(blocks, func(b block) bool { return b.mark == "on" })
	if i < 0 {
		r.t.Fatalf("%s: %s configures no cluster", where, path)
	}
	return blocks[i]
}

// startClusterOf installs the first cluster that another page configures, and starts its nodes as services.
func (r *reader) startClusterOf(where, path string) {
	r.t.Helper()
	cluster := r.clusterOf(where, path)
	r.installOn(strings.Fields(cluster.argument), cluster.text)
	r.run(where, block{text: fmt.Sprintf(`for host in %[1]s; do ssh $host systemctl start --no-block kserver; done
for host in %[1]s; do ssh $host systemctl start kserver; done`, cluster.argument)}, nil)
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
