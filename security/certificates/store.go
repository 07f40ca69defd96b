package certificates

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"kserver/internal/clock"
)

// Options are what a Store is made from besides the settings.
type Options struct {
	// Name says in the log whose certificates these are, such as the name of a listener.
	Name string
	// Uses decides what a certificate is checked for, at the start and before it replaces another.
	Uses Uses
	// Clock; default the system's.
	Clock clock.Clock
	// Logger; default discards.
	Logger *slog.Logger
}

// Store has the keys and certificates of one end of connections.
type Store struct {
	options Options
	current atomic.Pointer[contents]

	mu      sync.Mutex
	files   []file // as they were when they were read last, be it in vain
	refused bool   // those files are not in use
	warned  map[string]bool
	stop    func() // the next look at the files
}

// contents is what the files hold.
type contents struct {
	cfg     *Config
	own     *tls.Certificate    // nil without
	issuers []*x509.Certificate // all that came with the key, own.Certificate among them
	trusted []*x509.Certificate
	skipped []error        // why other certificates of the trust store are not trusted
	roots   *x509.CertPool // of trusted; nil for those of the system
	server  *tls.Config
}

// Open reads the files that the settings name. The error is a *SettingError.
func Open(cfg *Config, options Options) (*Store, error) {
	if options.Clock == nil {
		options.Clock = clock.System
	}
	if options.Logger == nil {
		options.Logger = slog.New(slog.DiscardHandler)
	}
	s := &Store{options: options, warned: make(map[string]bool), files: cfg.look()}
	now, err := s.read(cfg)
	if err == nil {
		err = now.checkStart(options.Uses, options.Clock.Now())
	}
	if err != nil {
		return nil, err
	}
	s.use(now)
	if _, unknown := cfg.suites(); len(unknown) > 0 {
		s.options.Logger.Warn("cipher suites left out: they do not exist here", "for", options.Name, "suites", unknown)
	}
	s.warnOfDates()
	return s, nil
}

// read makes contents of what the files hold now.
func (s *Store) read(cfg *Config) (*contents, error) {
	c := &contents{cfg: cfg}
	var err error
	if setting := cfg.Keys.setting(); setting != "" {
		if c.own, c.issuers, err = cfg.Keys.read(); err != nil {
			return nil, wrong(setting, "cannot be used: %v", err)
		}
	}
	if setting := cfg.Trust.setting(); setting != "" {
		if c.trusted, c.skipped, err = cfg.Trust.read(); err != nil {
			return nil, wrong(setting, "cannot be used: %v", err)
		}
		c.roots = x509.NewCertPool()
		for _, t := range c.trusted {
			c.roots.AddCert(t)
		}
	}
	c.server = s.serverConfig(c)
	return c, nil
}

// Server returns the configuration of a listener. Each handshake uses the certificates that are current.
func (s *Store) Server() *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS12,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return s.current.Load().server, nil },
	}
}

func (s *Store) serverConfig(c *contents) *tls.Config {
	least, newest, _ := c.cfg.versions() // they were checked
	suites, _ := c.cfg.suites()
	config := &tls.Config{MinVersion: least, MaxVersion: newest, CipherSuites: suites, ClientCAs: c.roots, Time: s.options.Clock.Now}
	if c.own != nil {
		config.Certificates = []tls.Certificate{*c.own}
	}
	switch c.cfg.ClientAuth {
	case "required":
		config.ClientAuth = tls.RequireAndVerifyClientCert
	case "requested":
		config.ClientAuth = tls.VerifyClientCertIfGiven
	}
	return config
}

// Client returns the configuration of a connection to a host, with the certificates that are current.
func (s *Store) Client(host string) *tls.Config {
	c := s.current.Load()
	least, newest, _ := c.cfg.versions() // they were checked
	suites, _ := c.cfg.suites()
	config := &tls.Config{
		ServerName: host, MinVersion: least, MaxVersion: newest, CipherSuites: suites, Time: s.options.Clock.Now,
		// VerifyConnection checks the same, and takes the common name for the host as Java does.
		InsecureSkipVerify: true,
		VerifyConnection: func(state tls.ConnectionState) error {
			return c.verifyServer(host, state.PeerCertificates, s.options.Clock.Now())
		},
	}
	if c.own != nil {
		config.Certificates = []tls.Certificate{*c.own}
	}
	return config
}

// Visitor is Client for a program that shows no certificate, so that it has no rights of this end. It takes the certificate of this end
// for good, whatever name it has: then it has reached its own listener.
func (s *Store) Visitor(host string) *tls.Config {
	config, own := s.Client(host), s.current.Load().own
	verify := config.VerifyConnection
	config.Certificates = nil
	config.VerifyConnection = func(state tls.ConnectionState) error {
		if own != nil && len(state.PeerCertificates) > 0 && state.PeerCertificates[0].Equal(own.Leaf) {
			return nil
		}
		return verify(state)
	}
	return config
}

// Expires is when the certificate of this end ends, the zero time without one.
func (s *Store) Expires() time.Time {
	if own := s.current.Load().own; own != nil {
		return own.Leaf.NotAfter
	}
	return time.Time{}
}

// lookInterval is the time between two looks at the files.
const lookInterval = 2 * time.Second

// Watch looks at the files from now on, and reads those that change anew, until Close.
func (s *Store) Watch() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stop = s.options.Clock.AfterFunc(lookInterval, func() {
		s.Refresh()
		s.mu.Lock()
		closed := s.stop == nil
		s.mu.Unlock()
		if !closed {
			s.Watch()
		}
	})
}

// Close ends Watch. What Server and Client returned still works.
func (s *Store) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stop != nil {
		s.stop()
		s.stop = nil
	}
}

// Refresh reads the files again if they have changed. It also retries files that it has refused: a
// certificate may have become valid, or the one in use may have expired.
func (s *Store) Refresh() {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.warnOfDates()
	cfg := s.current.Load().cfg
	files := cfg.look()
	changed := !same(files, s.files)
	if !changed && !s.refused {
		return
	}
	s.files = files
	next, err := s.nextStep(cfg)
	if s.refused = err != nil; !s.refused {
		s.replace(next)
	} else if changed {
		s.options.Logger.Warn("a changed file is not used, and the certificates from before stay", "for", s.options.Name, "err", err)
	}
}

// Configure puts other settings in force, for connections made from now on. After an error those from before stay.
// Unlike Check it lets the authority change in one step: after a restart, it gets the result of all earlier changes at once.
func (s *Store) Configure(cfg *Config) error {
	if reflect.DeepEqual(cfg, s.current.Load().cfg) {
		s.Refresh()
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	files := cfg.look()
	next, err := s.next(cfg)
	if err != nil {
		return err
	}
	s.replace(next)
	s.files = files
	s.warnOfDates()
	return nil
}

// Check says why the settings in use must not be changed to cfg.
func (s *Store) Check(cfg *Config) error {
	_, err := s.nextStep(cfg)
	return err
}

// nextStep is next for a change that the other nodes may not have made yet.
func (s *Store) nextStep(cfg *Config) (*contents, error) {
	next, err := s.next(cfg)
	if err != nil {
		return nil, err
	}
	return next, s.current.Load().checkPeers(next, s.options.Uses, s.options.Clock.Now())
}

// next reads what the settings name, and compares it with what is in use.
func (s *Store) next(cfg *Config) (*contents, error) {
	if err := cfg.checkRegular(); err != nil {
		return nil, err
	}
	next, err := s.read(cfg)
	if err != nil {
		return nil, err
	}
	c := s.current.Load()
	return next, cmp.Or(c.checkReplacement(next, s.options.Uses, s.options.Clock.Now()), cfg.checkChange(c.own, next.own))
}

// replace uses next from now on. The caller holds s.mu.
func (s *Store) replace(next *contents) {
	s.use(next)
	s.options.Logger.Info("certificates read anew", "for", s.options.Name, "own", next.describe())
}

func (s *Store) use(c *contents) {
	s.current.Store(c)
	s.refused = false
	clear(s.warned)
	for _, err := range c.skipped {
		s.options.Logger.Warn("a certificate of the trust store is not trusted", "for", s.options.Name, "reason", err)
	}
}

func (c *contents) describe() string {
	if c.own == nil {
		return "none"
	}
	return fmt.Sprintf("%s until %s", Name(c.own.Leaf.RawSubject), c.own.Leaf.NotAfter.Format(time.RFC3339))
}
