// Package configs defines every configuration key of brokers, topics and groups: its name, type,
// default, valid range and meaning, and whether kserver supports it.
//
// The keys are those of Kafka 4.4, with Kafka's types, ranges and error messages. A
// server.properties written for Kafka therefore starts kserver, and topic settings made with
// Kafka's tools mean the same. Each key has one of three levels of Support:
//
//   - Obeyed: kserver implements the key.
//   - Inert: kserver accepts the key without effect, and reports that at startup.
//   - Refused: kserver accepts only the default, because ignoring another value would break a
//     guarantee (Java policy classes).
//
// An unknown key is an error that suggests the nearest known key, unless the key belongs to another
// distribution of Kafka (vendors.go).
//
// # Layers
//
// A value comes from the highest layer that sets it: default < file < environment < flag. Every
// Setting records its origin (a file and line, a variable or a flag), which appears in error
// messages and in the printed effective configuration.
//
//	server.properties --ParseProperties--+
//	environment -----ParseEnvironment----+--> []Setting --ParseBroker--> *Broker (typed, checked, immutable)
//	flags ----------FlagSetting----------+                                  |
//	                                                                        +-- ResolveLogConfig
//	CreateTopics, AlterConfigs --ValidateTopic--> overrides ----------------+-- DescribeTopic, DescribeBroker
//
// Dynamic settings, which administrators make at run time for all brokers or for one, override
// these layers. Live validates them and derives a new *Broker. It rejects keys that kserver cannot
// change at run time.
//
// ReviewSettings, ReviewDescribed and ReviewOverrides tell what would become of the settings of a Kafka cluster.
//
// # Main types
//
// Def describes one key. Setting is one value with its origin. Broker holds the typed effective
// values of a node. Entry is one row of a DescribeConfigs response.
//
// # Concurrency
//
// The tables are built once at process start and never change. A *Broker is immutable after
// ParseBroker returns it, and Live replaces it as a whole. Any goroutine may call into this
// package, but calls of Live.Update must not overlap.
//
// # Scope
//
// The package opens no sockets and does not read the cluster metadata: the caller passes in topic
// overrides and the text of the properties file. It does read JAAS files and check configured
// paths. Deviations lists the defaults that differ from Kafka's, with both values and the reason.
package configs
