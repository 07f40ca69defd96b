package images

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"kserver/cluster/configs"
	"kserver/security/sasl"
)

// bitnamiPrefix is the prefix of Bitnami's variables that map to a configuration key.
const bitnamiPrefix = "KAFKA_CFG_"

// bitnamiVariables are the variables of Bitnami's image that are not named after a key.
type bitnamiVariables struct {
	clientUsers, clientPasswords         variable
	interBrokerUser, interBrokerPassword variable
	controllerUser, controllerPassword   variable

	tlsType, trustStore, certificatePassword, clientAuth variable
	listenerClientAuth                                   map[string]variable // by listener

	initialControllers variable
}

// isBitnami reports whether the environment is written for Bitnami's image. A stray KAFKA_CFG_
// variable in another image's environment does not count, because it would activate Bitnami's
// defaults.
func (c *container) isBitnami() bool {
	isGiven := func(name string) bool { return c.variables[name] != "" || c.variables[name+"_FILE"] != "" }
	return slices.ContainsFunc([]string{
		"KAFKA_CFG_LISTENERS", "KAFKA_CFG_PROCESS_ROLES", "KAFKA_CFG_NODE_ID", "KAFKA_CFG_ZOOKEEPER_CONNECT",
	}, isGiven) || !isGiven("CLUSTER_ID") && slices.ContainsFunc([]string{
		"KAFKA_CLIENT_PASSWORDS", "KAFKA_INTER_BROKER_PASSWORD", "KAFKA_CONTROLLER_PASSWORD", "KAFKA_CERTIFICATE_PASSWORD",
		"KAFKA_TLS_TYPE", "KAFKA_TLS_CLIENT_AUTH", "KAFKA_INITIAL_CONTROLLERS", "KAFKA_MOUNTED_CONF_DIR",
		"KAFKA_NODE_ID_COMMAND", "KAFKA_CONTROLLER_QUORUM_VOTERS_COMMAND",
	}, isGiven)
}

// takeOrFile is like take, but if NAME_FILE is set, the value is the content of that file.
func (c *container) takeOrFile(name string) variable {
	v := c.take(name)
	if file := c.take(name + "_FILE"); file.value != "" {
		return variable{file.name, c.readFile(file.value, file.name)}
	}
	return v
}

func (c *container) takeBitnamiVariables() (v bitnamiVariables) {
	if !c.bitnami {
		return v
	}
	for _, name := range []string{"KAFKA_OPTS", "KAFKA_CFG_SASL_ENABLED_MECHANISMS"} {
		if given := c.takeOrFile(name); given.value != "" {
			c.variables[name] = given.value
		}
	}
	for old, name := range map[string]string{
		"KAFKA_LOGS_DIRS": "LOG_DIRS", "KAFKA_SEGMENT_BYTES": "LOG_SEGMENT_BYTES", "KAFKA_MAX_MESSAGE_BYTES": "MESSAGE_MAX_BYTES",
	} {
		if given := c.take(old); given.value != "" {
			c.variables[bitnamiPrefix+name] = given.value
		}
	}
	// These configure the scripts, and the command line clients of the image.
	for _, name := range []string{
		"KAFKA_ENABLE_KRAFT", "KAFKA_SKIP_KRAFT_STORAGE_INIT", "KAFKA_CLIENT_LISTENER_NAME", "KAFKA_CLIENT_SASL_MECHANISM",
	} {
		c.take(name)
	}
	v = bitnamiVariables{
		clientUsers:         cmp.Or(c.take("KAFKA_BROKER_USER"), c.takeOrFile("KAFKA_CLIENT_USERS")),
		clientPasswords:     cmp.Or(c.take("KAFKA_BROKER_PASSWORD"), c.takeOrFile("KAFKA_CLIENT_PASSWORDS")),
		interBrokerUser:     c.takeOrFile("KAFKA_INTER_BROKER_USER"),
		interBrokerPassword: c.takeOrFile("KAFKA_INTER_BROKER_PASSWORD"),
		controllerUser:      c.takeOrFile("KAFKA_CONTROLLER_USER"),
		controllerPassword:  c.takeOrFile("KAFKA_CONTROLLER_PASSWORD"),
		tlsType:             c.takeOrFile("KAFKA_TLS_TYPE"),
		trustStore:          c.takeOrFile("KAFKA_TLS_TRUSTSTORE_FILE"),
		certificatePassword: c.takeOrFile("KAFKA_CERTIFICATE_PASSWORD"),
		clientAuth:          c.takeOrFile("KAFKA_TLS_CLIENT_AUTH"),
		listenerClientAuth:  make(map[string]variable),
		initialControllers:  c.takeOrFile("KAFKA_INITIAL_CONTROLLERS"),
	}
	for name := range c.variables {
		rest, isTLS := strings.CutPrefix(name, "KAFKA_TLS_")
		if listener, ok := strings.CutSuffix(rest, "_CLIENT_AUTH"); isTLS && ok {
			v.listenerClientAuth[listener] = c.take(name)
		}
	}
	return v
}

// bitnamiListeners keeps the underscore in two listener names, as Bitnami's script does.
var bitnamiListeners = strings.NewReplacer("_NAME_SASL_SSL_", "_NAME_SASL__SSL_", "_NAME_SASL_PLAINTEXT_", "_NAME_SASL__PLAINTEXT_")

// readBitnamiSetting reads a variable that begins with bitnamiPrefix.
func (c *container) readBitnamiSetting(name, value string) {
	plain := configs.KafkaEnvPrefix + bitnamiListeners.Replace(strings.TrimPrefix(name, bitnamiPrefix))
	settings, notices := configs.ParseEnvironment([]string{plain + "=" + unescape(value)})
	for _, s := range settings {
		s.Where = name
		c.settings = append(c.settings, s)
	}
	for _, notice := range notices {
		c.notices = append(c.notices, strings.NewReplacer(plain+" ", name+" ", configs.KafkaEnvPrefix, bitnamiPrefix).Replace(notice))
	}
}

// dropBitnamiSettings drops the KAFKA_CFG_ variables, which Bitnami's image ignores if a
// server.properties is mounted.
func (c *container) dropBitnamiSettings(file string) {
	var names []string
	for name := range c.variables {
		if strings.HasPrefix(name, bitnamiPrefix) {
			names = append(names, name)
			c.take(name)
		}
	}
	if slices.Sort(names); len(names) > 0 {
		c.notice("%s replaces these variables, as in Bitnami's image: %s", file, strings.Join(names, ", "))
	}
}

func (c *container) bitnamiMounted() string {
	return cmp.Or(c.mountedDir, c.path(bitnamiMountedDir))
}

// bitnamiFile returns the path of a file in either of Bitnami's configuration directories.
func (c *container) bitnamiFile(name string) (path string, found bool) {
	for _, dir := range []string{c.bitnamiMounted(), c.path(bitnamiConfigDir)} {
		if path := filepath.Join(dir, name); exists(path) {
			return path, true
		}
	}
	return filepath.Join(c.bitnamiMounted(), name), false
}

// deriveBitnami derives the settings that Bitnami's script derives from its own variables.
func (c *container) deriveBitnami(v bitnamiVariables) {
	if scripts, _ := filepath.Glob(c.path("/docker-entrypoint-initdb.d/*.sh")); len(scripts) > 0 {
		c.unsupported = append(c.unsupported,
			scripts[0]+": kserver runs no init scripts; run this script from another container, and remove the mount")
	}
	if v.initialControllers.value != "" {
		c.derive("cluster.initial.controllers", v.initialControllers.value, v.initialControllers.name)
	}
	if path, found := c.bitnamiFile(bitnamiJAASFile); found {
		c.derive(sasl.JAASFileKey, path, path)
	}
	if !c.mountedFile {
		c.deriveBitnamiTLS(v)
		c.deriveBitnamiSASL(v)
	}
}

func (c *container) deriveBitnamiTLS(v bitnamiVariables) {
	encrypted := c.listenersWith("SSL", "SASL_SSL")
	if len(encrypted) == 0 {
		return
	}
	if len(c.listenersWith("SSL")) > 0 || v.clientAuth.value != "" { // a SASL_SSL listener uses only its own setting
		c.derive("ssl.client.auth", cmp.Or(v.clientAuth.value, "required"), cmp.Or(v.clientAuth.name, "default of KAFKA_TLS_CLIENT_AUTH"))
	}
	for _, listener := range encrypted {
		if auth := v.listenerClientAuth[listener]; auth.value != "" {
			c.derive(listenerKey(listener, "ssl.client.auth"), auth.value, auth.name)
		}
	}
	kind := strings.ToUpper(cmp.Or(v.tlsType.value, "JKS"))
	if kind != "JKS" && kind != "PEM" {
		c.fail("%s=%s: give JKS or PEM; a PKCS12 file can be of type JKS", v.tlsType.name, v.tlsType.value)
		return
	}
	const where = "KAFKA_TLS_TYPE"
	keys, foundKeys := c.bitnamiFile("certs/kafka.keystore." + strings.ToLower(kind))
	switch {
	case c.isSet("ssl.keystore.location"), c.isSet("ssl.keystore.key"):
	case !foundKeys && c.isSetForListener("ssl.keystore.location", "ssl.keystore.key"):
	case !foundKeys:
		c.fail("listener %s uses TLS, and there is no %s; mount it, or set ssl.keystore.location", encrypted[0], keys)
	case kind == "PEM":
		key, _ := c.bitnamiFile("certs/kafka.keystore.key")
		c.derive("ssl.keystore.key", c.readFile(key, where), key)
		c.derive("ssl.keystore.certificate.chain", c.readFile(keys, where), keys)
	default:
		c.derive("ssl.keystore.location", keys, where)
	}
	trust, foundTrust := c.bitnamiFile("certs/kafka.truststore." + strings.ToLower(kind))
	switch {
	case c.isSet("ssl.truststore.location"), c.isSet("ssl.truststore.certificates"):
	case v.trustStore.value != "":
		c.derive("ssl.truststore.location", v.trustStore.value, v.trustStore.name)
	case foundTrust:
		c.derive("ssl.truststore.location", trust, where)
	case foundKeys && !c.isSetForListener("ssl.truststore.location", "ssl.truststore.certificates"):
		c.fail("listener %s uses TLS, and there is no %s; mount it, or set KAFKA_TLS_TRUSTSTORE_FILE", encrypted[0], trust)
	}
	password := v.certificatePassword
	if password.value != "" {
		c.derive("ssl.key.password", password.value, password.name)
	}
	for _, store := range []string{"ssl.keystore.", "ssl.truststore."} {
		c.derive(store+"type", kind, where)
		if password.value != "" && c.isSet(store+"location") && !strings.EqualFold(c.value(store+"type"), "PEM") {
			c.derive(store+"password", password.value, password.name)
		}
	}
}

// isSetForListener reports whether any listener has its own value for one of the keys.
func (c *container) isSetForListener(keys ...string) bool {
	return slices.ContainsFunc(c.settings, func(s configs.Setting) bool {
		return slices.ContainsFunc(keys, func(key string) bool { return strings.HasSuffix(s.Key, "."+key) })
	})
}
