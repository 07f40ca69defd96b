package images

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"kserver/cluster/configs"
)

// Input is what a node was started with.
type Input struct {
	File    []configs.Setting // from the configuration file, if any
	Environ []string          // as os.Environ returns it
	Flags   []configs.Setting
	// Root is prepended to the images' fixed paths. It is empty except in tests.
	Root string
}

// container holds the state of one Read.
type container struct {
	root string
	// variables holds the environment variables that have not been processed yet.
	variables map[string]string
	// settings holds the operator's settings and the derived ones. Within a layer, the last value of a
	// key wins.
	settings []configs.Setting
	// defaults are the settings of kserver's own image. They apply only to keys that are not in
	// settings.
	defaults []configs.Setting
	// foreign is set if the environment has variables of another image. bitnami is set if that image
	// is Bitnami's.
	foreign, bitnami bool
	// mountedDir replaces bitnamiMountedDir, if set. mountedFile is set if Bitnami's server.properties is mounted there.
	mountedDir  string
	mountedFile bool

	notices []string
	errs    []error
	// unsupported describes what the other image would run at startup.
	unsupported []string
}

// Read returns the settings of all layers, and notices about unused input. On error it also returns
// the settings read so far, so that kserver diagnose can hide their secrets. Errors and notices never
// contain a secret.
func Read(in Input) (settings []configs.Setting, notices []string, err error) {
	c := newContainer(in)
	c.readMountedFile()
	own := c.takeBitnamiVariables()
	stores := c.takeStoreVariables()
	id := c.takeClusterID()
	c.findCommands()
	c.readVariables()
	c.settings = append(c.settings, in.Flags...)

	c.deriveListeners()
	c.deriveStores(stores)
	if c.bitnami {
		c.deriveBitnami(own)
	}
	c.findCopiedFiles()
	c.chooseDataDir()
	c.deriveClusterID(id)
	c.reportUnsupported()
	return append(c.remainingDefaults(), c.settings...), c.notices, errors.Join(c.errs...)
}

func newContainer(in Input) *container {
	c := &container{root: in.Root, variables: make(map[string]string)}
	for _, variable := range in.Environ {
		name, value, _ := strings.Cut(variable, "=")
		c.variables[name] = value
	}
	if isOwnFile(in.File) {
		c.defaults = slices.Clone(in.File)
	} else {
		c.settings = slices.Clone(in.File)
	}
	c.bitnami = c.isBitnami()
	if c.bitnami {
		c.mountedDir = c.takeOrFile("KAFKA_MOUNTED_CONF_DIR").value
	}
	c.foreign = c.bitnami || slices.ContainsFunc(in.Environ, func(variable string) bool {
		settings, _ := configs.ParseEnvironment([]string{variable})
		return len(settings) > 0 && strings.HasPrefix(variable, configs.KafkaEnvPrefix)
	})
	return c
}

// ownFile has the settings of release/container.properties.
var ownFile = map[string]string{
	"log.dirs":             "/var/lib/kserver",
	"listeners":            "PLAINTEXT://:9092",
	"advertised.listeners": "PLAINTEXT://localhost:9092",
	"metrics.listeners":    "http://:9404",
}

// isOwnFile reports whether the configuration file is the unmodified default file of kserver's image.
func isOwnFile(file []configs.Setting) bool {
	values := make(map[string]string)
	for _, s := range file {
		values[s.Key] = s.Value
	}
	return maps.Equal(values, ownFile)
}

func (c *container) remainingDefaults() []configs.Setting {
	return slices.DeleteFunc(c.defaults, func(s configs.Setting) bool { return c.isSet(s.Key) })
}

func (c *container) dropDefault(key string) {
	c.defaults = slices.DeleteFunc(c.defaults, func(s configs.Setting) bool { return s.Key == key })
}

// variable is an environment variable. It is the zero value if unset or empty, which the scripts treat
// alike.
type variable struct{ name, value string }

// take removes a variable from the environment and returns it.
func (c *container) take(name string) variable {
	value := c.variables[name]
	delete(c.variables, name)
	if value == "" {
		return variable{}
	}
	return variable{name, value}
}

// find returns the effective setting for a key, ignoring the defaults.
func (c *container) find(key string) (found configs.Setting) {
	for _, s := range c.settings {
		if strings.EqualFold(s.Key, key) && s.Layer >= found.Layer {
			found = s
		}
	}
	return found
}

func (c *container) isSet(key string) bool { return c.find(key).Key != "" }

func (c *container) value(key string) string { return strings.TrimSpace(c.find(key).Value) }

func (c *container) list(key string) []string { return split(c.value(key), ",") }

// derive sets a key unless it is already set. The parameter where describes the value's source in
// messages.
func (c *container) derive(key, value, where string) {
	if !c.isSet(key) {
		c.settings = append(c.settings, configs.Setting{Key: key, Value: value, Layer: configs.FromEnvironment, Where: where})
	}
}

func (c *container) fail(format string, args ...any) {
	c.errs = append(c.errs, fmt.Errorf(format, args...))
}

// reportUnsupported stops a new node that depends on shell commands or scripts. A node with data may come from a release that
// ignored them, and gets a notice.
func (c *container) reportUnsupported() {
	report := c.fail
	if len(c.unsupported) > 0 && c.storedClusterID() != "" {
		report = c.notice
	}
	for _, text := range c.unsupported {
		report("%s", text)
	}
}

func (c *container) notice(format string, args ...any) {
	c.notices = append(c.notices, fmt.Sprintf(format, args...))
}

// path prepends Root to a fixed path of an image.
func (c *container) path(elements ...string) string {
	return filepath.Join(c.root, filepath.Join(elements...))
}

// readFile returns a file's text without trailing newlines, as a shell reads it. The parameter where
// describes the source of the path in errors.
func (c *container) readFile(path, where string) string {
	text, err := os.ReadFile(path)
	if err != nil {
		c.fail("%s: %w; mount the file so that user %d can read it", where, err, os.Getuid())
	}
	return strings.TrimRight(string(text), "\r\n")
}

// exists reports whether there is a file at path. A permission error counts as true, so that reading
// the file reports the cause.
func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil || errors.Is(err, os.ErrPermission)
}

// split cuts a text at blanks and at each of the separators.
func split(text, separators string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(separators+" \t\r\n", r) })
}
