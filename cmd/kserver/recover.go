package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"kserver/client/cli"
	"kserver/cluster"
	"kserver/cluster/configs"
	"kserver/cluster/control/recovery"
	"kserver/engine"
	"kserver/engine/vfs"
)

const recoverHelp = `Recover a cluster in which a majority of the voters has permanently lost its disks. The controller on
this machine becomes the only voter. The other surviving nodes follow it, and the lost voters are
fenced if they ever return. Records and metadata that only the lost nodes had are lost.

Stop this controller first, and leave all other surviving nodes running. The command takes the
settings of the node: without any it uses those of the installed service, otherwise give it the
same --config, environment and flags as the broker. It connects to the other nodes as the node does.

Without --yes the command only shows what it would do and what may be lost. It refuses if the quorum
is alive, or if another controller has newer metadata. It is safe to interrupt and to repeat.

With --rejoin, run on a fenced voter, it lets that node join the recovered cluster with its disks.

--request-file is for a command that runs before every start of the node, as in an init container. The
file holds the number of the recovery: 1 for the cluster's first. If the file is missing, or this
recovery has been made or is refused, nothing changes and the exit code is 0, so that the node starts.

The exit code is 0 if nothing blocks the recovery (with --yes: if it was made), 1 if it was refused
or failed, and 2 if the command line or the settings are wrong.`

type recoverOptions struct {
	yes, rejoin, json bool
	requestFile       string
	number            int64 // from requestFile, or 0
}

func newRecoverCommand(environ []string) *cobra.Command {
	var o recoverOptions
	cmd := &cobra.Command{
		Use:     "recover",
		Short:   "Continue from a surviving controller after the quorum is lost",
		Long:    recoverHelp,
		Example: "  kserver cluster recover\n  kserver cluster recover --config server.properties --yes\n  kserver cluster recover --rejoin --yes",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 {
				return usageError{fmt.Errorf("cluster recover takes no arguments; give the node's settings with --config or as flags")}
			}
			return nil
		},
	}
	config := addConfigFlags(cmd.Flags())
	config.addKeys([]string{"log.dirs"})
	cli.YesFlag(cmd, &o.yes, "confirm that the voters without metadata are permanently lost, and make the change")
	cmd.Flags().BoolVar(&o.rejoin, "rejoin", false, "let this fenced node join the recovered cluster")
	cmd.Flags().StringVar(&o.requestFile, "request-file", "", "make only the recovery whose number is in this `file`")
	cmd.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		if o.json, err = recoverOutput(cmd); err != nil {
			return usageError{err}
		}
		if err := flagsFromEnvironment(cmd.Flags(), environ); err != nil {
			return usageError{err}
		}
		if o.requestFile != "" {
			if o.number, err = o.readRequest(); errors.Is(err, os.ErrNotExist) {
				fmt.Fprintf(cmd.ErrOrStderr(), "No recovery is requested for this node: there is no file %s.\n", o.requestFile)
				return nil
			} else if err != nil {
				return usageError{fmt.Errorf("--request-file: %w", err)}
			}
		}
		m, err := config.orInstalled(environ, cmd.ErrOrStderr())
		if err != nil {
			return usageError{err}
		}
		b, err := m.read()
		if err != nil {
			return usageError{err}
		}
		if o.rejoin {
			return o.runRejoin(cmd.OutOrStdout(), b)
		}
		return o.runRecover(cmd, b)
	}
	return cmd
}

// recoverOutput checks the flags that the command inherits from kserver cluster, of which only --output applies.
func recoverOutput(cmd *cobra.Command) (asJSON bool, err error) {
	cmd.InheritedFlags().VisitAll(func(f *pflag.Flag) {
		switch value := f.Value.String(); {
		case !f.Changed:
		case f.Name != "output":
			err = fmt.Errorf("--%s does not apply: cluster recover runs on the machine of a stopped controller, with that node's settings", f.Name)
		case value != "table" && value != "json":
			err = fmt.Errorf("--output %s: give table or json", value)
		default:
			asJSON = value == "json"
		}
	})
	return asJSON, err
}

// readRequest returns the number in the request file.
func (o recoverOptions) readRequest() (int64, error) {
	if o.rejoin {
		return 0, errors.New("it cannot be combined with --rejoin")
	}
	text, err := os.ReadFile(o.requestFile)
	if err != nil {
		return 0, err
	}
	number, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 32)
	if err != nil || number < 1 {
		return 0, fmt.Errorf("%s must hold the number of the recovery, such as 1", o.requestFile)
	}
	return number, nil
}

func (o recoverOptions) runRecover(cmd *cobra.Command, b *configs.Broker) (err error) {
	s, err := cluster.OpenSurvivor(cluster.Config{Broker: b}, func() error { return becomeOwner(b.Storage.AllDirs()[0]) })
	if errors.Is(err, engine.ErrLocked) {
		return fmt.Errorf("the node is running: stop it first, and leave the other nodes running (%w)", err)
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	plan, err := s.Plan(cmd.Context())
	if err != nil {
		return err
	}
	// A request that is left in place must not turn a later outage into another recovery.
	if last := int64(plan.Metadata().Recovery().Number); o.number > 0 && o.number != last+1 && !plan.Recovered {
		refusal := fmt.Sprintf("the request is for recovery %d, but the cluster's next one is number %d", o.number, last+1)
		plan.Refusals = append(plan.Refusals, refusal)
	}
	if o.yes && len(plan.Refusals) == 0 && !plan.Recovered {
		if err := s.Recover(plan); err != nil {
			return err
		}
		plan.Recovered = true
	}
	if o.json {
		err = printJSON(cmd.OutOrStdout(), plan)
	} else {
		err = printRecovery(cmd.OutOrStdout(), plan)
	}
	if err == nil && len(plan.Refusals) > 0 && o.requestFile == "" {
		err = exitError(exitFailed)
	}
	return err
}

// becomeOwner makes a root process continue as the owner of dir. The node could not use files that root creates.
func becomeOwner(dir string) error {
	info, err := os.Stat(dir)
	if err != nil || os.Geteuid() != 0 {
		return err
	}
	owner := info.Sys().(*syscall.Stat_t)
	if owner.Uid == 0 {
		return nil
	}
	return errors.Join(syscall.Setgid(int(owner.Gid)), syscall.Setuid(int(owner.Uid)))
}

func (o recoverOptions) runRejoin(w io.Writer, b *configs.Broker) error {
	markers := recovery.Markers{FS: vfs.OS, Dirs: b.Storage.AllDirs()}
	mark, err := markers.Check()
	if mark.Marker == "" {
		return fmt.Errorf("%w, or its log directories %v cannot be read: start it, and see its log", recovery.ErrNotFenced, markers.Dirs)
	} else if err != nil {
		return err
	}
	rejoining := o.yes || mark.Marker == recovery.Rejoin
	if o.yes {
		if err := markers.Unfence(); err != nil {
			return err
		}
	}
	if o.json {
		return printJSON(w, map[string]any{"node": b.NodeID, "rejoins": rejoining})
	}
	verdict := "Nothing was changed; add --yes to let the node rejoin."
	if rejoining {
		verdict = fmt.Sprintf("Done. Start the node, and make it a voter with: kserver cluster add %d", b.NodeID)
	}
	_, err = fmt.Fprintf(w, "At its next start, node %d takes the metadata of the recovered cluster. Its replicas drop the records\n"+
		"that their leaders do not have, and partitions that the cluster does not know are set aside.\n%s\n", b.NodeID, verdict)
	return err
}

func printJSON(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(v)
}

// atRisk explains the outcomes of partitions that may lose records or stay offline.
var atRisk = []struct {
	outcome recovery.Outcome
	text    string
}{
	{recovery.OutOfSync, "only an out-of-sync replica survives; it becomes the leader, and newer records are lost"},
	{recovery.Waiting, "offline until a broker that did not answer returns"},
	{recovery.NoReplica, "no replica survives; all records are lost"},
}

func printRecovery(w io.Writer, p *recovery.Plan) error {
	var out strings.Builder
	if err := cli.Table(&out, "NODE VOTER EPOCH OFFSET METADATA", nodeRows(p)); err != nil {
		return err
	}
	for _, n := range p.Nodes {
		if n.Error != "" {
			fmt.Fprintf(&out, "node %d: %s\n", n.ID, n.Error)
		}
	}
	out.WriteString("\n")
	if len(p.Refusals) == 0 && len(p.Lost) > 0 {
		describeLosses(&out, p)
	}
	if len(p.Refusals) == 0 && len(p.SetAgain) > 0 {
		fmt.Fprintf(&out, "The newest metadata came without its secrets. After the recovery, set these again:\n  %s\n\n",
			strings.Join(p.SetAgain, "\n  "))
	}
	switch {
	case len(p.Refusals) > 0:
		fmt.Fprintf(&out, "Refused: %s.\nNothing was changed.\n", strings.Join(p.Refusals, ".\nRefused: "))
	case p.Recovered:
		fmt.Fprintf(&out, "Recovered: node %d is the only voter. Start it, then start empty nodes in place of the lost ones, and make each\n"+
			"a voter with kserver cluster add. A partition shows all its records again when it has min.insync.replicas replicas in sync.\n", p.Node)
	default:
		out.WriteString("Nothing was changed. If the lost voters will never return, add --yes to recover.\n")
	}
	_, err := io.WriteString(w, out.String())
	return err
}

func nodeRows(p *recovery.Plan) (rows [][]string) {
	for _, n := range p.Nodes {
		row := []string{fmt.Sprint(n.ID), "no", "-", "-", "no answer"}
		if n.Voter {
			row[1] = "yes"
		}
		switch {
		case n.Position == nil:
		case n.Position.End == 0:
			row[4] = "empty"
		default:
			row[2], row[3], row[4] = fmt.Sprint(n.Position.Epoch), fmt.Sprint(n.Position.End), "survives"
			if n.ID == p.Source {
				row[4] = "newest"
			}
		}
		rows = append(rows, row)
	}
	return rows
}

func describeLosses(out *strings.Builder, p *recovery.Plan) {
	fmt.Fprintf(out, "Node %d becomes the only voter, with the metadata of node %d. Lost voters: %s.\n", p.Node, p.Source, firstOf(p.Lost))
	out.WriteString("Later changes that only the lost voters had are lost, such as new topics, ACLs and passwords.\n")
	var silent []int32
	for _, n := range p.Nodes {
		if n.Position == nil && !n.Voter {
			silent = append(silent, n.ID)
		}
	}
	if len(silent) > 0 {
		fmt.Fprintf(out, "Other nodes that did not answer: %s. Their logs were not compared, so they may have to drop\n"+
			"acknowledged records. If one has survived, make it reachable and repeat the command.\n", firstOf(silent))
	}
	fmt.Fprintf(out, "\nPartitions:\n%6d  an in-sync replica survives\n", p.InSync)
	for _, risk := range atRisk {
		var names []string
		for _, at := range p.AtRisk {
			if at.Outcome == risk.outcome {
				names = append(names, fmt.Sprintf("%s-%d", at.Topic, at.Index))
			}
		}
		if len(names) > 0 {
			fmt.Fprintf(out, "%6d  %s: %s\n", len(names), risk.text, firstOf(names))
		}
	}
	var strays []string
	for _, s := range p.Strays {
		strays = append(strays, fmt.Sprintf("%s-%d on node %d", s.Topic, s.Index, s.Node))
	}
	if len(strays) > 0 {
		fmt.Fprintf(out, "%6d  not in the metadata; the files are set aside: %s\n", len(strays), firstOf(strays))
	}
	out.WriteString("\n")
}

// firstOf lists the first few items.
func firstOf[T any](items []T) string {
	const most = 10
	var texts []string
	for _, item := range items[:min(len(items), most)] {
		texts = append(texts, fmt.Sprint(item))
	}
	if len(items) > most {
		texts = append(texts, fmt.Sprintf("and %d more (see --output json)", len(items)-most))
	}
	return strings.Join(texts, ", ")
}
