package configs

import (
	"fmt"
	"slices"
	"strings"

	"kserver/internal/lazy"
	"kserver/internal/properties"
)

// Layer says where a value comes from. A higher layer overrides a lower one.
type Layer int8

// The layers of configuration, lowest first.
const (
	FromDefault Layer = iota
	FromFile
	FromEnvironment
	FromFlag
)

// String returns "default", "file", "environment" or "flag".
func (l Layer) String() string {
	switch l {
	case FromDefault:
		return "default"
	case FromFile:
		return "file"
	case FromEnvironment:
		return "environment"
	case FromFlag:
		return "flag"
	}
	return fmt.Sprintf("Layer(%d)", int8(l))
}

// Setting is one configured value with its origin.
type Setting struct {
	Key   string
	Value string
	Layer Layer
	// Where is the origin as shown in messages: server.properties:12, KSERVER_LOG_DIRS, --log.dirs.
	Where string
	// Written is the original text if Value is the result of expanding variables, and otherwise "".
	Written string
	// NonASCII is true if Kafka would read the line of the file differently; see properties.Entry.
	NonASCII bool
}

// ParseProperties parses the text of a properties file (see package properties). file is the name
// used in Setting.Where and in errors. A repeated key is returned each time, in order; ParseBroker
// uses the last value and adds a notice.
func ParseProperties(file, text string) ([]Setting, error) {
	entries, err := properties.Parse(file, text)
	if err != nil {
		return nil, err
	}
	settings := make([]Setting, len(entries))
	for i, e := range entries {
		settings[i] = Setting{Key: e.Key, Value: e.Value, Layer: FromFile, Where: fmt.Sprintf("%s:%d", file, e.Line), NonASCII: e.NonASCII}
	}
	return settings, nil
}

// FlagSetting is the Setting of the command line option --key value.
func FlagSetting(key, value string) Setting {
	return Setting{Key: key, Value: value, Layer: FromFlag, Where: "--" + key}
}

// The prefixes of environment variables that hold settings. Kafka's container image uses
// KafkaEnvPrefix, so an environment written for that image also works for kserver. If a key is set
// with both prefixes, EnvPrefix wins.
const (
	EnvPrefix      = "KSERVER_"
	KafkaEnvPrefix = "KAFKA_"
)

// EnvName returns the environment variable that sets a key: KSERVER_LOG_DIRS for log.dirs.
func EnvName(key string) string {
	return EnvPrefix + strings.NewReplacer("_", "__", "-", "___", ".", "_").Replace(strings.ToUpper(key))
}

// otherVariables are variables of start scripts and container images, without the prefix. They are
// not settings.
var otherVariables = []string{
	"CLUSTER_ID", "DEBUG", "DEBUG_SUSPEND_FLAG", "GC_LOG_OPTS", "HEAP_OPTS", "HOME", "JMX_HOSTNAME", "JMX_OPTS", "JMX_PORT",
	"JVM_PERFORMANCE_OPTS", "LOG4J_CMD_OPTS", "LOG4J_LOGGERS", "LOG4J_OPTS", "LOG4J_ROOT_LOGLEVEL", "MODE", "OPTS",
	"TOOLS_LOG4J_LOGLEVEL", "USER", "VERSION",
}

var serviceVariable = lazy.Regexp(`(^|_)(SERVICE_(HOST|PORT)|PORT_[0-9]+_(TCP|UDP|SCTP))(_|$)`)

// ofService reports whether a variable (name is without the prefix) is among those that Kubernetes
// sets in every container for a Service. For a Service called kserver, these include
// KSERVER_SERVICE_HOST, KSERVER_PORT=tcp://10.0.0.1:9092 and KSERVER_PORT_9092_TCP.
func ofService(name, value string) bool {
	return strings.HasSuffix("_"+name, "_PORT") && strings.Contains(value, "://") || serviceVariable().MatchString(name)
}

// ParseEnvironment extracts the settings from an environment in the format of os.Environ:
// KSERVER_<KEY>, and KAFKA_<KEY> as in Kafka's container image. In <KEY>, _ means a dot, __ means _
// and ___ means -. Other software uses these prefixes too, so a variable that names no key is
// skipped with a notice.
func ParseEnvironment(environ []string) (settings []Setting, notices []string) {
	var kafka []Setting
	sorted := slices.Sorted(slices.Values(environ)) // so that messages come in the same order every time
	for _, variable := range sorted {
		for _, prefix := range []string{EnvPrefix, KafkaEnvPrefix} {
			rest, ok := strings.CutPrefix(variable, prefix)
			if !ok {
				continue
			}
			rest, value, _ := strings.Cut(rest, "=")
			s := Setting{Key: envKey(rest), Value: value, Layer: FromEnvironment, Where: prefix + rest}
			known := isKnown(s.Key)
			switch {
			case ofService(rest, value), slices.Contains(otherVariables, rest) && !(known && prefix == EnvPrefix):
			case !known:
				notice := s.Where + " matches no configuration key and is ignored"
				if IsPolicyKey(s.Key) {
					notice += "; " + unknownKey(s).Hint
				} else if near := NearestBrokerKey(s.Key); near != "" {
					notice += "; did you mean " + prefix + strings.TrimPrefix(EnvName(near), EnvPrefix) + "?"
				}
				notices = append(notices, notice)
			case prefix == KafkaEnvPrefix:
				kafka = append(kafka, s)
			default:
				settings = append(settings, s)
			}
		}
	}
	java, unused := javaSettings(environ)
	return slices.Concat(java, kafka, settings), append(notices, unused...)
}

// envKey turns the part of a variable's name after the prefix into a key.
func envKey(rest string) string {
	return strings.NewReplacer("___", "-", "__", "_", "_", ".").Replace(strings.ToLower(rest))
}

// isKnown reports whether ParseBroker accepts the key.
func isKnown(key string) bool {
	_, ok := findDef(key)
	return ok
}
