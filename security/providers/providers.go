// Package providers resolves the variables ${env:NAME}, ${file:PATH:KEY} and ${dir:PATH:NAME} in
// configuration values, like Kafka's config providers.
//
// The settings config.providers, config.providers.NAME.class and config.providers.NAME.param.PARAMETER
// define the providers and what they may read. Every provider also has two parameters that Kafka's
// lack: with required=true an empty value is an error, and with escape=true the value is escaped for
// use between double quotes, as in a JAAS line.
package providers

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"kserver/internal/lazy"
	"kserver/internal/properties"
)

// Providers look up variables.
type Providers struct {
	environ []string
	byName  map[string]provider
}

// provider returns the value of a variable.
type provider func(path, key string) (string, error)

// classes maps Kafka's class names to the constructors of the providers.
var classes = map[string]func(p *Providers, parameter func(string) string) (provider, error){
	"org.apache.kafka.common.config.provider.EnvVarConfigProvider":    (*Providers).environment,
	"org.apache.kafka.common.config.provider.FileConfigProvider":      (*Providers).file,
	"org.apache.kafka.common.config.provider.DirectoryConfigProvider": (*Providers).directory,
}

// defaultClasses maps the provider names in Kafka's documentation to their classes. These names need no class
// setting.
var defaultClasses = map[string]string{"env": "EnvVarConfigProvider", "file": "FileConfigProvider", "dir": "DirectoryConfigProvider", "directory": "DirectoryConfigProvider"}

// SettingError says which setting of the providers is wrong.
type SettingError struct{ Key, Message string }

// Error returns the key and the message.
func (e *SettingError) Error() string { return e.Key + " " + e.Message }

// Open creates the configured providers. get returns a setting, or "" if it is not set; environ has
// the format of os.Environ. The error is a *SettingError.
func Open(get func(key string) string, environ []string) (*Providers, error) {
	p := &Providers{environ: environ, byName: make(map[string]provider)}
	for name := range strings.SplitSeq(get("config.providers"), ",") {
		if name = strings.TrimSpace(name); name == "" {
			continue
		}
		prefix := "config.providers." + name + "."
		class := strings.TrimSpace(get(prefix + "class"))
		if short, ok := defaultClasses[name]; class == "" && ok {
			class = "org.apache.kafka.common.config.provider." + short
		}
		open, ok := classes[class]
		if !ok {
			return nil, &SettingError{prefix + "class", fmt.Sprintf("is %q; use EnvVarConfigProvider, FileConfigProvider or DirectoryConfigProvider of org.apache.kafka.common.config.provider", class)}
		}
		parameter := func(name string) string { return strings.TrimSpace(get(prefix + "param." + name)) }
		look, err := open(p, parameter)
		if err == nil {
			p.byName[name], err = withOptions(look, parameter)
		}
		if err != nil {
			return nil, &SettingError{prefix + "param", err.Error()}
		}
	}
	return p, nil
}

// escaper escapes the characters that cannot appear between double quotes.
var escaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`)

// withOptions applies the parameters required and escape to a provider.
func withOptions(look provider, parameter func(string) string) (provider, error) {
	on := map[string]bool{}
	for _, name := range []string{"required", "escape"} {
		value := strings.ToLower(parameter(name))
		if on[name] = value == "true"; !on[name] && value != "false" && value != "" {
			return nil, fmt.Errorf("%s: give true or false", name)
		}
	}
	return func(path, key string) (string, error) {
		value, err := look(path, key)
		switch {
		case err != nil:
			return "", err
		case on["required"] && strings.TrimSpace(value) == "":
			return "", fmt.Errorf("the value is empty, but the provider requires one")
		case on["escape"]:
			return escaper.Replace(value), nil
		}
		return value, nil
	}, nil
}

// variable is ${PROVIDER:KEY} or ${PROVIDER:PATH:KEY}.
var variable = lazy.Regexp(`\$\{([^}:]*):(?:([^}]*):)?([^}:]*)\}`)

// Expand replaces variables with their values. Variables of unknown providers are left unchanged, and
// unknown reports the first of them.
func (p *Providers) Expand(text string) (out, unknown string, err error) {
	if !strings.Contains(text, "${") {
		return text, "", nil
	}
	out = variable().ReplaceAllStringFunc(text, func(found string) string {
		part := variable().FindStringSubmatch(found)
		look, ok := p.byName[part[1]]
		if !ok {
			if unknown == "" {
				unknown = part[1]
			}
			return found
		}
		value, problem := look(part[2], part[3])
		if problem != nil && err == nil {
			err = fmt.Errorf("%s: %w", found, problem)
		}
		return value
	})
	return out, unknown, err
}

// environment reads the environment variables whose names match allowlist.pattern.
func (p *Providers) environment(parameter func(string) string) (provider, error) {
	allowed, err := regexp.Compile(`\A(?:` + parameter("allowlist.pattern") + `)\z`)
	if err != nil {
		return nil, fmt.Errorf("allowlist.pattern: %w", err)
	}
	all := parameter("allowlist.pattern") == ""
	return func(path, key string) (string, error) {
		if path != "" {
			return "", fmt.Errorf("an environment variable takes no path; write ${env:NAME}")
		}
		if !all && !allowed.MatchString(key) {
			return "", fmt.Errorf("allowlist.pattern does not allow this name")
		}
		for _, one := range p.environ {
			if value, ok := strings.CutPrefix(one, key+"="); ok {
				return value, nil
			}
		}
		return "", fmt.Errorf("the environment has no such variable")
	}, nil
}

// file reads keys of properties files.
func (p *Providers) file(parameter func(string) string) (provider, error) {
	allowed, err := newPaths(parameter("allowed.paths"))
	return func(path, key string) (string, error) {
		text, err := allowed.read(path)
		if err != nil {
			return "", err
		}
		entries, err := properties.Parse(path, text)
		if err != nil {
			return "", err
		}
		for i := len(entries) - 1; i >= 0; i-- {
			if entries[i].Key == key {
				return entries[i].Value, nil
			}
		}
		return "", fmt.Errorf("the file has no such key")
	}, err
}

// directory reads whole files; the key is the file name.
func (p *Providers) directory(parameter func(string) string) (provider, error) {
	allowed, err := newPaths(parameter("allowed.paths"))
	return func(path, key string) (string, error) {
		if key != filepath.Base(key) || key == ".." || key == "." {
			return "", fmt.Errorf("%q is not a plain file name", key)
		}
		return allowed.read(filepath.Join(path, key))
	}, err
}

// paths lists the files and directories that may be read. An empty list allows all.
type paths []string

func newPaths(text string) (out paths, err error) {
	for path := range strings.SplitSeq(text, ",") {
		if path = strings.TrimSpace(path); path == "" {
			continue
		}
		if !filepath.IsAbs(path) {
			return nil, fmt.Errorf("allowed.paths: %s is not absolute", path)
		}
		out = append(out, filepath.Clean(path))
	}
	return out, nil
}

// maxFileBytes limits the size of a file that is read.
const maxFileBytes = 4 << 20

func (p paths) read(path string) (string, error) {
	path = filepath.Clean(path)
	allowed := len(p) == 0
	for _, a := range p {
		allowed = allowed || path == a || strings.HasPrefix(path, strings.TrimSuffix(a, "/")+"/")
	}
	if !allowed {
		return "", fmt.Errorf("allowed.paths does not allow %s", path)
	}
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return "", fmt.Errorf("%s is not a regular file", path)
	}
	text, err := io.ReadAll(io.LimitReader(f, maxFileBytes+1))
	if err == nil && len(text) > maxFileBytes {
		err = fmt.Errorf("%s is longer than %d bytes", path, maxFileBytes)
	}
	return string(text), err
}
