package configs

import (
	"fmt"
	"strings"
	"testing"

	"kserver/engine/objstore"
)

// settingsOf parses key=value pairs that are separated by spaces.
func settingsOf(text string) map[string]string {
	m := make(map[string]string)
	for _, pair := range strings.Fields(text) {
		key, value, _ := strings.Cut(pair, "=")
		m[key] = value
	}
	return m
}

func brokerWith(text string) (*Broker, error) {
	var settings []Setting
	for key, value := range settingsOf(text) {
		settings = append(settings, FlagSetting(key, value))
	}
	return ParseBroker(settings...)
}

func TestStoreURL(t *testing.T) {
	for url, want := range map[string]objstore.Location{
		"file:///mnt/a/../b/": {Dir: "/mnt/b"},
		"s3://logs":           {Bucket: "logs", RoleCredentials: true},
		"s3://logs/a/b/?region=r&credentials=static": {Bucket: "logs", Prefix: "a/b/", Region: "r"},
		"s3://logs?endpoint=http://127.0.0.1:1/":     {Bucket: "logs", Endpoint: "127.0.0.1:1", PlainHTTP: true, PathStyle: true},
		"s3://logs?endpoint=https://s&style=host":    {Bucket: "logs", Endpoint: "s"},
	} {
		if got, err := objstore.ParseLocation(url); err != nil || got != want {
			t.Errorf("%s: %+v, %v", url, got, err)
		}
	}
}

func TestInvalidStoreSettings(t *testing.T) {
	const url = RemoteURL + "="
	for settings, want := range map[string]string{
		url + "/mnt/hunter2":                                    "must be s3://BUCKET/PREFIX or file:///DIRECTORY",
		url + "file://mnt/hunter2":                              "three slashes",
		url + "file:///":                                        "three slashes",
		url + "s3://id:hunter2@logs":                            "must not contain credentials",
		url + "s3://id:hunter2/x@logs":                          "must be s3://",
		url + "s3://minio:9000/logs":                            "?endpoint=",
		url + "s3://logs/a//b":                                  "empty, . or ..",
		url + "s3://logs?secret=hunter2":                        `unknown option "secret"`,
		url + "s3://logs?endpoint=minio:9000":                   "endpoint that is not",
		url + "s3://logs?endpoint=http://i:hunter2@s":           "endpoint that is not",
		url + "s3://logs?region=a&region=b":                     "twice",
		url + "s3://logs?style=dns":                             "not path or host",
		url + "s3://logs?credentials=hunter2":                   "not static or role",
		url + "file:///d/store log.dirs=/d":                     "inside the log directory",
		url + "file:///s remote.log.cache.dir=/s/c":             "overlaps with the cache",
		url + "file:///s " + remoteEnable + "=false":            "contradicts",
		remoteEnable + "=true":                                  "needs " + RemoteURL,
		remoteSecretKey + "=hunter2":                            "is set without " + remoteAccessKey,
		"remote.log.cache.max.bytes=4194303":                    "at least 4194304",
		"remote.log.upload.max.delay.ms=0":                      "must be -1",
		url + "file:///s log.dirs=/d/1 remote.log.cache.dir=/d": "contains the log directory",
	} {
		if _, err := brokerWith(settings); !strings.Contains(fmt.Sprint(err), want) || strings.Contains(fmt.Sprint(err), "hunter2") {
			t.Errorf("%s: %v", settings, err)
		}
	}
}

func TestRemoteLimitsChangeAtRunTime(t *testing.T) {
	changes := settingsOf("remote.log.manager.copier.thread.pool.size=3 remote.log.reader.threads=50 " +
		"remote.log.index.file.cache.total.size.bytes=1")
	for _, static := range []string{"", RemoteURL + "=s3://logs"} {
		b, err := brokerWith(static)
		if err != nil {
			t.Fatal(err)
		}
		live := NewLive(b)
		if err := live.CheckDynamic(false, nil, changes, nil); err != nil {
			t.Fatal(err)
		}
		idle := live.Update(changes, nil)
		if r := live.Current().Remote; len(idle) > 0 || r.CopyThreads != 3 || r.ReaderThreads != 50 || r.IndexCacheBytes != 4<<20 {
			t.Errorf("%+v, %v", r, idle)
		}
	}
}

// The printed configuration must start the same broker, so it cannot have Kafka's switch off.
func TestURLEnablesTieredStorage(t *testing.T) {
	b, err := brokerWith(RemoteURL + "=s3://logs " + remoteAccessKey + "=id " + remoteSecretKey + "=hunter2")
	if err != nil {
		t.Fatal(err)
	}
	var printed strings.Builder
	if err := b.Print(&printed, true); err != nil {
		t.Fatal(err)
	}
	if text := printed.String(); !strings.Contains(text, remoteEnable+"=true") || strings.Contains(text, "hunter2") {
		t.Error("the switch is off, or the secret is shown")
	}
}

func TestValidateTiering(t *testing.T) {
	const on = "remote.storage.enable=true "
	for _, test := range []struct{ broker, before, after, want string }{
		{after: on + "retention.ms=-1 local.retention.ms=-1 cleanup.policy="},
		{after: "retention.ms=1 local.retention.ms=2 remote.log.copy.disable=true"},
		{after: "remote.storage.enable=TRUE cleanup.policy=delete,compact", want: "only supports topics with cleanup.policy=delete"},
		{broker: "log.cleanup.policy=compact", after: on, want: "only supports topics with cleanup.policy=delete"},
		{broker: "log.local.retention.ms=9", after: on + "retention.ms=8", want: "not be more than retention.ms property value: 8"},
		{after: on + "retention.bytes=5 local.retention.bytes=-1", want: "must not be -1 as retention.bytes value is set as 5"},
		{after: on + "local.retention.ms=5 remote.copy.lag.ms=6", want: "not exceed local.retention.ms (effective value: 5)"},
		{after: on + "remote.log.copy.disable=true local.retention.bytes=5", want: "`local.retention.bytes` and `retention.bytes`"},
		{before: on, after: "", want: "invalid to disable remote storage"},
		{before: on, after: "remote.storage.enable=false remote.log.delete.on.disable=true"},
	} {
		b, err := brokerWith(test.broker)
		if err != nil {
			t.Fatal(err)
		}
		err = ValidateTiering(b, settingsOf(test.before), settingsOf(test.after))
		if (err == nil) != (test.want == "") || !strings.Contains(fmt.Sprint(err), test.want) {
			t.Errorf("%+v: %v", test, err)
		}
	}
}

// The broker's defaults may have changed since a tiered topic was validated.
func TestTieredLogConfig(t *testing.T) {
	for defaults, want := range map[string]string{
		"": "local 1000 ms, -1 bytes; delete true, compact false",
		"log.local.retention.ms=5 log.local.retention.bytes=7": "local 5 ms, 7 bytes; delete true, compact false",
		"log.local.retention.ms=-1":                            "local 1000 ms, -1 bytes; delete true, compact false",
		"log.local.retention.bytes=9 log.retention.bytes=8":    "local 1000 ms, 8 bytes; delete true, compact false",
		"log.cleanup.policy=compact":                           "local 1000 ms, -1 bytes; delete false, compact false",
	} {
		b, err := brokerWith(defaults)
		if err != nil {
			t.Fatal(err)
		}
		topic, _ := ResolveStored(b, "t", settingsOf("remote.storage.enable=true retention.ms=1000"))
		c := topic.Log
		got := fmt.Sprintf("local %d ms, %d bytes; delete %v, compact %v", c.LocalRetentionMs, c.LocalRetentionBytes, c.Delete, c.Compact)
		if !c.Tiered || got != want {
			t.Errorf("%s: tiered %v, %s", defaults, c.Tiered, got)
		}
	}
}
