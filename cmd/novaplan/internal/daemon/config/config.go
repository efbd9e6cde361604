package config

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/pki"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/archive"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/notify"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/internal/server/api/sso"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// The defaults of a server.
const (
	DefaultPath    = "/etc/novaplan/server.hcl"
	DefaultDataDir = "/var/lib/novaplan"
	DefaultAddress = "127.0.0.1:8440"
	defaultGrace   = 30 * time.Second
)

// MinObserveInterval is the shortest allowed time between two observations of a host.
const MinObserveInterval = time.Second

// The values of the metrics attribute: who may read /metrics.
const (
	MetricsOpen          = "open"
	MetricsAuthenticated = "authenticated" // viewers with a token or a certificate
	MetricsOff           = "off"
)

// The values of instance_metrics: which instances get series of their own.
const (
	InstancesDiffering = "differing"
	InstancesAll       = "all"
)

// Config is the content of server.hcl, with defaults filled in.
type Config struct {
	Name        string // the member's name; with TLS, the one in the certificate
	RunsOn      string // the host or instance that carries this server, or "none"; detected if empty
	Fleet       string
	Mode        state.Mode
	DataDir     string
	Address     string
	Advertise   string
	Expect      int
	RetryJoin   []string
	Profile     cluster.Profile
	TLS         *pki.Files // nil without TLS
	Renewal     Renewal
	SecretsKey  string // the key file; DataDir/secrets.key by default
	SpecDir     string
	Repository  *Repository // nil unless a branch is followed
	BackupDir   string      // has the folders that backup blocks name; "" allows none
	SimDir      string      // the folder of simulated hosts, which members on one machine share
	Metrics     string
	LogLevel    slog.Level
	LogJSON     bool
	AuditFile   string
	AuditSyslog string // a socket
	Grace       time.Duration
	// RequestMemory is in bytes. If it is 0, RequestBudget derives it from the machine.
	RequestMemory int64
	UploadQuota   *int64 // in bytes; see UploadLimit
	// ImageSources says where tenants' URLs are fetched from. It is nil for the default.
	ImageSources []disk.SourceRule
	// UsageInterval is the time between two samples of what guests use. It is negative if there are none.
	UsageInterval time.Duration
	// ObserveInterval is the time between two full observations of a host, with 10% jitter.
	ObserveInterval time.Duration
	HostTimeouts    hypervisor.Timeouts // zero for the defaults
	Settings        *state.Settings     // initial settings for a record that has none; nil for the defaults
	Archive         *archive.Schedule   // nil if no archives are scheduled
	// KeepsArchives makes the server follow LocalArchives while the fleet has no archive block.
	KeepsArchives bool
	// InstanceMetrics selects the instances with series of their own. Empty means InstancesDiffering.
	InstanceMetrics string
	// Page has public_url, console_ttl and session_lifetime. The API supplies their defaults.
	Page api.Page
	// ConsoleFrameOrigins are the origins whose pages may show a console in a frame.
	ConsoleFrameOrigins []string
	OIDC                *sso.Config // nil without single sign-on
	// Notify has the notify blocks, with their secrets.
	Notify []notify.Receiver
	// OddPaths has the paths that look like something else, by the names of their attributes.
	OddPaths map[string]*OddPath

	ranges map[string]hcl.Range // the source range of each attribute that is set
	source []byte
	dir    string // of the file
	// portable has the blocks that belong to the fleet, by name.
	portable map[string]*portable
	signers  *signersFile // nil until FleetBlocks has read allowed_signers
}

// Summary describes the configuration in one line.
func (c *Config) Summary() string {
	security := "plain text, this machine only"
	if c.TLS != nil {
		security = "TLS"
	}
	role := fmt.Sprintf("begins with %d members", c.Expect)
	switch {
	case c.Expect == 1:
		role = "begins alone"
	case c.Expect == 0:
		role = "joins others"
	}
	return fmt.Sprintf("server %s of fleet %s, %s (%s), %s, data in %s",
		c.Name, c.Fleet, c.Address, security, role, c.DataDir)
}

// ImageDir returns the folder of the server's image store.
func (c *Config) ImageDir() string { return filepath.Join(c.DataDir, "images") }
