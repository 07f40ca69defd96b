package tier

import (
	"slices"
	"sync/atomic"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/manifest"
	"kserver/engine"
	"kserver/protocol"
)

const (
	// noteInterval is the time after which an upload tells a waiting restore again that it is running.
	noteInterval = backup.DeletionTimeout / 5
	// fullDiskPatience is how long the files of a deleted topic may stay pinned on a nearly full disk. By default,
	// file.delete.delay.ms keeps them for as long anyway.
	fullDiskPatience = time.Minute
	// uploadPoll is the time between two looks at whether the upload has ended.
	uploadPoll = 200 * time.Millisecond
)

// deletion saves what one partition has of a deleted topic, and says in a backup.DeletionNote how far it is. Its job only
// writes the note, and so does not wait behind large uploads.
type deletion struct {
	*job
	uploader *task       // of the partition's last records; nil if there are none
	uploaded atomic.Bool // set before the uploader stops, unless it gives up

	// Only steps use these.
	note         backup.DeletionNote
	began, noted time.Time
}

// UploadRest begins to upload the records of a deleted topic that the store lacks, for the partitions that this broker
// leads. It must precede Remove and replica.Manager.Remove. It makes those partitions refuse appends, and pins their
// files, for which it blocks on the disk, unless that hangs.
func (m *Manager) UploadRest(topic *metadata.Topic) {
	note := m.noteOf(topic)
	for i := range topic.Partitions {
		old := m.uploader(manifest.Partition{TopicID: topic.ID, Index: int32(i)})
		if old == nil {
			continue
		}
		old.stop()
		old.replica.StopServing()
		t := m.newTask(old.p, old.replica, *old.settings.Load())
		t.deleted, note.Partition = true, int32(i)
		d := &deletion{job: m.newJob(m.readers), note: note}
		t.log.RunOrDefer(func() {
			if err := d.pin(t, old.stored.Load()); err != nil {
				t.logger().Error("cannot read the last records of a deleted topic: a restore will lack them", "err", err)
				d.note.Abandoned = true
			}
			if d.uploader == nil {
				t.stop()
			}
			m.startDeletion(d)
		})
	}
}

// SaveOffsets saves the offsets that the groups in a partition of __consumer_offsets have in a deleted topic. It does not block.
func (m *Manager) SaveOffsets(topic *metadata.Topic, partition int32, offsets []backup.GroupOffset) {
	d := &deletion{job: m.newJob(m.readers), note: m.noteOf(topic)}
	d.note.Partition, d.note.OfOffsets, d.note.Offsets = partition, true, offsets
	m.startDeletion(d)
}

func (m *Manager) noteOf(topic *metadata.Topic) backup.DeletionNote {
	note := backup.DeletionNote{Topic: backup.TopicOf(topic)}
	if offsets, ok := m.cfg.Image().Topic(protocol.ConsumerOffsetsTopic); ok {
		note.OffsetsPartitions = int32(len(offsets.Partitions))
	}
	return note
}

// pin makes t the uploader of the log, unless the store has all of it. The store is known to have the offsets below stored.
func (d *deletion) pin(t *task, stored int64) (err error) {
	if err := t.replica.Activate(); err != nil {
		return err
	}
	var step func() (time.Duration, error)
	switch {
	case t.replica.Restoring(), stored >= t.log.LogEndOffset(), t.enabled && t.settings.Load().CopyDisabled:
		return nil
	case t.enabled:
		l := &leader{task: t}
		l.tail, err = engine.UploadsOf(t.log).OpenTail(stored)
		step, t.release = l.uploadTail, func() {
			t.cancelReservation()
			l.releaseTail(t.log.LogEndOffset())
		}
	default:
		s := newSnapshotter(t)
		s.writing = &share{pinned: engine.UploadsOf(t.log).Pin()}
		step, err = s.advance, s.writing.pinned.OpenAll()
	}
	if err == nil {
		d.uploader, d.note.Uploading, t.run = t, true, d.persist(step)
	}
	return err
}

// persist returns the uploader's steps. They give up when they have failed for backup.DeletionTimeout without progress.
func (d *deletion) persist(step func() (time.Duration, error)) func() (time.Duration, error) {
	var failing time.Duration
	return func() (time.Duration, error) {
		t := d.uploader
		began, sent := t.now(), t.sent
		delay, err := step()
		switch {
		case t.sent > sent:
			failing = 0
		case err != nil:
			failing += t.now().Sub(began) + t.backoff.Peek()
		}
		if done := err == nil && delay == never; done || failing >= backup.DeletionTimeout {
			d.uploaded.Store(done)
			t.stop()
		}
		return delay, err
	}
}

func (m *Manager) startDeletion(d *deletion) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.ctx.Err() != nil {
		d.stop()
		return
	}
	m.deletions[d.note.Topic.ID] = append(m.deletions[d.note.Topic.ID], d)
	d.began, d.run = d.now(), d.step
	if d.schedule(0); d.uploader != nil {
		d.uploader.schedule(0)
	}
}

func (d *deletion) stop() {
	if d.job.stop(); d.uploader != nil {
		d.uploader.stop()
	}
}

// stopDeletions stops the deletions of a topic, and returns their number. Called with mu held.
func (m *Manager) stopDeletions(id metadata.UUID) int {
	stopped := m.deletions[id]
	for _, d := range stopped {
		d.stop()
	}
	delete(m.deletions, id)
	return len(stopped)
}

// step writes the note if that is due. It ends the deletion after the last one, or if that has failed for backup.DeletionTimeout.
func (d *deletion) step() (time.Duration, error) {
	if d.note.Uploading && d.uploadRuns() && d.now().Sub(d.noted) < noteInterval {
		return uploadPoll, nil
	}
	err := d.note.Write(d.ctx, d.m.cfg.Store, d.latest())
	switch {
	case err == nil && d.note.Uploading:
		d.noted = d.now()
	case err == nil:
		d.end()
	case !d.note.Uploading && min(d.now().Sub(d.began), d.now().Sub(d.noted)) >= backup.DeletionTimeout:
		d.m.cfg.Logger.Error("gave up noting in the store what was saved of a deleted topic: a restore will lack its group offsets",
			"topic", d.note.Topic.Name, "partition", d.note.Partition, "groupOffsets", d.note.OfOffsets, "err", err)
		d.end()
	}
	return uploadPoll, d.warn(OpUpload, err, "topic", d.note.Topic.Name)
}

// uploadRuns stops an upload that keeps a disk full, and updates the note when the upload has ended.
func (d *deletion) uploadRuns() bool {
	t, why := d.uploader, "the upload keeps failing"
	if t.ctx.Err() == nil && d.now().Sub(d.began) >= fullDiskPatience && t.log.DiskNearlyFull() {
		t.stop()
		why = "the disk is nearly full"
	}
	if t.ctx.Err() == nil || d.ctx.Err() != nil {
		return true
	}
	if d.note.Uploading, d.note.Abandoned = false, !d.uploaded.Load(); d.note.Abandoned {
		t.logger().Error("gave up saving the last records of a deleted topic: a restore will lack them", "reason", why)
	}
	return false
}

func (d *deletion) end() {
	m, id := d.m, d.note.Topic.ID
	m.mu.Lock()
	defer m.mu.Unlock()
	d.stop()
	if m.deletions[id] = slices.DeleteFunc(m.deletions[id], func(o *deletion) bool { return o == d }); len(m.deletions[id]) == 0 {
		delete(m.deletions, id)
	}
}

// uploadTail is the step of a leader whose topic was deleted. It returns never when the store has all of the tail.
func (l *leader) uploadTail() (time.Duration, error) {
	if l.written == nil {
		if err := l.fence(); err != nil {
			return 0, l.report(OpFence, err)
		}
	}
	from := l.written.End()
	if start := l.log.LogStartOffset(); start > from { // DeleteRecords has passed all remote segments
		next := *l.written
		next.Pages, next.Tail = nil, nil
		return 0, l.report(OpRetention, l.writeStart(next))
	}
	if s := l.uploads.unnamed; s != nil && s.Base == from {
		return 0, l.report(OpUpload, l.appendSegment(*s))
	}
	if l.releaseTail(from); len(l.tail) == 0 {
		return never, nil
	}
	sealed := l.tail[0]
	if sealed.Base > from {
		return 0, l.report(OpUpload, &gapError{from, sealed.Base})
	}
	if err := sealed.SkipTo(from); err != nil { // an earlier leader's segment may end inside this one
		return 0, l.report(OpUpload, err)
	}
	delay, err := l.uploadSealed(from, sealed)
	return delay, l.report(OpUpload, err)
}

// releaseTail releases the segments of the tail that end at or before offset.
func (l *leader) releaseTail(offset int64) {
	l.tail = slices.DeleteFunc(l.tail, func(s *engine.Sealed) bool {
		if s.End <= offset {
			s.Range.Release()
		}
		return s.End <= offset
	})
}
