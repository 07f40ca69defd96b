package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os/signal"
	"syscall"

	"kserver/cluster/configs"
	"kserver/internal/interrupt"
)

// node is a composed broker.
type node interface {
	// Start opens the listeners and serves.
	Start() error
	// Listening returns NAME://host:port of each open listener.
	Listening() []string
	// Advertised returns NAME://host:port of each address that clients are told to connect to.
	Advertised() []string
	// Metrics returns the URLs at which metrics are read.
	Metrics() []string
	// Backend returns how sockets are driven and why.
	Backend() (name, reason string)
	// Failed tells, once, why the broker cannot go on.
	Failed() <-chan error
	// Stop answers what is in flight until ctx ends, then closes everything and leaves clean directories.
	Stop(ctx context.Context) error
}

// compose makes the broker; tests put their own in its place.
var compose = composeCluster

// serve runs the broker until a signal asks it to stop. announce tells what was started.
func serve(b *configs.Broker, logger *slog.Logger, announce func([]fact) error) error {
	err := interrupt.Run(context.Background(), func(asked context.Context) error {
		return serveUntil(asked, b, logger, announce)
	})
	if second, ok := errors.AsType[interrupt.Signal](err); ok {
		logger.Warn("stopped at once by a second signal; the next start will recover the logs", "signal", second.String())
		return exitError(128 + int(second.Signal))
	}
	return err
}

// serveUntil runs the broker until asked ends, and then stops it within its bound.
func serveUntil(asked context.Context, b *configs.Broker, logger *slog.Logger, announce func([]fact) error) error {
	signal.Ignore(syscall.SIGPIPE)
	ensureProcs(b.Network.EventLoops)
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
	if len(fresh) > 0 && dirsAreDefault(b) {
		logger.Info("no data here, a new broker begins; log.dirs is not set, so kserver looks for its data where it is started", "dir", absolute(b.Storage.Dirs[0]))
	}
	web, err := openConsole(b)
	if err != nil {
		return explainStart(b, err)
	}
	defer web.Close()
	n, err := compose(asked, b, logger)
	if early, ok := errors.AsType[interrupt.Signal](err); ok {
		logger.Info("stopped before this broker has served", "signal", early.String())
		return nil
	}
	if err != nil {
		return explainStart(b, err)
	}
	if err := n.Start(); err != nil {
		return explainStart(b, errors.Join(err, n.Stop(expired())))
	}
	serveConsole(web, b, n, logger)
	n = withConsole{n, web}
	if err := announce(facts(b, n, web, fresh)); err != nil {
		return errors.Join(err, stop(n, b, logger))
	}
	notifyReady(logger, n.Listening())
	select {
	case <-asked.Done():
	case err := <-n.Failed():
		// Whoever waits for this broker finds another one sooner if it goes at once.
		notifyStopping(logger, 0)
		return errors.Join(err, n.Stop(expired()))
	}
	first, _ := errors.AsType[interrupt.Signal](context.Cause(asked))
	logger.Info("stopping", "signal", first.String(), "timeout", b.ShutdownTimeout)
	return stop(n, b, logger)
}

// stop stops the broker within its bound.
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

// expired is a context that leaves no time.
func expired() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}
