package images

import (
	"maps"
	"slices"
	"strings"

	"kserver/cluster/configs"
	"kserver/internal/properties"
)

// readVariables converts the variables that map to a key into settings. KSERVER_KEY overrides
// KAFKA_KEY, which overrides KAFKA_CFG_KEY, as in Bitnami's script.
func (c *container) readVariables() {
	for _, name := range []string{"KAFKA_LISTENERS", "KAFKA_ADVERTISED_LISTENERS", "KAFKA_LOG_DIRS"} {
		if c.variables[name] == "" {
			delete(c.variables, name)
		}
	}
	var others []string
	for _, name := range slices.Sorted(maps.Keys(c.variables)) {
		if strings.HasPrefix(name, bitnamiPrefix) {
			c.readBitnamiSetting(name, c.variables[name])
		} else {
			others = append(others, name+"="+c.variables[name])
		}
	}
	settings, notices := configs.ParseEnvironment(others)
	for _, s := range settings {
		if strings.HasPrefix(s.Where, configs.KafkaEnvPrefix) && s.Value == c.variables[s.Where] {
			s.Value = unescape(s.Value)
		}
		c.settings = append(c.settings, s)
	}
	c.notices = append(c.notices, notices...)
}

// unescape parses a value as part of a properties file, where the scripts would write it. Line breaks
// without a backslash are kept.
func unescape(value string) string {
	if !usesEscapes(value) {
		return value
	}
	var line strings.Builder
	for i := 0; i < len(value); i++ {
		switch {
		case value[i] == '\\' && i+1 < len(value):
			line.WriteString(value[i : i+2])
			i++
		case value[i] == '\n':
			line.WriteString(`\n`)
		default:
			line.WriteByte(value[i])
		}
	}
	entries, err := properties.Parse("", "key="+strings.ReplaceAll(line.String(), "\\\r\\n", "\\\n"))
	if err != nil || len(entries) != 1 {
		return value
	}
	return entries[0].Value
}

// usesEscapes reports whether a value was written for a properties file: it has a continuation line,
// or all its backslashes begin escapes. Java would drop the backslash in a password such as pa\ss,
// which is never intended.
func usesEscapes(value string) bool {
	if strings.Contains(value, "\\\n") || strings.Contains(value, "\\\r\n") {
		return true
	}
	escapes := `\ntru =:#!`
	if strings.Count(value, `"`) == strings.Count(value, `\"`) {
		escapes += `"` // if there are also plain quotes, \" is JAAS syntax
	}
	_, rest, found := strings.Cut(value, `\`)
	for more := found; more; _, rest, more = strings.Cut(rest[1:], `\`) {
		if rest == "" || !strings.Contains(escapes, rest[:1]) {
			return false
		}
	}
	return found
}

// findCommands finds an ID or voters that would come from a shell command. Without these
// settings, a new node would start a cluster of its own.
func (c *container) findCommands() {
	for _, command := range []struct{ name, key string }{
		{"KAFKA_NODE_ID_COMMAND", "node.id"},
		{"KAFKA_BROKER_ID_COMMAND", "node.id"},
		{"BROKER_ID_COMMAND", "node.id"},
		{"KAFKA_CONTROLLER_QUORUM_VOTERS_COMMAND", "controller.quorum.voters"},
	} {
		if c.bitnami && c.take(command.name).value != "" {
			c.unsupported = append(c.unsupported,
				command.name+": kserver runs no shell commands; delete this variable and set "+configs.EnvName(command.key))
		}
	}
}
