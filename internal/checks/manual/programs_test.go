package manual

import (
	"os"
	"testing"

	"kserver/internal/testkit/slowtest"
)

// built is the directory of kserver and kbench, "" when no test has needed them.
var built string

func TestMain(m *testing.M) {
	slowtest.Overlap()
	code := m.Run()
	if built != "" {
		_ = os.RemoveAll(built)
	}
	os.Exit(code)
}
