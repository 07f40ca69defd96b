package connflags

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

// An empty address must not stand for the default cluster.
func TestSeeds(t *testing.T) {
	r, w, err := os.Pipe() // as in --command-config <(...), it can be read only once
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	fmt.Fprint(w, "bootstrap.servers=a:1, b:2,\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username=a\nsasl.password=b")
	w.Close()
	for arg, want := range map[string]string{
		"-ba:1,": "[a:1] false", "-b,": "[] false", fmt.Sprint("--command-config=/dev/fd/", r.Fd()): "[a:1 b:2] true",
	} {
		c, f := new(Flags), pflag.NewFlagSet("", pflag.PanicOnError)
		c.Register(f, nil, nil)
		_ = f.Parse([]string{arg})
		if cfg, err := c.Config(); fmt.Sprint(cfg.Seeds, cfg.SASL != nil) != want || (err != nil) != (cfg.Seeds == nil) {
			t.Errorf("%s: %v, %v", arg, cfg.Seeds, err)
		}
	}
}

func TestUnclearClusterIsNotTheDefault(t *testing.T) {
	file := func(text string) string {
		path := filepath.Join(t.TempDir(), "c")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return "--command-config=" + path
	}
	for args, unclear := range map[string]bool{
		"--profile=": true, "--command-config=": true, file("bootstrap.servers="): true, file("spring.kafka.bootstrap-servers=a:1"): true,
		"--command-config= -ba:1": false, file("client.id=a"): false,
	} {
		c, f := new(Flags), pflag.NewFlagSet("", pflag.PanicOnError)
		c.Register(f, nil, nil)
		if err := errors.Join(f.Parse(strings.Fields(args)), c.Resolve()); err != nil || (c.Conflict() != nil) != unclear {
			t.Errorf("%s: %v, %v", args, err, c.Conflict())
		}
	}
}
