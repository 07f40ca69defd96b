package cli

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
)

// execute runs a command line and returns its output and error.
func execute(environ []string, args ...string) (string, error) {
	root := &cobra.Command{Use: "kserver", SilenceErrors: true, SilenceUsage: true}
	root.AddGroup(Group())
	root.AddCommand(Commands(environ)...)
	var out bytes.Buffer
	root.SetOut(&out)
	root.SetErr(&out)
	root.SetIn(strings.NewReader(""))
	root.SetArgs(args)
	err := root.Execute()
	return out.String(), err
}

func code(err error) int {
	if failure, ok := errors.AsType[*client.Failure](err); ok {
		return failure.Code
	}
	return -1
}

// TestUsage checks that a wrong command line is a usage error, whether or not a broker is reachable.
func TestUsage(t *testing.T) {
	for line, want := range map[string]string{
		"topic nope":                                         "unknown command",
		"topic crate":                                        "did you mean create",
		"topic list --nope":                                  "kserver topic list --help",
		"topic list -o xml":                                  "give table or json",
		"topic list [":                                       "syntax error",
		"topic list --timeout 1us":                           "--timeout",
		"topic list -b a:b:c":                                "host:port",
		"topic list --user me":                               "requires --sasl",
		"acl list --sasl-user me":                            "requires --sasl",
		"topic list --sasl plain":                            "--sasl needs a user",
		"topic list --sasl gssapi --user me":                 "give plain",
		"topic list --tls-ca missing.pem":                    "--tls-ca",
		"topic create":                                       "topic create: give the topic",
		"topic create t -c a":                                "key=value",
		"topic create t -c a=1 -c a=2":                       "given twice",
		"topic alter t":                                      "give a change with --partitions",
		"topic alter t -c a=1 --unset a":                     "changed twice",
		"partition reassign t":                               "--to, --brokers or --file",
		"partition reassign --to 1":                          "give topics, --file or --all",
		"partition reassign t --to 1 --list":                 "only one of --to",
		"partition reassign t -f plan.json":                  "only one of topics",
		"partition reassign a b -p 0 --to 1":                 "exactly one topic",
		"partition reassign t --to 1,x":                      "--to",
		"partition reassign t --throttle 0,5MB":              "ambiguous",
		"partition reassign t --throttle 5":                  "such as 50MiB",
		"partition reassign --cancel":                        "give topics, --file or --all",
		"partition reassign --list --force":                  "take no --throttle",
		"cluster maintenance 1 maybe":                        "give on or off",
		"cluster drain 1 --cancel --force":                   "--cancel takes no",
		"partition elect --unclean":                          "give topics, --file or --all",
		"partition elect --election-type x":                  "--unclean",
		"produce":                                            "give the topic",
		"produce a b":                                        `unexpected argument "b"`,
		"produce t -i xml":                                   "text or json",
		"produce t -k a -K :":                                "cannot be combined with",
		"produce t -v a -f b":                                "--value",
		"produce t -z lzma":                                  "--compression",
		"produce t -a 2":                                     "--acks",
		"produce t -p -2":                                    "--partition",
		"produce t -H a":                                     "name=value",
		"produce t -D \\q":                                   "unknown escape",
		"produce t --max-message-bytes 1":                    "--max-message-bytes",
		"consume":                                            "give the topic",
		"consume t --from x":                                 "--from",
		"consume t --until x":                                "--until",
		"consume t -e --until 5":                             "cannot be combined with",
		"consume t -g g -p 0":                                "--partition cannot be combined with --group",
		"consume t -n -1":                                    "--count",
		"consume t -f %q":                                    "--format",
		"consume t -c size":                                  "--columns",
		"consume t -c key -f %s":                             "cannot be combined with",
		"consume t -o json -f %s":                            "--output json",
		"consume t -o xml":                                   "text or json",
		"group reset-offsets g":                              "give the target",
		"group reset g --to-latest":                          "select topics",
		"group reset g --to-latest -t t --execute --dry-run": "cannot be combined with",
		"transaction list --state Open":                      "unknown state Open",
		"transaction abort":                                  "give the transactional id",
		"config get topic":                                   "give a kind",
		"config get disk 1":                                  "unknown resource kind disk",
		"config get broker one":                              "give a broker ID",
		"config set topic t":                                 "give the settings",
		"config set topic t a":                               "key=value",
		"config unset topic t a a":                           "changed twice",
		"quota set":                                          "select the clients",
		"quota set --user u nope=1":                          "unknown quota nope",
		"acl remove --user u --resource-type=":               "--resource-type is empty",
		"acl remove --user u --topic=":                       "--topic is empty",
		"acl remove --user u --resource-type any":            "give one of topic, group",
		"acl remove --topic t --resource-type group":         "cannot be combined",
		"quota set --user u producer_byte_rate=x":            "give a size",
		"quota set --user u request_percentage=x":            "is not a number",
		"acl add read":                                       "give the user",
		"acl add --user u read":                              "give the resource",
		"acl add --user u --topic t":                         "give the operations",
		"acl add --user u --topic t see":                     "unknown operation see",
		"acl add --user u --topic t --group g read":          "give one of",
		"acl add --user u --cluster --prefixed alter":        "--prefixed requires",
		"acl remove read":                                    "select the ACLs",
		"cluster nope":                                       "unknown command",
		"cluster features nope":                              "give it as NAME=LEVEL",

		"link create l --topics t":                    "either --source or --source-config",
		"link create l --source :1 --source-config f": "either --source or --source-config",
		"link create l --source :1":                   "select the topics",
		"link alter l":                                "give settings",
		"link alter l --source a:b:c":                 "host:port",
		"link alter l --groups *":                     "--groups",
		"link alter l --rate 5":                       "such as 50MiB",
		"link alter l --replication-factor 0":         "number of replicas",
		"link alter l --start-time soon":              "is not a time",
		"link alter l --config a":                     "key=value",
		"link failover l --topics=":                   "not a regular expression",
		"link verify l --topics a)|(b":                "not a regular expression",

		// Syntax that Kafka's own tools accept.
		"produce t hello world":                    `--value "hello world" sends it`,
		"produce t --request-required-acks 1":      "use --acks",
		"consume t --from-beginning":               "consume starts at the beginning",
		"consume t --property print.key=true":      "use --columns",
		"consume --topic t":                        "give the topic as an argument: kserver consume TOPIC...",
		"consume -t t":                             "give the topic as an argument: kserver consume TOPIC...",
		"topic --create --topic t":                 "use a subcommand instead: kserver topic create TOPIC...",
		"topic --topic t --create":                 "give the topic as an argument, without a flag",
		"topic create t --replication-factor 1":    "use --replicas",
		"topic list --command-config x.properties": "--command-config: open x.properties",
		"produce t --producer.config x":            "use --command-config FILE",
		"group --reset-offsets --group g":          "use a subcommand instead: kserver group reset-offsets GROUP",
		"group list --describe --group g":          "use a subcommand instead: kserver group describe GROUP...",
		"config --alter --add-config a=1":          "use kserver config set",
	} {
		if _, err := execute([]string{"KSERVER_BOOTSTRAP=127.0.0.1:1"}, strings.Fields(line)...); code(err) != client.ExitUsage || !strings.Contains(err.Error(), want) {
			t.Errorf("kserver %s: code %d, %v", line, code(err), err)
		}
	}
}

func TestUnreachable(t *testing.T) {
	for _, line := range []string{"topic list", "produce t -v x", "consume t", "consume t -g g", "group list", "config get topic t", "cluster"} {
		_, err := execute([]string{"KSERVER_BOOTSTRAP=127.0.0.1:1"}, strings.Fields(line)...)
		if code(err) != client.ExitUnreachable || err.Error() != "no broker at 127.0.0.1:1: connection refused; use -b host:port for another address" {
			t.Errorf("kserver %s: code %d, %v", line, code(err), err)
		}
	}
}

func TestHelp(t *testing.T) {
	for _, name := range []string{"topic", "produce", "consume", "group", "transaction", "config", "quota", "acl", "cluster"} {
		out, err := execute(nil, name, "--help")
		if err != nil || !strings.Contains(out, "--bootstrap-server") || !strings.Contains(out, "127.0.0.1:9092") {
			t.Errorf("%s: %v\n%s", name, err, out)
		}
	}
}

func TestVariables(t *testing.T) {
	for name, want := range map[string]bool{EnvBootstrap: true, EnvUser: true, EnvPassword: true, "KSERVER_LOG_DIRS": false} {
		if IsVariable(name) != want {
			t.Error(name)
		}
	}
}

func TestFailures(t *testing.T) {
	text := "Topic 'x' already exists."
	err := brokerError("topic x", kerr.TopicAlreadyExists.Code, &text)
	if code(err) != client.ExitFailed || err.Error() != "topic x: Topic 'x' already exists (TOPIC_ALREADY_EXISTS)" {
		t.Error(err)
	}
	if err := brokerError("group g", kerr.GroupIDNotFound.Code, nil); code(err) != client.ExitNotFound || !errors.Is(err, kerr.GroupIDNotFound) {
		t.Error(err)
	}
	if err := brokerError("x", 0, nil); err != nil {
		t.Error(err)
	}
	var several tally
	if !several.add(nil) || several.add(client.Failf(client.ExitNotFound, "one")) || several.add(client.Failf(client.ExitFailed, "two")) {
		t.Error("add does not report what it was given")
	}
	if err := several.err(); code(err) != client.ExitNotFound || err.Error() != "one\nkserver: two" {
		t.Error(err)
	}
}

func TestVisible(t *testing.T) {
	for text, want := range map[string]string{"orders": "orders", "größe 10 €": "größe 10 €", "a\x1b[2Jb\nc\td": `a\x1b[2Jb\nc\td`, "\u202eabc": `\u202eabc`, "'": "'"} {
		if got := visible(text); got != want {
			t.Errorf("%q: %s, want %s", text, got, want)
		}
	}
}

func TestSelectEntries(t *testing.T) {
	topic := resource{kmsg.ConfigResourceTypeTopic, "t"}
	value := "1"
	entries := []configEntry{
		{Name: "a", Value: &value, source: kmsg.ConfigSourceDefaultConfig},
		{Name: "b", Value: &value, source: kmsg.ConfigSourceDynamicTopicConfig}, // set on the resource itself
		{Name: "c", source: kmsg.ConfigSourceStaticBrokerConfig},
	}
	for _, c := range []struct {
		r    resource
		keys string
		all  bool
		want string
	}{
		{topic, "", false, "b"},
		{topic, "", true, "a b c"},
		{topic, "c a", false, "c a"},
		{resource{kmsg.ConfigResourceTypeBroker, "1"}, "", false, "b c"},
	} {
		got, err := selectEntries(c.r, entries, strings.Fields(c.keys), c.all)
		var names []string
		for _, e := range got {
			names = append(names, e.Name)
		}
		if err != nil || strings.Join(names, " ") != c.want {
			t.Errorf("%+v: %v, %v", c, names, err)
		}
	}
	if _, err := selectEntries(topic, entries, []string{"x"}, false); code(err) != client.ExitNotFound {
		t.Error(err)
	}
}
