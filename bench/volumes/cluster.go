package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/bench/internal/launch"
	"kserver/bench/internal/program"
	"kserver/security/clientconfig"
)

const (
	startTimeout = 5 * time.Minute // three JVMs on a busy machine
	journalSize  = 1 << 30
)

// system is a broker to measure.
type system struct {
	name, binary string
	kafka        bool // binary is bench/peers/kafka.sh
}

// command returns the template of a node's command line. Both brokers get the same settings.
func (s system) command(r *row, dir string) string {
	settings := "log.retention.check.interval.ms=5000 log.segment.delete.delay.ms=100"
	if r.journal {
		settings += " log.journal.dir=" + filepath.Join(dir, "journal")
	}
	if r.tls {
		settings += strings.ReplaceAll(launch.TLSSettings(" "), "{dir}", dir)
		if s.kafka {
			settings += launch.KafkaTLS
		}
	}
	return launch.NodeCommand(s.kafka, r.nodes, strings.Fields(settings)...)
}

// cluster is a running system on new volumes.
type cluster struct {
	*options
	dir      string    // for everything but the data
	dataDirs []string  // one for each node
	volumes  []*volume // those of dataDirs, and then the journal's; none on the local disk
	connect  []string  // the flags with which kbench reaches it
	admin    *kadm.Client
}

// start mounts the volumes of a row and starts a system on them.
func (o *options) start(ctx context.Context, r *row, s system, dir string, undo *cleanup) (*cluster, error) {
	c := &cluster{options: o, dir: dir}
	log := filepath.Join(dir, "brokers.log")
	specs, err := (&launch.Spec{Command: s.command(r, dir), Binary: s.binary, Dir: dir, Log: log}).Nodes(r.nodes)
	if err != nil {
		return nil, err
	}
	if err := c.makeDirs(r, specs, undo); err != nil {
		return nil, err
	}
	client, err := c.dial(specs[0].Addr(), r.tls)
	if err != nil {
		return nil, err
	}
	undo.add(func() error { client.Close(); return nil })
	c.admin = kadm.NewClient(client)
	var last *launch.Process
	for _, spec := range specs {
		if last, err = spec.Start(); err != nil {
			return nil, err
		}
		undo.add(last.Kill) // the data is discarded
	}
	if err := last.Until(ctx, startTimeout, func() error { return c.hasBrokers(ctx, r.nodes) }); err != nil {
		return nil, fmt.Errorf("%w\n%s", err, launch.Tail(log, 2<<10))
	}
	return c, nil
}

func (c *cluster) makeDirs(r *row, nodes []launch.Spec, undo *cleanup) error {
	var specs []volumeSpec
	for _, node := range nodes {
		c.dataDirs = append(c.dataDirs, node.Dir)
		specs = append(specs, volumeSpec{node.Dir, r.fileSystem, c.size()})
	}
	if r.fileSystem == localDisk {
		return os.Mkdir(c.dataDirs[0], 0o755)
	}
	if r.journal {
		specs = append(specs, volumeSpec{filepath.Join(c.dir, "journal"), r.fileSystem, journalSize})
	}
	for _, spec := range specs {
		v, err := mountVolume(spec, c.profile)
		if err != nil {
			return err
		}
		undo.add(v.unmount)
		c.volumes = append(c.volumes, v)
	}
	return nil
}

// dial returns a client, and sets connect. With tls, it first writes the brokers' certificate.
func (c *cluster) dial(addr string, tls bool) (*kgo.Client, error) {
	c.connect = []string{"-b", addr}
	options := []kgo.Opt{kgo.SeedBrokers(addr), kgo.MetadataMinAge(100 * time.Millisecond), kgo.RequestTimeoutOverhead(time.Minute)}
	if tls {
		if err := launch.WriteCertificate(c.dir); err != nil {
			return nil, err
		}
		file := filepath.Join(c.dir, launch.ClientFile)
		config, err := clientconfig.Load(file, nil)
		if err != nil {
			return nil, err
		}
		c.connect, options = append(c.connect, "--command-config", file), append(options, kgo.Dialer(config.Dial(new(net.Dialer))))
	}
	return kgo.NewClient(options...)
}

func (c *cluster) hasBrokers(ctx context.Context, n int) error {
	if err := program.Sleep(ctx, 200*time.Millisecond); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	brokers, err := c.admin.ListBrokers(ctx)
	if err == nil && len(brokers) < n {
		err = fmt.Errorf("%d of %d brokers have joined the cluster", len(brokers), n)
	}
	return err
}

// createTopic creates a topic with a replica on every node, and waits until all partitions are served.
func (c *cluster) createTopic(ctx context.Context, name string, partitions int32, configs map[string]*string) error {
	if _, err := c.admin.CreateTopic(ctx, partitions, int16(len(c.dataDirs)), configs, name); err != nil {
		return fmt.Errorf("create topic %s: %w", name, err)
	}
	_, err := c.records(ctx, name)
	return err
}

// records returns how many records have ever been appended to a topic.
func (c *cluster) records(ctx context.Context, topic string) (n int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		ends, err := c.admin.ListEndOffsets(ctx, topic)
		if err = errors.Join(err, ends.Error()); err == nil {
			ends.Each(func(o kadm.ListedOffset) { n += o.Offset })
			return n, nil
		}
		if program.Sleep(ctx, 200*time.Millisecond) != nil {
			return 0, fmt.Errorf("end offsets of %s: %w", topic, err)
		}
	}
}
