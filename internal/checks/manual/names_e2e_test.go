//go:build e2e

package manual

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"kserver/cluster/configs"
)

var variable = regexp.MustCompile(`\b(KSERVER|KAFKA)_[A-Z0-9_]*[A-Z0-9]\b`)

// Environment variables that the documentation names exist: they set a key, a command's help names them, or another image has them.
func TestVariables(t *testing.T) {
	known := commands{}
	help := known.find(t, []string{"kserver"}).help
	for _, command := range []string{"topic", "schema"} {
		help += known.find(t, []string{"kserver", command}).help
	}
	images := imageSources(t)
	for _, p := range manual(t) {
		for _, name := range variable.FindAllString(p.text, -1) {
			_, notices := configs.ParseEnvironment([]string{strings.Replace(name, "KAFKA_CFG_", "KAFKA_", 1) + "="})
			ofImage := strings.Contains(images, `"`+strings.TrimSuffix(name, "_FILE")+`"`)
			if len(notices) > 0 && !strings.Contains(help, name) && !ofImage && !isErrorCode(name) {
				t.Errorf("%s: there is no variable %s", p.path, name)
			}
		}
	}
}

// imageSources returns the code that reads the variables of other container images.
func imageSources(t *testing.T) (text string) {
	paths, _ := filepath.Glob("../../../cmd/kserver/internal/images/*.go")
	for _, path := range paths {
		source, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		text += string(source)
	}
	return text
}

// isErrorCode reports whether name is a protocol error code, such as KAFKA_STORAGE_ERROR.
func isErrorCode(name string) bool {
	for code := int16(-1); code < 200; code++ {
		if e := kerr.TypedErrorForCode(code); e != nil && e.Message == name {
			return true
		}
	}
	return false
}
