//go:build e2e

package manual

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

const (
	// timeout limits the run time of an example, and the startup and shutdown of a server.
	timeout = 3 * time.Minute
	pause   = 5 * time.Millisecond // between two polls of a server's output
)

// optionalTools are tools that need not be installed where the tests run.
var optionalTools = regexp.MustCompile(`^(kafka-[a-z-]+\.sh|kcat|curl|jq|openssl|promtool)$`)

// The examples of each page run in order, and print the output that the page shows.
func TestExamples(t *testing.T) {
	t.Parallel()
	for _, p := range manual(t) {
		if !slices.ContainsFunc(p.blocks, func(b block) bool { return b.language == "sh" && b.mark != "not run" && b.mark != "before" }) {
			continue
		}
		t.Run(strings.TrimSuffix(p.path, ".md"), func(t *testing.T) {
			t.Parallel()
			r := newReader(t)
			if strings.Contains(p.text, "openssl req") && r.lacks(p.path, "openssl") {
				t.Skip("the page needs certificates")
			}
			r.follow(p)
		})
	}
}

// reader follows the instructions of a page, in its own directory.
type reader struct {
	t       *testing.T
	dir     string // where the page begins
	state   string // a script that restores the directory and variables of the previous example
	address address
	servers []*server
	// machines and settings are those of the nodes that were started last.
	machines []string
	settings string
}

// server is an example that runs until it is stopped.
type server struct {
	script string
	cmd    *exec.Cmd
	out    string // the file of its output
	ended  chan error
}

func newReader(t *testing.T) *reader {
	program(t, "kserver") // the build does not count towards the time of an example
	// Resolve symbolic links, so that endAll can find leftover processes by their working
	// directory.
	home, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	r := &reader{t: t, dir: filepath.Join(home, "kserver"), state: filepath.Join(home, "state"), address: newAddress()}
	if err := os.Mkdir(r.dir, 0o755); err != nil {
		t.Fatal(err)
	}
	r.write(r.state, fmt.Sprintf("cd '%s'\nexport KSERVER_BOOTSTRAP=%s\n", r.dir, r.address.toReader.Replace("127.0.0.1:9092")))
	t.Cleanup(func() { endAll(t, home) })
	return r
}

func (r *reader) write(path, text string) {
	r.t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		r.t.Fatal(err)
	}
}

func (r *reader) read(path string) string {
	r.t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		r.t.Fatal(err)
	}
	return string(text)
}

// follow goes through a page from its beginning to its end.
func (r *reader) follow(p *page) {
	r.followBlocks(p)
	r.stopServers(0)
}

// followBlocks is like follow, but leaves the servers running.
func (r *reader) followBlocks(p *page) {
	for i := 0; i < len(p.blocks) && !r.t.Failed(); i++ {
		b, where := p.blocks[i], fmt.Sprintf("%s:%d", p.path, p.blocks[i].line)
		var shown *string
		if b.language == "sh" && b.mark != "before" && i+1 < len(p.blocks) && p.blocks[i+1].language == "" && p.blocks[i+1].mark == "" {
			shown = &p.blocks[i+1].text
		}
		switch {
		case b.mark == "not run":
		case b.mark == "file":
			file := filepath.Join(r.directory(), b.argument) // /etc/... is below it, too
			if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
				r.t.Fatal(err)
			}
			r.write(file, r.address.toReader.Replace(b.text))
		case b.mark == "on":
			r.startOn(where, strings.Fields(b.argument), b.text)
		case b.mark == "installed":
			r.installOn(strings.Fields(b.argument), b.text)
		case b.mark == "edited":
			r.editOn(strings.Fields(b.argument), b.text)
		case b.mark == "node":
			words := strings.Fields(b.text)
			r.installLike(where, filepath.Join(filepath.Dir(p.path), words[0]), words[1], words[2])
		case b.mark == "cluster":
			r.startClusterOf(where, filepath.Join(filepath.Dir(p.path), strings.TrimSpace(b.text)))
		case b.mark == "settings":
			cluster := r.clusterOf(where, filepath.Join(filepath.Dir(p.path), strings.TrimSpace(b.text)))
			r.machines, r.settings = strings.Fields(cluster.argument), cluster.text
		case b.mark == "added":
			base := r.settings
			r.stopServers(0)
			r.startOn(where, r.machines, base+b.text)
			r.settings = base
		case b.mark == "stop all":
			r.stopServers(0)
		case b.mark == "stop":
			r.stopLast(where)
		case b.mark == "checkout":
			r.checkOut()
		case b.mark == "built checkout":
			r.checkOut()
			if err := os.Symlink(program(r.t, "kserver"), filepath.Join(r.dir, "kserver")); err != nil {
				r.t.Fatal(err)
			}
			r.write(r.state, r.read(r.state)+"export KSERVER="+program(r.t, "kserver")+"\n")
		case b.language != "sh":
		case r.lacks(where, b.text):
		case b.mark == "serves":
			r.stopServers(0)
			r.serve(where, b.text, shown)
		default:
			r.run(where, b, shown)
		}
	}
}

// directory returns the working directory after the previous example.
func (r *reader) directory() string {
	out, err := exec.Command("bash", "-c", fmt.Sprintf(". '%s' && pwd", r.state)).Output()
	if err != nil {
		r.t.Fatal(err)
	}
	return strings.TrimSpace(string(out))
}

// lacks reports whether an example needs a tool that is not installed. The example then shows as a skipped test, or as a failed one if
// the tool's name matches the expression in REQUIRED_TOOLS.
func (r *reader) lacks(where, script string) bool {
	r.t.Helper()
	found, err := calls(script)
	if err != nil {
		r.t.Fatalf("%s: %v", where, err)
	}
	for _, words := range found {
		if !optionalTools.MatchString(words[0]) {
			continue
		}
		if _, err := exec.LookPath(words[0]); err != nil {
			r.t.Run(filepath.Base(where), func(t *testing.T) {
				if regexp.MustCompile("^(" + os.Getenv("REQUIRED_TOOLS") + ")$").MatchString(words[0]) {
					t.Fatalf("%s: %v", where, err)
				}
				t.Skipf("%s is not run: %v", where, err)
			})
			return true
		}
	}
	return false
}

// command returns a bash that runs an example in the state that the previous example left.
func (r *reader) command(ctx context.Context, script string, out *os.File) *exec.Cmd {
	// Go's cache is keyed by directory, so a build among the links of checkOut would compile the whole module again.
	script = strings.ReplaceAll(script, "go run ./", `go -C "$(realpath cmd)/.." run -exec "env -C '$PWD'" ./`)
	text := machinesScript + ". '" + r.state + "'\n" + r.address.toReader.Replace(script)
	cmd := exec.CommandContext(ctx, "bash", "-e", "-o", "pipefail", "-c", text)
	cmd.Dir, cmd.Stdout, cmd.Stderr = r.dir, out, out
	// Hide the kserver and Kafka variables of the user who runs the test.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "KSERVER") || strings.HasPrefix(v, "KAFKA_") })
	cmd.Env = append(cmd.Env, "PATH="+filepath.Dir(program(r.t, "kserver"))+":"+os.Getenv("PATH"))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd
}

// run runs an example to its end.
func (r *reader) run(where string, b block, shown *string) {
	r.t.Helper()
	out, err := os.CreateTemp(filepath.Dir(r.dir), "out-")
	if err != nil {
		r.t.Fatal(err)
	}
	defer out.Close()
	ctx, cancel := context.WithTimeout(r.t.Context(), timeout)
	defer cancel()
	err = r.command(ctx, b.text+"\n{ export -p; echo \"cd '$PWD'\"; } >'"+r.state+"'\n", out).Run()
	printed := r.address.toPage.Replace(r.read(out.Name()))
	exit, failed := errors.AsType[*exec.ExitError](err)
	switch {
	case err != nil && !failed, ctx.Err() != nil, failed != (b.mark == "fails"), failed && !exit.Exited():
		r.t.Errorf("%s: %v\n%s\nprints\n%s", where, err, b.text, printed)
	case shown != nil && !shows(*shown, printed):
		r.t.Errorf("%s:\n%s\nprints\n%s\nthe page shows\n%s", where, b.text, printed, *shown)
	}
}

// goRun builds kserver and runs it. After Ctrl-C, the go command exits with 1 whatever the program does.
const goRun = "go run ./cmd/kserver"

// serve starts an example in the background, and waits until it is ready.
func (r *reader) serve(where, script string, shown *string) {
	r.t.Helper()
	// With its default address, kserver would conflict with the servers of other pages.
	found, err := calls(script)
	if err != nil {
		r.t.Fatal(err)
	}
	setsAddress := func(w string) bool { return strings.HasPrefix(w, "--config") || strings.HasPrefix(w, "--listeners") }
	if last := found[len(found)-1]; (ours(last[0]) || strings.HasPrefix(script, goRun)) && !slices.ContainsFunc(last, setsAddress) {
		script = "export KSERVER_LISTENERS=PLAINTEXT://127.0.0.1:9092\n" + script
	}
	want := "...\ndurability ...\n" // the last line of what a broker prints when it is ready
	if shown != nil {
		want = *shown
	}
	r.await(where, r.start(script), want)
}

// start starts an example in a terminal of its own.
func (r *reader) start(script string) *server {
	r.t.Helper()
	out, err := os.CreateTemp(filepath.Dir(r.dir), "server-")
	if err != nil {
		r.t.Fatal(err)
	}
	defer out.Close()
	s := &server{script: script, cmd: r.command(context.Background(), script, out), out: out.Name(), ended: make(chan error, 1)}
	if err := s.cmd.Start(); err != nil {
		r.t.Fatal(err)
	}
	r.servers = append(r.servers, s)
	go func() { s.ended <- s.cmd.Wait() }()
	return s
}

// await waits until a server has printed the wanted output.
func (r *reader) await(where string, s *server, want string) {
	r.t.Helper()
	for begin := time.Now(); ; time.Sleep(pause) {
		printed := r.address.toPage.Replace(r.read(s.out))
		if shows(want, printed) {
			return
		}
		if len(s.ended) > 0 || time.Since(begin) > timeout {
			r.t.Fatalf("%s:\n%s\nprints\n%s\nand not\n%s", where, s.script, printed, want)
		}
	}
}

// stopLast presses Ctrl-C in the most recently opened terminal.
func (r *reader) stopLast(where string) {
	r.t.Helper()
	if len(r.servers) == 0 {
		r.t.Fatalf("%s: no example is running", where)
	}
	r.stopServers(len(r.servers) - 1)
}

// stopServers presses Ctrl-C in all terminals except the first keep.
func (r *reader) stopServers(keep int) {
	r.t.Helper()
	for _, s := range slices.Backward(r.servers[keep:]) {
		if len(s.ended) == 0 {
			_ = syscall.Kill(-s.cmd.Process.Pid, syscall.SIGINT)
		}
		select {
		case err := <-s.ended:
			if strings.Contains(s.script, goRun) && strings.HasSuffix(r.read(s.out), "msg=stopped\n") {
				continue
			}
			if exit, ok := errors.AsType[*exec.ExitError](err); err != nil && (!ok || exit.ExitCode() != 130) {
				r.t.Errorf("%v, when stopped:\n%s", err, r.read(s.out))
			}
		case <-time.After(timeout):
			r.t.Errorf("does not stop:\n%s", r.read(s.out))
		}
	}
	r.servers = r.servers[:keep]
}

// endAll kills the processes whose working directory is under dir.
func endAll(t *testing.T, dir string) {
	links, err := filepath.Glob("/proc/[0-9]*/cwd")
	if err != nil {
		t.Fatal(err)
	}
	for _, link := range links {
		if at, err := os.Readlink(link); err == nil && strings.HasPrefix(at, dir+"/") {
			var pid int
			if _, err := fmt.Sscanf(link, "/proc/%d/cwd", &pid); err == nil {
				_ = syscall.Kill(pid, syscall.SIGKILL)
			}
		}
	}
}

// checkOut makes the reader's directory look like a checkout. It links to this one, but copies the
// examples so that they are writable.
func (r *reader) checkOut() {
	r.t.Helper()
	top, err := filepath.Abs(root)
	if err != nil {
		r.t.Fatal(err)
	}
	entries, err := os.ReadDir(top)
	if err != nil {
		r.t.Fatal(err)
	}
	for _, e := range entries {
		if slices.Contains([]string{".git", "examples", "kserver", "kbench", "kserver-data", "dist"}, e.Name()) { // the examples write there
			continue
		}
		if err := os.Symlink(filepath.Join(top, e.Name()), filepath.Join(r.dir, e.Name())); err != nil {
			r.t.Fatal(err)
		}
	}
	files, err := filepath.Glob(filepath.Join(top, "examples/*/*"))
	if err != nil {
		r.t.Fatal(err)
	}
	for _, file := range files {
		info, err := os.Stat(file)
		if err != nil || !info.Mode().IsRegular() {
			continue
		}
		copied := filepath.Join(r.dir, strings.TrimPrefix(file, top))
		if err := os.MkdirAll(filepath.Dir(copied), 0o755); err != nil {
			r.t.Fatal(err)
		}
		r.write(copied, r.address.toReader.Replace(r.read(file)))
		if err := os.Chmod(copied, info.Mode()); err != nil {
			r.t.Fatal(err)
		}
	}
}
