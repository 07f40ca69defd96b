package differential

import (
	"flag"
	"maps"
	"os"
	"testing"

	"kserver/interop/broker"
)

var (
	record = flag.Bool("record", false, "write the broker's answers into the scripts")
	nodes  = flag.Int("nodes", 1, "how many nodes the cluster has that the test starts")
)

// TestDifferential compares a broker with the recording.
func TestDifferential(t *testing.T) { play(t, "testdata", endpoint(t, nil), nil) }

// TestDifferentialACLs compares a broker that has an authorizer with the recording.
func TestDifferentialACLs(t *testing.T) {
	if os.Getenv("KSERVER_ENDPOINT") != "" && os.Getenv("KSERVER_AUTHORIZER") == "" {
		t.Skip("KSERVER_AUTHORIZER=1 says that the broker has an authorizer")
	}
	play(t, "testdata/acls", endpoint(t, withAuthorizer), (*Target).Guard)
}

var withAuthorizer = map[string]string{
	"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found": "true",
}

// TestDifferentialKafka3 compares the versions that Kafka 4 has removed with a recording of Kafka 3.9.
func TestDifferentialKafka3(t *testing.T) {
	if isApache() || (os.Getenv("KSERVER_ENDPOINT") != "" && os.Getenv("KSERVER_AUTHORIZER") == "") {
		t.Skip("the broker must have these versions, and KSERVER_AUTHORIZER=1 says that it has an authorizer")
	}
	play(t, "testdata/kafka3", endpoint(t, withAuthorizer), nil)
}

// TestDifferentialTiered compares a broker that has tiered storage with the recording.
func TestDifferentialTiered(t *testing.T) {
	if os.Getenv("KSERVER_ENDPOINT") != "" {
		t.Skip("the scripts need a broker that the test starts")
	}
	settings := map[string]string{
		"remote.log.storage.system.enable": "true", "remote.log.manager.task.interval.ms": "50",
		"log.retention.check.interval.ms": "50", "log.initial.task.delay.ms": "50",
		"log.retention.ms":         "-1", // the records of the scripts are years old
		"remote.fetch.max.wait.ms": "5000",
	}
	if isApache() {
		maps.Copy(settings, map[string]string{
			"remote.log.storage.manager.class.name":     "org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
			"remote.log.metadata.manager.listener.name": "PLAINTEXT",
			"rsm.config.dir": t.TempDir(),
			"rlmm.config.remote.log.metadata.topic.replication.factor": "1",
			"rlmm.config.remote.log.metadata.topic.min.isr":            "1",
			"rlmm.config.remote.log.metadata.topic.num.partitions":     "1",
		})
	} else {
		settings["remote.log.storage.url"] = "file://" + t.TempDir()
		settings["log.remote.storage.enable"] = "false" // Kafka backs up nothing by default
	}
	play(t, "testdata/tiered", endpoint(t, settings), nil)
}

// play runs the scripts of a directory against a broker.
func play(t *testing.T, dir, address string, prepare func(*Target) error) {
	scripts, err := LoadScripts(dir)
	if err != nil {
		t.Fatal(err)
	}
	differences, err := LoadDifferences(dir + "/differences.md")
	if err != nil {
		t.Fatal(err)
	}
	target, err := Connect(t.Context(), address)
	if err != nil {
		t.Fatal(err)
	}
	defer target.Close()
	if prepare != nil {
		if err := prepare(target); err != nil {
			t.Fatal(err)
		}
	}
	target.More, target.Lagging = differences.more, *record || isApache()
	total, cases, runs, differing := 0, 0, 0, 0
	for _, s := range scripts {
		total += len(s.Cases)
		t.Run(s.Name, func(t *testing.T) {
			got := make(map[string]Transcript)
			for _, c := range s.Cases {
				if *nodes > 1 && differences.Alone(s.Name+"/"+c.Name) {
					cases++
					continue
				}
				t.Run(c.Name, func(t *testing.T) {
					transcript, err := target.Run(t.Context(), c)
					if err != nil {
						t.Fatal(err)
					}
					cases, runs = cases+1, runs+len(c.Versions)
					got[c.Name] = transcript
					if *record {
						return
					}
					diff := differences.Compare(c, transcript)
					if len(diff) > 0 {
						differing++
					}
					if isApache() {
						if len(diff) > 0 {
							t.Error(formatDifference(s.Name+"/"+c.Name, diff))
						}
					} else if fault := differences.Check(s.Name+"/"+c.Name, diff); fault != "" {
						t.Errorf("%s/%s %s", s.Name, c.Name, fault)
					}
				})
			}
			if *record {
				if err := s.Write(got); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
	t.Logf("%d scripts, %d runs by version, %d scripts differ", cases, runs, differing)
	if cases == total && !*record && !isApache() {
		for _, unused := range differences.Unused() {
			t.Errorf("differences.md lists what does not happen: %s", unused)
		}
	}
}

func isApache() bool { return os.Getenv("INTEROP_SERVER") == string(broker.Apache) }

// endpoint returns the address of the target broker: a running one, or one started here with Settings plus more.
func endpoint(t *testing.T, more map[string]string) string {
	t.Helper()
	if addr := os.Getenv("KSERVER_ENDPOINT"); addr != "" {
		return addr
	}
	spec := broker.Spec{Dir: t.TempDir(), Settings: maps.Clone(Settings)}
	maps.Copy(spec.Settings, more)
	switch {
	case isApache():
		spec.Kind = broker.Apache
	case os.Getenv("KSERVER_BINARY") != "":
		spec.Kind, spec.Binary, spec.Backend = broker.Kserver, os.Getenv("KSERVER_BINARY"), os.Getenv("KSERVER_IO_BACKEND")
	default:
		t.Skip("KSERVER_ENDPOINT, KSERVER_BINARY or INTEROP_SERVER=apache says which broker to ask")
	}
	if *nodes > 1 {
		return cluster(t, spec)
	}
	b, err := broker.Start(t.Context(), spec)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := b.Terminate(); err != nil {
			t.Error(err)
		}
	})
	return b.Addr()
}

// cluster starts several nodes and returns the address of one.
func cluster(t *testing.T, spec broker.Spec) string {
	t.Helper()
	if spec.Kind == broker.Kserver { // the scripts choose groups and transactions that this node coordinates
		spec.Settings["balancer.enable"] = "false"
	}
	started, err := broker.StartCluster(t.Context(), spec, *nodes)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := broker.KillAll(started); err != nil {
			t.Error(err)
		}
	})
	return started[0].Addr()
}
