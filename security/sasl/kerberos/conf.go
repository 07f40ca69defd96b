package kerberos

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/jcmturner/gokrb5/v8/config"

	"kserver/internal/lazy"
	"kserver/internal/textfile"
)

// The library's parser of krb5.conf ignores included files, and gives up at a value that it does not know, even of a setting that it
// never uses. So the files are read here, and the library gets only the settings that it needs. As in MIT Kerberos and Java, the
// first value of a setting counts.

// usedDefaults are the settings of [libdefaults] that affect the library's client.
var usedDefaults = strings.Fields(`allow_weak_crypto canonicalize clockskew default_realm default_tgs_enctypes default_tkt_enctypes
	dns_lookup_kdc extra_addresses forwardable kdc_default_options noaddresses proxiable renew_lifetime ticket_lifetime udp_preference_limit`)

// includedName matches the files that includedir reads.
var includedName = lazy.Regexp(`^([-\w]+|[^.].*\.conf)$`)

// maxConfFiles ends a loop of includes.
const maxConfFiles = 256

// defaultRealm returns the default_realm of krb5.conf, or "" if there is none. conf is the path of that file; if it is "",
// KRB5_CONFIG or /etc/krb5.conf is used. The error lists what could not be read, which need not concern the realm.
func defaultRealm(conf string) (string, error) {
	c, err := readKrb5Conf(conf)
	return c.LibDefaults.DefaultRealm, err
}

// readKrb5Conf returns the settings that it could read, also with an error.
func readKrb5Conf(path string) (*config.Config, error) {
	r := confReader{defaults: map[string]string{}, kdcs: map[string][]string{}, domains: config.DomainRealm{}}
	if path != "" {
		r.readFile(path)
	} else {
		for _, path := range filepath.SplitList(cmp.Or(os.Getenv("KRB5_CONFIG"), "/etc/krb5.conf")) {
			if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
				r.readFile(path)
			}
		}
	}
	c, err := parseDefaults(slices.Sorted(maps.Values(r.defaults))...)
	if err != nil {
		return config.New(), err
	}
	c.DomainRealm = r.domains
	for realm, kdcs := range r.kdcs {
		c.Realms = append(c.Realms, config.Realm{Realm: realm, KDC: kdcs})
	}
	d := &c.LibDefaults
	d.DefaultTktEnctypeIDs = parseKeyTypes(r.defaults["default_tkt_enctypes"])
	d.DefaultTGSEnctypeIDs = preferring(parseKeyTypes(r.defaults["default_tgs_enctypes"]), aesTypes)
	return c, errors.Join(r.errs...)
}

func parseDefaults(lines ...string) (*config.Config, error) {
	return config.NewFromString("[libdefaults]\n" + strings.Join(lines, "\n"))
}

type confReader struct {
	defaults map[string]string   // lines for the library, by setting
	kdcs     map[string][]string // by realm
	domains  config.DomainRealm
	files    int
	errs     []error
}

func (r *confReader) readFile(path string) {
	if r.files++; r.files > maxConfFiles {
		r.errs = []error{fmt.Errorf("%s is included in a loop, or after %d other files", path, maxConfFiles)}
		return
	}
	text, err := os.ReadFile(path)
	r.errs = append(r.errs, err)
	var place []string // the section, and the open blocks
	var last string    // the previous key, whose block may begin on its own line
	for i, line := range strings.Split(textfile.Decode(string(text)), "\n") {
		if comment := strings.IndexAny(line, "#;"); comment >= 0 {
			line = line[:comment]
		}
		line = strings.TrimSpace(line)
		key, value, isSetting := strings.Cut(line, "=")
		key, value = strings.Trim(key, " \t*"), strings.Trim(value, " \t\"*")
		switch words := strings.Fields(line); {
		case line == "":
		case words[0] == "include":
			r.readFile(strings.TrimSpace(line[len(words[0]):]))
		case words[0] == "includedir":
			r.readDir(strings.TrimSpace(line[len(words[0]):]))
		case line[0] == '[':
			place = []string{strings.Trim(line, "[] *")}
		case line[0] == '}' && len(place) > 1:
			place = place[:len(place)-1]
		case value == "{":
			place = append(place, key)
		case line == "{":
			place = append(place, last)
		case isSetting && value != "":
			if err := r.set(place, strings.ToLower(key), value); err != nil {
				r.errs = append(r.errs, fmt.Errorf("%s:%d: %w", path, i+1, err))
			}
		}
		last = cmp.Or(key, last)
	}
}

func (r *confReader) readDir(dir string) {
	entries, err := os.ReadDir(dir)
	r.errs = append(r.errs, err)
	for _, e := range entries {
		if !e.IsDir() && includedName().MatchString(e.Name()) {
			r.readFile(filepath.Join(dir, e.Name()))
		}
	}
}

func (r *confReader) set(place []string, key, value string) error {
	switch {
	case len(place) == 2 && place[0] == "realms" && key == "kdc":
		for kdc := range strings.FieldsSeq(value) {
			if _, _, err := net.SplitHostPort(kdc); err != nil {
				kdc = net.JoinHostPort(strings.Trim(kdc, "[]"), "88")
			}
			r.kdcs[place[1]] = append(r.kdcs[place[1]], kdc)
		}
	case len(place) != 1:
	case place[0] == "domain_realm":
		r.domains[key] = cmp.Or(r.domains[key], value)
	case place[0] == "libdefaults" && slices.Contains(usedDefaults, key) && r.defaults[key] == "":
		line := key + " = " + cmp.Or(map[string]string{"on": "true", "off": "false"}[value], value)
		if _, err := parseDefaults(line); err != nil {
			return fmt.Errorf("%s has the unsupported value %q", key, value)
		}
		r.defaults[key] = line
	}
	return nil
}
