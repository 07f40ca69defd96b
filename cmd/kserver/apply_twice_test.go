//go:build e2e

package main

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kserver/client/cli"
	"kserver/cluster/configs"
)

func TestApplyWaitsForTheMutationQuota(t *testing.T) {
	t.Parallel()
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t)}}
	u.run(exitOK, "apply", "-f", u.file("quotas: [{client_id: kserver, limits: {controller_mutation_rate: 2}}]"))
	// The first file exceeds the burst, and some waits are longer than the timeout.
	for _, topics := range []string{
		"{name: a, partitions: 7}, {name: b, partitions: 7}, {name: c}",
		"{name: a, partitions: 8, config: {retention.ms: 5}}, {name: b}",
	} {
		file := u.file("topics: [" + topics + "]")
		u.says("quota", "apply", "-f", file, "--prune", "topics", "--timeout", "2s")
		u.prints("", "apply", "-f", file, "--prune", "topics", "--dry-run")
	}
}

func TestSecondApplyChangesNothing(t *testing.T) {
	t.Parallel()
	spellings := [][]string{
		{"retention.ms", "-1", "' 86400000 '", "+7200000", "'09000000'", "9223372036854775807"},
		{"cleanup.policy", "delete", "compact", "'delete, compact'", "'delete,delete'", "''"},
		{"min.cleanable.dirty.ratio", "1", ".50", "1e-4"},
		{"preallocate", "True", "'FALSE'"},
		{"write.caching", "true", "false"},
		{"flush.messages", "1", "100"},
		{"remote.storage.enable", "TRUE", "false"},
		{"remote.log.delete.on.disable", "true", "false"},
	}
	for _, tiersAll := range []string{"", "false", "true"} {
		t.Run("log.remote.storage.enable="+tiersAll, func(t *testing.T) {
			settings := []configs.Setting{configs.FlagSetting("remote.log.storage.url", "file://"+t.TempDir())}
			if tiersAll != "" {
				settings = append(settings, configs.FlagSetting("log.remote.storage.enable", tiersAll))
			}
			u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t, settings...)}}
			r, applied := rand.New(rand.NewPCG(1, 2)), 0
			pick := func(of ...string) string { return of[r.IntN(len(of))] }
			for range 120 {
				config := ""
				for _, s := range spellings {
					if r.IntN(3) == 0 {
						config += s[0] + ": " + pick(s[1:]...) + ", "
					}
				}
				text := fmt.Sprintf("topics: [{name: %s, config: {%s}}]\nquotas: [{user: %s, limits: {producer_byte_rate: %s}}]",
					pick("a", "b"), config, pick("ann", "<default>", "'CN=a b'"), pick("1e6", "2000000.0"))
				line := []string{"apply", "-f", u.file(text), "--prune", pick("quotas", "settings", "topics,settings,quotas")}
				if code, _, stderr := u.execute(line...); code != exitOK && strings.Contains(stderr, "nothing was changed") {
					continue // the settings contradict each other
				}
				if code, stdout, stderr := u.execute(line...); code != exitOK || stdout != "" {
					t.Errorf("%s\n%v again:\n%s%s", text, line[3:], stdout, stderr)
				}
				applied++
			}
			if applied < 60 {
				t.Errorf("only %d files were valid", applied)
			}
		})
	}
}

func TestPruneSwitchesTieringOff(t *testing.T) {
	t.Parallel()
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t, configs.FlagSetting("remote.log.storage.url", "file://"+t.TempDir()))}}
	u.run(exitOK, words("topic create a -c remote.storage.enable=true")...)
	u.fails(exitFailed, "without deleting remote data", "apply", "--prune", "settings", "-f", u.file("topics: [{name: a}]"))
	u.says("true -> none", "apply", "--prune", "settings",
		"-f", u.file("topics: [{name: a, config: {remote.log.delete.on.disable: true}}]"))
}

// replaceInMetadata replaces a text by one of the same length in Kafka's metadata log and its snapshots.
func replaceInMetadata(t *testing.T, dir, from, to string) {
	t.Helper()
	files, _ := filepath.Glob(filepath.Join(dir, "__cluster_metadata-0", "*"))
	for _, name := range files {
		data, _ := os.ReadFile(name)
		if !bytes.Contains(data, []byte(from)) {
			continue
		}
		data = bytes.ReplaceAll(data, []byte(from), []byte(to))
		for batch := data; len(batch) > 0; {
			end := 12 + binary.BigEndian.Uint32(batch[8:])
			binary.BigEndian.PutUint32(batch[17:], crc32.Checksum(batch[21:end], crc32.MakeTable(crc32.Castagnoli)))
			batch = batch[end:]
		}
		if err := os.WriteFile(name, data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func TestApplyKeepsAKeyThatKafkaRemoved(t *testing.T) {
	t.Parallel()
	const removed = "message.format.version"
	dir, u := kafkaDirectory(t), user{t: t}
	replaceInMetadata(t, dir, "internal.segment.bytes", removed)
	u.run(exitOK, "adopt", dir, "--yes")
	u.environ = []string{cli.EnvBootstrap + "=" + startBroker(t, configs.FlagSetting("log.dirs", dir))}
	u.prints("", "apply", "-f", u.file("topics: [{name: compacted, config: {"+removed+": 3000}}]"))
	u.fails(exitFailed, removed, "apply", "-f", u.file("topics: [{name: compacted, config: {"+removed+": 2}}]"))
	file, _ := u.run(exitOK, "export")
	if strings.Contains(file, removed) {
		t.Errorf("no other cluster accepts this export:\n%s", file)
	}
	u.prints("", "apply", "-f", u.file(file), "--prune", "settings")
	u.run(exitOK, "topic", "alter", "compacted", "--unset", removed)
}
