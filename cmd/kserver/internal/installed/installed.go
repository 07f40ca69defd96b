// Package installed finds out how the local kserver service is started, by reading its systemd unit
// and drop-ins (systemd.unit(5), systemd.exec(5)). systemd need not be running. Specifiers such as %i
// are not expanded.
package installed

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
)

const (
	unitName = "kserver.service"
	// defaultConfig is the settings file of the OS package. It is used even if there is no unit.
	defaultConfig = "/etc/kserver/server.properties"
)

// unitDirs are systemd's unit directories, highest priority first.
var unitDirs = []string{
	"/etc/systemd/system", "/run/systemd/system", "/usr/local/lib/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system",
}

// Service describes how the local broker is started.
type Service struct {
	// Args are the arguments of ExecStart=, without the program.
	Args []string
	// Environ has the variables of Environment= and EnvironmentFile= as NAME=value, each name once.
	Environ []string
	// User, Group and WorkingDir are "" where the unit does not set them.
	User, Group, WorkingDir string
	// StateDirs are the directories that systemd creates for the user.
	StateDirs []string
	// Sources are the files that were read.
	Sources []string
}

// Find returns the service below root, which is "/" outside of tests, or nil if none is installed.
func Find(root string) (*Service, error) {
	files := unitFiles(root)
	if len(files) == 0 {
		if _, err := os.Stat(path.Join(root, defaultConfig)); errors.Is(err, fs.ErrNotExist) {
			return nil, nil
		}
		return &Service{Args: []string{"--config", defaultConfig}}, nil
	}
	keys := map[string][]string{}
	for _, file := range files {
		text, err := os.ReadFile(path.Join(root, file))
		if err != nil {
			return nil, err
		}
		parseUnit(string(text), keys)
	}
	last := func(key string) string {
		if values := keys[key]; len(values) > 0 {
			return values[len(values)-1]
		}
		return ""
	}
	command, unclosed := words(last("ExecStart"))
	if unclosed {
		return nil, fmt.Errorf("%s: ExecStart= has an unclosed quote, so systemd cannot start the service", strings.Join(files, ", "))
	}
	if len(command) == 0 {
		return nil, nil // masked
	}
	s := &Service{User: last("User"), Group: last("Group"), WorkingDir: strings.TrimPrefix(last("WorkingDirectory"), "-"), Sources: files}
	for _, name := range listValues(keys["StateDirectory"]) {
		s.StateDirs = append(s.StateDirs, path.Join("/var/lib", name))
	}
	variables := map[string]string{}
	for _, assignment := range listValues(keys["Environment"]) {
		name, value, _ := strings.Cut(assignment, "=")
		variables[name] = value
	}
	for _, file := range keys["EnvironmentFile"] {
		file, optional := strings.CutPrefix(file, "-")
		text, err := os.ReadFile(path.Join(root, file))
		if optional && errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return nil, err
		}
		parseEnvironment(string(text), variables)
		s.Sources = append(s.Sources, file)
	}
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		s.Environ = append(s.Environ, name+"="+variables[name])
	}
	s.Args = expand(command[1:], variables)
	return s, nil
}

// unitFiles returns the unit and then its drop-ins, in the order in which they apply.
func unitFiles(root string) []string {
	unit, dropIns := "", map[string]string{}
	for _, dir := range slices.Backward(unitDirs) {
		if _, err := os.Stat(path.Join(root, dir, unitName)); err == nil {
			unit = path.Join(dir, unitName)
		}
		entries, _ := os.ReadDir(path.Join(root, dir, unitName+".d")) // most do not exist
		for _, e := range entries {
			if strings.HasSuffix(e.Name(), ".conf") {
				dropIns[e.Name()] = path.Join(dir, unitName+".d", e.Name())
			}
		}
	}
	if unit == "" {
		return nil
	}
	files := []string{unit}
	for _, name := range slices.Sorted(maps.Keys(dropIns)) {
		files = append(files, dropIns[name])
	}
	return files
}

// expand substitutes variables in a command line. ${NAME} is replaced within a word; the word $NAME is
// split into several.
func expand(args []string, variables map[string]string) (out []string) {
	for _, arg := range args {
		if name, ok := strings.CutPrefix(arg, "$"); ok && !strings.ContainsAny(name, "{$") {
			list, _ := words(variables[name]) // systemd accepts an unclosed quote here
			out = append(out, list...)
			continue
		}
		pairs := []string{"$$", "$"}
		for name, value := range variables {
			pairs = append(pairs, "${"+name+"}", value)
		}
		out = append(out, strings.NewReplacer(pairs...).Replace(arg))
	}
	return out
}
