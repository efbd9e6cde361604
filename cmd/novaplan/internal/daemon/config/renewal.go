package config

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/cluster/pki"
)

// Renewal says how a server renews its own certificate.
type Renewal struct {
	Enabled  bool
	Lifetime time.Duration // 0 for pki.CertificateLife
	Names    []string      // DNS names and addresses, besides the advertised one
}

// MinCertificateLifetime is the shortest term of a certificate. Certificates count in whole seconds.
const MinCertificateLifetime = 5 * time.Second

// renewalAttributes returns the optional attributes of the tls block.
func renewalAttributes() []attribute {
	return []attribute{
		{"renew", cty.Bool, func(r *reader, v cty.Value) error { r.c.Renewal.Enabled = v.True(); return nil }},
		{"lifetime", cty.String,
			setDuration(MinCertificateLifetime, func(c *Config) *time.Duration { return &c.Renewal.Lifetime })},
		{"names", cty.List(cty.String), func(r *reader, v cty.Value) error {
			for _, name := range v.AsValueSlice() {
				if name.IsNull() {
					return errors.New("a name is null")
				}
				if err := CheckHost(name.AsString()); err != nil {
					return err
				}
				r.c.Renewal.Names = append(r.c.Renewal.Names, name.AsString())
			}
			return nil
		}},
	}
}

// WantedCertificate describes the certificate that the server renews.
func (c *Config) WantedCertificate() pki.Request {
	host, _, _ := net.SplitHostPort(cmp.Or(c.Advertise, c.Address))
	return pki.ServerRequest(c.Name, append([]string{host}, c.Renewal.Names...),
		cmp.Or(c.Renewal.Lifetime, pki.CertificateLife))
}

// openCertificate reads the certificate. One that renews itself may be out of date, because the server replaces it
// when it starts.
func (c *checker) openCertificate() (*pki.CertReloader, error) {
	if !c.Renewal.Enabled {
		for _, name := range []string{"lifetime", "names"} {
			if _, set := c.ranges[name]; set {
				c.errorf(name, "Only for certificates that renew themselves",
					"%s has no effect without renew = true. Give novaplan tls cert create -days, -dns or -ip.", name)
			}
		}
		return pki.Open(*c.TLS, nil, nil)
	}
	certs, err := pki.ReadCertificates(c.TLS.Cert)
	if err != nil {
		return nil, fmt.Errorf("%w; if the data folder was emptied, run novaplan server join with a new token", err)
	}
	return pki.Open(*c.TLS, func() time.Time { return certs[0].NotAfter }, nil)
}

// CheckHost returns an error unless a text is a DNS name or an IP address.
func CheckHost(host string) error {
	if reason := hostProblem(host); reason != "" {
		return errors.New(reason)
	}
	return nil
}

// CheckAddress returns an error unless a text is the HOST:PORT of one server.
func CheckAddress(address string) error {
	if reason := dialProblem(address); reason != "" {
		return fmt.Errorf("%q: %s", address, reason)
	}
	return nil
}

// CheckName returns an error unless a member can have a name.
func CheckName(name string) error {
	if !memberName().MatchString(name) {
		return fmt.Errorf("%q: want at most 64 letters, digits, dots, dashes and underscores", name)
	}
	return nil
}
