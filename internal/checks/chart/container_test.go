//go:build e2e

package chart

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
)

// hostIP is status.hostIP of all pods. Clients reach it only through kubelet.dial.
const hostIP = "127.0.0.2"

// sandbox is the root directory and the environment of a container.
type sandbox struct {
	root     string
	env      []string
	uid, gid int
	// claims maps where each persistent volume is while this container runs to where it is otherwise.
	claims map[string]string

	mu    sync.Mutex
	hosts string
}

// run runs a container until it exits, or until ctx ends and the container has handled SIGTERM.
func (k *kubelet) run(ctx context.Context, r *runningPod, c container) error {
	log, err := os.OpenFile(r.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	s, err := k.prepare(r, c)
	if err == nil {
		r.sandbox.Store(s)
		cmd := s.command(ctx, s.expand(c.Args)...)
		cmd.Stdout, cmd.Stderr = log, log
		err = cmd.Run()
	}
	for mounted, claim := range s.claims {
		err = errors.Join(err, os.Rename(mounted, claim))
	}
	fmt.Fprintf(log, "--- container %s has exited: %v\n", c.Name, err)
	return err
}

// expand replaces references such as $(POD_NAME) in the arguments of a container.
func (s *sandbox) expand(args []string) (out []string) {
	var references []string
	for _, variable := range s.env {
		name, value, _ := strings.Cut(variable, "=")
		references = append(references, "$("+name+")", value)
	}
	for _, arg := range args {
		out = append(out, strings.NewReplacer(references...).Replace(arg))
	}
	return out
}

// command returns a command that runs kserver in the sandbox.
func (s *sandbox) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "/usr/bin/kserver", args...)
	cmd.Dir, cmd.Env = "/", s.env
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Chroot: s.root, Cloneflags: syscall.CLONE_NEWUSER, Pdeathsig: syscall.SIGKILL,
		UidMappings: []syscall.SysProcIDMap{{ContainerID: s.uid, HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{ContainerID: s.gid, HostID: os.Getgid(), Size: 1}},
	}
	return cmd
}

// prepare builds the sandbox of a container. It returns a sandbox also with an error.
func (k *kubelet) prepare(r *runningPod, c container) (s *sandbox, err error) {
	s = &sandbox{claims: map[string]string{}, uid: r.Spec.SecurityContext.RunAsUser, gid: r.Spec.SecurityContext.RunAsGroup}
	if s.root, err = os.MkdirTemp(k.dir, "root-"); err != nil {
		return s, err
	}
	k.mu.Lock()
	hosts := k.hosts()
	k.mu.Unlock()
	s.env, err = k.environment(r, c)
	err = errors.Join(err, s.write("/etc/nsswitch.conf", "hosts: files\n"), s.setHosts(hosts),
		os.MkdirAll(s.root+"/usr/bin", 0o755), os.Link(filepath.Join(k.dir, "kserver"), s.root+"/usr/bin/kserver"))
	for _, m := range c.VolumeMounts {
		v := r.Spec.Volumes[slices.IndexFunc(r.Spec.Volumes, func(v volume) bool { return v.Name == m.Name })]
		err = errors.Join(err, k.mount(r, s, v, m.MountPath))
	}
	return s, err
}

// environment resolves the variables of a container, including references such as $(POD_NAME).
func (k *kubelet) environment(r *runningPod, c container) (env []string, err error) {
	fields := map[string]string{"metadata.name": r.Metadata.Name, "status.hostIP": hostIP}
	for key, value := range r.Metadata.Labels {
		fields["metadata.labels['"+key+"']"] = value
	}
	var references []string
	for _, e := range c.Env {
		value := strings.NewReplacer(references...).Replace(e.Value) + fields[e.ValueFrom.FieldRef.FieldPath]
		if ref := e.ValueFrom.SecretKeyRef; ref.Name != "" {
			if value, err = k.secretValue(ref.Name, ref.Key); err != nil {
				return nil, err
			}
		}
		env, references = append(env, e.Name+"="+value), append(references, "$("+e.Name+")", value)
	}
	return env, nil
}

func (k *kubelet) secretValue(name, key string) (string, error) {
	var secret struct{ Data map[string][]byte }
	err := k.get("secrets/"+name, &secret)
	if _, ok := secret.Data[key]; err == nil && !ok {
		err = fmt.Errorf("the Secret %s has no key %s", name, key)
	}
	return string(secret.Data[key]), err
}

// mount puts the present contents of a volume at a path of the sandbox.
func (k *kubelet) mount(r *runningPod, s *sandbox, v volume, path string) (err error) {
	switch {
	case v.ConfigMap != nil:
		var files struct{ Data map[string]string }
		err = k.get("configmaps/"+v.ConfigMap.Name, &files)
		for name, text := range files.Data {
			err = errors.Join(err, s.write(path+"/"+name, strings.ReplaceAll(text, "://:", "://"+r.ip+":")))
		}
	case v.Secret != nil:
		for _, item := range v.Secret.Items {
			text, missing := k.secretValue(v.Secret.SecretName, item.Key)
			err = errors.Join(err, missing, s.write(path+"/"+item.Path, text))
		}
	case v.PersistentVolumeClaim != nil:
		claim := k.claim(v.PersistentVolumeClaim.ClaimName)
		err = errors.Join(os.MkdirAll(claim+"/lost+found", 0o755), os.MkdirAll(filepath.Dir(s.root+path), 0o755))
		if err = errors.Join(err, os.Rename(claim, s.root+path)); err == nil {
			s.claims[s.root+path] = claim
		}
	default:
		err = fmt.Errorf("the volume %s has an unknown type", v.Name)
	}
	return err
}

// claim returns the directory of a persistent volume that is not in use.
func (k *kubelet) claim(name string) string { return filepath.Join(k.dir, name) }

// write replaces a file of the sandbox atomically.
func (s *sandbox) write(path, text string) error {
	path = s.root + path
	return errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path+".new", []byte(text), 0o440), os.Rename(path+".new", path))
}

func (s *sandbox) setHosts(hosts map[string]string) error {
	text := "127.0.0.1 localhost\n"
	for _, name := range slices.Sorted(maps.Keys(hosts)) {
		text += hosts[name] + " " + name + "\n"
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if text == s.hosts {
		return nil
	}
	s.hosts = text
	return s.write("/etc/hosts", text)
}

// exec runs a kserver command in a pod, as the manual does with kubectl exec.
func (k *kubelet) exec(pod, command string) (string, error) {
	r := k.pod(pod)
	if r == nil || r.sandbox.Load() == nil {
		return "", fmt.Errorf("%s is not running", pod)
	}
	ctx, cancel := context.WithTimeout(k.t.Context(), timeout)
	defer cancel()
	out, err := r.sandbox.Load().command(ctx, strings.Fields(command)...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("kserver %s: %w\n%s", command, err, out)
	}
	return string(out), err
}
