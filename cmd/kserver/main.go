package main

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"kserver/client"
	"kserver/client/cli"
	"kserver/cluster/configs"
	"kserver/internal/usage"
)

// The exit codes of the process; see the package comment.
const (
	exitOK     = 0
	exitFailed = 1
	exitUsage  = 2
)

func main() {
	os.Exit(run(os.Args[1:], os.Environ(), os.Stdout, os.Stderr))
}

// usageError is a mistake in the command line or in the configuration.
type usageError struct{ err error }

func (e usageError) Error() string { return e.err.Error() }
func (e usageError) Unwrap() error { return e.err }

// exitError exits with a specific code and no message.
type exitError int

func (e exitError) Error() string { return fmt.Sprintf("exit code %d", int(e)) }

// run is the whole program; it returns the exit code.
func run(args, environ []string, stdout, stderr io.Writer) int {
	cmd := newRootCommand(environ, stdout, stderr)
	if !serves(args) {
		addClientCommands(cmd, args, environ, stdout)
	}
	cmd.SetArgs(args)
	cmd.SetOut(stdout)
	cmd.SetErr(stderr)
	err := checkRepeats(cmd, args, stderr)
	if err == nil {
		err = cmd.Execute()
	}
	if _, silent := errors.AsType[exitError](err); err != nil && !silent {
		fmt.Fprintf(stderr, "kserver: %v\n", err)
	}
	return exitCode(err)
}

// checkRepeats refuses a flag that takes one value and gets several. For the broker and its settings it only warns, because
// a service or an image may append flags to override its own, and must still start.
func checkRepeats(root *cobra.Command, args []string, stderr io.Writer) error {
	cmd, repeats := usage.Repeats(root, args, "override")
	for _, r := range repeats {
		isSetting := slices.ContainsFunc(flagKeys(), func(d *configs.Def) bool { return d.Name == r.Flag })
		configuresBroker := cmd.Flags().Lookup("override") != nil && (isSetting || r.Flag == "override" || r.Flag == "config")
		if cmd != root && !configuresBroker {
			return usageError{fmt.Errorf("%s, with different values; give only one", r)}
		}
		fmt.Fprintf(stderr, "kserver: warning: %s; the last value applies\n", r)
	}
	return nil
}

// addClientCommands adds the commands that a broker does without, because their flags take time and memory to build.
// Those that read a broker's settings have a flag for each key, so they are left out if args begin with one of package cli.
func addClientCommands(root *cobra.Command, args, environ []string, stdout io.Writer) {
	root.AddGroup(cli.Group())
	commands := cli.Commands(environ)
	for _, cmd := range commands {
		if root.AddCommand(cmd); cmd.Name() == "cluster" {
			cmd.AddCommand(newRecoverCommand(environ))
		}
	}
	if len(args) > 0 && slices.ContainsFunc(commands, func(cmd *cobra.Command) bool { return cmd.Name() == args[0] }) {
		return
	}
	root.AddCommand(newHealthCommand(environ, stdout), newDoctorCommand(environ, stdout), newDiagnoseCommand(environ, stdout),
		newMigrateCommand(environ), newRestoreCommand(environ), newDevCommand(environ))
}

// exitCode returns the process's exit code for an error.
func exitCode(err error) int {
	if err == nil {
		return exitOK
	}
	if code, ok := errors.AsType[exitError](err); ok {
		return int(code)
	}
	if failure, ok := errors.AsType[*client.Failure](err); ok {
		return failure.Code
	}
	if _, ok := errors.AsType[usageError](err); ok {
		return exitUsage
	}
	return exitFailed
}

// serves reports whether the command line can only mean "start the broker". In that case the process
// does not build the subcommands, because they would stay in memory.
func serves(args []string) bool {
	other := func(arg string) bool { return slices.Contains([]string{"--help", "-h", "health", "doctor"}, arg) } // also after flags
	return (len(args) == 0 || strings.HasPrefix(args[0], "-")) && !slices.ContainsFunc(args, other)
}

// options holds the flags that are not configuration keys.
type options struct {
	printConfig string
	logLevel    string
	logFormat   string
	topicsFile  string
	maxReplicas int16
}

const longHelp = `kserver is a Kafka broker. Started without arguments it is a durable broker on
127.0.0.1:9092 that keeps its data in ./kserver-data. There is nothing to format first.
--console.listeners http://127.0.0.1:8080 adds the web console, and --schema.registry.listeners
http://127.0.0.1:8081 the schema registry. "kserver dev" starts a throwaway cluster with both.

Every Kafka setting can be a flag (--log.dirs /data), an environment variable
(KSERVER_LOG_DIRS=/data, or KAFKA_LOG_DIRS as in Kafka's container image), or a line of the
properties file given with --config. A flag overrides the environment, and the environment
overrides the file. KSERVER_CONFIG, KSERVER_TOPICS_FILE, KSERVER_LOG_LEVEL and KSERVER_LOG_FORMAT
in the environment are the same as --config, --topics-file, --log-level and --log-format.

"kserver keys" explains every setting. "kserver --print-config" shows the values in effect,
and where each comes from.

To stop the broker, send it SIGTERM, SIGINT (Ctrl-C) or SIGHUP. It first completes the requests
in progress, for at most shutdown.timeout.ms. A second signal stops it at once.`

func newRootCommand(environ []string, stdout, stderr io.Writer) *cobra.Command {
	var o options
	cmd := &cobra.Command{
		Use:           "kserver",
		Short:         "A Kafka broker, and commands for any Kafka cluster",
		Long:          longHelp,
		Example:       "  kserver\n  kserver --config server.properties\n  kserver --listeners PLAINTEXT://:9092 --log.dirs /var/lib/kserver",
		Args:          noArguments,
		Version:       versionLine(),
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	usage.PlainSwitches(cmd)
	cmd.SetVersionTemplate("{{.Version}}\n")
	flags := cmd.Flags()
	flags.SortFlags = false
	config := addConfigFlags(flags)
	flags.StringVar(&o.printConfig, "print-config", "", "print the settings in effect and where each comes from, then exit; `what` is all, or changed to leave out defaults")
	flags.Lookup("print-config").NoOptDefVal = "all"
	flags.StringVar(&o.logLevel, "log-level", "info", "`level` of the log on standard error: debug, info, warn or error")
	flags.StringVar(&o.logFormat, "log-format", "text", "`format` of the log: text, or json with one object on each line; the startup message is then part of the log")
	flags.StringVar(&o.topicsFile, "topics-file", "", topicsFileUsage)
	flags.Int16Var(&o.maxReplicas, "topics-max-replicas", math.MaxInt16, "for kserver dev: give the topics of startup no more replicas")
	flags.Lookup("topics-max-replicas").Hidden = true
	config.addKeys(commonKeys)

	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := flagsFromEnvironment(cmd.Flags(), environ); err != nil {
			return usageError{err}
		}
		style, err := parseLogStyle(o.logFormat, stderr)
		if err != nil {
			return usageError{err}
		}
		if err = o.run(config, style, environ, stdout, stderr); err == nil || style == (logStyle{}) {
			return err
		}
		if _, silent := errors.AsType[exitError](err); !silent {
			style.writeError(stderr, err)
		}
		return exitError(exitCode(err))
	}
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if cmd.HasParent() {
			return usageError{fmt.Errorf("%w; %s --help lists the flags", err, cmd.CommandPath())}
		}
		return usageError{explainFlag(err)}
	})
	cmd.AddCommand(newVersionCommand(stdout), newKeysCommand(stdout), newInspectCommand(stdout), newAdoptCommand(stdout))
	return cmd
}

// run starts the broker, or prints its configuration.
func (o *options) run(config *configFlags, style logStyle, environ []string, stdout, stderr io.Writer) error {
	level, err := parseLevel(o.logLevel)
	if err != nil {
		return usageError{err}
	}
	m := localBroker{config: config, environ: environ}
	if o.printConfig != "" && o.printConfig != "false" {
		if m, err = config.orInstalled(environ, stderr); err != nil {
			return usageError{err}
		}
	}
	broker, err := m.read()
	if err != nil {
		return usageError{err}
	}
	switch o.printConfig {
	case "", "false":
	case "all", "true":
		return printConfig(broker, true, stdout, stderr)
	case "changed":
		return printConfig(broker, false, stdout, stderr)
	default:
		return usageError{fmt.Errorf("--print-config=%s: give --print-config, or --print-config=changed to omit defaults", o.printConfig)}
	}
	if err := checkZooKeeper(broker); err != nil {
		return usageError{err}
	}
	logger, announce := style.logger(stderr, level), printFacts(stdout)
	if style.json {
		announce = logFacts(logger)
	}
	topics, err := readStartTopics(o.topicsFile, environ, logger)
	if err != nil {
		return usageError{err}
	}
	topics.maxReplicas = o.maxReplicas
	return serve(broker, topics, logger, announce)
}

// printConfig prints the configuration, and writes the startup warnings to stderr.
func printConfig(b *configs.Broker, defaults bool, stdout, stderr io.Writer) error {
	for _, notice := range b.Notices {
		fmt.Fprintln(stderr, "kserver:", notice)
	}
	return b.Print(stdout, defaults)
}

// noArguments rejects arguments that are neither flags nor commands.
func noArguments(cmd *cobra.Command, args []string) error {
	switch {
	case len(args) == 0:
		return nil
	case strings.HasSuffix(args[0], ".properties"):
		return usageError{fmt.Errorf("%s: give the file as --config %s", args[0], args[0])}
	case slices.Contains([]string{"broker", "run", "serve", "server", "start"}, args[0]):
		return usageError{fmt.Errorf("unknown command %q; kserver without a command starts the broker", "kserver "+args[0])}
	case slices.Contains([]string{"format", "storage"}, args[0]):
		return usageError{fmt.Errorf("unknown command %q; nothing needs to be formatted, "+
			"and kserver without a command starts the broker", "kserver "+args[0])}
	}
	return cli.UnknownCommand(cmd, args[0])
}

// explainFlag adds a hint to the error for an unknown flag.
func explainFlag(err error) error {
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok {
		return err
	}
	name := unknown.GetSpecifiedName()
	near := configs.NearestBrokerKey(name)
	switch {
	case unknown.GetSpecifiedShortnames() == "daemon":
		return fmt.Errorf("%w; kserver always runs in the foreground: use a service manager or nohup", err)
	case cli.IsConnectionFlag(name):
		return fmt.Errorf("%w; this flag belongs after a command: kserver topic list --bootstrap-server 127.0.0.1:9092", err)
	case near != "":
		return fmt.Errorf("%w; did you mean --%s?", err, near)
	}
	return fmt.Errorf("%w; kserver --help and kserver keys list the flags", err)
}
