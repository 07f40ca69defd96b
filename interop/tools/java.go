package tools

import (
	"bytes"
	"context"
	"crypto/sha256"
	_ "embed" // the log4j2 configuration
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

//go:embed log4j2.properties
var logConfig []byte

// ErrUnavailable is wrapped by the errors returned for a program that is not installed.
var ErrUnavailable = errors.New("a program is not installed")

// Java runs classes of Kafka's jars and of this suite's programs. It is safe for concurrent use.
type Java struct {
	classPath string
	logConfig string
	options   []string    // further options of the JVM
	archive   string      // class data archive, which halves a tool's startup time; the first Driver creates it
	archiving atomic.Bool // only one Driver creates the archive
}

// Locate finds Java, resolves the class path of pom.xml and compiles the programs that need it, once per
// process.
var Locate = sync.OnceValues(func() (*Java, error) {
	return locate("pom.xml", []string{
		"Connection.java", "JavaInstance.java", "JavaShare.java", "JavaTraffic.java", "JavaTransactions.java", "SteadyClients.java",
		"ToolDriver.java", "TopicDump.java", "WordCount.java",
	})
})

// LocateConnect resolves the class path of Kafka Connect, its file connectors and MirrorMaker.
func LocateConnect() (*Java, error) { return locate("connect.xml", nil) }

// LocateAvro resolves Apache Avro and Kafka's client, and compiles the programs AvroConsumer and AvroOracle.
func LocateAvro() (*Java, error) {
	return locate("avro.xml", []string{"AvroConsumer.java", "AvroOracle.java"})
}

// LocateWire resolves Square's Wire, and compiles the program WireReader.
func LocateWire() (*Java, error) { return locate("wire.xml", []string{"WireReader.java"}) }

// LocateFlink resolves a release of Apache Flink and of its Kafka connector, and compiles the program FlinkCopy. It logs warnings.
func LocateFlink(release, connector string) (*Java, error) {
	j, err := locate("flink.xml", []string{"FlinkCopy.java"}, "-Dflink.version="+release, "-Dconnector.version="+connector)
	if err != nil {
		return nil, err
	}
	j.options = []string{"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"}
	return j, nil
}

// LocateClient resolves one version of the Java client library. Its class path has the programs compiled
// against version compiledAgainst, followed by the programs compiled against the newest version.
func LocateClient(version, compiledAgainst string) (*Java, error) {
	sources := []string{"Connection.java", "JavaClient.java", "JavaRecords.java", "JavaSecured.java"}
	program, err := locate("clients.xml", sources, "-Dkafka.version="+compiledAgainst)
	if err != nil {
		return nil, err
	}
	j, err := locate("clients.xml", nil, "-Dkafka.version="+version)
	if err != nil {
		return nil, err
	}
	newest, err := Locate()
	if err != nil {
		return nil, err
	}
	for _, programs := range []*Java{program, newest} {
		j.classPath = joinPath(j.classPath, filepath.Join(filepath.Dir(programs.archive), programsJar))
	}
	return j, nil
}

// LocateServer resolves the server of a Kafka release, such as "3.9.1", without the tools. It logs
// warnings, and the changes of its role in the controller quorum.
func LocateServer(release string) (*Java, error) {
	return locateServer("broker.xml", "-Dkafka.version="+release)
}

// LocateTieredServer is like LocateServer for the newest release, with the plug-in LocalTieredStorage.
func LocateTieredServer() (*Java, error) { return locateServer("tiered.xml") }

func locateServer(pom string, options ...string) (*Java, error) {
	j, err := locate(pom, nil, options...)
	if err != nil {
		return nil, err
	}
	// A server starts sooner without the verification of its classes, and without full collections while it grows.
	j.options = []string{"-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote", "-XX:MetaspaceSize=128m", "-Xms128m"}
	for _, property := range []string{
		"defaultLogLevel=warn", "log.org.apache.kafka.raft.QuorumState=info", "showDateTime=true", "dateTimeFormat=HH:mm:ss.SSS",
	} {
		j.options = append(j.options, "-Dorg.slf4j.simpleLogger."+property)
	}
	return j, nil
}

// programsJar holds the compiled programs of a class path, in its directory of the cache.
const programsJar = "programs.jar"

// locate resolves the class path of a pom with the given Maven options and compiles programs against it.
// Both results are kept in the user's cache, in a directory whose name is derived from the inputs.
func locate(pom string, programs []string, options ...string) (*Java, error) {
	for _, program := range []string{"java", "javac", "jar", "mvn"} {
		if _, err := exec.LookPath(program); err != nil {
			return nil, fmt.Errorf("%w: Kafka's Java programs need a JDK and Maven: %w", ErrUnavailable, err)
		}
	}
	sum := sha256.New()
	for _, name := range append([]string{pom}, programs...) {
		text, err := os.ReadFile(filepath.Join(SourceDir(), name))
		if err != nil {
			return nil, err
		}
		sum.Write(text)
	}
	fmt.Fprint(sum, options)
	cache, err := os.UserCacheDir()
	if err != nil {
		return nil, err
	}
	dir := filepath.Join(cache, "kserver-interop", hex.EncodeToString(sum.Sum(nil)[:6]))
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	j := &Java{logConfig: filepath.Join(dir, "log4j2.properties"), archive: filepath.Join(dir, "classes.jsa")}
	if err := os.WriteFile(j.logConfig, logConfig, 0o644); err != nil {
		return nil, err
	}
	file := filepath.Join(dir, "classpath")
	err = makeFile(file, func(temporary string) error {
		args := append([]string{"-q", "-B", "-f", filepath.Join(SourceDir(), pom), "dependency:build-classpath", "-Dmdep.outputFile=" + temporary}, options...)
		return command("resolve Kafka's jars", "mvn", args...)
	})
	if err != nil {
		return nil, err
	}
	path, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	j.classPath = strings.TrimSpace(string(path))
	if len(programs) == 0 {
		return j, nil
	}
	jar := filepath.Join(dir, programsJar)
	if err := makeFile(jar, func(temporary string) error { return compile(programs, j.classPath, temporary) }); err != nil {
		return nil, err
	}
	j.classPath = joinPath(j.classPath, jar)
	return j, nil
}

// making is held while cache files are created, so that a process creates each file only once.
var making sync.Mutex

// makeFile creates a missing file under a temporary name and renames it, so that a concurrent run never
// reads a partial file.
func makeFile(name string, make func(temporary string) error) error {
	making.Lock()
	defer making.Unlock()
	if _, err := os.Stat(name); err == nil {
		return nil
	}
	temporary := fmt.Sprintf("%s.%d", name, os.Getpid())
	if err := make(temporary); err != nil {
		return err
	}
	return os.Rename(temporary, name)
}

// compile compiles programs of SourceDir, for Java 11 and later, into a jar.
func compile(programs []string, classPath, jar string) error {
	dir, err := os.MkdirTemp("", "kserver-interop-classes-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	args := []string{"-J-XX:TieredStopAtLevel=1", "-J-XX:+UseSerialGC", "--release", "11", "-nowarn", "-cp", classPath, "-d", dir}
	for _, p := range programs {
		args = append(args, filepath.Join(SourceDir(), p))
	}
	if err := command("compile "+strings.Join(programs, ", "), "javac", args...); err != nil {
		return err
	}
	return command("pack classes", "jar", "--create", "--no-compress", "--file", jar, "-C", dir, ".")
}

func command(what, program string, args ...string) error {
	if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", what, err, out)
	}
	return nil
}

func joinPath(paths ...string) string { return strings.Join(paths, string(filepath.ListSeparator)) }

// SourceDir is the directory of the pom and of the Java programs of this suite. The tests run inside the suite's module.
var SourceDir = sync.OnceValue(func() string {
	module, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		panic(fmt.Errorf("go env GOMOD: %w", err))
	}
	return filepath.Join(filepath.Dir(strings.TrimSpace(string(module))), "java")
})

// Command returns the argv that runs a main class with the given maximum heap ("256m").
// Arguments of the class are to be appended.
func (j *Java) Command(class, heap string) []string {
	return slices.Concat([]string{"java"}, j.options, []string{
		"-Xmx" + heap, "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xlog:disable",
		"-Xshare:auto", "-XX:SharedArchiveFile=" + j.archive, // used if it exists and matches
		"-Dlog4j2.configurationFile=" + j.logConfig, "-cp", j.classPath, class,
	})
}

// makeArchive changes argv to write the class data archive, unless one exists or is being written. It
// returns a function that installs the archive after a clean exit.
func (j *Java) makeArchive(argv []string) (keep func()) {
	if _, err := os.Stat(j.archive); err == nil || !j.archiving.CompareAndSwap(false, true) {
		return func() {}
	}
	temporary := fmt.Sprintf("%s.%d", j.archive, os.Getpid())
	for i, arg := range argv {
		if strings.HasPrefix(arg, "-XX:SharedArchiveFile=") {
			argv[i] = "-XX:ArchiveClassesAtExit=" + temporary
		}
	}
	// Ignore errors: without the archive the tools are only slower.
	return func() { _ = os.Rename(temporary, j.archive) }
}

// Start prepares a class for running in the background; the caller connects its streams.
func (j *Java) Start(ctx context.Context, class string, args ...string) *exec.Cmd {
	argv := append(j.Command(class, "256m"), args...)
	return exec.CommandContext(ctx, argv[0], argv[1:]...)
}

// Run runs a class to completion with the given standard input and returns its standard output. A
// non-zero exit status returns an error that includes stdout and stderr.
func (j *Java) Run(ctx context.Context, stdin, class string, args ...string) (string, error) {
	cmd := j.Start(ctx, class, args...)
	var stdout, stderr bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(stdin), &stdout, &stderr
	if err := cmd.Run(); err != nil {
		return stdout.String(), fmt.Errorf("%s %s: %w\nstdout: %s\nstderr: %s",
			class, strings.Join(args, " "), err, stdout.String(), stderr.String())
	}
	return stdout.String(), nil
}
