package configs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// No supported key accepts a comment, quotes or a variable as part of its value.
func TestForeignSyntaxInEveryKey(t *testing.T) {
	for _, d := range append(BrokerDefs()[:len(BrokerDefs()):len(BrokerDefs())], AuthorizerDefs()...) {
		if d.Support != Obeyed || d.freeText() {
			continue
		}
		value := "1"
		if d.Default != nil && *d.Default != "" {
			value = *d.Default
		}
		for text, want := range map[string]string{value + " # why": causeComment, `"` + value + `"`: causeQuotes, "${X}": causeVariable} {
			var p parser
			p.takeOne(FlagSetting(d.Name, text))
			if !strings.Contains(p.problems.Error(), want) {
				t.Errorf("%s=%s: %v", d.Name, text, p.problems)
			}
		}
	}
}

// A config provider can supply a value that would be rejected as a mistake in the file.
func TestProvidedValueIsLiteral(t *testing.T) {
	for written, ok := range map[string]bool{"${env:RACK}": true, "${env:RACK} #1": false} {
		_, err := ParseBroker(Setting{Key: "broker.rack", Value: "rack #1", Written: written, Layer: FromFile})
		if (err == nil) != ok {
			t.Errorf("%s: %v", written, err)
		}
	}
}

func TestLiteralDirWithDataKeepsOpening(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, dir := range []string{"x # comment", `"x"`, "~/x", "$HOME/x"} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		if _, err := ParseBroker(FlagSetting("log.dirs", dir)); err == nil {
			t.Errorf("%s is accepted without data", dir)
		}
		if err := os.WriteFile(filepath.Join(dir, "meta.properties"), nil, 0o644); err != nil {
			t.Fatal(err)
		}
		b, err := ParseBroker(FlagSetting("log.dirs", dir))
		if err != nil || b.Storage.Dirs[0] != dir || len(b.Notices) != 1 {
			t.Errorf("%s with data: %v", dir, err)
		}
		if _, err := ParseBroker(FlagSetting("log.dirs", dir+",~/new")); err == nil {
			t.Errorf("a new directory is accepted beside %s", dir)
		}
	}
}

func TestHintsAtRunTime(t *testing.T) {
	b, err := ParseBroker()
	if err != nil {
		t.Fatal(err)
	}
	broker := func(key, value string) error {
		return NewLive(b).CheckDynamic(true, nil, nil, map[string]string{key: value})
	}
	for want, err := range map[string]error{
		"write 604800000":  ValidateTopic(map[string]string{"retention.ms": "7d"}),
		causeQuotes:        ValidateTopic(map[string]string{"cleanup.policy": `"compact"`}),
		"write 1073741824": broker("log.segment.bytes", "1GB"),
		"write 10485760":   broker("leader.replication.throttled.rate", "10MB/s"),
		causeTilde:         broker("listener.name.ssl.ssl.keystore.location", "~/broker.p12"),
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestMetadataDir(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.Symlink(".", "link"); err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]string{
		"log.dirs=a,b\nmetadata.log.dir=":                                            "a b",
		"log.dirs=a,b\nmetadata.log.dir=./b/":                                        "b a",
		"log.dirs=a,b\nmetadata.log.dir=link/b":                                      "b a",
		"log.dirs=a,b\nmetadata.log.dir=m":                                           "m a b",
		"process.roles=controller\nlisteners=CONTROLLER://:9093\nmetadata.log.dir=m": "m",
	} {
		settings, err := ParseProperties("server.properties", text)
		if err != nil {
			t.Fatal(err)
		}
		if b, err := ParseBroker(settings...); err != nil {
			t.Errorf("%q: %v", text, err)
		} else if got := strings.Join(b.Storage.AllDirs(), " "); got != want {
			t.Errorf("%q: directories %s, want %s", text, got, want)
		}
	}
}
