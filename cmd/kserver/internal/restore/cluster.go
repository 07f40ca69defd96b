package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/bucket"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
	"kserver/internal/clock"
	"kserver/protocol"
	"kserver/protocol/operations"
)

const (
	// producerIDMargin is added to the next producer id of the backup. The old cluster may have handed
	// out more ids after it.
	producerIDMargin = 1 << 32
	// silence is the time after the last heartbeat in which a node of the old cluster may begin a write.
	silence = bucket.Lease + bucket.HeartbeatInterval
)

// RestoreCluster restores the backup into a new cluster, and makes that the owner of the bucket, except in a rehearsal.
// It leaves out the topics that are named in without. The report may be set in spite of an error.
func (r *Restorer) RestoreCluster(ctx context.Context, without []string) (*Report, error) {
	if r.Rehearse {
		r.Store = objstore.ReadOnly{Store: r.Store}
	}
	if r.Newest || r.NewestOffsets {
		m, err := r.loadMetadata(ctx)
		if err != nil {
			return nil, err
		}
		if err := r.checkUncut(ctx, m); err != nil {
			return nil, err
		}
	}
	p, err := r.plan(ctx, without) // refuse before anything changes
	if err != nil {
		return nil, err
	}
	if err := r.checkAge(ctx, p); err != nil {
		return nil, err
	}
	if err := r.checkEmpty(p); err != nil {
		return nil, err
	}
	configured, err := r.checkBrokers(ctx)
	if err != nil {
		return nil, err
	}
	if !r.Rehearse {
		if err := r.claimBucket(ctx, p.target); err != nil {
			return nil, err
		}
		if p, err = r.plan(ctx, without); err != nil { // only now is the bucket final
			return nil, err
		}
	}
	if r.DryRun {
		for _, t := range p.report.Topics {
			t.dropAdded()
		}
		return p.report, nil
	}
	if err := r.adoptStore(ctx, p.target); err != nil {
		return nil, err
	}
	if err := r.giveUpLater(ctx, p.point); err != nil {
		return nil, err
	}
	if err := r.noteNewer(ctx, p.metadata, p.point, p.report); err != nil {
		return nil, err
	}
	if err := r.apply(ctx, p, append(configured, p.target.ConfiguredUsers...)); err != nil {
		return p.report, err
	}
	if _, err := r.checkBrokers(ctx); err != nil { // they then know at once that they own the bucket
		return p.report, err
	}
	if err := r.awaitServed(ctx, p.report.Topics); err != nil || r.Rehearse {
		return p.report, err
	}
	restored, err := r.send(ctx, "the cluster", operations.Restore{})
	if err != nil {
		return p.report, err
	}
	return p.report, p.metadata.HandOver(ctx, r.Store, restored.Identity, restored.Offset)
}

// plan is a backup that has been read, and the cluster that can take it.
type plan struct {
	target   *target
	metadata *backup.Metadata
	offsets  *storedOffsets
	point    *backup.Point // nil unless the topics return to one
	report   *Report       // has the topics
}

// apply brings the stored metadata, the report's topics and the group offsets into the cluster.
func (r *Restorer) apply(ctx context.Context, p *plan, configured []string) error {
	stored, report := p.metadata.Image, p.report
	if _, err := r.send(ctx, "producer ids", operations.Restore{NextProducerID: stored.NextProducerID + producerIDMargin}); err != nil {
		return err
	}
	if schemas, ok := stored.Topic(protocol.SchemasTopic); ok || stored.ServesSchemaRegistry() {
		var id metadata.UUID
		if ok {
			id = schemas.ID
		}
		if err := r.reserveSchemaIDs(ctx, stored, id, report); err != nil {
			return err
		}
	}
	// The ACLs come before the topics, which must never be without them.
	if err := r.restoreSettings(ctx, stored, configured, report); err != nil {
		return err
	}
	for _, t := range report.Topics {
		if err := r.create(ctx, t.clusterRequest(), report); err != nil {
			return err
		}
		t.dropAdded()
	}
	return r.restoreOffsets(ctx, p.offsets, report)
}

// dropAdded removes the partitions that are not restored from the description.
func (t *Topic) dropAdded() {
	t.Partitions -= t.added
	t.Stored, t.added = t.Stored[:t.Partitions], 0
}

// clusterRequest is request for a new cluster, whose registry may have been used too early.
func (t *Topic) clusterRequest() *operations.RestoredTopic {
	want := t.request()
	want.ReplaceRegistry = t.Name == protocol.SchemasTopic
	return want
}

// plan reads the backup, and checks that the cluster can take it. It changes nothing.
func (r *Restorer) plan(ctx context.Context, without []string) (p *plan, err error) {
	for range pointAttempts {
		if p, err = r.planFor(ctx, without, r.Newest || r.NewestOffsets); !errors.Is(err, backup.ErrPointLost) {
			return p, err
		} else if r.laterPoints(ctx, p.offsets.points) == nil {
			break
		}
	}
	if !r.At.IsZero() {
		return nil, fmt.Errorf("%w, or choose another recovery point", err)
	}
	if !r.AcceptDamage {
		return nil, fmt.Errorf("%w, or restore the newest records with --accept-damage", err)
	}
	lost := err
	if p, err = r.planFor(ctx, without, true); err == nil {
		p.report.warnf("%v", errors.Unwrap(lost))
	}
	return p, err
}

// planFor is plan for the recovery point, or for the newest records.
func (r *Restorer) planFor(ctx context.Context, without []string, newest bool) (*plan, error) {
	target, err := r.inspect(ctx)
	if err != nil {
		return nil, err
	}
	m, err := r.loadMetadata(ctx)
	if err != nil {
		return nil, err
	}
	report := describe(m)
	if !r.At.IsZero() {
		points, err := r.loadAllPoints(ctx)
		kept := len(slices.Collect(points.Kept()))
		if err != nil && !manifest.Lost(err) {
			return nil, err
		} else if err := r.returnToAt(points); err != nil {
			return nil, err
		}
		r.warnOfOtherPoint(points.Safe, report)
		r.topicsAt(ctx, m, points.Safe, report)
		report.LaterPoints = kept - 1 - len(points.History)
	}
	stored := map[string]metadata.UUID{}
	for t := range m.Image.Topics() {
		stored[t.Name] = t.ID
	}
	for _, t := range report.Topics {
		stored[t.Name] = t.ID
	}
	for _, name := range without {
		if id, ok := stored[name]; !ok {
			return nil, fmt.Errorf("--without %s: the backup has no such topic", name)
		} else if target.topics[name] == id {
			return nil, fmt.Errorf("--without %s: an earlier attempt has created the topic: delete it first", name)
		}
	}
	report.Topics = slices.DeleteFunc(report.Topics, func(t *Topic) bool { return slices.Contains(without, t.Name) })
	report.Rehearsal = r.Rehearse
	p := &plan{target: target, metadata: m, report: report}
	if err := r.checkTarget(ctx, target, m, stored, report); err != nil {
		return nil, err
	}
	return p, r.load(ctx, p, newest)
}

// load reads the group offsets and the topics of a plan, and has the controller check each topic.
func (r *Restorer) load(ctx context.Context, p *plan, newest bool) (err error) {
	// In a bucket that is in use, offsets that are read later are newer than the records.
	if p.offsets, err = r.loadOffsets(ctx, p.metadata, !r.NewestOffsets); err != nil {
		return err
	}
	if newest {
		p.report.warnf("without the recovery point, %s", atRisk)
	} else {
		p.point = p.offsets.points.Safe
		p.report.returnTo(p.offsets.points, p.metadata)
	}
	if err := r.loadStored(ctx, p.report); err != nil {
		return fmt.Errorf("%w\nif the objects cannot be repaired, leave the topic out with --without", err)
	}
	if !r.At.IsZero() {
		p.report.fitRetention(p.metadata)
	}
	if err := p.offsets.check(p.metadata, p.report.Topics); err != nil && !r.AcceptDamage {
		return fmt.Errorf("%w\nput the objects back, or use --newest-offsets, or --accept-damage: groups may then start at the beginning", err)
	} else if err != nil {
		p.report.warnf("%v", err)
	}
	for _, t := range r.deleted(ctx, p.report) {
		_, known := p.metadata.Image.TopicByID(t.ID)
		known = known || slices.ContainsFunc(p.report.Topics, func(back *Topic) bool { return back.ID == t.ID })
		if t.Unconfirmed && !known {
			p.report.warnf("the bucket has a topic %s that its metadata lacks: afterwards, run kserver restore topic %s", t.Name, t.ID)
		} else if !known && p.point != nil && p.point.Topics[t.ID] != nil {
			p.report.warnf("topic %s was deleted after the recovery point: if you need it, run kserver restore topic %s", t.Name, t.ID)
		}
	}
	for _, t := range p.report.Topics {
		if err := r.validate(ctx, t.clusterRequest()); err != nil {
			return err
		}
	}
	return nil
}

// checkTarget fails unless the cluster can take the backup. stored has its topics, also those that the report leaves out.
func (r *Restorer) checkTarget(ctx context.Context, target *target, m *backup.Metadata, stored map[string]metadata.UUID,
	report *Report,
) error {
	if m.Cluster == target.Identity {
		return errors.New("the backup is of this cluster, or has been restored into it completely: there is nothing to restore")
	}
	delete(target.topics, protocol.SchemasTopic) // the controller decides whether the stored one may replace it
	err := checkNames(report.Topics, target.topics)
	if err == nil {
		err = checkNew(stored, target.topics)
	}
	if err == nil && r.Rehearse {
		err = r.checkScratch(ctx, target)
	}
	if err == nil {
		err = r.checkDefaults(ctx, m, report.Topics)
	}
	if err == nil && report.ACLs > 0 {
		err = r.checkAuthorizer(ctx)
	}
	return err
}

// checkEmpty leaves it to the user to restore topics without records, unless the recovery point shows that they had none.
func (r *Restorer) checkEmpty(p *plan) error {
	var empty []string
	point := cmp.Or(p.offsets.points.Safe, &backup.Point{})
	for _, t := range p.report.Topics {
		hasRecords := slices.ContainsFunc(t.Stored, func(s *backup.Stored) bool { return s != nil && s.End > 0 })
		marks, existed := point.Topics[t.ID]
		wasEmpty := marks != nil && t.Newer() == 0
		asked := !r.At.IsZero() && (marks != nil || !existed) // for a time before its first record
		if !hasRecords && !wasEmpty && !asked {
			empty = append(empty, t.Name)
		}
	}
	if len(empty) == 0 || r.AcceptEmpty {
		return nil
	}
	return fmt.Errorf("these topics have no backup, or only records after the recovery point, and would be empty: %s\n"+
		"restore them without records with --accept-empty, or leave them out with --without", strings.Join(empty, ", "))
}

// checkScratch refuses a rehearsal in a cluster that owns the bucket, or whose logs stem from an earlier state of it.
func (r *Restorer) checkScratch(ctx context.Context, target *target) error {
	switch owner, _, err := bucket.ReadOwner(ctx, r.Store); {
	case err != nil:
		return fmt.Errorf("cannot read the owner of the bucket: %w", err)
	case owner.Cluster == target.Identity:
		return errors.New("this cluster owns the bucket: rehearse in a new cluster")
	case target.Rehearsal:
		return errors.New("this cluster has had a rehearsal: start it again on empty disks")
	}
	return nil
}

// checkNew refuses a cluster that is in use: the stored ACLs, users and settings would apply to its topics too.
func checkNew(stored, existing map[string]metadata.UUID) error {
	for _, name := range slices.Sorted(maps.Keys(existing)) {
		if _, ok := stored[name]; !ok {
			return fmt.Errorf("the cluster is not new: it has the topic %s, which the backup does not have: "+
				"connect to the new cluster, or delete such topics first", name)
		}
	}
	return nil
}

// claimBucket makes a cluster the owner of the bucket, once the old owner has been silent for long enough.
// The nodes of the old cluster write no more if they ever return.
func (r *Restorer) claimBucket(ctx context.Context, target *target) error {
	identity := target.Identity
	old, version, err := bucket.ReadOwner(ctx, r.Store)
	switch {
	case errors.Is(err, bucket.ErrOtherOwner):
		return errors.New(`the object "owner" in the bucket is damaged: make sure that the old cluster has stopped, and delete the object`)
	case err != nil:
		return fmt.Errorf("cannot read the owner of the bucket: %w", err)
	case old.Cluster == identity && old.Generation == 1 && !r.DryRun:
		return r.raiseGeneration(ctx, old, version)
	case old.Cluster == identity:
		return nil
	}
	if err := r.awaitSilence(ctx, old, version); err != nil || r.DryRun {
		return err
	}
	owner := bucket.Owner{Cluster: identity, Generation: old.Generation + 1, Heartbeat: time.Now(), Position: target.position}
	_, err = bucket.WriteOwner(ctx, r.Store, owner, version)
	if errors.Is(err, objstore.ErrConflict) {
		return errAlive(old)
	}
	return err
}

func errAlive(o bucket.Owner) error {
	return fmt.Errorf("the cluster %s still writes to the bucket: stop all its nodes first", o.Cluster)
}

// awaitSilence fails unless the owner stays unchanged until the leases of its nodes have ended.
func (r *Restorer) awaitSilence(ctx context.Context, old bucket.Owner, version string) error {
	age := time.Since(old.Heartbeat)
	if age >= bucket.MaxClockSkew {
		return nil
	}
	watch := max(bucket.Silence, silence-max(age, 0))
	r.Progress(fmt.Sprintf("Watching the bucket for %v to make sure that the old cluster has stopped.", watch.Round(time.Second)))
	for end := time.Now().Add(watch); time.Now().Before(end); {
		if err := clock.Wait(ctx, time.Second); err != nil {
			return err
		}
		if _, now, err := bucket.ReadOwner(ctx, r.Store); err != nil {
			return err
		} else if now != version {
			return errAlive(old)
		}
	}
	return nil
}

// raiseGeneration repairs the claim of a cluster that found no owner. With the first generation, its leaders
// could never replace the manifests of the old cluster. The lost generation is unknown, but less than the time.
func (r *Restorer) raiseGeneration(ctx context.Context, owner bucket.Owner, version string) error {
	owner.Generation = time.Now().Unix()
	if _, err := bucket.WriteOwner(ctx, r.Store, owner, version); err != nil {
		return fmt.Errorf("cannot replace the owner of the bucket: %w", err)
	}
	return errors.New(`the bucket had lost its object "owner", which is now repaired: restart all brokers, and repeat the restore`)
}
