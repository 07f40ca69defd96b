package evidence

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
)

// News says what a heartbeat or the time has changed.
type News struct {
	// Drawbacks means that some replicas have become better or worse leaders.
	Drawbacks bool
	// Answers means that a plan need no longer wait for a broker.
	Answers bool
	// Refusals means that a broker may have exited: see Exited.
	Refusals bool
	// Damage means that the heartbeat has a valid list of damaged replicas, which may be empty.
	Damage bool
}

// Heartbeat renews a broker's session, and takes its report. parked says that requests are waiting for drains or log ends.
func (t *Tracker) Heartbeat(image *metadata.MetadataImage, b *metadata.Broker, req *kmsg.BrokerHeartbeatRequest,
	report *metadata.BrokerReport, parked bool) News {
	t.recordHeartbeat(b)
	t.recordUsage(b.ID, report.Usage)
	state := t.of(b.ID)
	logins := len(state.logins.Outages) != len(report.Logins.Outages)
	state.session.heard, state.published = t.cfg.Now(), req.CurrentMetadataOffset
	awaited := state.session.awaited
	state.session.awaited = false
	state.logins, state.session.store, state.session.unavailable = report.Logins, report.Store, report.Unavailable

	dirs := t.takeDirs(b.ID, Dirs{Offline: len(req.OfflineLogDirs), Full: report.Full, Stalled: report.Stalled})
	contacts := t.takeContacts(image, b, report.Contacts)
	timings := t.takeTimings(image, b, report)
	drains := t.takeDrains(image, b.ID, report.Drained, parked)
	ends := t.takeLogEnds(image, b, report.LogEnds, parked)
	return News{
		Drawbacks: !b.Fenced && (dirs || logins) || contacts || timings,
		Answers:   drains || ends || awaited,
		Refusals:  len(state.session.refusing) > 0,
		Damage:    t.takeDamage(image, b, report),
	}
}

// takeDirs reports whether other directories are full or stalled than before.
func (t *Tracker) takeDirs(broker int32, dirs Dirs) bool {
	before := t.of(broker).dirs
	t.of(broker).dirs = dirs
	if dirs.Stalled.Any() && !before.Stalled.Any() {
		t.cfg.Logger.Warn("broker has a stalled disk: its replicas there leave every ISR that has another member", "broker", broker)
	}
	if dirs.Full.Any() && !before.Full.Any() {
		t.cfg.Logger.Warn("broker has a full disk: other replicas lead its partitions there, where enough of them have space", "broker", broker)
	}
	return !before.Full.Equal(dirs.Full) || !before.Stalled.Equal(dirs.Stalled)
}

// takeDamage reports whether the list of damaged replicas counts. No list means no damage, but only once the broker
// has applied the metadata of its registration.
func (t *Tracker) takeDamage(image *metadata.MetadataImage, b *metadata.Broker, report *metadata.BrokerReport) bool {
	state := t.of(b.ID)
	if state.published < b.Epoch {
		return false
	}
	if report.DamageErr != nil {
		t.cfg.Logger.Warn("ignoring a broker's report of damaged replicas", "broker", b.ID, "err", report.DamageErr)
		return false
	}
	damage := make(map[metadata.PartitionID]Damage, len(report.Damage))
	for _, r := range slices.Backward(report.Damage) { // the first report about a replica counts
		id := metadata.PartitionID{TopicID: r.TopicID, Index: r.Index}
		if _, _, ok := image.Replica(metadata.ReplicaID{PartitionID: id, Broker: b.ID}); ok {
			damage[id] = Damage{r, cmp.Or(r.Withheld, state.session.damage[id].LastWithheld)}
		}
	}
	state.session.damage = damage
	return true
}

// recordUsage keeps the disk use that a heartbeat reports. It ignores a report that it cannot read,
// because nothing depends on one.
func (t *Tracker) recordUsage(broker int32, report []byte) {
	if report == nil {
		return
	}
	if usage, err := metadata.DecodeUsage(report); err == nil {
		t.usage[broker] = usage
		t.usageReports++
	}
}

// MarkUploads reports whether a broker has written to the object store since the last call.
func (t *Tracker) MarkUploads(broker int32) bool {
	s := &t.of(broker).session
	if s.store == nil || s.store.Writes == s.storeWrites {
		return false
	}
	s.storeWrites = s.store.Writes
	return true
}
