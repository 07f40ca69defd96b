package interop

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"kserver/interop/tools"
)

// TestToolExamplesOfDocumentation runs the documentation's examples, including those that need
// third-party tools. internal/checks/manual skips those examples if the tools are not installed.
func TestToolExamplesOfDocumentation(t *testing.T) {
	java := javaTools(t)
	kcat, err := tools.Unpacked("usr/bin/kcat")
	available(t, err)
	bin := t.TempDir()
	write := func(name, script string) {
		if err := os.WriteFile(filepath.Join(bin, name), []byte("#!/bin/sh\n"+script+" \"$@\"\n"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for name, class := range map[string]string{
		"kafka-client-metrics.sh":   classClientMetrics,
		"kafka-configs.sh":          classConfigs,
		"kafka-console-consumer.sh": classConsoleConsumer,
		"kafka-console-producer.sh": classConsoleProducer,
		"kafka-consumer-groups.sh":  classConsumerGroups,
		"kafka-topics.sh":           classTopics,
	} {
		write(name, "exec '"+strings.Join(java.Command(class, "256m"), "' '")+"'")
	}
	command := kcat.Command()
	write("kcat", fmt.Sprintf("%s exec '%s'", command.Env[len(command.Env)-1], command.Path))

	cmd := exec.Command("go", "test", "-tags=e2e", "-count=1", "./internal/checks/manual", "-run", "^TestExamples$")
	cmd.Dir = checkout()
	cmd.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "REQUIRED_TOOLS=.*")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
