package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/pki"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
)

// checker collects the diagnostics of a configuration.
type checker struct {
	*Config
	diags hcl.Diagnostics
}

// complete fills in defaults and checks the attributes against each other.
func (c *Config) complete() hcl.Diagnostics {
	check := &checker{Config: c}
	check.setDefaults()
	check.checkAddresses()
	check.checkCertificate()
	check.checkMembers()
	check.checkFolders()
	check.completeSettings()
	return check.diags
}

func (c *checker) errorf(field, summary, detail string, args ...any) {
	c.report(hcl.DiagError, field, summary, detail, args...)
}

func (c *checker) warnf(field, summary, detail string, args ...any) {
	c.report(hcl.DiagWarning, field, summary, detail, args...)
}

func (c *checker) report(severity hcl.DiagnosticSeverity, field, summary, detail string, args ...any) {
	d := &hcl.Diagnostic{Severity: severity, Summary: summary, Detail: fmt.Sprintf(detail, args...)}
	if at, ok := c.ranges[field]; ok {
		d.Subject = &at
	}
	c.diags = append(c.diags, d)
}

func (c *checker) setDefaults() {
	or := func(s *string, otherwise string) {
		if *s == "" {
			*s = otherwise
		}
	}
	or(&c.Fleet, "default")
	or((*string)(&c.Mode), string(state.Real))
	or((*string)(&c.Profile), string(cluster.LAN))
	or(&c.Address, DefaultAddress)
	or(&c.Metrics, MetricsAuthenticated)
	c.Grace = cmp.Or(c.Grace, defaultGrace)
	c.UsageInterval = cmp.Or(c.UsageInterval, defaultUsageInterval)
	c.ObserveInterval = cmp.Or(c.ObserveInterval, driftcontrol.DefaultInterval)
	or(&c.DataDir, os.Getenv("STATE_DIRECTORY")) // set by systemd
	or(&c.DataDir, DefaultDataDir)
	or(&c.SimDir, filepath.Join(c.DataDir, "hosts"))
	or(&c.SecretsKey, filepath.Join(c.DataDir, "secrets.key"))
	if _, set := c.ranges["bootstrap_expect"]; !set && len(c.RetryJoin) == 0 {
		c.Expect = 1
	}
	if c.Name == "" && c.TLS == nil {
		c.Name, _ = os.Hostname()
		or(&c.Name, "server")
	}
}

func (c *checker) checkAddresses() {
	if reason := listenProblem(c.Address); reason != "" {
		c.errorf("address", "Not an address", "%q: %s. Want HOST:PORT, such as 10.0.0.1:8440; port 0 is any free one.",
			c.Address, reason)
	} else {
		c.checkListener()
	}
	if c.Advertise != "" {
		if reason := dialProblem(c.Advertise); reason != "" {
			c.errorf("advertise", "Not an address", "%q: %s. Want HOST:PORT, as others reach this server.",
				c.Advertise, reason)
		}
	}
	for _, a := range c.RetryJoin {
		if reason := dialProblem(a); reason != "" {
			c.errorf("retry_join", "Not an address", "%q: %s. Want HOST:PORT of another member.", a, reason)
		}
	}
}

// checkListener checks that a well-formed address has TLS unless it is loopback, and that others know where to connect.
func (c *checker) checkListener() {
	host, _, _ := net.SplitHostPort(c.Address)
	ip := net.ParseIP(host)
	local := host == "localhost" || ip != nil && ip.IsLoopback()
	if !local && c.TLS == nil {
		c.errorf("address", "Others reach this address, and there is no certificate",
			"Plain text is for loopback only. Make certificates and name them here:\n"+
				"  novaplan tls ca create\n  novaplan tls cert create -server NAME -ip ADDRESS\n"+
				"  tls {\n    ca   = \"ca.pem\"\n    cert = \"server-NAME.pem\"\n"+
				"    key  = \"server-NAME-key.pem\"\n  }\n"+
				"Or let it listen on 127.0.0.1:8440.")
	}
	if c.Advertise == "" && (host == "" || ip != nil && ip.IsUnspecified()) {
		c.errorf("address", "No address that others can reach",
			"%s listens everywhere, so say which address other members and clients use: advertise = \"HOST:PORT\".",
			c.Address)
	}
}

// expiryWarning is how long before a certificate expires the warnings start.
const expiryWarning = 30 * day

func (c *checker) checkCertificate() {
	if c.TLS == nil {
		return
	}
	certs, err := c.openCertificate()
	if err != nil {
		c.errorf("tls", "The certificate can't be used", "%s.", err)
		return
	}
	id := certs.Identity()
	switch {
	case id.Role != pki.Server:
		c.errorf("tls", "Not a server's certificate",
			"%s is for %s. Make one with novaplan tls cert create -server NAME.",
			c.TLS.Cert, id)
	case id.Fleet != pki.FleetLabel(c.Fleet):
		c.errorf("tls", "A certificate of another fleet", "%s is for fleet %s, this server for fleet %s.",
			c.TLS.Cert, id.Fleet, c.Fleet)
	case c.Name != "" && c.Name != id.Name:
		c.errorf("name", "Not the name in the certificate",
			"%s is for %q. Leave the name out here, or make a certificate for %q.", c.TLS.Cert, id.Name, c.Name)
	}
	c.Name = id.Name
	if c.Renewal.Enabled {
		return
	}
	if left := time.Until(certs.Expires()); left < expiryWarning {
		c.warnf("tls", "The certificate ends soon",
			"%s is good until %s. Renew it with novaplan tls cert create -server %s -force; no restart is needed.",
			c.TLS.Cert, certs.Expires().Format(time.DateOnly), id.Name)
	}
	host, _, err := net.SplitHostPort(cmp.Or(c.Advertise, c.Address))
	if err == nil && host != "" && !pki.CoversHost(certs.Certificate(), host) {
		c.warnf("tls", "Clients can't call the server by its address",
			"%s isn't in %s. Members don't mind; for people make it again with -ip or -dns %s and -force.",
			host, c.TLS.Cert, host)
	}
}

var memberName = lazy.Regexp(`^[A-Za-z0-9]([A-Za-z0-9._-]{0,62}[A-Za-z0-9])?$`)

// maxMembers limits the size of a cluster, since each write waits for a majority.
const maxMembers = 9

func (c *checker) checkMembers() {
	if c.Name != "" && !memberName().MatchString(c.Name) {
		c.errorf("name", "Not a name", "%q: want letters, digits, dots, dashes and underscores.", c.Name)
	}
	switch {
	case c.Expect < 0 || c.Expect > maxMembers:
		c.errorf("bootstrap_expect", "Not a number of members",
			"%d: want 0 to %d. 0 only ever joins, 1 begins alone, 3 survives the loss of one, 5 of two.",
			c.Expect, maxMembers)
	case c.Expect > 1 && len(c.RetryJoin) == 0:
		c.errorf("bootstrap_expect", "No addresses of the other members",
			"%d members begin together, so each must know where the others are: retry_join = [\"HOST:PORT\", ...].",
			c.Expect)
	case c.Expect == 0 && len(c.RetryJoin) == 0:
		c.errorf("bootstrap_expect", "No member to join",
			"With 0 this server only joins others: name them in retry_join.")
	case c.Expect > 0 && c.Expect%2 == 0:
		c.warnf("bootstrap_expect", "An even number of members",
			"%d members survive the loss of no more of them than %d do.", c.Expect, c.Expect-1)
	}
}

func (c *checker) checkFolders() {
	if c.SpecDir != "" {
		if info, err := os.Stat(c.SpecDir); err != nil {
			c.errorf("spec_dir", "No such folder", "%s: %s.", c.SpecDir, render.WithoutPath(err))
		} else if !info.IsDir() {
			c.errorf("spec_dir", "Not a folder", "%s is a file; name the folder that it is in.", c.SpecDir)
		}
	}
	if info, err := os.Stat(c.DataDir); err == nil && !info.IsDir() {
		c.errorf("data_dir", "Not a folder", "%s is a file.", c.DataDir)
	} else if err != nil && !errors.Is(err, os.ErrNotExist) {
		c.errorf("data_dir", "The folder can't be used", "%s: %s.", c.DataDir, render.WithoutPath(err))
	}
}

// CheckKey checks that the secrets key is usable, and reports problems with the given severity. A server can start
// without a key, since existing guests need none.
func (c *Config) CheckKey(severity hcl.DiagnosticSeverity) hcl.Diagnostics {
	check := &checker{Config: c}
	info, err := os.Stat(c.SecretsKey)
	switch {
	case c.SecretsKey == "", errors.Is(err, fs.ErrPermission): // The server may run as another user.
		return nil
	case err == nil && info.IsDir():
		check.report(severity, "secrets_key", "Not a key", "%s is a folder. Where a file is missing, "+
			"a container's mount makes one: remove it, and put the key there.", c.SecretsKey)
		return check.diags
	}
	switch _, err = seal.LoadFile(c.SecretsKey); {
	case errors.Is(err, seal.ErrNoKey):
		if _, named := c.ranges["secrets_key"]; named && c.Expect != 1 {
			check.warnf("secrets_key", "No key yet", "%s isn't there, and without it specs with secrets are refused. "+
				"Copy it from another member; the first one is made with novaplan server key.", c.SecretsKey)
		} else if c.Expect != 1 {
			check.warnf("retry_join", "No key of secrets",
				"Without a key that all members share, specs with user_data or other secrets are refused. "+
					"Make one with novaplan server key -out secrets.key, copy it to every member, and name it here: "+
					"secrets_key = \"secrets.key\".")
		}
	case err != nil && !errors.Is(err, fs.ErrPermission):
		check.report(severity, "secrets_key", "The key of secrets can't be used", "%s.", err)
	}
	return check.diags
}
