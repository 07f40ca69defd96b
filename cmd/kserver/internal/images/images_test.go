package images

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"kserver/cluster/configs"
)

// TestRead runs the scripts of testdata. A line of the input is a variable, or "file PATH TEXT", "mount PATH" or
// "config KEY=VALUE"; ⏎ is a line break. The node runs in kserver's image, unless the command is "host".
func TestRead(t *testing.T) {
	text, err := os.ReadFile("../../../../release/container.properties")
	if err != nil {
		t.Fatal(err)
	}
	own, err := configs.ParseProperties("image", string(text))
	if err != nil || !isOwnFile(own) {
		t.Fatalf("ownFile differs from the image's file %v: %v", own, err)
	}
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			in := parseInput(t, d.Input)
			if d.Cmd != "host" && in.File == nil {
				in.File = own
			}
			settings, notices, err := Read(in)
			var lines []string
			for _, s := range settings {
				if s.Key != "metrics.listeners" {
					lines = append(lines, s.Key+"="+strings.ReplaceAll(s.Value, "\n", "⏎"))
				}
			}
			slices.SortStableFunc(lines, func(a, b string) int {
				return strings.Compare(a[:strings.Index(a, "=")], b[:strings.Index(b, "=")])
			})
			for _, notice := range notices {
				lines = append(lines, "notice: "+notice)
			}
			if err != nil {
				lines = []string{"error: " + err.Error()}
			}
			return strings.NewReplacer(in.Root, "", fmt.Sprint("user ", os.Getuid()), "user N", "org.apache.kafka.common.security.", "").
				Replace(strings.Join(lines, "\n"))
		})
	})
}

func parseInput(t *testing.T, input string) Input {
	in := Input{Root: t.TempDir()}
	files := make(map[string]string)
	for line := range strings.SplitSeq(input, "\n") {
		line = strings.NewReplacer("⏎", "\n", "$ROOT", in.Root).Replace(line)
		switch kind, rest, _ := strings.Cut(line, " "); kind {
		case "file":
			path, text, _ := strings.Cut(rest, " ")
			files[path] = text + "\n"
		case "mount":
			files["/proc/self/mountinfo"] += "36 35 98:0 / " + rest + " rw - ext4 /dev/sda rw\n"
		case "config":
			key, value, _ := strings.Cut(rest, "=")
			in.File = append(in.File, configs.Setting{Key: key, Value: value, Layer: configs.FromFile, Where: "file"})
		default:
			in.Environ = append(in.Environ, line)
		}
	}
	for path, text := range files {
		path = filepath.Join(in.Root, path)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return in
}

func TestUnescape(t *testing.T) {
	for value, want := range map[string]string{
		"a \\\n   b \\\r\n c;\n": "a b c;\n",
		`a \ b`:                  "a  b",
		`BEGIN\nkey\nEND`:        "BEGIN\nkey\nEND",
		"BEGIN\\n\\\n key":       "BEGIN\nkey",
		"BEGIN\nkey\nEND":        "BEGIN\nkey\nEND",
		`RULE:(.*)\\.org/$1/`:    `RULE:(.*)\.org/$1/`,
		`password=\"a\";`:        `password="a";`,
		`RULE:(.*)\.org/$1/`:     `RULE:(.*)\.org/$1/`,
		`password="a\"b";`:       `password="a\"b";`,
		`pa\ss\n`:                `pa\ss\n`,
		`pa\use`:                 `pa\use`,
		`pass\`:                  `pass\`,
	} {
		if got := unescape(value); got != want {
			t.Errorf("unescape(%q) = %q, want %q", value, got, want)
		}
	}
}

// kserver's image must have each data directory, or a new volume there belongs to root.
func TestImageHasDataDirs(t *testing.T) {
	source, err := os.ReadFile("../../../../release/image/main.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range dataDirs {
		for _, dir := range append([]string{d.dir}, d.parents...) {
			if !strings.Contains(string(source), `"`+dir+`"`) {
				t.Errorf("release/image does not create %s", dir)
			}
		}
	}
}
