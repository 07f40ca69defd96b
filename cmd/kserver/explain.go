package main

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"syscall"

	"kserver/cluster"
	"kserver/cluster/configs"
	"kserver/cmd/kserver/internal/doctor"
	"kserver/engine"
	"kserver/web/console"
)

// explainStart adds the remedy to startup errors that the user can fix.
func explainStart(b *configs.Broker, err error) error {
	listeners, scheme := "--listeners", "PLAINTEXT"
	if errors.Is(err, cluster.ErrMetricsListener) {
		listeners, scheme = "--metrics.listeners", "http"
	}
	if errors.Is(err, console.ErrListener) {
		listeners, scheme = "--console.listeners", "http"
	}
	if errors.Is(err, errRegistryListener) {
		listeners, scheme = "--schema.registry.listeners", "http"
	}
	switch file, aboutFile := errors.AsType[*fs.PathError](err); {
	case aboutFile && errors.Is(file, fs.ErrPermission) && holdsData(b, file.Path):
		facts, remedy := doctor.Denied(absolute(file.Path))
		return fmt.Errorf("%w; %s: %s", err, facts, remedy)
	case errors.Is(err, engine.ErrLocked):
		return fmt.Errorf("%w; stop that process, or choose another directory with --log.dirs", err)
	case errors.Is(err, syscall.EADDRINUSE) && listeners == "--listeners" && (len(b.Network.Listeners) > 1 || len(b.Network.Controller) > 0):
		return fmt.Errorf("%w; another program listens there: stop it, or change the port in listeners (for a controller also in controller.quorum.voters)", err)
	case errors.Is(err, syscall.EADDRINUSE):
		return fmt.Errorf("%w; another program listens there: stop it, or choose another address with %s %s://127.0.0.1:%d", err, listeners, scheme, freshPort(b))
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return fmt.Errorf("%w; this machine has no such address: choose a local address with %s", err, listeners)
	case errors.Is(err, syscall.EACCES) && privileged(b):
		return fmt.Errorf("%w; ports below 1024 are privileged: choose a higher port with %s", err, listeners)
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		return fmt.Errorf("%w; raise the hard limit of open files (ulimit -Hn, or LimitNOFILE= in systemd)", err)
	case errors.Is(err, syscall.ENOSPC):
		return fmt.Errorf("%w; free disk space, or choose a directory on another disk with --log.dirs", err)
	}
	return err
}

// holdsData reports whether a path is in a log directory or in that of the journal.
func holdsData(b *configs.Broker, path string) bool {
	return slices.ContainsFunc(append([]string{b.Storage.JournalDir}, b.Storage.AllDirs()...), func(dir string) bool {
		return dir != "" && strings.HasPrefix(absolute(path)+"/", absolute(dir)+"/")
	})
}

// freshPort suggests a port: the one after the highest configured port.
func freshPort(b *configs.Broker) int {
	highest := 0
	for _, l := range slices.Concat(b.Network.Listeners, b.Metrics.Listeners, b.Console.Listeners, b.Registry.Listeners) {
		highest = max(highest, l.Port)
	}
	return min(highest+1, 65535)
}

// privileged reports whether a listener asks for a port below 1024.
func privileged(b *configs.Broker) bool {
	all := slices.Concat(b.Network.Listeners, b.Network.Controller, b.Metrics.Listeners, b.Console.Listeners, b.Registry.Listeners)
	return slices.ContainsFunc(all, func(l configs.Listener) bool {
		return l.Port > 0 && l.Port < 1024
	})
}
