package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os/signal"
	"sync"
	"syscall"

	"kserver/cluster"
	"kserver/cluster/configs"
	"kserver/cmd/kserver/internal/doctor"
	"kserver/cmd/kserver/internal/profiles"
	"kserver/internal/interrupt"
	"kserver/internal/machine"
)

// node is the broker as this package uses it.
type node interface {
	// Start opens the listeners and serves.
	Start() error
	// Listening returns NAME://host:port of each open listener.
	Listening() []string
	// Advertised returns NAME://host:port of each address that clients are told to connect to.
	Advertised() []string
	// Metrics returns the URLs at which metrics are read.
	Metrics() []string
	// Backend returns the network I/O backend, and why it was chosen.
	Backend() (name, reason string)
	// Failed delivers the fatal error that ends the broker, once.
	Failed() <-chan error
	// Stop completes the requests in flight until ctx is done, then shuts down cleanly.
	Stop(ctx context.Context) error
}

// compose creates the broker. Tests replace it.
var compose = composeCluster

// serve runs the broker until a signal stops it. announce prints the startup message.
func serve(b *configs.Broker, topics startTopics, logger *slog.Logger, announce func([]fact) error) error {
	err := interrupt.Run(context.Background(), func(asked context.Context) error {
		for {
			err := serveUntil(asked, b, topics, logger, announce)
			if !errors.Is(err, cluster.ErrRestart) {
				return err
			}
			logger.Warn("restarting", "reason", err)
		}
	})
	if second, ok := errors.AsType[interrupt.Signal](err); ok {
		logger.Warn("stopped immediately by a second signal; the next start will recover the logs", "signal", second.String())
		return exitError(128 + int(second.Signal))
	}
	return err
}

// serveUntil runs the broker until the context is cancelled, and then stops the broker.
func serveUntil(asked context.Context, b *configs.Broker, topics startTopics, logger *slog.Logger, announce func([]fact) error) error {
	signal.Ignore(syscall.SIGPIPE)
	ensureProcs(b.Network.EventLoops + len(b.Storage.AllDirs()))
	if f := doctor.Kernel(machine.Kernel()); f.Level != doctor.OK {
		logger.Warn(f.Advice, "kernel", f.Result)
	}
	raiseOpenFiles(logger)
	limitMemory(b)
	for _, notice := range b.Notices {
		logger.Warn(notice)
	}
	fresh := emptyDirs(b.Storage.AllDirs())
	if err := prepareDirs(b.Storage.AllDirs(), logger); err != nil {
		if b.Storage.MetadataDir != "" {
			return fmt.Errorf("metadata.log.dir: %w", err)
		}
		return fmt.Errorf("%w with --log.dirs", err)
	}
	if err := checkJournalDir(b.Storage.JournalDir, b.Storage.Dirs); err != nil {
		return err
	}
	if len(fresh) > 0 && dirsAreDefault(b) {
		logger.Info("starting a new broker in an empty directory; log.dirs is not set, so the data directory depends on the working directory", "dir", absolute(b.Storage.Dirs[0]))
	}
	if path := b.Metrics.ProfilesSocket; path != "" {
		if socket, err := profiles.Serve(path); err != nil { // a node must start on a full disk
			logger.Warn("cannot serve profiles: profiles.socket needs a free path of under 108 bytes in a writable directory", "err", err)
		} else {
			defer socket.Close()
		}
	}
	services, err := openHTTP(b)
	if err != nil {
		return explainStart(b, err)
	}
	defer services.close()
	n, err := compose(asked, b, logger)
	if early, ok := errors.AsType[interrupt.Signal](err); ok {
		logger.Info("stopped before the broker was ready", "signal", early.String())
		return nil
	}
	if err != nil {
		return explainStart(b, err)
	}
	if broker, ok := n.(*cluster.Broker); ok && b.Roles.Broker { // before Start, so that a ready broker has them
		later, err := topics.create(asked, broker, logger)
		if err != nil {
			return errors.Join(err, stop(n, b, logger))
		}
		serving, cancel := context.WithCancel(asked)
		var retrying sync.WaitGroup
		defer retrying.Wait()
		defer cancel()
		retrying.Go(func() { retryTopics(serving, later, broker, logger) })
	}
	if err := n.Start(); err != nil {
		return explainStart(b, errors.Join(err, n.Stop(expired())))
	}
	services.serve(b, n, logger)
	n = withHTTP{n, services}
	if err := announce(facts(b, n, services, fresh)); err != nil {
		return errors.Join(err, stop(n, b, logger))
	}
	notifyReady(logger, n.Listening())
	select {
	case <-asked.Done():
	case err := <-n.Failed():
		// Stop without waiting, so that clients fail over to another broker sooner.
		if !errors.Is(err, cluster.ErrRestart) { // systemd would wait for the process to exit
			notifyStopping(logger, 0)
		}
		return errors.Join(err, n.Stop(expired()))
	}
	first, _ := errors.AsType[interrupt.Signal](context.Cause(asked))
	logger.Info("stopping", "signal", first.String(), "timeout", b.ShutdownTimeout)
	return stop(n, b, logger)
}

// stop stops the broker within the shutdown timeout.
func stop(n node, b *configs.Broker, logger *slog.Logger) error {
	notifyStopping(logger, b.ShutdownTimeout)
	ctx, cancel := context.WithTimeout(context.Background(), b.ShutdownTimeout)
	defer cancel()
	if err := n.Stop(ctx); err != nil {
		return fmt.Errorf("stopped, but not cleanly: %w", err)
	}
	logger.Info("stopped")
	return nil
}

// expired returns a context that is already done.
func expired() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}
