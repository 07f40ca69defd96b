package launch

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestInPlace(t *testing.T) {
	var o Options
	cmd := &cobra.Command{}
	o.AddFlags(cmd, DefaultCommand)
	dir := t.TempDir()
	if err := cmd.ParseFlags([]string{"--dir", dir, "--binary", "/x", "--backend", "epoll"}); err != nil {
		t.Fatal(err)
	}
	left := func() []string {
		names, err := filepath.Glob(filepath.Join(dir, "*"))
		if err != nil {
			t.Fatal(err)
		}
		return names
	}
	err := o.InPlace("try", func(p *Spec) error {
		if st, err := os.Stat(p.Dir); err != nil || !st.IsDir() || p.Port == 0 || p.Metrics != 0 || p.Binary != "/x" || p.Backend != "epoll" || p.Command != DefaultCommand {
			t.Errorf("%+v, %v", p, err)
		}
		return os.WriteFile(p.Log, []byte("hello\n"), 0o644)
	})
	if err != nil || len(left()) != 0 {
		t.Errorf("%v, left %q", err, left())
	}
	o.Command += " --metrics {metrics}"
	err = o.InPlace("try", func(p *Spec) error {
		args, err := p.Args()
		if last := args[len(args)-1]; p.Metrics == 0 || p.Metrics == p.Port || last != strconv.Itoa(p.Metrics) {
			t.Errorf("metrics port %d, port %d, last word %q", p.Metrics, p.Port, last)
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
	broken := errors.New("broken")
	err = o.InPlace("try", func(p *Spec) error {
		return errors.Join(broken, os.WriteFile(p.Log, []byte("last words\n"), 0o644))
	})
	if !errors.Is(err, broken) || !strings.Contains(err.Error(), "last words") || len(left()) != 1 {
		t.Errorf("%v, left %q", err, left())
	}
}

func TestInCluster(t *testing.T) {
	o := Options{Spec: Spec{Command: "{node} {host}:{port} {controller} {voters}"}, BaseDir: t.TempDir()}
	args := func(host string) (lines []string) {
		o.Host = host
		err := o.InCluster("try", 2, func(places []*Spec) error {
			if places[0].Dir == places[1].Dir || places[0].Log == places[1].Log {
				t.Errorf("both are in %s", places[0].Dir)
			}
			for _, p := range places {
				words, err := p.Args()
				if err != nil {
					return err
				}
				lines = append(lines, strings.Join(words, " "))
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		return lines
	}
	o.Port = 9092
	for host, want := range map[string][]string{
		"h{node}": {"1 h1:9092 9093 1@h1:9093,2@h2:9093", "2 h2:9092 9093 1@h1:9093,2@h2:9093"},
		"h":       {"1 h:9092 9093 1@h:9093,2@h:9095", "2 h:9094 9095 1@h:9093,2@h:9095"},
	} {
		if got := args(host); !slices.Equal(got, want) {
			t.Errorf("%q, not %q", got, want)
		}
	}
	o.Port = 0
	if got := args(""); got[0] == got[1] || !strings.HasPrefix(got[1], "2 127.0.0.1:") {
		t.Errorf("%q", got)
	}
}
