package metrics

import (
	"time"

	"kserver/cluster/schemacheck"
	"kserver/cluster/schemalog"
	"kserver/schema/store"
)

// Schemas holds the components of the schema registry.
type Schemas struct {
	Store     *store.Store
	Log       *schemalog.Log
	Validator *schemacheck.Validator
}

// schemas registers the metrics of the schema registry. They have no series until the broker uses schemas.
func (c *catalogue) schemas(src *Sources) {
	subjects := c.gauge("schema_subjects", "Subjects in the schema registry.")
	versions := c.gauge("schema_versions", "Schema versions in all subjects.")
	bytes := c.gauge("schema_bytes", "Memory that the schemas use on this broker, without the cache of parsed schemas.")
	conflicts := c.gauge("schema_id_conflicts", "Schema ids that the topic _schemas gives to more than one schema. Only another writer can cause this.")
	lag := c.gauge("schema_lag_records", "Records of _schemas that this broker had not read yet at its last read.")
	failing := c.gauge("schema_read_failing_seconds", "How long this broker has been unable to read _schemas, or 0.")
	changes := c.counter("schema_changes_total", "Changes of the registry that were written through this broker.")
	foreign := c.counter("schema_foreign_records_total", "Records in _schemas that this broker did not understand, and skipped.")
	reloads := c.counter("schema_reloads_total", "Times that this broker loaded _schemas again, because the topic had lost records or was compacted ahead of it.")
	rejected := c.counter("schema_validation_rejected_records_total", "Produced records that were rejected because they name no registered schema of their topic's subject.")
	deferred := c.counter("schema_validation_deferred_batches_total", "Produced batches that got a retriable error because their schema ids could not be looked up.")
	c.section(func(s *sink) {
		if src.Schemas == nil {
			return
		}
		state, checks := src.Schemas.Store.Stats(), src.Schemas.Validator.Stats()
		if !state.Started && checks == (schemacheck.Stats{}) {
			return
		}
		s.count(subjects, int64(state.Subjects))
		s.count(versions, int64(state.Versions))
		s.count(bytes, state.Bytes)
		s.count(conflicts, int64(state.IDConflicts))
		reader := src.Schemas.Log.Stats()
		s.count(lag, reader.Lag)
		s.put(failing, reader.Failing.Round(time.Millisecond).Seconds())
		s.count(changes, state.Changes)
		s.count(foreign, state.ForeignRecords)
		s.count(reloads, state.Reloads)
		s.count(rejected, checks.Rejected)
		s.count(deferred, checks.Deferred)
	})
}
