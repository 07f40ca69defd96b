package broker

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"kserver/interop/tools"
)

// fewPartitions keeps the internal topics small: creating 50 partitions each makes Apache
// Kafka's first join slow. The tests do not depend on the count.
var fewPartitions = map[string]string{
	"offsets.topic.num.partitions":     "4",
	"offsets.topic.replication.factor": "1",
	"group.initial.rebalance.delay.ms": "0",
	// Consumer group members learn of changes through heartbeats. The interval must not be shorter,
	// because librdkafka reports no owned partitions until it has applied its first assignment. If the
	// group changes during that time, any broker gives those partitions to other members immediately.
	"group.consumer.min.heartbeat.interval.ms": "100",
	"group.consumer.heartbeat.interval.ms":     "500",
}

// ClusterID is the cluster id of every Apache Kafka that this package starts.
const ClusterID = "Nk8nQm1YTEqXv0PZ0c6J3g"

// command returns the program and arguments that start the broker in its directory.
func (b *Broker) command() ([]string, error) {
	if b.spec.Kind == ZooKeeper {
		return b.zooKeeperCommand()
	}
	if b.spec.Kind == Apache {
		java, err := b.java()
		if err != nil {
			return nil, err
		}
		argv := java.Command("kafka.Kafka", cmp.Or(b.spec.Heap, "1g"))
		if keys := b.spec.Settings["sasl.oauthbearer.jwks.endpoint.url"]; keys != "" {
			// Kafka reads keys only from URLs that this JVM property allows.
			argv = slices.Insert(argv, 1, "-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls="+keys)
		}
		return append(argv, b.PropertiesFile()), nil
	}
	argv := []string{b.spec.Binary}
	if b.spec.Backend != "" {
		argv = append(argv, "--io.backend", b.spec.Backend)
	}
	if b.formatted {
		for _, setting := range b.overrides {
			argv = append(argv, "--override", setting)
		}
		return append(argv, "--config", b.PropertiesFile()), nil
	}
	argv = append(argv, "--log.dirs", b.DataDir())
	settings := b.settings()
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		argv = append(argv, "--override", name+"="+settings[name])
	}
	return argv, nil
}

// java returns the jars of this node's release of Apache Kafka.
func (b *Broker) java() (*tools.Java, error) {
	if b.spec.Settings["remote.log.storage.manager.class.name"] != "" {
		return tools.LocateTieredServer()
	}
	if b.spec.Release == "" {
		return tools.Locate()
	}
	return tools.LocateServer(b.spec.Release)
}

// PropertiesFile is the server.properties of a node that began as Apache Kafka.
func (b *Broker) PropertiesFile() string { return filepath.Join(b.spec.Dir, "server.properties") }

// settings returns this node's properties, common to both broker kinds, plus the spec's settings.
func (b *Broker) settings() map[string]string {
	settings := maps.Clone(fewPartitions)
	settings["listeners"] = strings.Join(b.listeners(), ",")
	if b.spec.ZooKeeper != "" {
		settings["broker.id"], settings["zookeeper.connect"] = strconv.Itoa(b.id), b.spec.ZooKeeper
	} else if len(b.voters) > 0 {
		settings["process.roles"] = cmp.Or(b.role, "broker,controller")
		settings["node.id"] = strconv.Itoa(b.id)
		settings["controller.listener.names"] = "CONTROLLER"
		if b.spec.DynamicQuorum {
			settings["controller.quorum.bootstrap.servers"] = b.joinVoters((*Broker).controllerAddr)
		} else {
			settings["controller.quorum.voters"] = b.joinVoters((*Broker).voter)
		}
	}
	if b.role == roleBroker && !b.spec.noRacks {
		settings["broker.rack"] = "rack-" + strconv.Itoa(b.id)
	}
	if b.spec.Registry {
		settings["schema.registry.listeners"] = b.RegistryURL()
	}
	if b.spec.Console {
		settings["console.listeners"] = b.ConsoleURL()
	}
	maps.Copy(settings, b.spec.Settings)
	return settings
}

// joinVoters lists the cluster's controllers, separated by commas.
func (b *Broker) joinVoters(format func(*Broker) string) string {
	var all []string
	for _, voter := range b.voters {
		all = append(all, format(voter))
	}
	return strings.Join(all, ",")
}

func (b *Broker) controllerAddr() string { return loopback(b.controller) }

// voter is this node's entry in controller.quorum.voters.
func (b *Broker) voter() string { return fmt.Sprintf("%d@%s", b.id, b.controllerAddr()) }

// initialController is this node's entry in --initial-controllers, with a directory id made from its node id.
func (b *Broker) initialController() string {
	return b.voter() + ":" + base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, "directory %06d", b.id))
}

// listeners returns this node's listeners, such as PLAINTEXT://127.0.0.1:9092.
func (b *Broker) listeners() []string {
	var all []string
	switch {
	case b.role == roleController:
	case b.spec.TLS != nil:
		all = append(all, "SASL_SSL://"+b.Addr())
	default:
		all = append(all, "PLAINTEXT://"+b.Addr())
	}
	if b.controller != 0 && b.spec.ZooKeeper == "" {
		all = append(all, "CONTROLLER://"+b.controllerAddr())
	}
	if b.spec.Listeners != "" {
		all = append(all, strings.Split(b.spec.Listeners, ",")...)
	}
	return all
}

func (b *Broker) writeProperties(settings map[string]string) error {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		fmt.Fprintf(&text, "%s=%s\n", name, settings[name])
	}
	return os.WriteFile(b.PropertiesFile(), []byte(text.String()), 0o644)
}

// formatApache writes server.properties and formats the directory of an Apache Kafka, unless it uses ZooKeeper.
func (b *Broker) formatApache(ctx context.Context) error {
	settings := map[string]string{
		"log.dirs":                                         b.DataDir(),
		"listener.security.protocol.map":                   "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL",
		"transaction.state.log.replication.factor":         "1",
		"transaction.state.log.min.isr":                    "1",
		"transaction.state.log.num.partitions":             "4",
		"share.coordinator.state.topic.replication.factor": "1",
		"share.coordinator.state.topic.min.isr":            "1",
	}
	maps.Copy(settings, b.settings())
	if err := b.writeProperties(settings); err != nil || b.spec.ZooKeeper != "" {
		return err
	}
	java, err := b.java()
	if err != nil {
		return err
	}
	args := []string{"format", "-t", ClusterID, "-c", b.PropertiesFile()}
	for _, name := range slices.Sorted(maps.Keys(b.spec.Features)) {
		args = append(args, "--feature", fmt.Sprintf("%s=%d", name, b.spec.Features[name]))
	}
	for _, user := range b.spec.Users {
		args = append(args, "--add-scram", user)
	}
	if b.spec.DynamicQuorum && b.role != roleBroker {
		args = append(args, "--initial-controllers", b.joinVoters((*Broker).initialController))
	}
	_, err = java.Run(ctx, "", "kafka.tools.StorageTool", args...)
	b.formatted = err == nil
	return err
}
