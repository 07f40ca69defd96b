package interop

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"kserver/interop/broker"
)

var recordTools = flag.Bool("record", false, "write what the tools answer on three Apache Kafka nodes into testdata/three_nodes")

// TestToolsOnThreeNodes runs the commands in testdata/three_nodes with Kafka's tools on a three-node
// cluster, and compares their output with the output recorded on Apache Kafka. The README.md in
// that directory describes the file format.
func TestToolsOnThreeNodes(t *testing.T) {
	javaTools(t)
	if *recordTools && suite.spec.Kind != broker.Apache {
		t.Fatal("only answers of Apache Kafka are recorded: INTEROP_SERVER=apache")
	}
	nodes := startCluster(t, 3, nil)
	scripts, err := filepath.Glob("testdata/three_nodes/*.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range scripts {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".txt"), func(t *testing.T) {
			s := toolScript{nodes: nodes, dir: t.TempDir(), record: *recordTools}
			s.run(t, path)
		})
	}
}

// toolScript runs the commands of one file.
type toolScript struct {
	nodes  []*broker.Broker
	dir    string // of the files that the commands name
	record bool
	// transcript is the file's text with the output of this run.
	transcript strings.Builder
}

func (s *toolScript) run(t *testing.T, path string) {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var command string
	var answer []string
	play := func() {
		if command != "" {
			s.step(t, command, answer)
		}
		command, answer = "", nil
	}
	lines := bufio.NewScanner(strings.NewReader(string(text)))
	for lines.Scan() {
		line := lines.Text()
		switch {
		case line == "" || line[0] == '#':
			play()
			fmt.Fprintln(&s.transcript, line)
		case strings.HasPrefix(line, "  "), line[0] == '-', line[0] == '+':
			answer = append(answer, line)
		default:
			play()
			command = line
		}
	}
	play()
	if s.record && !t.Failed() {
		if err := os.WriteFile(path, []byte(s.transcript.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// step runs one command. answer is the output recorded in the file.
func (s *toolScript) step(t *testing.T, command string, answer []string) {
	t.Helper()
	fmt.Fprintln(&s.transcript, command)
	verb, rest, _ := strings.Cut(command, " ")
	switch verb {
	case "file":
		name, text, _ := strings.Cut(rest, " ")
		text = strings.ReplaceAll(text, `\n`, "\n")
		if err := os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	case "stop", "start":
		id, err := strconv.Atoi(rest)
		if err != nil {
			t.Fatal(command, err)
		}
		if verb == "stop" {
			err = s.nodes[id-1].Terminate()
		} else {
			err = s.nodes[id-1].Run(testContext(t))
		}
		if err != nil {
			t.Fatal(command, err)
		}
		return
	}
	want, got := expected(answer, suite.spec.Kind), ""
	switch verb {
	case "$":
		got = s.tool(t, rest)
	case "until":
		got = s.until(t, rest, want)
	case "first":
		count, tool, _ := strings.Cut(rest, " ")
		n, err := strconv.Atoi(count)
		if err != nil {
			t.Fatal(command, err)
		}
		got = s.first(t, n, tool)
	default:
		t.Fatalf("no such step: %s", command)
	}
	if s.record {
		for line := range strings.Lines(got) {
			s.transcript.WriteString("  " + line)
		}
	} else if got != want {
		t.Errorf("%s\nprinted:\n%sthe recording (-) and this (+):\n%s", command, got, cmp.Diff(strings.Split(want, "\n"), strings.Split(got, "\n")))
	}
}

// until repeats a tool until it prints want or, when recording, until its output is stable.
func (s *toolScript) until(t *testing.T, line, want string) string {
	t.Helper()
	got, same := s.tool(t, line), 0
	for deadline := time.Now().Add(testTimeout / 4); time.Now().Before(deadline); {
		if !s.record && got == want || s.record && same == 5 {
			break
		}
		time.Sleep(200 * time.Millisecond)
		last := got
		if got = s.tool(t, line); got == last {
			same++
		} else {
			same = 0
		}
	}
	return got
}

// expected returns the expected output for one broker kind. Lines with "-" apply only to Apache Kafka,
// and lines with "+" only to kserver.
func expected(answer []string, kind broker.Kind) string {
	var text strings.Builder
	for _, line := range answer {
		if line[0] == ' ' || line[0] == '-' && kind == broker.Apache || line[0] == '+' && kind == broker.Kserver {
			text.WriteString(line[2:] + "\n")
		}
	}
	return text.String()
}

// tool runs a line such as "kafka-topics --list" and returns its normalized output.
func (s *toolScript) tool(t *testing.T, line string) string {
	t.Helper()
	line, input, _ := strings.Cut(line, " < ")
	var stdin []byte
	if input != "" {
		var err error
		if stdin, err = os.ReadFile(filepath.Join(s.dir, input)); err != nil {
			t.Fatal(err)
		}
	}
	class, args := s.command(t, line)
	r := runDriver(t, string(stdin), class, args...)
	text := r.Out + r.Err
	if text != "" && !strings.HasSuffix(text, "\n") {
		text += "\n"
	}
	if r.Status != 0 {
		text += fmt.Sprintf("exit status %d\n", r.Status)
	}
	return s.comparable(text)
}

// first runs a tool that never exits in a separate JVM, and returns its first n lines.
func (s *toolScript) first(t *testing.T, n int, line string) string {
	t.Helper()
	ctx, cancel := context.WithCancel(testContext(t))
	defer cancel()
	class, args := s.command(t, line)
	cmd := javaTools(t).Start(ctx, class, args...)
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	var text strings.Builder
	for lines := bufio.NewScanner(out); n > 0 && lines.Scan(); n-- {
		fmt.Fprintln(&text, lines.Text())
	}
	cancel()
	_ = cmd.Wait() // killed just now
	return s.comparable(text.String())
}

// command returns a line's main class and arguments, with file paths and cluster addresses filled in.
func (s *toolScript) command(t *testing.T, line string) (class string, args []string) {
	t.Helper()
	words := strings.Fields(line)
	class, ok := toolClasses[words[0]]
	if !ok {
		t.Fatalf("no such tool: %s", line)
	}
	args = words[1:]
	for i, arg := range args {
		if path := filepath.Join(s.dir, arg); fileExists(path) {
			args[i] = path
		}
	}
	var addresses []string
	for _, b := range s.nodes {
		if b.Running() {
			addresses = append(addresses, b.Addr())
		}
	}
	servers := strings.Join(addresses, ",")
	switch class {
	case classCluster:
		return class, append(args, "--bootstrap-server", servers)
	case classReplicaVerification:
		return class, append(args, "--broker-list", servers)
	}
	return class, append([]string{"--bootstrap-server", servers}, args...)
}

func fileExists(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

// toolClasses maps the script names of the tools to their main classes.
var toolClasses = map[string]string{
	"kafka-broker-api-versions":  classAPIVersions,
	"kafka-cluster":              classCluster,
	"kafka-configs":              classConfigs,
	"kafka-console-consumer":     classConsoleConsumer,
	"kafka-console-producer":     classConsoleProducer,
	"kafka-consumer-groups":      classConsumerGroups,
	"kafka-features":             classFeatures,
	"kafka-get-offsets":          classGetOffsets,
	"kafka-leader-election":      classLeaderElection,
	"kafka-log-dirs":             classLogDirs,
	"kafka-metadata-quorum":      classMetadataQuorum,
	"kafka-reassign-partitions":  classReassign,
	"kafka-replica-verification": classReplicaVerification,
	"kafka-topics":               classTopics,
}

// chance lists the patterns of output that differs between any two clusters, with their replacements.
var chance = []struct {
	pattern *regexp.Regexp
	shown   string
}{
	{regexp.MustCompile(`\b((?:Topic|Cluster) ?I[dD]: +)[\w-]{22}`), "$1<id>"},
	{regexp.MustCompile(`((?:Leader(?:Id|Epoch)|HighWatermark|MaxFollowerLagTimeMs): +)-?\d+`), "$1<n>"},
	{regexp.MustCompile(`(\bEpoch: )\d+`), "$1<n>"},
	// Rows of kafka-metadata-quorum. The quorum leader is arbitrary too.
	{regexp.MustCompile(`(?m)^(\d+ +\t)[\w-]{22}\t\d+ *\t(\d+) *\t\d+ *\t\d+ *\t(?:Leader|Follower) *\t`), "$1<id>\t<n>\t$2\t<time>\t<time>\t<role>"},
	{regexp.MustCompile(`(?m)^(\d+ +\t)[\w-]{22}\t-1 *\t\d+ *\t-1 *\t-1 *\t(?:Leader|Follower) *\t`), "$1<id>\t-1\t<n>\t-1\t-1\t<role>"},
	// With a static voter list, kserver knows the directory ids of some controllers; Apache Kafka knows none.
	{regexp.MustCompile(`"directoryId": "[\w-]{22}", `), ""},
	// The coordinator of a group.
	{regexp.MustCompile(`127\.0\.0\.1:port\d *\(\d\)`), "<broker>"},
	{regexp.MustCompile(`(?m)^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\S*`), "<time>"},
	// The single-node tests cover the list of APIs.
	{regexp.MustCompile(`(?m)^\t\w+\(\d+\): .*\n`), ""},
	{regexp.MustCompile(`(?m)^\)\n`), ""},
	// Stack traces name lines of the tool.
	{regexp.MustCompile(`(?m)^\tat .*\n`), ""},
}

// isrs matches ISR lists, whose order is arbitrary. nodes matches the lines of brokers and controllers,
// which are printed in the order of their responses.
var (
	isrs  = regexp.MustCompile(`Isr: [\d,]+`)
	nodes = regexp.MustCompile(`(?m)(?:^(?:\d +\t<id>|127\.0\.0\.1:port\d).*\n)+`)
)

// comparable replaces what differs between two clusters.
func (s *toolScript) comparable(text string) string {
	var names []string
	for i, b := range s.nodes {
		names = append(names, b.Port(), fmt.Sprintf("port%d", i+1), b.ControllerPort(), fmt.Sprintf("ctrl%d", i+1), b.DataDir(), fmt.Sprintf("/data/%d", i+1))
	}
	text = strings.NewReplacer(append(names, s.dir, "")...).Replace(text)
	for _, c := range chance {
		text = c.pattern.ReplaceAllString(text, c.shown)
	}
	text = isrs.ReplaceAllStringFunc(text, func(isr string) string {
		ids := strings.Split(strings.TrimPrefix(isr, "Isr: "), ",")
		slices.Sort(ids)
		return "Isr: " + strings.Join(ids, ",")
	})
	return nodes.ReplaceAllStringFunc(text, func(rows string) string {
		return strings.Join(slices.Sorted(strings.Lines(rows)), "")
	})
}
