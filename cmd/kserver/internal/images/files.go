package images

import (
	"path/filepath"
	"strings"

	"kserver/cluster/configs"
)

// The directories of the images for mounted files.
const (
	secretsDir        = "/etc/kafka/secrets"
	apacheMountedDir  = "/mnt/shared/config"
	apacheDefaultsDir = "/etc/kafka/docker"
	apacheConfigDir   = "/opt/kafka/config"
	bitnamiMountedDir = "/bitnami/kafka/config"
	bitnamiConfigDir  = "/opt/bitnami/kafka/config"
)

// readMountedFile reads a server.properties that is mounted where another image looks for it, unless the operator named a file.
func (c *container) readMountedFile() {
	if len(c.settings) > 0 || c.defaults == nil && !c.foreign {
		return
	}
	dirs := []string{c.bitnamiMounted(), c.path(bitnamiConfigDir), c.path(apacheMountedDir)}
	if !c.foreign {
		dirs = append(dirs, c.path(apacheDefaultsDir)) // Apache's image uses this file only if no variable is set
	}
	for _, dir := range dirs {
		path := filepath.Join(dir, "server.properties")
		if !exists(path) {
			continue
		}
		settings, err := configs.ParseProperties(path, c.readFile(path, "mounted settings"))
		if err != nil {
			c.fail("%w", err)
		}
		c.settings, c.foreign = settings, true
		c.dropDefault("advertised.listeners")
		if dir == c.bitnamiMounted() {
			c.mountedFile = true
			c.dropBitnamiSettings(path)
		}
		c.bitnami = c.bitnami || dir == c.bitnamiMounted()
		return
	}
}

// findCopiedFiles corrects paths in an image's configuration directory. The scripts copy the mounted files there; kserver reads
// them where they are mounted.
func (c *container) findCopiedFiles() {
	for _, dir := range []struct{ from, to string }{
		{c.bitnamiMounted(), c.path(bitnamiConfigDir)},
		{c.path(apacheMountedDir), c.path(apacheConfigDir)},
	} {
		for i, s := range c.settings {
			if name, ok := strings.CutPrefix(s.Value, dir.to+"/"); ok && !exists(s.Value) && exists(filepath.Join(dir.from, name)) {
				c.settings[i].Value = filepath.Join(dir.from, name)
			}
		}
	}
}

// storeVariables are the variables of the Apache and Confluent images that name a file in secretsDir:
// a key store, a trust store or a password file.
var storeVariables = []struct{ name, key, typeKey string }{
	{"KAFKA_SSL_KEYSTORE_FILENAME", "ssl.keystore.location", ""},
	{"KAFKA_SSL_KEYSTORE_CREDENTIALS", "ssl.keystore.password", "ssl.keystore.type"},
	{"KAFKA_SSL_KEY_CREDENTIALS", "ssl.key.password", ""},
	{"KAFKA_SSL_TRUSTSTORE_FILENAME", "ssl.truststore.location", ""},
	{"KAFKA_SSL_TRUSTSTORE_CREDENTIALS", "ssl.truststore.password", "ssl.truststore.type"},
}

// takeStoreVariables returns the file names of storeVariables, by variable.
func (c *container) takeStoreVariables() map[string]string {
	files := make(map[string]string)
	for _, v := range storeVariables {
		files[v.name] = c.take(v.name).value
	}
	return files
}

// deriveStores sets the key store, the trust store and their passwords from the files that storeVariables name.
func (c *container) deriveStores(files map[string]string) {
	// The scripts read these variables only if an advertised listener's name ends in SSL. Otherwise they may name missing files.
	required := strings.Contains(c.value("advertised.listeners"), "SSL://")
	encrypted := len(c.listenersWith("SSL", "SASL_SSL")) > 0
	for _, v := range storeVariables {
		path := c.path(secretsDir, files[v.name])
		inline := c.isSet("ssl.keystore.key")
		if strings.HasPrefix(v.key, "ssl.truststore.") {
			inline = c.isSet("ssl.truststore.certificates")
		}
		switch {
		case files[v.name] == "", c.isSet(v.key), inline:
		case !encrypted:
			c.notice("%s has no effect: no listener is encrypted", v.name)
		case !required && !exists(path):
			c.notice("%s is not used: there is no file %s", v.name, path)
		case strings.HasSuffix(v.key, ".location"):
			c.derive(v.key, path, v.name)
		case strings.EqualFold(c.value(v.typeKey), "PEM"): // PEM needs no password, but the scripts require the variable
		default:
			c.derive(v.key, unescape(c.readFile(path, v.name)), v.name)
		}
	}
}
