package manual

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"kserver/cluster/configs"
)

// Kafka refuses a topic with a setting that it lacks or has not enabled. MirrorMaker's producer then creates that topic with
// Kafka's defaults, which delete older records. So the manual's file excludes all settings but those that it lists.
func TestMirrorMakerCopiesOnlySettingsThatKafkaAccepts(t *testing.T) {
	file := regexp.MustCompile(`\\\n *`).ReplaceAllString(pages(t, "docs/cluster/mirror.md")[0].text, "")
	found := regexp.MustCompile(`(?m)^config\.properties\.exclude=\(\?!\(([a-z.|]+)\)\$\)\.\*$`).FindStringSubmatch(file)
	if found == nil {
		t.Fatal("the file does not list the settings to copy")
	}
	copied := strings.Split(found[1], "|")
	for _, key := range copied {
		if d, known := configs.TopicDef(key); !known || d.Ours || strings.HasPrefix(key, "remote.") || strings.HasPrefix(key, "local.") {
			t.Errorf("the file copies %s, which Kafka may refuse", key)
		}
	}
	for _, key := range configs.MirroredKeys {
		// With the source's rules for timestamps, the second cluster could refuse old records, or give them a new time.
		if wanted := !strings.HasPrefix(key, "message.timestamp."); wanted != slices.Contains(copied, key) {
			t.Errorf("%s: the file copies it: %t, want %t", key, !wanted, wanted)
		}
	}
}
