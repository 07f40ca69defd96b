package main

import (
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"kserver/cluster/configs"
)

// fact is one line of the startup message.
type fact struct{ name, value string }

// facts returns the startup message. fresh lists the data directories that were empty before.
func facts(b *configs.Broker, n node, services *httpServices, fresh []string) []fact {
	backend, why := n.Backend()
	if why != "" {
		backend += " (" + why + ")"
	}
	shown := func(dir string) string {
		if slices.Contains(fresh, dir) {
			return absolute(dir) + " (new, empty)"
		}
		return absolute(dir)
	}
	dirs := make([]string, len(b.Storage.Dirs))
	for i, dir := range b.Storage.Dirs {
		dirs[i] = shown(dir)
	}
	list := []fact{{"listening", strings.Join(n.Listening(), ", ")}}
	if b.Roles.Broker {
		list = append(list, fact{"advertised", strings.Join(n.Advertised(), ", ")})
	} else {
		list = append(list, fact{"role", "dedicated controller: clients connect to the brokers"})
	}
	if urls := n.Metrics(); len(urls) > 0 {
		list = append(list, fact{"metrics", strings.Join(urls, ", ")})
	}
	if urls := services.console.URLs(); len(urls) > 0 {
		list = append(list, fact{"console", strings.Join(urls, ", ")})
	}
	if services.registry != nil {
		list = append(list, fact{"registry", strings.Join(services.registry.URLs(), ", ")})
	}
	if dir := b.Storage.MetadataDir; dir != "" {
		list = append(list, fact{"metadata", shown(dir)})
	}
	loops := english.Plural(b.Network.EventLoops, "event loop", "")
	list = append(list, fact{"data", strings.Join(dirs, ", ")}, fact{"I/O", backend + ", " + loops})
	if b.Roles.Broker {
		list = append(list, fact{"durability", durability(b)})
	}
	return list
}

// printFacts returns a function that prints one fact per line.
func printFacts(w io.Writer) func([]fact) error {
	return func(list []fact) error {
		text := versionLine() + "\n"
		for _, f := range list {
			text += fmt.Sprintf("%-11s %s\n", f.name, f.value)
		}
		_, err := io.WriteString(w, text)
		return err
	}
}

// logFacts returns a function that logs all facts in one line.
func logFacts(logger *slog.Logger) func([]fact) error {
	return func(list []fact) error {
		attrs := []any{"version", versionLine()}
		for _, f := range list {
			attrs = append(attrs, f.name, f.value)
		}
		logger.Info("started", attrs...)
		return nil
	}
}

// durability describes what an acknowledgement guarantees with this configuration.
func durability(b *configs.Broker) string {
	defaults, _ := configs.ResolveStored(b, "", nil)
	if defaults.Log.FlushMessages == 1 {
		return "acknowledged records are on stable storage"
	}
	setting := fmt.Sprint("log.flush.interval.messages=", defaults.Log.FlushMessages)
	if caching, _ := b.Value(configs.DefaultWriteCaching); caching == "true" {
		setting = configs.DefaultWriteCaching + "=true"
	}
	return "acknowledged records are in the page cache; a crash of the machine may lose them (" + setting + ")"
}

// absolute returns the absolute form of path, or path itself if that fails.
func absolute(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}
