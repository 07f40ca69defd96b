// Features times what users call, each on a small and a large input: the commands in each format beside kcat, the admin commands, the
// registry's API, the console's pages, a link, and the bucket. It prints a Markdown table.
//
//	go run ./bench/features --binary ./kserver                 everything, in about six minutes
//	go run ./bench/features --binary ./kserver produce link    only the groups with these names
//
// Every step is a shell command, as a user would type it; steps.go lists them. It needs bash, curl and kcat.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kserver/bench/internal/launch"
	"kserver/bench/internal/program"
)

const (
	startTimeout = time.Minute
	stepTimeout  = 5 * time.Minute
)

// sizes are the numbers of records. A step gets the size as $N, and a thousandth of it as $FEW, for topics, groups and schemas.
var sizes = []int{1000, 1_000_000}

func main() { program.Main(newCommand()) }

func newCommand() *cobra.Command {
	var binary, dir string
	cmd := &cobra.Command{
		Use: "features [GROUP...]", Short: "Time kserver's commands, APIs and pages on small and large inputs",
		RunE: func(cmd *cobra.Command, names []string) error {
			chosen, err := choose(names)
			if err != nil {
				return err
			}
			if binary, err = filepath.Abs(binary); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "| ms | %d records | %d records |\n|---|--:|--:|\n", sizes[0], sizes[1])
			for _, g := range chosen {
				if err := g.report(cmd.Context(), cmd.OutOrStdout(), binary, dir); err != nil {
					return fmt.Errorf("%s: %w", g.name, err)
				}
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&binary, "binary", "kserver", "executable to measure")
	cmd.Flags().StringVar(&dir, "dir", "", "directory for the brokers' data (default: the temporary directory)")
	return cmd
}

// choose returns the groups with these names, or all.
func choose(names []string) (chosen []group, _ error) {
	for _, name := range names {
		i := slices.IndexFunc(groups, func(g group) bool { return g.name == name })
		if i < 0 {
			return nil, fmt.Errorf("there is no group %q", name)
		}
		chosen = append(chosen, groups[i])
	}
	if len(names) == 0 {
		return groups, nil
	}
	return chosen, nil
}

// report prints the rows of a group.
func (g group) report(ctx context.Context, out io.Writer, binary, dir string) error {
	cells := make([]string, len(g.steps))
	for _, size := range sizes {
		took, err := g.run(ctx, binary, dir, size)
		if err != nil {
			return fmt.Errorf("%d records: %w", size, err)
		}
		for i, d := range took {
			cells[i] += fmt.Sprintf(" %d |", d.Milliseconds())
		}
	}
	for i, s := range g.steps {
		if s.row != "" {
			fmt.Fprintf(out, "| %s: %s |%s\n", g.name, s.row, cells[i])
		}
	}
	return nil
}

// run times the steps on two new brokers. The second is the target of links and restores.
func (g group) run(ctx context.Context, binary, parent string, size int) (took []time.Duration, err error) {
	dir, err := os.MkdirTemp(parent, "features-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	var first, second, registry, console int
	if err := errors.Join(launch.FreePorts(&first, &second, &registry, &console), os.Mkdir(filepath.Join(dir, "bucket"), 0o700)); err != nil {
		return nil, err
	}
	const broker = "{binary} --listeners PLAINTEXT://127.0.0.1:{port} --log.dirs {dir}/{port} --group.initial.rebalance.delay.ms 0"
	services := fmt.Sprintf(" --schema.registry.listeners http://127.0.0.1:%d --console.listeners http://127.0.0.1:%d ", registry, console)
	for port, command := range map[int]string{first: broker + services + g.settings, second: broker} {
		spec := launch.Spec{Command: command, Binary: binary, Dir: dir, Port: port, Log: filepath.Join(dir, "log")}
		p, err := spec.Start()
		if err != nil {
			return nil, err
		}
		defer p.Kill()
		if err := p.AwaitBrokers(ctx, spec.Addr(), 1, startTimeout); err != nil {
			return nil, fmt.Errorf("%w\n%s", err, launch.Tail(spec.Log, 2<<10))
		}
	}
	env := append(os.Environ(), "KSERVER="+binary, fmt.Sprint("N=", size), fmt.Sprint("FEW=", size/1000),
		fmt.Sprint("KSERVER_BOOTSTRAP=127.0.0.1:", first), fmt.Sprint("SECOND=127.0.0.1:", second),
		fmt.Sprint("REGISTRY=http://127.0.0.1:", registry), fmt.Sprint("CONSOLE=http://127.0.0.1:", console))
	for _, s := range g.steps {
		d, err := s.run(ctx, dir, env)
		if err != nil {
			return nil, err
		}
		took = append(took, d)
	}
	return took, nil
}

func (s step) run(ctx context.Context, dir string, env []string) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, "bash", "-e", "-o", "pipefail", "-c", functions+s.command)
	cmd.Dir, cmd.Env, cmd.Stderr, cmd.WaitDelay = dir, env, &stderr, time.Second
	began := time.Now()
	if err := cmd.Run(); err != nil {
		return 0, fmt.Errorf("%s: %w\n%s", s.command, err, stderr.String())
	}
	return time.Since(began), nil
}
