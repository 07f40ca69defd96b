package controller

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"kserver/cluster/configs"
	"kserver/cluster/control/elect"
	"kserver/cluster/metadata"
	"kserver/protocol/operations"
)

// markInterval is the least time between two records that mark uploads.
const markInterval = 5 * time.Second

// beginTimeline returns the records with which this controller begins its timeline; see metadata.Position.
func (c *Controller) beginTimeline(image *metadata.MetadataImage) []metadata.Record {
	id, err := metadata.NewUUID(c.cfg.Random)
	if err != nil {
		c.log.Error("cannot begin a timeline of the metadata: failed to generate a random id", "err", err)
		return nil
	}
	return image.BeginTimeline(id)
}

// storeRecords returns the records that a cluster with an object store lacks. elected says that this controller has
// just become active.
func (c *Controller) storeRecords(image *metadata.MetadataImage, elected bool) (records []metadata.Record) {
	id := image.StoreID()
	if id == "" && (!image.HasOwnFeatures() || !slices.ContainsFunc(image.Brokers(), (*metadata.Broker).HasStore)) {
		return nil
	}
	if elected || image.Position().Timeline == "" {
		records = c.beginTimeline(image)
	}
	if id == metadata.UnknownStoreID { // what shows it is about to change
		records = append(records, metadata.StoreIDRecord(id))
	}
	return records
}

// followStore proposes what these changes mean for the use of the store. The first timeline precedes the first tiered topic.
func (c *Controller) followStore(changes []metadata.Record) {
	enables := slices.ContainsFunc(changes, func(r metadata.Record) bool {
		switch r.(type) {
		case *metadata.RegisterBrokerRecord, *metadata.FeatureLevelRecord:
			return true
		}
		return false
	})
	if enables && len(c.storeRecords(c.draft, false)) > 0 {
		c.start(&operation{done: c.logFailure("begin a timeline"), plan: func(plan *elect.Plan) []metadata.Record {
			return c.storeRecords(plan.Image, false)
		}})
	}
	c.tierTopics(changes)
}

// handleStore notes the id of the first store that a broker has used, and its uploads.
func (c *Controller) handleStore(b *metadata.Broker, report *metadata.StoreReport) {
	if report == nil {
		return
	}
	if _, err := metadata.ParseUUID(report.ID); err != nil || !c.draft.HasOwnFeatures() {
		return
	}
	if id := c.draft.StoreID(); id == "" || id == metadata.UnknownStoreID {
		c.write("note the id of the object store", metadata.StoreIDRecord(report.ID))
	}
	if report.Generation > max(1, c.draft.StoreGeneration()) { // in case the store loses its owner
		c.write("note the generation of the object store", metadata.StoreGenerationRecord(report.Generation))
	}
	c.noteRemoteOnly(report.RemoteOnly)
	// Uploads advance the metadata, so that a copy of the disks from before them is behind the position in the store.
	if now := c.cfg.Clock.Now(); now.Sub(c.storeMarked) >= markInterval && c.evidence.MarkUploads(b.ID) {
		c.storeMarked = now
		c.write("note an upload", c.draft.UploadRecord())
	}
}

// compactsByDefault reports whether a broker compacts the topics that have no cleanup.policy of their own.
func compactsByDefault(image *metadata.MetadataImage) bool {
	if policy, set := image.Configs(metadata.ConfigResource{Type: metadata.ResourceBroker})["log.cleanup.policy"]; set {
		return strings.Contains(policy, "compact")
	}
	return slices.ContainsFunc(image.Brokers(), (*metadata.Broker).CompactsByDefault)
}

// topicsToTier returns the records that switch uploads on or off after these changes, as the default backup and
// log.remote.storage.enable demand. With nil changes it looks at all topics.
func (c *Controller) topicsToTier(image *metadata.MetadataImage, changes []metadata.Record) (records []metadata.Record) {
	all := changes == nil
	var names []string
	for _, r := range changes {
		switch r := r.(type) {
		case *metadata.TopicRecord:
			names = append(names, r.Name)
		case *metadata.ConfigRecord:
			if all = all || r.Resource.Type == metadata.ResourceBroker; r.Resource.Type == metadata.ResourceTopic {
				names = append(names, r.Resource.Name)
			}
		case *metadata.RegisterBrokerRecord, *metadata.UnregisterBrokerRecord, *metadata.FeatureLevelRecord:
			all = true
		}
	}
	if unchanged := !all && len(names) == 0; unchanged || !canTier(image) {
		return nil
	}
	if slices.Sort(names); all {
		names = nil
		for t := range image.Topics() {
			names = append(names, t.Name)
		}
	}
	tiersAll := slices.ContainsFunc(image.Brokers(), (*metadata.Broker).TiersAllTopics)
	for _, name := range slices.Compact(names) {
		switch t, ok := image.Topic(name); {
		case !ok || t.Internal:
		case image.HasDefaultBackup(t): // the brokers' cleanup policy may have changed
			changed, _ := c.planDefaultBackup(image, t, image.OwnConfigs(metadata.TopicResource(name)))
			records = append(records, changed...) // after a refusal, the topic keeps all its records
		case tiersAll && needsSegments(image, t.Configs):
			after := map[string]string{tieringKey: "true"}
			if maps.Copy(after, t.Configs); c.cfg.ValidateTopic(after) == nil { // else it stays on the list of health
				records = append(records, tieringRecord(t))
			}
		}
	}
	return records
}

// keepTiering adds remote.storage.enable to the new settings of a topic that leave it out, while that means true.
func keepTiering(image *metadata.MetadataImage, before, after map[string]string) {
	if _, decided := after[tieringKey]; !decided && configs.Tiered(before) && slices.ContainsFunc(image.Brokers(), (*metadata.Broker).TiersAllTopics) {
		after[tieringKey] = before[tieringKey]
	}
}

// tierTopics proposes the records of topicsToTier, if there are any.
func (c *Controller) tierTopics(changes []metadata.Record) {
	c.write("switch the uploads of topics on or off", c.topicsToTier(c.draft, changes)...)
}

// storeReports returns the last report of each broker that has an object store. The reports are immutable.
func (c *Controller) storeReports(image *metadata.MetadataImage) map[int32]*metadata.StoreReport {
	reports := map[int32]*metadata.StoreReport{}
	for _, b := range image.Brokers() {
		switch {
		case !b.HasStore():
		case b.ID == c.localBroker() && c.cfg.LocalStore != nil: // a single node sends no heartbeats
			reports[b.ID] = c.cfg.LocalStore()
		default:
			reports[b.ID] = c.evidence.Broker(b.ID).Store()
		}
	}
	return reports
}

// describeBackup returns what a restore would lack, or nil if the cluster has no object store.
func describeBackup(image *metadata.MetadataImage, reports map[int32]*metadata.StoreReport) *operations.Backup {
	if len(reports) == 0 {
		return nil
	}
	b, compacts := &operations.Backup{MetadataLagMs: operations.LagUnknown}, compactsByDefault(image)
	for t := range image.Topics() {
		if protection := configs.ProtectionOf(t.Configs, compacts); !t.Internal && protection != configs.Protected {
			b.Unprotected.Add(operations.UnprotectedTopic{Topic: t.Name, Chosen: protection == configs.Declined})
		}
	}
	for _, broker := range image.Brokers() {
		r := reports[broker.ID]
		if r == nil {
			b.Unreported = append(b.Unreported, broker.ID)
			continue
		}
		if r.Problem != "" {
			b.Problems = append(b.Problems, operations.StoreProblem{Broker: broker.ID, Text: r.Problem, Misplaced: r.Misplaced})
		}
		if p := r.Point; p != nil && (b.RecoveryPoint == nil || knowsMore(p, b.RecoveryPoint)) {
			b.RecoveryPoint = p
		}
		b.Refused += r.Refused
		b.RecordsLagMs = max(b.RecordsLagMs, r.Lag.Records.Milliseconds())
		b.SnapshotsLagMs = max(b.SnapshotsLagMs, r.Lag.Snapshots.Milliseconds())
		b.OffsetsLagMs = max(b.OffsetsLagMs, r.Lag.Offsets.Milliseconds())
		if lag := r.Lag.Metadata.Milliseconds(); b.MetadataLagMs == operations.LagUnknown || lag < b.MetadataLagMs { // any broker can write it
			b.MetadataLagMs = lag
		}
	}
	return b
}

// knowsMore reports whether a is a later report of the recovery point than b.
func knowsMore(a, b *operations.RecoveryPoint) bool {
	return cmp.Or(a.Taken.Compare(b.Taken), cmp.Compare(a.AgeMs, b.AgeMs)) > 0
}
