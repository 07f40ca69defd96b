package adopt

import (
	"fmt"
	"path/filepath"
	"slices"

	"kserver/cluster/control/quorum"
	"kserver/cluster/control/snapshots"
	"kserver/cluster/metadata"
	"kserver/engine/vfs"
)

// A metadata log that kserver created is a valid KRaft log, but Kafka's controller stops at the record
// that finalizes kserver.version. Kafka starts from the newest snapshot, so giving such a log to Kafka
// takes a snapshot without that feature at the end of the log.

// planExport plans the handover of a directory that kserver created.
func (p *Plan) planExport() error {
	log, err := p.read(metadataDir, readOwnLog)
	if err != nil || log == nil {
		return err
	}
	image := log.draft.Image()
	p.MetadataVersion = image.MetadataVersion()
	p.checkTopicsForKafka(image)
	p.checkSecretsForKafka(image)
	otherVoters, err := exists(p.o.FS, filepath.Join(p.metaDir, metadataDir, quorum.StateFile))
	if err != nil {
		return err
	}
	if otherVoters || slices.ContainsFunc(image.Brokers(), func(b *metadata.Broker) bool { return b.ID != p.NodeID }) {
		p.addFinding(Note, p.metaDir, "belongs to a cluster of several nodes and needs no changes: Kafka can start on it only as a broker")
		return nil
	}
	p.addFinding(Note, p.metaDir, "was created by kserver: Kafka must support %s %d, and have node.id=%d and only this node in "+
		"controller.quorum.voters", metadata.MetadataVersionFeature, p.MetadataVersion, p.NodeID)
	if log.kserverFeature && !p.Refused() {
		p.exported = log
		p.step("write a snapshot of the metadata without %s, which Kafka does not support", metadata.KServerFeature)
		p.step("write Kafka's %s; after that, kserver starts on the directory only after kserver adopt", quorumStateFile)
	}
	return nil
}

// export writes the snapshot, and then marks the directory as Kafka's.
func (p *Plan) export() error {
	log, dir := p.exported, filepath.Join(p.metaDir, metadataDir)
	if log == nil {
		return nil
	}
	d := metadata.NewDelta(log.draft.Image())
	removals := []metadata.Record{&metadata.FeatureLevelRecord{Name: metadata.KServerFeature}}
	for _, name := range d.Next.ConfigResources(metadata.ResourceNotes) {
		notes := metadata.ConfigResource{Type: metadata.ResourceNotes, Name: name}
		for key := range d.Next.Configs(notes) {
			removals = append(removals, &metadata.ConfigRecord{Resource: notes, Name: key})
		}
	}
	if err := d.ApplyAll(removals); err != nil {
		return err
	}
	id := metadata.SnapshotID{EndOffset: log.end, Epoch: log.epoch}
	if _, err := (snapshots.Dir{FS: p.o.FS, Path: dir}).Save(id, metadata.Snapshot{Image: d.Image()}, p.o.Now()); err != nil {
		return err
	}
	state := fmt.Sprintf(`{"data_version":0,"clusterId":"","leaderId":-1,"leaderEpoch":%d,"votedId":-1,"appliedOffset":0,`+
		`"currentVoters":[{"voterId":%d}]}`, log.epoch, p.NodeID)
	return vfs.ReplaceFileDurably(p.o.FS, dir, filepath.Join(dir, quorumStateFile), []byte(state))
}
