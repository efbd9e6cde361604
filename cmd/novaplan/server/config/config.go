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
	"github.com/novaplan/novaplan/cmd/novaplan/archive"
)

// Where a server keeps things when nobody says otherwise.
const (
	DefaultPath    = "/etc/novaplan/server.hcl"
	DefaultDataDir = "/var/lib/novaplan"
	DefaultAddress = "127.0.0.1:8440"
	defaultGrace   = 30 * time.Second
)

// MinObserveInterval keeps hosts from being asked without a pause.
const MinObserveInterval = time.Second

// The ways in which /metrics answers.
const (
	MetricsOpen          = "open"
	MetricsAuthenticated = "authenticated" // who may look at all, with a token or a certificate
	MetricsOff           = "off"
)

// The values of instance_metrics: which instances get series of their own.
const (
	InstancesDiffering = "differing"
	InstancesAll       = "all"
)

// Config is server.hcl, with defaults for what isn't in it.
type Config struct {
	Name       string // of this member; with TLS the certificate's
	Fleet      string
	Mode       state.Mode
	DataDir    string
	Address    string
	Advertise  string
	Expect     int
	RetryJoin  []string
	Profile    cluster.Profile
	TLS        *pki.Files // nil: plain text
	SecretsKey string     // path; "": DataDir/secrets.key
	SpecDir    string
	SimDir     string // of simulated hosts; members on one machine share it
	Metrics    string
	LogLevel   slog.Level
	LogJSON    bool
	Grace      time.Duration
	// RequestMemory is in bytes; 0: as fits the machine.
	RequestMemory int64
	// ObserveInterval is the time between two full looks at a host, give or take a tenth.
	ObserveInterval time.Duration
	Settings        *state.Settings   // of a record in which nobody has set any; nil: the defaults
	Archive         *archive.Schedule // nil: none are scheduled
	// InstanceMetrics says which instances have series of their own; "" is instancesDiffering.
	InstanceMetrics string

	ranges map[string]hcl.Range // where fields are set
}

// Summary says in a line what the configuration makes of this machine.
func (c *Config) Summary() string {
	how := "plain text, this machine only"
	if c.TLS != nil {
		how = "TLS"
	}
	role := fmt.Sprintf("begins with %d members", c.Expect)
	switch {
	case c.Expect == 1:
		role = "begins alone"
	case c.Expect == 0:
		role = "joins others"
	}
	return fmt.Sprintf("server %s of fleet %s, %s (%s), %s, data in %s",
		c.Name, c.Fleet, c.Address, how, role, c.DataDir)
}

// ImageDir returns the folder of the server's image store.
func (c *Config) ImageDir() string { return filepath.Join(c.DataDir, "images") }
