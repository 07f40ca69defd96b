package images

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"kserver/cluster/configs"
	"kserver/engine"
	"kserver/internal/properties"
)

// dataDirs are the images' default data directories, each with the other paths where its volume may be
// mounted. release/image creates them, so that a new volume is writable.
var dataDirs = []struct {
	dir     string
	parents []string
}{
	{"/bitnami/kafka/data", []string{"/bitnami/kafka", "/bitnami"}},
	{"/var/lib/kafka/data", []string{"/var/lib/kafka"}},
	{"/tmp/kraft-combined-logs", nil},
	{"/tmp/kafka-logs", nil},
}

// chooseDataDir uses a volume mounted at another image's data path as the data directory, unless the
// operator configured a directory.
func (c *container) chooseDataDir() {
	if c.isSet("log.dirs") || c.defaults == nil && (!c.foreign || c.isSet("log.dir")) {
		return
	}
	volumes := c.mountedDataDirs()
	switch own := c.dataDir(); {
	case c.storedClusterID() != "":
		for _, dir := range volumes {
			c.notice("the volume for %s is not used, because %s already holds this node's data", dir, own)
		}
	case len(volumes) > 1:
		c.fail("volumes are mounted for %s; set %s to the volume that should hold the data",
			strings.Join(volumes, " and "), configs.EnvName("log.dirs"))
	case len(volumes) == 1:
		c.derive("log.dirs", volumes[0], "mounted volume")
	case c.foreign && c.isSet("log.dir"):
		c.dropDefault("log.dirs")
	}
}

// mountedDataDirs returns those of dataDirs that are on a volume.
func (c *container) mountedDataDirs() (dirs []string) {
	// The fifth field of a line is the mount point: see proc_pid_mountinfo(5). Without /proc there is no container.
	text, _ := os.ReadFile(c.path("/proc/self/mountinfo"))
	mounted := make(map[string]bool)
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) > 4 {
			mounted[fields[4]] = true
		}
	}
	for _, d := range dataDirs {
		if mounted[d.dir] || slices.ContainsFunc(d.parents, func(parent string) bool { return mounted[parent] }) {
			dirs = append(dirs, c.path(d.dir))
		}
	}
	return dirs
}

// dataDir returns the first data directory.
func (c *container) dataDir() string {
	dirs := c.value("log.dirs")
	if dirs == "" && slices.ContainsFunc(c.defaults, func(s configs.Setting) bool { return s.Key == "log.dirs" }) {
		return c.path(ownFile["log.dirs"])
	}
	def, _ := configs.BrokerDef("log.dir")
	first, _, _ := strings.Cut(cmp.Or(dirs, c.value("log.dir"), *def.Default), ",")
	return strings.TrimSpace(first)
}

// storedClusterID returns the data directory's cluster ID, or "" for a new directory. An unreadable
// file is reported later, at startup.
func (c *container) storedClusterID() string {
	text, _ := os.ReadFile(filepath.Join(c.dataDir(), engine.MetaPropertiesFile))
	entries, _ := properties.Parse("", string(text))
	for _, e := range entries {
		if e.Key == "cluster.id" {
			return e.Value
		}
	}
	return ""
}

func (c *container) takeClusterID() variable {
	return cmp.Or(c.take("CLUSTER_ID"), c.takeOrFile("KAFKA_CLUSTER_ID"),
		c.takeOrFile("KAFKA_KRAFT_CLUSTER_ID"), c.take("KAFKA_CFG_CLUSTER_ID"))
}

// deriveClusterID gives a new data directory the cluster ID that the images' scripts would format it
// with.
func (c *container) deriveClusterID(id variable) {
	if id.value == "" {
		return
	}
	def, _ := configs.BrokerDef("cluster.id")
	_, invalid := def.Parse(id.value)
	switch stored := c.storedClusterID(); {
	case stored != "" && stored != id.value:
		c.notice("%s=%s is not used: the data in %s belongs to cluster %s; set it to that id on all nodes",
			id.name, id.value, c.dataDir(), stored)
	case invalid == nil:
		c.derive("cluster.id", id.value, id.name)
	case c.foreign && stored == "": // if not foreign, the variable may belong to another program
		c.notice("%s=%s is not used: a cluster id has %s; the controllers choose one", id.name, id.value, def.Valid)
	}
}
