package transport

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"kserver/protocol/operations"
	"kserver/security/certificates"
)

// savedRevocations is the copy of the revocation lists in force, which keeps a wrong file from withdrawing them at a restart.
type savedRevocations struct {
	damaged error                 // why the copy could not be read
	failed  atomic.Pointer[error] // why it is out of date

	mu      sync.Mutex
	dir     string
	lists   map[string][]byte                         // as on disk, by listener; nil if that is unknown
	replace func(dir, path string, data []byte) error // nil unless the node runs
}

// revocationsFile is the format of the copy.
type revocationsFile struct {
	Lists json.RawMessage `json:"lists"`
	CRC   uint32          `json:"crc"`
}

// read looks in all directories, because their order in the settings may change.
func (r *savedRevocations) read(dirs []string) {
	r.lists = map[string][]byte{}
	for _, dir := range dirs {
		path := filepath.Join(dir, certificates.SavedRevocationsFile)
		if _, err := os.Lstat(path); err != nil {
			continue // the node does not start if the disk of its metadata log has failed
		}
		var file revocationsFile
		data, err := os.ReadFile(path)
		if err = cmp.Or(err, json.Unmarshal(data, &file)); err == nil && file.CRC != crc32.ChecksumIEEE(file.Lists) {
			err = errors.New("the checksum is wrong")
		}
		if err = cmp.Or(err, json.Unmarshal(file.Lists, &r.lists)); err != nil {
			r.lists, r.damaged = nil, fmt.Errorf("%s was damaged at startup: %w", path, err)
		}
		r.dir = dir
		return
	}
}

// SaveRevocations keeps the copy current from now on. The node must have locked and formatted dir. replace writes a file durably.
func (s *Security) SaveRevocations(dir string, replace func(dir, path string, data []byte) error) {
	if s.saved.damaged != nil {
		s.logger.Warn("earlier revocations may be lost", "err", s.saved.damaged)
	}
	s.saved.mu.Lock()
	s.saved.dir, s.saved.replace = cmp.Or(s.saved.dir, dir), replace
	s.saved.mu.Unlock()
	s.saveRevocations()
}

// saveRevocations writes the copy if the lists have changed.
func (s *Security) saveRevocations() {
	r, lists := &s.saved, map[string][]byte{}
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.Copy(lists, r.lists) // a listener, or its setting, may be missing by mistake
	for name, store := range s.stores {
		if der := store.Revocations(); der != nil {
			lists[name] = der
		}
	}
	if r.replace == nil || r.lists != nil && maps.EqualFunc(lists, r.lists, bytes.Equal) {
		return
	}
	encoded, _ := json.Marshal(lists) // these types cannot fail
	data, _ := json.Marshal(revocationsFile{encoded, crc32.ChecksumIEEE(encoded)})
	if err := r.replace(r.dir, filepath.Join(r.dir, certificates.SavedRevocationsFile), data); err != nil {
		if r.lists = nil; r.failed.Swap(&err) == nil {
			s.logger.Warn("cannot save the revocation lists: retrying", "err", err)
		}
		return
	}
	r.lists = lists
	r.failed.Store(nil)
}

// report adds the faults of the copy. needed is certificates.State.NeedsPrevious.
func (r *savedRevocations) report(to *operations.Logins, needed bool) {
	if r.damaged != nil {
		to.Warnings = append(to.Warnings, fmt.Sprintf("earlier revocations may be lost, so check ssl.crl.location: %v", r.damaged))
	}
	if err := r.failed.Load(); err != nil {
		to.Warnings = append(to.Warnings, fmt.Sprintf("the revocation lists cannot be saved for a restart: %v", *err))
		if needed {
			to.Lockouts = append(to.Lockouts, "it may not start, because ssl.crl.location is faulty and the earlier lists are not saved")
		}
	}
}
