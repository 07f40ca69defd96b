package connflags

import (
	"fmt"
	"os"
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
