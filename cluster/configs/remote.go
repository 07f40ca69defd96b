package configs

import (
	"cmp"
	"path/filepath"
	"time"

	"kserver/engine/objstore"
)

// Remote holds the settings of tiered storage. Those in the last group can change at run time.
type Remote struct {
	URL             string        // remote.log.storage.url; "" means that there is no store
	AccessKeyID     string        // remote.log.storage.access.key.id
	SecretAccessKey string        // remote.log.storage.secret.access.key
	RequestTimeout  time.Duration // remote.log.storage.request.timeout.ms

	AllTopics      bool          // log.remote.storage.enable is true
	DefaultBackup  bool          // it is not set
	TaskInterval   time.Duration // remote.log.manager.task.interval.ms
	MaxUploadDelay time.Duration // remote.log.upload.max.delay.ms; negative means no limit
	GracePeriod    time.Duration // remote.log.delete.grace.ms
	BackupInterval time.Duration // remote.log.backup.interval.ms

	CacheDir        string // remote.log.cache.dir, resolved: never empty
	CacheBytes      int64  // remote.log.cache.max.bytes
	MaxPendingReads int    // remote.log.reader.max.pending.tasks

	Retention          time.Duration // remote.log.backup.retention.ms; negative if it is not set
	CopyThreads        int           // remote.log.manager.copier.thread.pool.size
	IndexCacheBytes    int64         // remote.log.index.file.cache.total.size.bytes
	ReaderThreads      int           // remote.log.reader.threads
	CopyRate           int64         // remote.log.manager.copy.max.bytes.per.second
	FetchRate          int64         // remote.log.manager.fetch.max.bytes.per.second
	FetchMaxWait       time.Duration // remote.fetch.max.wait.ms
	ListOffsetsTimeout time.Duration // remote.list.offsets.request.timeout.ms
}

// RemoteURL is the broker key that names the object store.
const RemoteURL = "remote.log.storage.url"

const (
	remoteEnable      = "remote.log.storage.system.enable"
	remoteAllTopics   = "log.remote.storage.enable"
	remoteAccessKey   = "remote.log.storage.access.key.id"
	remoteSecretKey   = "remote.log.storage.secret.access.key"
	remoteCopyThreads = "remote.log.manager.copier.thread.pool.size"
	remoteReadThreads = "remote.log.reader.threads"
	remoteIndexCache  = "remote.log.index.file.cache.total.size.bytes"
	remoteCopyRate    = "remote.log.manager.copy.max.bytes.per.second"
	remoteFetchRate   = "remote.log.manager.fetch.max.bytes.per.second"
	remoteFetchWait   = "remote.fetch.max.wait.ms"
	remoteOffsetsWait = "remote.list.offsets.request.timeout.ms"

	// defaultCacheDir is the name of Kafka's cache, which neither broker mistakes for a partition.
	defaultCacheDir = "remote-log-index-cache"
	// minIndexCacheBytes keeps concurrent readers from evicting each other's indexes before they use them.
	minIndexCacheBytes = 4 << 20
)

// buildRemote needs b.Roles and b.Storage.
func (p *parser) buildRemote(b *Broker) {
	b.Remote = Remote{
		URL:             p.text(RemoteURL),
		AccessKeyID:     p.text(remoteAccessKey),
		SecretAccessKey: p.text(remoteSecretKey),
		RequestTimeout:  p.duration("remote.log.storage.request.timeout.ms"),
		AllTopics:       p.values[remoteAllTopics].parsed == true,
		DefaultBackup:   p.values[remoteAllTopics].parsed == nil,
		TaskInterval:    p.duration("remote.log.manager.task.interval.ms"),
		MaxUploadDelay:  p.duration("remote.log.upload.max.delay.ms"),
		GracePeriod:     p.duration("remote.log.delete.grace.ms"),
		BackupInterval:  p.duration("remote.log.backup.interval.ms"),
		CacheDir:        p.text("remote.log.cache.dir"),
		CacheBytes:      p.long("remote.log.cache.max.bytes"),
		MaxPendingReads: p.integer("remote.log.reader.max.pending.tasks"),
	}
	r := &b.Remote
	r.refresh(p.values)
	if len(b.Storage.Dirs) > 0 {
		r.CacheDir = cmp.Or(r.CacheDir, filepath.Join(b.Storage.Dirs[0], defaultCacheDir))
	}
	if r.MaxUploadDelay == 0 {
		p.fail("remote.log.upload.max.delay.ms", "must be -1 (no limit) or at least 1", "correct it")
	}
	p.checkStore(b)
}

func (r *Remote) refresh(values map[string]value) {
	number := func(key string) int64 { return values[key].parsed.(int64) }
	if r.Retention = -1; values[BackupRetention].parsed != nil {
		r.Retention = millis(number(BackupRetention))
	}
	r.CopyThreads, r.ReaderThreads = int(min(maxWorkers, number(remoteCopyThreads))), int(min(maxWorkers, number(remoteReadThreads)))
	r.IndexCacheBytes = max(minIndexCacheBytes, number(remoteIndexCache))
	r.CopyRate, r.FetchRate = number(remoteCopyRate), number(remoteFetchRate)
	r.FetchMaxWait, r.ListOffsetsTimeout = millis(number(remoteFetchWait)), millis(number(remoteOffsetsWait))
}

// checkStore checks the URL, and the keys that must agree with it.
func (p *parser) checkStore(b *Broker) {
	r := &b.Remote
	if (r.AccessKeyID == "") != (r.SecretAccessKey == "") {
		set, missing := remoteAccessKey, remoteSecretKey
		if r.AccessKeyID == "" {
			set, missing = missing, set
		}
		p.fail(set, "is set without "+missing, "set both, or neither")
	}
	if r.URL == "" {
		if r.AllTopics && b.Roles.Broker {
			p.fail(remoteAllTopics, "needs "+RemoteURL, "set that key, or delete this one")
		}
		if p.boolean(remoteEnable) && b.Roles.Broker {
			p.fail(remoteEnable, "needs "+RemoteURL+", because kserver cannot load Kafka's storage plug-ins", "set that key, or delete this one")
		}
		return
	}
	if p.isSet(remoteEnable) && !p.boolean(remoteEnable) {
		p.fail(remoteEnable, "contradicts "+RemoteURL, "delete one of the two keys")
	}
	enabled := p.values[remoteEnable]
	enabled.parsed, enabled.text = true, new("true")
	p.values[remoteEnable] = enabled
	location, err := objstore.ParseLocation(r.URL)
	if err != nil {
		// The value is not shown, because a malformed URL may hold a secret.
		p.problems = append(p.problems, Problem{Setting: p.values[RemoteURL].setting, Message: err.Error(), Hint: "correct it", sensitive: true})
		return
	}
	for _, dir := range b.Storage.AllDirs() {
		if location.Dir != "" && contains(dir, location.Dir) {
			p.fail(RemoteURL, "is inside the log directory "+dir, "choose a directory on another disk")
		}
		if contains(r.CacheDir, dir) {
			p.fail("remote.log.cache.dir", "contains the log directory "+dir, "give the cache a directory of its own")
		}
	}
	if location.Dir != "" && (contains(r.CacheDir, location.Dir) || contains(location.Dir, r.CacheDir)) {
		p.fail(RemoteURL, "overlaps with the cache in "+r.CacheDir, "give the store a directory of its own")
	}
}

// contains reports whether inner is the directory outer, or is below it.
func contains(outer, inner string) bool {
	relative, err := filepath.Rel(resolve(outer), resolve(inner))
	return err == nil && filepath.IsLocal(relative)
}
