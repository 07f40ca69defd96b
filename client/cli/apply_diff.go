package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/client/command"
)

// differ finds the steps from the state of a cluster to that of a Manifest.
type differ struct {
	*session
	prune   []string
	fence   fence
	steps   []step
	kept    map[string]int // by value of --prune: how much the file does not list
	invalid tally          // why the file cannot be applied

	prunedACLs   []aclLine
	prunedQuotas []string // the entities that lose all their quotas

	tiersAll bool // the cluster is known to tier all topics
	waited   bool // a quota has delayed a step
}

// compare finds the steps. A new user gets its password after its quotas and denials. ACLs are removed last, because that may
// take away the caller's own permissions.
func (d *differ) compare(ctx context.Context, m *Manifest) (err error) {
	if m.Topics != nil {
		err = d.compareTopics(ctx, m.Topics)
	}
	if m.Quotas != nil && !d.fence.exists() && err == nil {
		err = d.compareQuotas(ctx, m.Quotas)
	}
	if m.ACLs != nil && err == nil {
		err = d.compareACLs(ctx, m.ACLs)
	}
	if m.Users != nil && err == nil {
		err = d.compareUsers(ctx, m.Users)
	}
	for _, some := range slices.Backward(inSteps(d.prunedACLs)) {
		d.removeACLs(some)
	}
	return err
}

// prunes reports whether to delete something of this kind that the file does not list, and otherwise counts it.
// The caller has checked that it is inside the fence.
func (d *differ) prunes(kind string) bool {
	asked := slices.Contains(d.prune, kind)
	if !asked {
		d.kept[kind]++
	}
	return asked
}

// add adds a step, unless it changes nothing.
func (d *differ) add(part command.PlanPart, where string, do func(ctx context.Context, validate bool) error) {
	if len(part.Changes) > 0 {
		d.steps = append(d.steps, step{PlanPart: part, where: where, do: do})
	}
}

func (d *differ) compareTopics(ctx context.Context, want []ManifestTopic) error {
	details, err := d.cluster.adm.ListTopicsWithInternal(kadm.WithAuthorizedOps(ctx))
	if err != nil {
		return err
	}
	if slices.Contains(d.prune, "topics") { // a hidden topic would neither be deleted, nor count as drift
		if err := d.findHiddenTopics(ctx); err != nil {
			return err
		}
	}
	var existing []string
	listed := make(map[string]ManifestTopic)
	for _, t := range want {
		if listed[t.Name] = t; details.Has(t.Name) {
			existing = append(existing, t.Name)
		} else {
			d.createTopic(t) // if it is only hidden, the validation fails
		}
	}
	have, err := d.cluster.readTopics(ctx, details, existing, &d.invalid)
	for _, t := range have {
		d.alterTopic(ctx, t, listed[t.Name])
	}
	for _, t := range details.Sorted() {
		_, isListed := listed[t.Topic]
		if !isListed && !isSystemTopic(t) && d.fence.checkName(t.Topic) == nil && d.prunes("topics") {
			d.deleteTopic(t)
		}
	}
	return err
}

// findHiddenTopics makes the file invalid if ACLs may hide topics that it owns. A team's user can rarely read the ACLs, so
// with prefixes it only has to see any name that begins so.
func (d *differ) findHiddenTopics(ctx context.Context) error {
	if !d.fence.exists() {
		_, err := d.cluster.visibleACLs(ctx, &d.invalid)
		return err
	}
	acls, err := d.cluster.describeACLs(ctx, new(aclFlags).describe())
	if errors.Is(err, kerr.ClusterAuthorizationFailed) {
		d.out.note("warning: the ACLs cannot be read; a topic that one of them hides is not pruned")
	} else if err != nil && !errors.Is(err, kerr.SecurityDisabled) {
		return err
	}
	for _, prefix := range d.fence {
		acls = append(acls, aclLine{Resource: "topic", Pattern: "prefixed", Name: prefix})
	}
	return d.cluster.findHiddenTopics(ctx, acls, d.fence, &d.invalid)
}

func (d *differ) createTopic(t ManifestTopic) {
	part := command.NewPart("topic", t.Name, "created")
	orDefault := func(n int) string {
		if n == 0 {
			return "the default"
		}
		return strconv.Itoa(n)
	}
	part.Add("partitions", orDefault(int(t.Partitions)))
	part.Add("replicas", orDefault(int(t.Replicas)))
	config, _ := t.ownSettings(nil)
	at, planned := len(d.steps), false
	d.add(part, t.Where, func(ctx context.Context, validate bool) error {
		described, err := d.cluster.createTopic(ctx, t, config, validate)
		if err != nil || planned {
			return err
		}
		// The first validation shows what the topic would inherit.
		all, dropped := t.Settings(described)
		d.warnOfDropped(t, dropped)
		t.planSettings(&d.steps[at].PlanPart, all, described)
		if planned = true; !maps.Equal(all, config) {
			config = all
			_, err = d.cluster.createTopic(ctx, t, config, validate)
		}
		return err
	})
}

// createTopic creates or validates a topic with config. It returns all values of the topic, if the caller may see them.
func (cc *clusterClient) createTopic(
	ctx context.Context, t ManifestTopic, config map[string]string, validate bool,
) (map[string]string, error) {
	create, values, described := cc.adm.CreateTopics, make(map[string]*string), make(map[string]string)
	if validate {
		create = cc.adm.ValidateCreateTopics
	}
	for key, value := range config {
		values[key] = &value
	}
	answers, err := create(ctx, cmp.Or(t.Partitions, -1), cmp.Or(t.Replicas, -1), values, t.Name)
	for key, c := range answers[t.Name].Configs {
		described[key] = c.MaybeValue()
	}
	return described, client.TopicError(t.Name, cmp.Or(client.Cause(err), answers[t.Name].Err), answers[t.Name].ErrMessage)
}

func (d *differ) warnOfDropped(t ManifestTopic, keys []string) {
	for _, key := range keys {
		reason := "Kafka 4 has removed it"
		if removedKeys[key] == nil {
			reason = "only Redpanda has it"
		}
		d.out.note("warning: %s: %s is left out, because %s", t.Where, key, reason)
	}
}

func (d *differ) alterTopic(ctx context.Context, have, want ManifestTopic) {
	name, part := want.Name, command.NewPart("topic", want.Name, "altered")
	if want.Replicas != 0 && want.Replicas != have.Replicas {
		d.invalid.add(fmt.Errorf("%s: topic %s has %s, and apply moves no records; run kserver topic alter %[2]s --replicas %[4]d",
			want.Where, name, count(int(have.Replicas), "replica"), want.Replicas))
	}
	resize := want.Partitions != 0 && want.Partitions != have.Partitions // the broker refuses fewer
	if resize {
		part.Change("partitions", fmt.Sprint(have.Partitions), fmt.Sprint(want.Partitions))
		part.Note(rekeyedNote)
	}
	for key, value := range have.obsolete {
		if _, listed := want.Config[key]; listed {
			have.Config[key] = value
		}
	}
	if _, listed := want.Config[tieringKey]; !listed && d.keepsTiering(ctx, have) {
		delete(have.Config, tieringKey)
	}
	config, dropped := want.ownSettings(have.described)
	d.warnOfDropped(want, dropped)
	for _, key := range slices.Sorted(maps.Keys(want.Inherited)) {
		switch _, own := config[key]; {
		case own:
		case satisfies(key, have.described[key], want.Inherited[key]):
			delete(have.Config, key) // --prune must not undo what the creation has carried
		default:
			d.out.note("warning: %s: topic %s has %s=%s, but inherited %s when it was exported; to set that, move it to config",
				want.Where, name, key, have.described[key], want.Inherited[key])
		}
	}
	r := resource{kmsg.ConfigResourceTypeTopic, name}
	change := d.compareValues(&part, "settings", have.Config, config)
	d.add(part, want.Where, func(ctx context.Context, validate bool) (err error) {
		if !change.empty() { // first, because new partitions may throttle the next request
			err = d.cluster.alterConfig(ctx, r, change, validate)
		}
		if err != nil || !resize {
			return err
		}
		update := d.cluster.adm.UpdatePartitions
		if validate {
			update = d.cluster.adm.ValidateUpdatePartitions
		}
		answers, err := update(ctx, int(want.Partitions), name)
		return client.TopicError(name, cmp.Or(client.Cause(err), answers[name].Err), answers[name].ErrMessage)
	})
	if !change.empty() {
		d.steps[len(d.steps)-1].losses = func() []command.Loss { return d.cluster.losses(r, change) }
	}
}

const tieringKey = "remote.storage.enable"

// keepsTiering reports whether --prune would unset tieringKey in vain, because of log.remote.storage.enable. Only such a
// cluster accepts that change without consent to delete the remote records. A user who may not ask cannot unset it either.
func (d *differ) keepsTiering(ctx context.Context, t ManifestTopic) bool {
	if t.Config[tieringKey] != "true" || !slices.Contains(d.prune, "settings") {
		return false
	}
	if d.tiersAll {
		return true
	}
	probe := configChange{unset: []string{tieringKey, "remote.log.delete.on.disable"}}
	err := d.cluster.alterConfig(ctx, resource{kmsg.ConfigResourceTypeTopic, t.Name}, probe, true)
	d.tiersAll = err == nil
	return d.tiersAll || errors.Is(err, kerr.TopicAuthorizationFailed)
}

func (d *differ) deleteTopic(t kadm.TopicDetail) {
	part := command.NewPart("topic", t.Topic, "deleted")
	part.Remove("partitions", fmt.Sprint(len(t.Partitions)))
	d.add(part, "", func(ctx context.Context, validate bool) error {
		if validate {
			return checkTopicDelete(ctx, d.session, t)
		}
		answers, err := d.cluster.adm.DeleteTopics(ctx, t.Topic)
		return client.TopicError(t.Topic, cmp.Or(client.Cause(err), answers[t.Topic].Err), answers[t.Topic].ErrMessage)
	})
	d.steps[len(d.steps)-1].losses = func() []command.Loss { return d.cluster.deletionLosses(t) }
}

// compareValues returns the change from have to want, and adds it to part. It unsets keys if prunes(kind) says so.
func (d *differ) compareValues(part *command.PlanPart, kind string, have, want map[string]string) configChange {
	change := configChange{values: want}
	for _, key := range slices.Sorted(maps.Keys(want)) {
		switch old, ok := have[key]; {
		case !ok:
			part.Add(key, want[key])
		case !satisfies(key, old, want[key]):
			part.Change(key, old, want[key])
		default:
			continue
		}
		change.set = append(change.set, key)
	}
	for _, key := range slices.Sorted(maps.Keys(have)) {
		if _, ok := want[key]; !ok && d.prunes(kind) {
			part.Remove(key, have[key])
			change.unset = append(change.unset, key)
		}
	}
	return change
}

// parsedValue returns the elements of a value as brokers parse them. Brokers report "1" as 1.0 and "True" as true,
// trim the elements of lists, and drop repeated elements.
func parsedValue(value string) (elements []any) {
	for text := range strings.SplitSeq(value, ",") {
		text = strings.TrimSpace(text)
		var element any = text
		if n, err := strconv.ParseInt(text, 10, 64); err == nil && n > 1<<53 { // beyond the precision of a float
			element = n
		} else if f, err := strconv.ParseFloat(text, 64); err == nil && !math.IsNaN(f) {
			element = f
		} else if lower := strings.ToLower(text); lower == "true" || lower == "false" {
			element = lower
		}
		if !slices.Contains(elements, element) {
			elements = append(elements, element)
		}
	}
	return elements
}

func (d *differ) compareQuotas(ctx context.Context, want []manifestQuota) error {
	have, err := d.cluster.readQuotas(ctx)
	unlisted := make(map[string]map[string]string)
	for _, q := range have {
		unlisted[q.Entity.String()] = q.Limits
	}
	listed := make(map[string]bool)
	for _, q := range want {
		listed[q.Entity.String()] = true
	}
	for _, q := range want {
		if named := q.Entity; named.User != nil && unlisted[named.String()] == nil { // not stored under this text, so it may be a principal
			if named.User = new(userName(*named.User)); !listed[named.String()] {
				q.Entity = named
			}
		}
		d.alterQuota(unlisted[q.Entity.String()], q)
		delete(unlisted, q.Entity.String())
	}
	for _, q := range have {
		d.alterQuota(unlisted[q.Entity.String()], manifestQuota{Entity: q.Entity})
	}
	return err
}

func (d *differ) alterQuota(have map[string]string, want manifestQuota) {
	part := command.NewPart("quota", want.Entity.String(), "changed")
	change := d.compareValues(&part, "quotas", have, want.Limits)
	if len(want.Limits) == 0 && len(change.unset) > 0 {
		d.prunedQuotas = append(d.prunedQuotas, want.Entity.String())
	}
	if len(change.set) > 0 {
		want.Entity.warnOfGroup(d.out)
	}
	var ops []kadm.AlterClientQuotaOp
	for _, key := range slices.Concat(change.set, change.unset) {
		value, _ := strconv.ParseFloat(want.Limits[key], 64) // ParseManifest has checked it
		ops = append(ops, kadm.AlterClientQuotaOp{Key: key, Value: value, Remove: slices.Contains(change.unset, key)})
	}
	d.add(part, want.where, func(ctx context.Context, validate bool) error {
		return d.cluster.alterQuotas(ctx, want.Entity, ops, validate)
	})
}
