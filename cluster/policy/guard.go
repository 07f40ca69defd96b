package policy

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/internal/idset"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// Guard judges the changes of one request, by the policy from before the request. It remembers those that it has admitted,
// because two changes can break a rule together. A nil Guard admits everything.
type Guard struct {
	rules
	admitted map[metadata.ConfigResource]map[string]string // the settings that differ from the image's
	original []inheritance                                 // with the image's settings
	brokers  []inheritance                                 // with the admitted settings
	replicas map[int32]int                                 // by broker; nil until it is needed
}

// NewGuard returns the Guard for a request that changes image, or nil without a policy.
func NewGuard(image *metadata.MetadataImage) *Guard {
	if !InUse(image) {
		return nil
	}
	brokers := inheritances(image, image.Configs, image.Configs)
	return &Guard{rules: rulesOf(image), admitted: map[metadata.ConfigResource]map[string]string{}, original: brokers, brokers: brokers}
}

// Admit judges the records that create or change one resource. It ignores the records of others.
func (g *Guard) Admit(r metadata.ConfigResource, records []metadata.Record) (err *protocol.Error) {
	if g == nil {
		return nil
	}
	after := maps.Collect(maps.All(g.settings(r)))
	var added []*metadata.PartitionRecord
	for _, record := range records {
		switch record := record.(type) {
		case *metadata.PartitionRecord:
			added = append(added, record)
		case *metadata.ConfigRecord:
			if record.Resource == r && record.Value != nil {
				after[record.Name] = *record.Value
			} else if record.Resource == r {
				delete(after, record.Name)
			}
		}
	}
	switch r.Type {
	case metadata.ResourceTopic:
		err = g.admitTopic(r, after, added)
	case metadata.ResourceBroker:
		err = g.admitDefaults(r, after)
	}
	if err == nil {
		g.admitted[r] = after
	}
	return err
}

func (g *Guard) settings(r metadata.ConfigResource) map[string]string {
	if admitted, ok := g.admitted[r]; ok {
		return admitted
	}
	return g.image.Configs(r)
}

func (g *Guard) admitTopic(r metadata.ConfigResource, after map[string]string, added []*metadata.PartitionRecord) (err *protocol.Error) {
	t, exists := g.image.Topic(r.Name)
	var replicas []int32
	if len(added) > 0 && !g.internal(r.Name) {
		err = g.checkPartitions(r.Name, int(added[0].Index)+len(added))
		if !exists { // further partitions must have the factor of the first
			err = cmp.Or(err, g.checkFactor(r.Name, len(added[0].Partition.Replicas)))
		}
		for _, p := range added {
			replicas = append(replicas, p.Partition.Replicas...)
		}
	}
	for _, b := range g.brokers {
		if exists {
			n := t.Partitions[0].Settled()
			err = cmp.Or(err, g.checkChangedValues(r.Name, values{b.after, g.settings(r), n}, values{b.after, after, n}, g.inEmergency(t)))
		} else if len(added) > 0 {
			err = cmp.Or(err, g.checkValues(r.Name, values{b.after, after, added[0].Partition.Settled()}))
		}
	}
	if err != nil {
		return err
	}
	return g.admitReplicas(replicas)
}

// admitDefaults judges the settings of a broker, or of all brokers, as a change of every topic.
func (g *Guard) admitDefaults(r metadata.ConfigResource, after map[string]string) *protocol.Error {
	brokers := inheritances(g.image, g.settings, func(other metadata.ConfigResource) map[string]string {
		if other == r {
			return after
		}
		return g.settings(other)
	})
	judged, emergency := brokers, g.anyEmergency()
	if r.Name != "" { // a broker also keeps what the others keep, unless its own settings override theirs; see package agreement
		judged = slices.Concat(brokers, inheritances(g.image, g.overriddenBy(g.settings(r)), g.overriddenBy(after)))
	}
	for _, b := range judged {
		if maps.Equal(b.before, b.after) {
			continue
		}
		for t := range g.image.Topics() {
			own, n := g.settings(metadata.TopicResource(t.Name)), t.Partitions[0].Settled()
			if err := g.checkChangedValues(t.Name, values{b.before, own, n}, values{b.after, own, n}, emergency); err != nil {
				return err
			}
		}
	}
	if err := g.admitBackupRetention(r, after); err != nil {
		return err
	}
	g.brokers = brokers
	return nil
}

// admitBackupRetention refuses broker settings that shorten the time in which a mistake in a protected topic can be undone.
func (g *Guard) admitBackupRetention(r metadata.ConfigResource, after map[string]string) *protocol.Error {
	lowered := func(b *metadata.Broker) bool {
		return b.HasStore() && backupRetention(b, after) < backupRetention(b, g.settings(r))
	}
	if !slices.ContainsFunc(g.image.Brokers(), lowered) {
		return nil
	}
	for t := range g.image.Topics() {
		own := g.settings(metadata.TopicResource(t.Name))
		hasBackup := func(i inheritance) bool { return values{inherited: i.after, own: own}.backup() == configs.Protected }
		err := CheckUnprotected(g.image, t.Name, "get less of "+configs.BackupRetention+", which keeps its deleted records")
		if err != nil && slices.ContainsFunc(g.brokers, hasBackup) {
			return err
		}
	}
	return nil
}

// backupRetention returns the remote.log.backup.retention.ms of a broker with these dynamic settings.
func backupRetention(b *metadata.Broker, dynamic map[string]string) int64 {
	values := configs.SharedValues(b.DeclaredDefaults(), dynamic)
	if ms, err := strconv.ParseInt(values[configs.BackupRetention], 10, 64); err == nil {
		return ms
	}
	ms := operations.DefaultBackupRetention.Milliseconds()
	if grace, err := strconv.ParseInt(values[configs.RemoteGracePeriod], 10, 64); err == nil {
		return min(ms, grace)
	}
	return ms
}

// overriddenBy is settings, as if every broker also had the dynamic settings of one.
func (g *Guard) overriddenBy(one map[string]string) func(metadata.ConfigResource) map[string]string {
	return func(r metadata.ConfigResource) map[string]string {
		settings := maps.Collect(maps.All(g.settings(r)))
		if r.Name != "" {
			maps.Copy(settings, one)
		}
		return settings
	}
}

// AdmitMove judges the new replicas of a partition. Replacing a replica that is out of sync, or on a broker that
// is being drained, is a repair, and may exceed the limit of a broker.
func (g *Guard) AdmitMove(topic string, p *metadata.Partition, target []int32) *protocol.Error {
	if g == nil || g.internal(topic) {
		return nil
	}
	if err := g.checkFactor(topic, len(target)); err != nil && len(target) < len(p.Target()) {
		return err
	}
	repairs := slices.ContainsFunc(idset.Without(p.Replicas, target...), func(id int32) bool {
		return !slices.Contains(p.ISR, id) || g.image.Draining(id)
	})
	if repairs && len(target) <= len(p.Target()) {
		return nil
	}
	return g.admitReplicas(idset.Without(target, p.Replicas...))
}

// admitReplicas judges one more replica on each of the brokers, which may repeat.
func (g *Guard) admitReplicas(brokers []int32) *protocol.Error {
	if len(brokers) == 0 || g.maxReplicas == math.MaxInt32 {
		return nil
	}
	if g.replicas == nil {
		g.replicas = g.countReplicas()
	}
	after := maps.Clone(g.replicas)
	for _, id := range brokers {
		after[id]++
	}
	for _, id := range brokers {
		if err := g.checkReplicas(id, after[id]); err != nil {
			return err
		}
	}
	g.replicas = after
	return nil
}

// inheritance is what topics inherit from a broker, before and after a change.
type inheritance struct{ before, after configs.Inherited }

// inheritances returns the distinct inheritances of the brokers. All count, because any of them may get a replica.
func inheritances(image *metadata.MetadataImage, before, after func(metadata.ConfigResource) map[string]string) (found []inheritance) {
	for _, b := range image.Brokers() {
		static, all, own := b.DeclaredDefaults(), metadata.BrokerResource(""), metadata.BrokerResource(strconv.Itoa(int(b.ID)))
		next := inheritance{configs.Inherit(static, before(all), before(own)), configs.Inherit(static, after(all), after(own))}
		same := func(i inheritance) bool { return maps.Equal(i.before, next.before) && maps.Equal(i.after, next.after) }
		if !slices.ContainsFunc(found, same) {
			found = append(found, next)
		}
	}
	return found
}
