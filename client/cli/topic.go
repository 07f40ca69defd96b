package cli

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/protocol/operations"
)

func newTopicCommand(environ []string) *cobra.Command {
	cmd := parent(&cobra.Command{
		Use:     "topic",
		Aliases: []string{"topics"},
		Short:   "Create, list, describe, alter, protect and delete topics",
	})
	c := newConnection(cmd, environ)
	c.outputFlag(cmd)
	cmd.AddCommand(newTopicCreateCommand(c), newTopicListCommand(c), newTopicDescribeCommand(c), newTopicAlterCommand(c), newTopicDeleteCommand(c))
	cmd.AddCommand(newTopicDeleteRecordsCommand(c), newTopicProtectCommand(c), newTopicUnprotectCommand(c))
	return cmd
}

func newTopicListCommand(c *connection) *cobra.Command {
	var internal bool
	cmd := &cobra.Command{
		Use:     "list [PATTERN...]",
		Aliases: []string{"ls"},
		Short:   "List all topics, or the topics that match a pattern",
		Example: "  kserver topic list\n  kserver topic list 'orders-*' --output json",
	}
	cmd.Flags().BoolVarP(&internal, "internal", "i", false, "also list internal topics")
	check := func(patterns []string) error {
		for _, p := range patterns {
			if _, err := path.Match(p, ""); err != nil {
				return client.Usagef("%s: %w", p, err)
			}
		}
		return nil
	}
	cmd.RunE = c.admin(check, func(ctx context.Context, s *session, patterns []string) error {
		details, err := s.cluster.adm.ListTopicsWithInternal(ctx)
		if err != nil {
			return err
		}
		full := s.cluster.onFullDisks(ctx)
		list := []topicLine{}
		for _, t := range details.Sorted() {
			if t.IsInternal && !internal || len(patterns) > 0 && !slices.ContainsFunc(patterns, func(p string) bool {
				ok, _ := path.Match(p, t.Topic) // checked above
				return ok
			}) {
				continue
			}
			line := newTopicLine(t)
			line.OnFullDisk = full[t.Topic]
			list = append(list, line)
		}
		return s.out.show(list, func(w io.Writer) error {
			rows := make([][]string, len(list))
			for i, t := range list {
				rows[i] = []string{t.Name, fmt.Sprint(t.Partitions), fmt.Sprint(t.Replicas), t.health()}
			}
			return Table(w, "TOPIC PARTITIONS REPLICAS HEALTH", rows)
		})
	})
	return cmd
}

// topicLine is a row of topic list.
type topicLine struct {
	Name       string `json:"name"`
	ID         string `json:"id"`
	Internal   bool   `json:"internal"`
	Partitions int    `json:"partitions"`
	Replicas   int    `json:"replicas"`
	// UnderReplicated counts partitions whose ISR is smaller than their replica set.
	UnderReplicated int `json:"under_replicated"`
	// Leaderless counts partitions without a leader.
	Leaderless int `json:"leaderless"`
	// OnFullDisk counts partitions that reject writes because a disk is full.
	OnFullDisk int `json:"on_full_disk"`
}

func newTopicLine(t kadm.TopicDetail) topicLine {
	line := topicLine{Name: t.Topic, ID: topicID(t.ID), Internal: t.IsInternal, Partitions: len(t.Partitions)}
	for _, p := range t.Partitions {
		line.Replicas = max(line.Replicas, len(p.Replicas))
		if len(p.ISR) < len(p.Replicas) {
			line.UnderReplicated++
		}
		if p.Leader < 0 {
			line.Leaderless++
		}
	}
	return line
}

// health lists the problems of the topic's partitions, followed by the additional problems given. It
// returns "ok" if there are none.
func (t topicLine) health(more ...string) string {
	var problems []string
	if t.Leaderless > 0 {
		problems = append(problems, fmt.Sprintf("%d without leader", t.Leaderless))
	}
	if t.UnderReplicated > 0 {
		problems = append(problems, fmt.Sprintf("%d under-replicated", t.UnderReplicated))
	}
	if t.OnFullDisk > 0 {
		problems = append(problems, fmt.Sprintf("%d on a full disk", t.OnFullDisk))
	}
	return cmp.Or(strings.Join(append(problems, more...), ", "), "ok")
}

// topicID formats a topic ID as Kafka does. It returns "" if the topic has no ID.
func topicID(id kadm.TopicID) string {
	if id == (kadm.TopicID{}) {
		return ""
	}
	return base64.RawURLEncoding.EncodeToString(id[:])
}

// topics returns the metadata of the named topics. It fails if one does not exist.
func (cc *clusterClient) topics(ctx context.Context, names ...string) (kadm.TopicDetails, error) {
	details, err := cc.adm.ListTopicsWithInternal(ctx, names...)
	if err != nil {
		return nil, err
	}
	var t tally
	for _, name := range names {
		t.add(client.TopicError(name, details[name].Err, ""))
	}
	return details, t.err()
}

func newTopicDescribeCommand(c *connection) *cobra.Command {
	cmd := &cobra.Command{
		Use:               "describe TOPIC...",
		Short:             "Show partitions, replicas, offsets and settings of topics",
		Example:           "  kserver topic describe orders",
		Args:              names("topic"),
		ValidArgsFunction: c.topicNames(0),
	}
	cmd.RunE = c.admin(nil, func(ctx context.Context, s *session, names []string) error {
		details, err := s.cluster.topics(ctx, names...)
		if err != nil {
			return err
		}
		starts, err := client.ListOffsets(ctx, s.cluster.adm.ListStartOffsets, names...)
		if err != nil {
			return err
		}
		ends, err := client.ListOffsets(ctx, s.cluster.adm.ListEndOffsets, names...)
		if err != nil {
			return err
		}
		var described []topicDescription
		for _, name := range names {
			d := describeTopic(details[name], starts, ends)
			entries, err := s.cluster.describeConfig(ctx, resource{kmsg.ConfigResourceTypeTopic, name})
			if s.embedded != nil && errors.Is(err, kerr.TopicAuthorizationFailed) { // the console shows the rest
				described = append(described, d)
				continue
			} else if err != nil {
				return err
			}
			for _, e := range entries {
				if e.own(kmsg.ConfigResourceTypeTopic) {
					d.Configs[e.Name] = e.Value
				}
			}
			d.ProtectedBy = s.cluster.protectedBy(ctx, name)
			config := configValues(entries)
			d.Durability = topicDurability(config["flush.messages"], config["flush.ms"])
			if strings.EqualFold(config[tieringKey], "true") {
				d.addSizes(client.TieredSizes(ctx, s.cluster.cl, details[name]))
			}
			described = append(described, d)
		}
		if s.embedded == nil { // the console caches the links
			markMirrors(ctx, s.cluster, described)
		}
		return s.out.show(described, func(w io.Writer) error {
			for i, d := range described {
				if i > 0 {
					fmt.Fprintln(w)
				}
				if err := d.print(w); err != nil {
					return err
				}
			}
			return nil
		})
	})
	return cmd
}

// topicDescription is the output of topic describe.
type topicDescription struct {
	topicLine
	// Configs are the topic's own settings. A value that the broker hides is null.
	Configs          map[string]*string     `json:"configs"`
	PartitionDetails []partitionDescription `json:"partition_details"`
	// Durability describes in words what an acknowledgement guarantees.
	Durability string `json:"durability"`
	// Tiered is remote.storage.enable. Only the partitions of a tiered topic have sizes.
	Tiered bool `json:"tiered,omitempty"`
	// Link is the cluster link that mirrors the topic.
	Link string `json:"link,omitempty"`
	// ProtectedBy is the pattern of topic.policy.protected that covers the topic.
	ProtectedBy string `json:"protected_by,omitempty"`
}

// markMirrors sets the Link of mirrors, if the cluster has links and lets this user describe them.
func markMirrors(ctx context.Context, cc *clusterClient, topics []topicDescription) {
	ctx, cancel := cc.optional(ctx)
	defer cancel()
	links, _ := client.DescribeLinks(ctx, cc.cl)
	for i := range topics {
		topics[i].Link = client.LinkOf(links, topics[i].Name)
	}
}

// never is the value of flush.messages and flush.ms that disables flushing in Kafka.
const never = "9223372036854775807"

// topicDurability describes when each replica flushes, given flush.messages and flush.ms.
func topicDurability(messages, ms string) string {
	if messages == "1" {
		return "acknowledged records are on stable storage"
	}
	text := "acknowledged records are in the page cache, a crash of the machine may lose them"
	var when []string
	if messages != never && messages != "" {
		when = append(when, "every "+messages+" records")
	}
	if ms != never && ms != "" {
		when = append(when, "after "+ms+" ms")
	}
	if len(when) == 0 {
		return text
	}
	return text + "; synced " + strings.Join(when, " or ")
}

type partitionDescription struct {
	Partition   int32   `json:"partition"`
	Leader      int32   `json:"leader"`
	LeaderEpoch int32   `json:"leader_epoch"`
	Replicas    []int32 `json:"replicas"`
	ISR         []int32 `json:"isr"`
	Offline     []int32 `json:"offline"`
	// StartOffset is the first offset that can be read, EndOffset the one after the last; null when unknown.
	StartOffset *int64 `json:"start_offset"`
	EndOffset   *int64 `json:"end_offset"`
	client.TieredSize
}

func describeTopic(t kadm.TopicDetail, starts, ends kadm.ListedOffsets) topicDescription {
	d := topicDescription{topicLine: newTopicLine(t), Configs: make(map[string]*string)}
	offset := func(list kadm.ListedOffsets, partition int32) *int64 {
		if o, ok := list.Lookup(t.Topic, partition); ok && o.Err == nil {
			return &o.Offset
		}
		return nil
	}
	for _, p := range t.Partitions.Sorted() {
		d.PartitionDetails = append(d.PartitionDetails, partitionDescription{
			Partition: p.Partition, Leader: p.Leader, LeaderEpoch: p.LeaderEpoch,
			Replicas: orEmpty(p.Replicas), ISR: orEmpty(p.ISR), Offline: orEmpty(p.OfflineReplicas),
			StartOffset: offset(starts, p.Partition), EndOffset: offset(ends, p.Partition),
		})
	}
	return d
}

func (d *topicDescription) addSizes(sizes map[int32]client.TieredSize) {
	d.Tiered = true
	for i := range d.PartitionDetails {
		d.PartitionDetails[i].TieredSize = sizes[d.PartitionDetails[i].Partition]
	}
}

// knownSize formats a size in bytes, or returns "" if it is unknown.
func knownSize(n *int64) string {
	if n == nil {
		return ""
	}
	return byteSize(*n)
}

func (d topicDescription) print(w io.Writer) error {
	settings := make([]string, 0, len(d.Configs))
	for _, name := range slices.Sorted(maps.Keys(d.Configs)) {
		settings = append(settings, name+"="+shownValue(d.Configs[name]))
	}
	guards := ""
	if d.Link != "" {
		guards = "mirror      of link " + visible(d.Link) + "; until it is promoted, it forwards or refuses records\n"
	}
	if d.ProtectedBy != "" {
		guards += "protected   by " + visible(d.ProtectedBy) + " in " + operations.ProtectedKey + "\n"
	}
	_, err := fmt.Fprintf(w, "topic       %s\n%sid          %s\npartitions  %d\nreplicas    %d\ndurability  %s\nsettings    %s\n\n",
		d.Name, guards, cmp.Or(d.ID, "-"), d.Partitions, d.Replicas, d.Durability,
		cmp.Or(strings.Join(settings, ", "), "the defaults of the cluster"))
	if err != nil {
		return err
	}
	var rows [][]string
	for _, p := range d.PartitionDetails {
		records := ""
		if p.StartOffset != nil && p.EndOffset != nil {
			records = fmt.Sprint(*p.EndOffset - *p.StartOffset)
		}
		leader := fmt.Sprint(p.Leader)
		if p.Leader < 0 {
			leader = "none"
		}
		row := []string{
			fmt.Sprint(p.Partition), leader, fmt.Sprint(p.LeaderEpoch), ids(p.Replicas), ids(p.ISR), ids(p.Offline),
			number(p.StartOffset), number(p.EndOffset), records,
		}
		if d.Tiered {
			row = append(row, knownSize(p.Local), knownSize(p.Remote))
		}
		rows = append(rows, row)
	}
	headings := "PARTITION LEADER EPOCH REPLICAS ISR OFFLINE START END OFFSETS"
	if d.Tiered {
		headings += " LOCAL REMOTE"
	}
	return Table(w, headings, rows)
}
