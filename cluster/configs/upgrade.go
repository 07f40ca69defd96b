package configs

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"kserver/engine"
)

// Settings that started an earlier release must start this one on the same data. A check that is newer than a release
// therefore stops only a new node, where it catches a likely mistake. A node with data logs it as a warning.

// uncheckedKeys are the keys for which release 0.1.0 accepted values that cannot work. A node with data ignores such a
// value. A key belongs here only if its default can neither lose data nor admit a client.
var uncheckedKeys = []string{
	"allow.everyone.if.no.acl.found", "broker.heartbeat.interval.ms", "connections.max.idle.ms", "group.consumer.assignors",
	"log.flush.interval.ms", "log.flush.scheduler.interval.ms", "offsets.topic.num.partitions", "replica.fetch.wait.max.ms",
	"replica.lag.time.max.ms", "replica.socket.timeout.ms", "share.coordinator.state.topic.num.partitions",
	"share.coordinator.state.topic.segment.bytes", "transaction.state.log.num.partitions", "transaction.state.log.segment.bytes",
	keyOffsetsCodec,
}

// parse collects the problems and notices of the settings. The result must not be used if there are problems.
func (p *parser) parse(settings []Setting) *Broker {
	b := p.parseOnce(settings)
	if len(p.problems) == 0 || p.withoutSecrets {
		return b
	}
	var ignored []string
	for {
		lenient := parser{values: make(map[string]value), lenient: true}
		accepted := lenient.parseOnce(settings)
		if len(lenient.problems) == 0 && accepted.Storage.HoldsData() {
			p.values, p.problems, p.notices = lenient.values, nil, append(ignored, lenient.notices...)
			return accepted
		}
		i := slices.IndexFunc(lenient.problems, func(problem Problem) bool {
			s := problem.Setting
			if s.Layer == FromDefault || !slices.Contains(uncheckedKeys, s.Key) {
				return false
			}
			d, known := brokerTable.byName[s.Key] // every release has checked the types of these
			if !known {
				return true
			}
			_, wrongType := d.read(s.Value)
			return wrongType == ""
		})
		if i < 0 {
			return b
		}
		problem := lenient.problems[i]
		ignored = append(ignored, problem.String()+". The node has data, so it starts with the default")
		settings = slices.DeleteFunc(slices.Clone(settings), func(s Setting) bool { return s.Key == problem.Setting.Key })
	}
}

// mayKeepSyntax reports whether a node with data may use a value whose syntax has been misread for the given cause.
// A comment in a security setting could hide an entry that admits clients, as in "super.users=User:a #;User:b".
func mayKeepSyntax(key, cause string) bool {
	secures := key == "super.users" || strings.Contains(key, "sasl.") || strings.Contains(key, "ssl.")
	return key != "log.journal.dir" && (cause != causeComment || !secures) // no release has accepted such a journal
}

// HoldsData reports whether a node has run on these directories before. One of them suffices, because a disk may be new
// or have failed. But a directory with a name such as "/data # new" must itself be in use.
func (s *Storage) HoldsData() (holds bool) {
	for _, dir := range s.AllDirs() {
		if _, err := os.Stat(filepath.Join(dir, engine.MetaPropertiesFile)); err == nil {
			holds = true
		} else if brokerTable.byName["log.dirs"].foreignSyntax(dir) != "" {
			return false
		}
	}
	return holds
}
