package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestZooKeeperStopsNewNodes(t *testing.T) {
	const file, variable = "zookeeper.connect=zk:2181 ", "KAFKA_ZOOKEEPER_CONNECT=zk:2181 "
	const quorum = "node.id=1 process.roles=broker controller.listener.names=CONTROLLER "
	withNode(t, nil, errors.New("it starts"))
	for _, tt := range []struct {
		file, environ, stored string
		refused               bool
	}{
		{file: file, refused: true},
		{file: file + "broker.id=1", refused: true},
		{file: file + "broker.id=3", stored: ".keep", refused: true},
		{file: file + "broker.id=3", stored: "meta.properties"},
		{file: "zookeeper.connect= broker.id=3"},
		{file: file + quorum + "controller.quorum.voters=2@127.0.0.1:9093"},
		{file: file + quorum + "controller.quorum.bootstrap.servers=127.0.0.1:9093"},
		{environ: variable + "KAFKA_BROKER_ID=1"},
		{environ: variable + "KAFKA_BROKER_ID=2", refused: true},
		{environ: variable + "KAFKA_BROKER_ID=2", stored: "meta.properties"},
		{environ: variable + "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=3", refused: true},
	} {
		config, first, second := filepath.Join(t.TempDir(), "server.properties"), t.TempDir(), t.TempDir()
		err := os.WriteFile(config, []byte(strings.ReplaceAll(tt.file, " ", "\n")), 0o600)
		if err == nil && tt.stored != "" {
			err = os.WriteFile(filepath.Join(second, tt.stored), []byte("cluster.id=x\n"), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		wantCode, want := exitFailed, "it starts"
		if tt.refused {
			wantCode, want = exitUsage, "controller.quorum.voters="
		}
		code, _, stderr := execute(t, strings.Fields(tt.environ), "--config", config, "--log.dirs", first+","+second)
		if code != wantCode || !strings.Contains(stderr, want) || strings.Contains(stderr, "kserver link") != tt.refused {
			t.Errorf("%+v: exit code %d: %s", tt, code, stderr)
		}
	}
}
