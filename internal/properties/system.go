package properties

import "strings"

// SystemProperty is an option -Dname=value for the JVM.
type SystemProperty struct {
	Name, Value string
	// Variable is the environment variable that has the option.
	Variable string
}

// jvmVariables are the variables that the JVM and Kafka's scripts take options from. A later one
// overrides an earlier one.
var jvmVariables = []string{
	"JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "KAFKA_HEAP_OPTS", "KAFKA_JVM_PERFORMANCE_OPTS", "KAFKA_JMX_OPTS", "KAFKA_OPTS",
	"EXTRA_ARGS", "_JAVA_OPTIONS",
}

// System returns the system properties that Kafka would run with in an environment, by name.
// environ has the format of os.Environ. Kafka's scripts split the options at white space, so no value
// contains white space.
func System(environ []string) map[string]SystemProperty {
	found := make(map[string]SystemProperty)
	for _, variable := range jvmVariables {
		for _, entry := range environ {
			options, ok := strings.CutPrefix(entry, variable+"=")
			if !ok {
				continue
			}
			for option := range strings.FieldsSeq(options) {
				if property, ok := strings.CutPrefix(strings.Trim(option, `"'`), "-D"); ok {
					name, value, _ := strings.Cut(property, "=")
					found[name] = SystemProperty{Name: name, Value: strings.Trim(value, `"'`), Variable: variable}
				}
			}
		}
	}
	return found
}
