package hostwork

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/pki"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// certifier keeps track of the certificates with which hosts encrypt what they send to each other.
type certifier struct {
	hosts loop.Locks[spec.Address] // held while a host's files are read and written
	known sync.Map                 // the last certification of each host that has succeeded, by address

	once   sync.Once
	random []byte // stands in for a secret that can't be read
}

// certification is what a host's QEMU was found with, or was given.
type certification struct {
	host *spec.Host
	via  string // see pki.HostRequest
	err  error  // why the host has no certificates of the fleet

	at     time.Time
	issuer string
}

func (c certification) isSites() bool { return errors.Is(c.err, hypervisor.ErrSiteCertificates) }

// routeEnds are the hosts of a route. If it isn't encrypted, there is no authority, and they aren't certified.
type routeEnds struct {
	authority *pki.HostAuthority
	from, to  certification
}

// certifyEnds leaves it to the probe to judge a host that can't be certified, which may have what it needs already.
func (a *Access) certifyEnds(ctx context.Context, encrypted bool, from, to *spec.Host) (routeEnds, error) {
	if !encrypted {
		return routeEnds{from: certification{host: from}, to: certification{host: to}}, nil
	}
	authority, err := a.authority()
	if err != nil {
		return routeEnds{}, err
	}
	return routeEnds{authority, a.certify(ctx, authority, from, ""), a.certify(ctx, authority, to, "")}, nil
}

// canTake reports whether a route that has worked recently, perhaps unencrypted, needs no new probe.
func (e routeEnds) canTake(route hypervisor.Route) bool {
	if e.from.err != nil || e.to.err != nil {
		return route.Encrypted && e.from.isSites() && e.to.isSites()
	}
	return e.authority == nil || e.to.via != ""
}

// complete adds to a route what is known without a probe.
func (e routeEnds) complete(route hypervisor.Route, req hypervisor.RouteRequest) hypervisor.Route {
	route.Encrypted = req.Encrypted
	if req.Encrypted {
		route.Via, route.NoPostCopy = cmp.Or(route.Via, e.to.via, peerName(e.to.host)), req.PostCopy
	}
	return route
}

// explain turns a fault of TLS into its likely cause, and the ways out.
func (e routeEnds) explain(fault error) error {
	var causes []string
	for _, end := range []certification{e.from, e.to} {
		if end.isSites() {
			causes = append(causes, end.host.Name+" has the site's own certificates in "+hypervisor.CertificateFolder)
		} else if end.err != nil {
			causes = append(causes, end.err.Error())
		}
	}
	problem := "the data can't be encrypted"
	if len(causes) > 0 {
		problem += ", and " + strings.Join(causes, ", and ")
	}
	return fmt.Errorf("%s (%w); all hosts need certificates from one authority, and `novaplan doctor` says how to get "+
		`there; native_tls = "never" in the migration block would send guests' memory and disks readably`, problem, fault)
}

// DoubtCertificates makes the next FindRoute read the certificates of some hosts again.
func (e *Env) DoubtCertificates(hosts ...spec.Address) {
	for _, host := range hosts {
		e.certifier.known.Delete(host)
	}
}

// authority returns the fleet's authority. Any secret serves, because hosts are certified before they are used. The
// lasting one only spares the next process from replacing their files. Each host that leaves begins a new generation,
// so that a key which it has kept opens nothing.
func (e *Env) authority() (*pki.HostAuthority, error) {
	generation := e.Record.State().Departures
	if e.HostSecret != nil {
		secret, err := e.HostSecret()
		if err == nil {
			return pki.DeriveHostAuthority(secret, generation)
		}
		e.Log.Warn("the hosts get certificates that only this process knows", "error", err)
	}
	e.certifier.once.Do(func() { e.certifier.random = []byte(rand.Text()) })
	return pki.DeriveHostAuthority(e.certifier.random, generation)
}

// certify gives a host the certificates that are due, unless that was done recently, or the site has put its own there.
// via is the name or address at which the host receives data, or "" to keep the one that its certificate has.
func (a *Access) certify(ctx context.Context, by *pki.HostAuthority, host *spec.Host, via string) certification {
	c := certification{host: host, at: time.Now(), issuer: by.Cert.Subject.CommonName}
	unlock, err := a.certifier.hosts.Lock(ctx, host.Address)
	if err != nil {
		c.err = err
		return c
	}
	defer unlock()
	if entry, ok := a.certifier.known.Load(host.Address); ok && via == "" {
		last := entry.(certification)
		if last.host == host && last.issuer == c.issuer && c.at.Sub(last.at) < routeLifetime {
			return last
		}
	}
	c.via, c.err = a.placeCredentials(ctx, by, host, via)
	if c.err == nil || c.isSites() {
		a.certifier.known.Store(host.Address, c)
	} else {
		a.DoubtCertificates(host.Address)
	}
	return c
}

// placeCredentials writes to a host only if it has other credentials than it should. It returns their via.
func (a *Access) placeCredentials(
	ctx context.Context, by *pki.HostAuthority, host *spec.Host, via string,
) (string, error) {
	h, err := a.ClaimedHost(ctx, host.Address)
	if err != nil {
		return "", err
	}
	has, err := h.ReadCredentials(ctx)
	if err != nil {
		return "", err
	}
	info, err := h.HostInfo(hypervisor.WithMaxAge(ctx, routeLifetime))
	if err != nil {
		return "", err
	}
	known, _ := pki.ReadHostCertificate(has.Certificate)
	req := pki.HostRequest{
		Name: host.Name, Via: cmp.Or(via, known),
		Names: []string{info.Hostname, host.InboundAddress, peerName(host)},
	}
	due, err := issue(by, req)
	if err != nil || due == has {
		return req.Via, err
	}
	if err := a.CheckLeader(); err != nil {
		return "", err
	}
	a.Log.Info("the host's QEMU gets certificates", "host", string(host.Address))
	return req.Via, h.WriteCredentials(ctx, due)
}

func issue(authority *pki.HostAuthority, req pki.HostRequest) (hypervisor.Credentials, error) {
	pair, err := authority.Issue(req, time.Now())
	if err != nil {
		return hypervisor.Credentials{}, err
	}
	key, err := pair.KeyPEM()
	return hypervisor.Credentials{
		Authority:   string(pki.CertificatePEM(authority.Cert.Raw)),
		Certificate: string(pki.CertificatePEM(pair.Cert.Raw)), Key: string(key),
	}, err
}

// peerName returns the name or address at which other hosts log in to a host.
func peerName(host *spec.Host) string {
	u, err := url.Parse(cmp.Or(host.PeerURI, host.URI))
	if err != nil {
		return ""
	}
	return u.Hostname()
}
