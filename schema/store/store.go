// Package store keeps a catalog in step with its log.
package store

import (
	"context"
	"errors"
	"log/slog"

	"kserver/schema"
	"kserver/schema/catalog"
)

// ErrBusy means that too many changes are waiting on this node, and ErrClosed that the store is closed.
var (
	ErrBusy   = errors.New("too many changes of schemas are waiting")
	ErrClosed = errors.New("the store of schemas is closed")
)

type Config struct {
	Log      Log
	Logger   *slog.Logger
	MaxBytes int64 // 0: 512 MiB
}

type Store struct{}

func New(Config) *Store { return &Store{} }
func (s *Store) Close() {}

// The catalog is an immutable snapshot: no lock is held, and the caller may keep it.
func (s *Store) View(ctx context.Context, view func(*catalog.Catalog) error) error {
	return errors.ErrUnsupported
}

// ViewKnown calls view on what is known here; if that returns an error, it catches up and calls view again.
func (s *Store) ViewKnown(ctx context.Context, view func(*catalog.Catalog) error) error {
	return errors.ErrUnsupported
}

// Change may call plan several times.
func (s *Store) Change(ctx context.Context, plan func(*catalog.Catalog) ([]catalog.Record, error)) error {
	return errors.ErrUnsupported
}

// Strategy says how the subject of a record is named.
type Strategy uint8

// The strategies.
const (
	TopicName Strategy = iota
	RecordName
	TopicRecordName
)

// Subject describes the subject that the schema of a key or a value must be registered in.
type Subject struct {
	Context  string // "" or "." for the default context, else ".name"
	Topic    string
	Key      bool
	Strategy Strategy
}

// Verdict is the result of Check.
type Verdict uint8

// The verdicts.
const (
	Unknown Verdict = iota
	Valid
	Invalid
)

func (s *Store) Check(id schema.ID, want Subject) Verdict { return Unknown }
func (s *Store) Resolve(ctx context.Context, id schema.ID, want Subject) (Verdict, error) {
	return Unknown, errors.ErrUnsupported
}

// Stats are the figures for metrics.
type Stats struct {
	Started, Loaded                                      bool
	Subjects, Versions, Schemas, IDConflicts             int
	Bytes, CacheBytes, Offset                            int64
	Changes, Conflicts, Refused, ForeignRecords, Reloads int64 // counters
}

// Stats does not start the store.
func (s *Store) Stats() Stats { return Stats{} }
