package launch

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
)

// logTailBytes of the broker's log are shown after a failure.
const logTailBytes = 4 << 10

// Options holds the command line options shared by the programs that start a broker.
type Options struct {
	Spec
	BaseDir string
	Keep    bool
}

// AddFlags adds --binary, --cmd, --backend, --port, --dir and --keep to cmd. command is the default template.
func (o *Options) AddFlags(cmd *cobra.Command, command string) {
	f := cmd.Flags()
	f.StringVar(&o.Binary, "binary", "./kserver", "the broker's executable")
	f.StringVar(&o.Command, "cmd", command, "command line; {binary}, {dir}, {port}, {metrics} (a free port) and {backend} are replaced")
	f.StringVar(&o.Backend, "backend", "auto", "replaces {backend}")
	f.IntVar(&o.Port, "port", 0, "port of the broker, 0 for a free one")
	f.StringVar(&o.BaseDir, "dir", "", "parent of the broker's directory (default: the system's temporary directory)")
	f.BoolVar(&o.Keep, "keep", false, "keep the broker's directory; after a failure it is kept anyway")
}

// InPlace creates a directory for a broker's data and log, finds a free port (and a metrics port if
// the command line uses one), and calls f. It then removes the directory, unless --keep is set or f
// failed. After a failure, the error includes the directory and the end of the broker's log.
func (o *Options) InPlace(program string, f func(*Spec) error) error {
	return o.InCluster(program, 1, func(places []*Spec) error { return f(places[0]) })
}

// InCluster is InPlace for the n nodes of [Spec.Nodes].
func (o *Options) InCluster(program string, n int, f func([]*Spec) error) (err error) {
	nodes, err := o.Nodes(n)
	if err != nil {
		return err
	}
	base, err := os.MkdirTemp(o.BaseDir, program+"-*")
	if err != nil {
		return err
	}
	var places []*Spec
	defer func() {
		if err != nil {
			err = fmt.Errorf("%w\nkept: %s", err, base)
			for _, p := range places {
				err = fmt.Errorf("%w\nthe last lines of %s:\n%s", err, p.Log, Tail(p.Log, logTailBytes))
			}
			return
		}
		if !o.Keep {
			err = os.RemoveAll(base)
		}
	}()
	for _, node := range nodes {
		dir := base
		if n > 1 {
			dir = filepath.Join(base, node.Dir)
		}
		if err := node.place(dir); err != nil {
			return err
		}
		places = append(places, &node)
	}
	return f(places)
}

// place gives the broker a data directory and a log in dir, and a metrics port if it needs one.
func (s *Spec) place(dir string) error {
	s.Dir, s.Log = filepath.Join(dir, "data"), filepath.Join(dir, "broker.log")
	for strings.Contains(s.Command, metricsPlaceholder) && (s.Metrics == 0 || s.Metrics == s.Port) {
		if err := FreePorts(&s.Metrics); err != nil {
			return err
		}
	}
	return os.MkdirAll(s.Dir, 0o755)
}
