package comparison

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"time"
)

// Side is the part of a System that is stored with the results. It omits addresses and paths.
type Side struct {
	Name string `json:"name"`
	// Durability describes where a record is when it is acknowledged.
	Durability string `json:"durability,omitempty"`
	Version    string `json:"version,omitempty"`
	// Settings lists the non-default settings, for display in the report.
	Settings []string `json:"settings,omitempty"`
	// Baseline makes the system a further reference, like the first: it is compared with the later systems that are no baselines.
	Baseline bool `json:"baseline,omitempty"`
}

// System is one side of a comparison.
type System struct {
	Side
	Address string `json:"address,omitempty"` // host:port of a Kafka endpoint
	PID     int    `json:"pid,omitempty"`     // of the broker, 0 for unknown: then its CPU and memory are not reported
	Dir     string `json:"dir,omitempty"`     // the broker's data directory; if empty, scenarios that evict are rejected
	// RemoteBrokers are its processes on other hosts, as PID@HOST. They take the place of PID.
	RemoteBrokers []string `json:"remote_brokers,omitempty"`
	// Args are added to every command of kbench on this system.
	Args []string `json:"args,omitempty"`
	// Before is a program, with arguments, that precedes every run on this system, but not the setup. With it, systems that differ in a
	// dynamic setting can share a broker.
	Before []string `json:"before,omitempty"`
	// Prime is the duration of each run in the unmeasured first round, for systems that need a longer warm-up; 0 uses Options.Prime.
	Prime time.Duration `json:"prime_ns,omitempty"`
	// NoPasses skips the passes that warm a system up until it has settled, for systems without a JIT compiler, or whose
	// process an earlier system warms up. If that one does not settle, neither has this.
	NoPasses bool `json:"no_passes,omitempty"`
	// NoVerify skips the integrity check, for systems from which records cannot be read back.
	NoVerify bool `json:"no_verify,omitempty"`
	// Programs maps a command name to a program, with arguments, that runs instead of kbench. The
	// scenario's arguments and --json FILE are appended, and {warm-up} and {duration} are replaced.
	Programs map[string][]string `json:"programs,omitempty"`
}

// ErrSystem is returned for systems that cannot be compared.
var ErrSystem = errors.New("invalid system")

// ParseSystem reads NAME=ADDRESS[,PID[,DIR]], or NAME=ADDRESS,PID@HOST[,PID@HOST...].
func ParseSystem(text string) (System, error) {
	name, rest, _ := strings.Cut(text, "=")
	parts := strings.SplitN(rest, ",", 3)
	s := System{Side: Side{Name: name}, Address: parts[0]}
	if len(parts) > 1 && strings.Contains(parts[1], "@") {
		s.RemoteBrokers = strings.Split(rest, ",")[1:]
		return s, s.validate()
	}
	if len(parts) > 1 && strings.Contains(parts[1], ":") {
		return s, fmt.Errorf("%w %q: give one address of the cluster; only process ids may follow it", ErrSystem, text)
	}
	if len(parts) > 1 {
		var err error
		if s.PID, err = strconv.Atoi(parts[1]); err != nil {
			return s, fmt.Errorf("%w %q: the process id is not a number", ErrSystem, text)
		}
	}
	if len(parts) > 2 {
		s.Dir = parts[2]
	}
	return s, s.validate()
}

// ReadSystems reads a JSON file with a list of systems.
func ReadSystems(file string) ([]System, error) {
	b, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var list []System
	if err := json.Unmarshal(b, &list); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	for i := range list {
		if err := list[i].validate(); err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
	}
	return list, nil
}

func (s *System) validate() error {
	if s.Name == "" || strings.ContainsAny(s.Name, "/@ ") {
		return fmt.Errorf("%w: %q is not a valid name", ErrSystem, s.Name)
	}
	if s.Address == "" && len(s.Programs) == 0 {
		return fmt.Errorf("%w %s: it has no address and no program", ErrSystem, s.Name)
	}
	if s.Address != "" {
		if _, _, err := net.SplitHostPort(s.Address); err != nil {
			return fmt.Errorf("%w %s: %w", ErrSystem, s.Name, err)
		}
	}
	if s.Prime < 0 {
		return fmt.Errorf("%w %s: negative warm-up time %v", ErrSystem, s.Name, s.Prime)
	}
	if s.PID < 0 {
		return fmt.Errorf("%w %s: negative process id %d", ErrSystem, s.Name, s.PID)
	}
	return nil
}
