package manual

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kserver/cluster/configs"
)

var write = flag.Bool("write", false, "write the generated tables: those of docs/settings.md, and the measured figures")

// The tables of docs/settings.md are made from the code.
func TestSettingsPage(t *testing.T) {
	var deviations, own strings.Builder
	deviations.WriteString("| key | kserver | Kafka | because |\n|---|---|---|---|\n")
	for _, d := range configs.Deviations() {
		ours, kafka := "`"+d.Ours+"`", "`"+d.Kafka+"`"
		if d.Rule != "" {
			ours = d.Rule
		}
		if d.Kafka == "" {
			kafka = "has to be set"
		}
		fmt.Fprintf(&deviations, "| `%s` | %s | %s | %s |\n", d.Key, ours, kafka, d.Reason)
	}
	own.WriteString("| key | default | meaning |\n|---|---|---|\n")
	for _, d := range configs.BrokerDefs() {
		if d.Ours {
			value := ""
			if d.Default != nil && *d.Default != "" {
				value = "`" + *d.Default + "`"
			}
			fmt.Fprintf(&own, "| `%s` | %s | %s |\n", d.Name, value, strings.ReplaceAll(d.Doc, "|", "\\|"))
		}
	}
	path := filepath.Join(root, "docs/settings.md")
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	page := string(text)
	for name, table := range map[string]string{"deviations": deviations.String(), "own keys": own.String()} {
		before, rest, ok := strings.Cut(page, "<!-- "+name+" -->\n")
		_, after, ends := strings.Cut(rest, "<!-- end of "+name+" -->\n")
		if !ok || !ends {
			t.Fatalf("docs/settings.md has no place for %s", name)
		}
		page = before + "<!-- " + name + " -->\n" + table + "<!-- end of " + name + " -->\n" + after
	}
	if *write {
		if err := os.WriteFile(path, []byte(page), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if page != string(text) {
		t.Error("docs/settings.md is not what the code says; run go test ./internal/checks/manual -run TestSettingsPage -write")
	}
}
