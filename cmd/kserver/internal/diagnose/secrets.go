package diagnose

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"kserver/cluster/configs"
	"kserver/internal/lazy"
)

// secrets redacts text such as errors and logs. It removes the secrets found in the configuration and
// the environment.
type secrets struct{ replacer *strings.Replacer }

const (
	// minSecretLength is the minimum length of a secret that is searched for in all text. Shorter ones
	// occur in too many words.
	minSecretLength = 4
	// minPieceLength is the minimum length at which part of a secret, such as a line of a private key,
	// counts as a secret itself.
	minPieceLength = 16
)

// secretName matches the names of settings, variables and options that have secret values.
const secretName = `(?:pas+w|passphrase|pwd|secret|token|jaas|loginmodule|credential|bearer|authorization["']?\s*[:=]|api[._-]?key|access[._-]?key|private[._ -]?key|keystore\.key)`

var (
	secretVariable = lazy.Regexp(`(?i)` + secretName + `|_key$`)
	// jaasOption matches a login module's option that holds a password. PLAIN has its users' passwords
	// in user_NAME.
	jaasOption = lazy.Regexp(`(?i)(?:\w*(?:pass|secret|token)\w*|user_\S+?)\s*=\s*(?:"([^"]*)"|'([^']*)'|([^\s;"']+))`)
	urlUser    = lazy.Regexp(`://[^\s"']*@`)
	urlQuery   = lazy.Regexp(`(://[^\s"'?,]*\?)[^\s"',]+`)
	// oneVariable matches a value that only refers to a secret stored elsewhere.
	oneVariable = lazy.Regexp(`\A\$\{[^{}]*\}\z`)
	plainKey    = lazy.Regexp(`\A[a-z][a-z0-9._-]*\z`)
)

// newSecrets collects the values of passwords, of unknown keys, and of variables whose names suggest a
// secret.
func newSecrets(cfg Config) *secrets {
	var all []string
	add := func(text string) {
		if _, err := strconv.Atoi(text); len(text) < minSecretLength || err == nil && len(text) < 6 || slices.Contains([]string{"true", "false", "null", "kserver", "kafka"}, text) {
			return // hiding a well-known word everywhere would reveal the secret
		}
		all = append(all, text)
		if quoted := strconv.Quote(text); quoted[1:len(quoted)-1] != text {
			all = append(all, quoted[1:len(quoted)-1]) // escaped, as in logs
		}
	}
	addValue := func(text string) {
		add(strings.TrimSpace(text))
		for _, piece := range strings.Fields(text) {
			if len(piece) >= minPieceLength {
				add(piece)
			}
		}
		for _, option := range jaasOption().FindAllStringSubmatch(text, -1) {
			add(cmp.Or(option[1:]...))
		}
	}
	for _, s := range cfg.Settings {
		d, ok := definition(s.Key)
		if ok && !mayBeSecret(d) || oneVariable().MatchString(s.Value) {
			continue
		}
		if !ok && !plainKey().MatchString(s.Key) {
			addValue(s.Key)
		}
		addValue(s.Value)
	}
	for _, variable := range cfg.Environ {
		name, value, _ := strings.Cut(variable, "=")
		directory := name == "PWD" || name == "OLDPWD"
		if secretVariable().MatchString(name) && !directory && !ofPlainSetting(name) {
			addValue(value)
		}
	}
	slices.SortFunc(all, func(a, b string) int { return cmp.Compare(len(b), len(a)) }) // the longest first
	var pairs []string
	for _, text := range slices.Compact(all) {
		pairs = append(pairs, text, hidden)
	}
	return &secrets{strings.NewReplacer(pairs...)}
}

// ofPlainSetting reports whether an environment variable sets a configuration key that is not
// secret, such as the lifetime of tokens.
func ofPlainSetting(name string) bool {
	settings, _ := configs.ParseEnvironment([]string{name + "="})
	if len(settings) == 0 {
		return false
	}
	d, ok := definition(settings[0].Key)
	return ok && !mayBeSecret(d)
}

// text returns a text without the secrets, and without users, passwords and parameters in URLs.
func (s *secrets) text(text string) string {
	text = s.replacer.Replace(text)
	text = urlUser().ReplaceAllString(text, "://")
	return urlQuery().ReplaceAllString(text, "${1}"+hidden)
}
