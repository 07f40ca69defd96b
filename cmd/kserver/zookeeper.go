package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"kserver/cluster/configs"
	"kserver/engine"
)

// checkZooKeeper rejects a new node that expects to find its cluster through ZooKeeper. Each such node would form a cluster of its own.
//
// Confluent's image requires the variable for a single broker too, and Testcontainers sets it. So a variable is rejected only if
// another setting suggests several brokers.
func checkZooKeeper(b *configs.Broker) error {
	if connect, _ := b.Value("zookeeper.connect"); connect == "" || slices.ContainsFunc(b.Storage.AllDirs(), mayHaveData) {
		return nil
	}
	given := make(map[string]configs.Effective)
	for _, e := range b.Effective() {
		if e.Layer != configs.FromDefault {
			given[e.Def.Name] = e
		}
	}
	if given["controller.quorum.voters"].Value != "" || given["controller.quorum.bootstrap.servers"].Value != "" {
		return nil
	}
	several := slices.ContainsFunc([]string{"default.replication.factor", "offsets.topic.replication.factor", "broker.id", "node.id"},
		func(key string) bool {
			n, _ := strconv.Atoi(given[key].Value)
			return n > 1
		})
	connect := given["zookeeper.connect"]
	if connect.Layer == configs.FromEnvironment && !several {
		return nil
	}
	return fmt.Errorf(`%s: kserver does not use ZooKeeper, so this new node would form a cluster of its own.
For a single node, delete zookeeper.connect. For a cluster, replace it on every node, with your ids, hosts and listeners:
  process.roles=broker,controller
  controller.quorum.voters=1@kafka-1:9093,2@kafka-2:9093,3@kafka-3:9093
  controller.listener.names=CONTROLLER
  listeners=PLAINTEXT://:9092,CONTROLLER://:9093
To bring over the topics of a cluster that uses ZooKeeper, start a new cluster and use kserver link; see docs/link.md`, connect.From)
}

// mayHaveData reports whether a node has used the directory. One that cannot be read counts as used.
func mayHaveData(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, engine.MetaPropertiesFile))
	return !errors.Is(err, fs.ErrNotExist)
}
