package certificates

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kserver/internal/clock"
)

// Options are the parameters of a Store other than the ssl.* settings.
type Options struct {
	// Name identifies the store in log messages, for example by its listener.
	Name string
	// Uses selects the checks that a certificate must pass, at startup and on reload.
	Uses Uses
	// HasData means that the node has run before, so a dynamic setting may replace the certificate. Open then only warns about Uses.
	HasData bool
	// Revoked is called when CheckRevoked may refuse a client that it has accepted. It may call only CheckRevoked and Revocations. Optional.
	Revoked func()
	// Previous is the result of Store.Revocations before a restart. Optional.
	Previous []byte
	// Clock defaults to the system clock.
	Clock clock.Clock
	// Logger defaults to a logger that discards.
	Logger *slog.Logger
}

// Store holds the keys and certificates of one side of TLS connections.
type Store struct {
	options Options
	current atomic.Pointer[contents]
	revoked atomic.Pointer[revocations]
	state   atomic.Pointer[State]
	// clientCA is the last intermediate CA with a revocation list that a client has shown.
	clientCA atomic.Pointer[x509.Certificate]
	recheck  atomic.Int64 // see recheckAfter
	// trustLost means that the trust store in use is not the intended one; see noteTrust.
	trustLost atomic.Bool

	mu      sync.Mutex
	files   []file // state at the last load attempt, successful or not
	refused error  // why the last load attempt failed, or nil
	warned  map[string]bool
	stop    func() // cancels the next poll
	// wanted has the settings that Configure could not apply, and wantedErr the reason. Otherwise both are nil.
	wanted    *Config
	wantedErr error
	// revokedFile and revokedErr are like files and refused, for the revocation lists.
	revokedFile []file
	revokedErr  error
	incomplete  error // why the lists of the file are not enough, or nil
}

// contents holds the parsed key store and trust store.
type contents struct {
	cfg     *Config
	own     *tls.Certificate    // nil without a key store
	issuers []*x509.Certificate // all certificates stored with the key, including own.Certificate
	trusted []*x509.Certificate
	skipped []error        // why other certificates of the trust store are not trusted
	roots   *x509.CertPool // pool of the trusted certificates; nil for the system's CAs
	server  *tls.Config
}

// clientRoots returns the CAs that verify clients. Those of the system never do: anybody can get a certificate from them.
func (c *contents) clientRoots() *x509.CertPool { return cmp.Or(c.roots, x509.NewCertPool()) }

// all returns the certificates of both stores.
func (c *contents) all() []*x509.Certificate { return slices.Concat(c.issuers, c.trusted) }

// Open reads the files that the settings name. The error is a *SettingError.
func Open(cfg *Config, options Options) (*Store, error) {
	if options.Clock == nil {
		options.Clock = clock.System
	}
	if options.Logger == nil {
		options.Logger = slog.New(slog.DiscardHandler)
	}
	s := &Store{options: options, warned: make(map[string]bool), files: cfg.statFiles()}
	s.recheck.Store(math.MaxInt64)
	now, err := s.read(cfg)
	if err != nil {
		return nil, err
	}
	if err := now.checkStart(options.Uses, options.Clock.Now()); err != nil {
		if !options.HasData {
			return nil, err
		}
		options.Logger.Warn("connections between nodes may fail with this certificate", "for", options.Name, "err", err)
	}
	s.use(now)
	if err := s.openRevocations(cfg.Revocations); err != nil {
		return nil, err
	}
	if _, unknown := cfg.suites(); len(unknown) > 0 {
		s.options.Logger.Warn("ignoring unsupported cipher suites", "for", options.Name, "suites", unknown)
	}
	s.updateState()
	return s, nil
}

// read loads the key store and trust store of cfg.
func (s *Store) read(cfg *Config) (*contents, error) {
	c := &contents{cfg: cfg}
	var err error
	if setting := cfg.Keys.setting(); setting != "" {
		c.own, c.issuers, err = cfg.Keys.read()
		if err != nil {
			return nil, settingErrorf(setting, "cannot be used: %v", err)
		}
	}
	return s.readTrust(c)
}

// readTrust completes contents that have only their settings and their keys.
func (s *Store) readTrust(c *contents) (_ *contents, err error) {
	if setting := c.cfg.Trust.setting(); setting != "" {
		c.trusted, c.skipped, err = c.cfg.Trust.read()
		if err != nil {
			return nil, settingErrorf(setting, "cannot be used: %v", err)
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
	least, newest, _ := c.cfg.versions() // already validated
	suites, _ := c.cfg.suites()
	config := &tls.Config{MinVersion: least, MaxVersion: newest, CipherSuites: suites, ClientCAs: c.clientRoots(), Time: s.options.Clock.Now}
	if c.own != nil {
		config.Certificates = []tls.Certificate{*c.own}
	}
	config.VerifyConnection = func(state tls.ConnectionState) error { // it also runs for a resumed session
		return s.checkClient(state.VerifiedChains)
	}
	switch c.cfg.ClientAuth {
	case "required":
		config.ClientAuth = tls.RequireAndVerifyClientCert
	case "requested":
		config.ClientAuth = tls.VerifyClientCertIfGiven
	}
	return config
}

// VerifyClient checks a client's certificate chain as a handshake with Server would. The caller's
// own handshake must have proved that the client has the key.
func (s *Store) VerifyClient(chain []*x509.Certificate) error {
	if len(chain) == 0 {
		return errors.New("a client certificate is required")
	}
	current := s.current.Load()
	options := current.verifyOptions(chain[1:], x509.ExtKeyUsageClientAuth, s.options.Clock.Now())
	options.Roots = current.clientRoots()
	chains, err := chain[0].Verify(options)
	return cmp.Or(err, s.checkClient(chains))
}

// Client returns the configuration of a connection to a host, with the certificates that are current.
func (s *Store) Client(host string) *tls.Config {
	c := s.current.Load()
	least, newest, _ := c.cfg.versions() // already validated
	suites, _ := c.cfg.suites()
	config := &tls.Config{
		ServerName: host, MinVersion: least, MaxVersion: newest, CipherSuites: suites, Time: s.options.Clock.Now,
		// VerifyConnection does the verification instead, and accepts the common name as the host
		// name, as Java does.
		InsecureSkipVerify: true,
		VerifyConnection: func(state tls.ConnectionState) error {
			return c.verifyServer(host, state.PeerCertificates, *s.revoked.Load(), s.options.Clock.Now())
		},
	}
	if c.own != nil {
		config.Certificates = []tls.Certificate{*c.own}
	}
	return config
}

// AnonymousClient is like Client but presents no certificate, so the connection does not get the
// node's permissions. It also accepts the store's own certificate under any host name, since that
// proves that it has reached the node's own listener.
func (s *Store) AnonymousClient(host string) *tls.Config {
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

// pollInterval is the time between checks for changed files.
const pollInterval = 2 * time.Second

// Watch polls the files and reloads them when they change, until Close.
func (s *Store) Watch() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stop = s.options.Clock.AfterFunc(pollInterval, func() {
		s.Refresh()
		s.mu.Lock()
		closed := s.stop == nil
		s.mu.Unlock()
		if !closed {
			s.Watch()
		}
	})
}

// Close stops Watch. Configurations returned by Server and Client remain valid.
func (s *Store) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stop != nil {
		s.stop()
		s.stop = nil
	}
}

// Refresh reloads the files if they have changed. It also retries files that were rejected earlier:
// their certificate may have become valid, or the current certificate may have expired. It also retries
// settings that Configure could not apply, for example for lack of file descriptors.
func (s *Store) Refresh() {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.updateState()
	if s.loadRevocations(s.current.Load().cfg.Revocations) {
		s.options.Logger.Info("revocation lists reloaded", "for", s.options.Name)
		s.recheckAfter(0)
	}
	if s.wanted == nil || s.configure(s.wanted) != nil {
		s.reload()
	}
	if s.takeRecheck() && s.options.Revoked != nil {
		s.options.Revoked()
	}
}

// reload is Refresh for the settings in use. The caller holds s.mu.
func (s *Store) reload() {
	cfg := s.current.Load().cfg
	files := cfg.statFiles()
	changed := !same(files, s.files)
	if !changed && s.refused == nil {
		return
	}
	s.files = files
	next, err := s.nextStep(cfg)
	if err == nil {
		s.replace(next)
	} else if changed {
		s.options.Logger.Warn("cannot reload certificates: keeping the previous ones", "for", s.options.Name, "err", err)
		s.reloadTrust()
	}
	s.refused = err
}

// reloadTrust takes a changed trust store although the key store is refused, so that a removed CA does not stay.
func (s *Store) reloadTrust() {
	c := s.current.Load()
	next, err := s.withTrust(c.cfg.Trust)
	if err != nil || slices.EqualFunc(c.trusted, next.trusted, (*x509.Certificate).Equal) {
		return
	}
	if c.checkReplacement(next, s.options.Uses, s.options.Clock.Now()) == nil {
		s.replace(next)
	}
}

// withTrust returns the keys in use together with a trust store that it reads now.
func (s *Store) withTrust(trust Trust) (*contents, error) {
	c := s.current.Load()
	cfg := *c.cfg
	cfg.Trust = trust
	if err := (&Config{Trust: trust}).checkRegular(); err != nil {
		return nil, err
	}
	return s.readTrust(&contents{cfg: &cfg, own: c.own, issuers: c.issuers})
}

// Configure applies new settings to future connections. On error, the previous settings remain until
// Refresh can apply the new ones. Unlike Check, it allows the CA to change in one step, because after a
// restart it receives the result of all earlier changes at once.
func (s *Store) Configure(cfg *Config) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.updateState()
	if reflect.DeepEqual(cfg, s.current.Load().cfg) {
		s.wanted, s.wantedErr = nil, nil
		s.noteTrust(cfg)
		s.reload()
		return nil
	}
	return s.configure(cfg)
}

// configure applies cfg, or keeps it in s.wanted. The caller holds s.mu.
func (s *Store) configure(cfg *Config) error {
	defer s.noteTrust(cfg)
	files := cfg.statFiles()
	next, err := s.next(cfg)
	if err != nil {
		s.wanted, s.wantedErr = cfg, err
		s.configureTrust(cfg.Trust)
		return err
	}
	s.replace(next)
	s.files, s.wanted, s.wantedErr = files, nil, nil
	return nil
}

// configureTrust applies only a trust store, if it can, so that a fault of the key store locks no client out.
func (s *Store) configureTrust(trust Trust) {
	if s.current.Load().cfg.Trust == trust {
		return
	}
	if next, err := s.withTrust(trust); err == nil {
		s.replace(next)
	}
}

// noteTrust refuses clients unless the trust store in use is the intended one. Another may have a CA that has been removed.
func (s *Store) noteTrust(wanted *Config) {
	lost := wanted.Trust.Lost != "" || wanted.Trust != s.current.Load().cfg.Trust
	s.trustLost.Store(lost)
	if lost {
		s.recheckAfter(0)
	}
}

// Check returns an error if the current settings must not be changed to cfg.
func (s *Store) Check(cfg *Config) error {
	_, err := s.nextStep(cfg)
	return err
}

// nextStep is like next, for a change that the other nodes may not have applied yet.
func (s *Store) nextStep(cfg *Config) (*contents, error) {
	next, err := s.next(cfg)
	if err != nil {
		return nil, err
	}
	return next, s.current.Load().checkPeers(next, s.options.Uses, s.options.Clock.Now())
}

// next loads the stores of cfg and validates them against the stores in use.
func (s *Store) next(cfg *Config) (*contents, error) {
	if err := cfg.checkRegular(); err != nil {
		return nil, err
	}
	next, err := s.read(cfg)
	if err != nil || cfg.Keys.StandIn {
		return next, err
	}
	c := s.current.Load()
	return next, cmp.Or(c.checkReplacement(next, s.options.Uses, s.options.Clock.Now()), cfg.checkChange(c.own, next.own))
}

// replace makes next the current contents of the store. The caller holds s.mu.
func (s *Store) replace(next *contents) {
	s.use(next)
	s.recheckAfter(0)
	s.options.Logger.Info("certificates reloaded", "for", s.options.Name, "own", next.describe())
}

func (s *Store) use(c *contents) {
	s.current.Store(c)
	s.refused = nil
	clear(s.warned)
	for _, err := range c.skipped {
		s.options.Logger.Warn("ignoring a certificate in the trust store", "for", s.options.Name, "reason", err)
	}
}

func (c *contents) describe() string {
	if c.own == nil {
		return "none"
	}
	return fmt.Sprintf("%s until %s", Name(c.own.Leaf.RawSubject), c.own.Leaf.NotAfter.Format(time.RFC3339))
}
