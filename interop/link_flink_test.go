package interop

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/interop/broker"
	"kserver/interop/tools"
)

// flinkCase is a Flink job and the release of Kafka from which it moves.
type flinkCase struct {
	flink, connector, kafka string
	// naming is the sink's TransactionNamingStrategy. The default takes a new transactional id for each checkpoint; POOLING reuses ids.
	naming string
}

// TestLinkFlink stops an exactly-once Flink job with a savepoint while records flow, promotes its topics, and restores it on the
// target. The restored sink commits the transactions of the savepoint again. If the suite tests Apache Kafka, the job stays there.
func TestLinkFlink(t *testing.T) {
	for _, c := range []flinkCase{
		{flink: "1.20.5", connector: "3.4.0-1.20", kafka: "3.9.1"},
		{flink: "2.2.1", connector: "5.0.0-2.2", kafka: "3.9.1", naming: "POOLING"},
		{flink: "2.2.1", connector: "5.0.0-2.2", kafka: "4.4.0", naming: "POOLING"},
	} {
		t.Run(c.flink+"-from-"+c.kafka, func(t *testing.T) { testFlinkMoves(t, c) })
	}
}

func testFlinkMoves(t *testing.T, c flinkCase) {
	java, err := tools.LocateFlink(c.flink, c.connector)
	available(t, err)
	name := uniqueName(t)
	app := &flinkApp{java: java, name: name, input: name + "-input", output: name + "-output", naming: c.naming}
	source := siteAt(t, suite.endpoint)
	target, promote := source, func(...string) {}
	if suite.spec.Kind == broker.Kserver {
		source, target = startSite(t, 1, withKafka(t, c.kafka)), startSite(t, 1)
	}
	newTopicAt(t, source.addr, app.input, 2) // one partition for each subtask
	newTopicAt(t, source.addr, app.output, 3)
	if target != source {
		promote = target.follow(source, name)
	}

	job := app.start(source, "")
	job.copyMore()
	job.command("checkpoint")
	job.copyMore() // now each subtask has an open transaction, which only the savepoint commits
	stopWriting := source.repeat("the producer", func(context.Context) error { return app.write(source.ctx, job.producer) })
	source.awaitWrites(app.input)
	savepoint := job.stop()
	stopWriting()
	source.must(app.write(source.ctx, job.producer)) // a backlog
	promote(app.input, app.output)

	job = app.start(target, savepoint)
	for range 3 { // enough for POOLING to reuse the ids of the savepoint
		job.copyMore()
		job.command("checkpoint")
	}
	job.stop()
	// Flink only logs PRODUCER_FENCED. Kafka answers so if the job ran with transaction version 2: the commit has raised the epoch,
	// and the restored sink repeats it in version 1.
	mayBeFenced := strings.HasPrefix(c.connector, "5.") && (strings.HasPrefix(c.kafka, "4.") || target == source)
	if log := job.log(); !mayBeFenced && strings.Contains(log, "Unable to commit transaction") {
		t.Errorf("a commit was refused:\n%s", log)
	}
	target.awaitStable(app.output)
	if missing, extra := app.compare(target.read(kgo.ReadCommitted(), app.output)); missing > 0 || extra > 0 {
		t.Errorf("the output lacks %d of %d records, and has %d too many", missing, app.written, extra)
	}
}

// flinkApp is FlinkCopy.java with its topics.
type flinkApp struct {
	java                        *tools.Java
	name, input, output, naming string
	// written counts the records of the input. Their values are 0, 1, 2 and so on.
	written int
}

// write adds records to all partitions of the input. Calls must not overlap.
func (a *flinkApp) write(ctx context.Context, producer *kgo.Client) error {
	records := make([]*kgo.Record, 100)
	for i := range records {
		records[i] = &kgo.Record{Topic: a.input, Partition: int32(i % 2), Value: fmt.Append(nil, a.written)}
		a.written++
	}
	return producer.ProduceSync(ctx, records...).FirstErr()
}

// compare counts the input's records that the output lacks, and the output's records that are duplicates or unknown.
func (a *flinkApp) compare(output map[topicPartition][]record) (missing, extra int) {
	seen := make(map[int]bool)
	for _, records := range output {
		for _, r := range records {
			n, err := strconv.Atoi(string(r.Value))
			if err != nil || n >= a.written || seen[n] {
				extra++
			} else {
				seen[n] = true
			}
		}
	}
	return a.written - len(seen), extra
}

// flinkJob is one run of a flinkApp.
type flinkJob struct {
	app      *flinkApp
	site     *site
	producer *kgo.Client // writes to the input
	stdin    io.Writer
	stdout   *bufio.Reader
	logFile  string
	// exited is closed when the process has exited, and exitErr is set.
	exited  chan struct{}
	exitErr error
}

// start runs the job on a site. It restores the savepoint, unless that is empty.
func (a *flinkApp) start(s *site, savepoint string) *flinkJob {
	dir := s.t.TempDir()
	j := &flinkJob{app: a, site: s, logFile: filepath.Join(dir, "log"), exited: make(chan struct{})}
	j.producer = s.producer(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	log, err := os.Create(j.logFile)
	s.must(err)
	defer log.Close()
	// The pipe of StdoutPipe would be closed by Wait, possibly before its last line is read.
	responses, stdout, err := os.Pipe()
	s.must(err)
	defer stdout.Close()
	s.t.Cleanup(func() { responses.Close() })

	// Flink unpacks a jar into its temporary directory, and leaves it there if it fails.
	argv := slices.Insert(a.java.Command("FlinkCopy", "512m"), 1, "-Djava.io.tmpdir="+dir)
	argv = append(argv, s.addr, a.name, a.input, a.output, a.naming, savepoint)
	cmd := exec.CommandContext(testContext(s.t), argv[0], argv[1:]...)
	cmd.Stdout, cmd.Stderr, j.stdout = stdout, log, bufio.NewReader(responses)
	j.stdin, err = cmd.StdinPipe()
	s.must(err)
	s.must(cmd.Start())
	go func() {
		j.exitErr = cmd.Wait()
		close(j.exited)
	}()
	s.t.Cleanup(func() { <-j.exited }) // the end of the test's context kills the process
	return j
}

// copyMore writes records, and waits until the job has written all records to the output, committed or not.
func (j *flinkJob) copyMore() {
	s := j.site
	s.t.Helper()
	s.must(j.app.write(s.ctx, j.producer))
	s.await("Flink's output", func() error {
		select {
		case <-j.exited:
			j.fail()
		default:
		}
		if missing, _ := j.app.compare(s.read(kgo.ReadUncommitted(), j.app.output)); missing > 0 {
			return fmt.Errorf("%d of %d records are missing", missing, j.app.written)
		}
		return nil
	})
}

// command sends one command and returns the response.
func (j *flinkJob) command(line string) string {
	j.site.t.Helper()
	_, writeErr := fmt.Fprintln(j.stdin, line)
	response, readErr := j.stdout.ReadString('\n')
	if writeErr != nil || readErr != nil {
		j.fail()
	}
	return strings.TrimSpace(response)
}

// stop stops the job with a savepoint, and returns the savepoint's path.
func (j *flinkJob) stop() string {
	j.site.t.Helper()
	savepoint := j.command("stop file://" + j.site.t.TempDir())
	<-j.exited
	if j.exitErr != nil {
		j.fail()
	}
	j.site.logf("Flink has stopped with a savepoint")
	return savepoint
}

// fail waits for the process to exit, and fails the test with its log.
func (j *flinkJob) fail() {
	j.site.t.Helper()
	<-j.exited
	j.site.t.Fatalf("Flink has exited: %v\n%s", j.exitErr, j.log())
}

// log returns Flink's warnings and errors, without the frames of stack traces.
func (j *flinkJob) log() string {
	text, err := os.ReadFile(j.logFile)
	j.site.must(err)
	lines := slices.Collect(strings.Lines(string(text)))
	return strings.Join(slices.DeleteFunc(lines, func(line string) bool { return strings.HasPrefix(line, "\t") }), "")
}
