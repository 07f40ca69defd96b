package configs

import (
	"fmt"
	"slices"
	"strings"

	"kserver/internal/properties"
)

// Layer says where a value comes from. A higher layer goes before a lower one.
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

// Setting is one value somebody gave, with the place it was given.
type Setting struct {
	Key   string
	Value string
	Layer Layer
	// Where is the place for a human: server.properties:12, KSERVER_LOG_DIRS, --log.dirs.
	Where string
	// Written is the text that stands there when Value has come out of variables in it, else "".
	Written string
}

// ParseProperties reads the text of a properties file (see package properties). file names the text in Setting.Where and in
// errors. A key that comes twice is returned twice, in order; ParseBroker takes the last and says so.
func ParseProperties(file, text string) ([]Setting, error) {
	entries, err := properties.Parse(file, text)
	if err != nil {
		return nil, err
	}
	settings := make([]Setting, len(entries))
	for i, e := range entries {
		settings[i] = Setting{Key: e.Key, Value: e.Value, Layer: FromFile, Where: fmt.Sprintf("%s:%d", file, e.Line)}
	}
	return settings, nil
}

// FlagSetting is the Setting of the command line option --key value.
func FlagSetting(key, value string) Setting {
	return Setting{Key: key, Value: value, Layer: FromFlag, Where: "--" + key}
}

// The prefixes of environment variables that hold settings. The second is the one of Kafka's container image,
// read so that an environment made for it starts kserver; where both set a key, the first wins.
const (
	EnvPrefix      = "KSERVER_"
	KafkaEnvPrefix = "KAFKA_"
)

// EnvName returns the environment variable that sets a key: KSERVER_LOG_DIRS for log.dirs.
func EnvName(key string) string {
	return EnvPrefix + strings.NewReplacer("_", "__", "-", "___", ".", "_").Replace(strings.ToUpper(key))
}

// otherVariables are those of start scripts and container images, after the prefix. They hold no setting.
var otherVariables = []string{
	"CLUSTER_ID", "DEBUG", "DEBUG_SUSPEND_FLAG", "GC_LOG_OPTS", "HEAP_OPTS", "HOME", "JMX_HOSTNAME", "JMX_OPTS", "JMX_PORT",
	"JVM_PERFORMANCE_OPTS", "LOG4J_CMD_OPTS", "LOG4J_LOGGERS", "LOG4J_OPTS", "LOG4J_ROOT_LOGLEVEL", "MODE", "OPTS",
	"TOOLS_LOG4J_LOGLEVEL", "USER", "VERSION",
}

var serviceVariable = pattern(`(^|_)(SERVICE_(HOST|PORT)|PORT_[0-9]+_(TCP|UDP|SCTP))(_|$)`)

// ofService reports whether a variable, after the prefix, is one that Kubernetes puts into every container for a
// Service: for one called kserver these are KSERVER_SERVICE_HOST, KSERVER_PORT=tcp://10.0.0.1:9092,
// KSERVER_PORT_9092_TCP and more.
func ofService(name, value string) bool {
	return strings.HasSuffix("_"+name, "_PORT") && strings.Contains(value, "://") || serviceVariable().MatchString(name)
}

// ParseEnvironment picks the settings out of an environment (as os.Environ returns it): KSERVER_<KEY>, and
// KAFKA_<KEY> as Kafka's container image takes them. In the rest of the name _ stands for a dot, __ for _ and
// ___ for -. Others use these prefixes, too: a variable that names no key is left out, and notices say so.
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
				notice := s.Where + " names no configuration key and is not used"
				if near := NearestBrokerKey(s.Key); near != "" {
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

// isKnown reports whether a key is one ParseBroker accepts.
func isKnown(key string) bool {
	_, ok := findDef(key)
	return ok
}
