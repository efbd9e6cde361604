package disk

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"sync"
	"syscall"
	"time"
)

// Sources is the HTTP transport for the URLs of tenants. It checks the address of each connection just before that is
// made, so neither a redirect nor a changing DNS answer gets around the rules.
type Sources struct {
	Rules []SourceRule    // nil is "*"
	Fleet func() []string // the names and addresses of hosts and members

	// Tests replace these two.
	proxy  func(*http.Request) (*url.URL, error)
	lookup func(name string) []netip.Addr

	resolved sync.Map // by a name of Fleet, its last resolution
}

type resolution struct {
	at  time.Time
	ips []netip.Addr
}

const (
	resolutionLifetime = time.Minute
	lookupTimeout      = 5 * time.Second
	parallelLookups    = 32
)

func (s *Sources) decide(fleet []netip.Addr, d destination) error {
	if s.Rules == nil {
		return decide([]SourceRule{{name: anySource}}, fleet, d)
	}
	return decide(s.Rules, fleet, d)
}

// route returns where a request goes, and its proxy or nil.
func (s *Sources) route(r *http.Request) (d destination, proxy *url.URL, err error) {
	find := s.proxy
	if find == nil {
		find = http.ProxyFromEnvironment
	}
	if proxy, err = find(r); err != nil {
		return d, nil, err
	}
	d.proxied = proxy != nil
	d.port = parsePort(cmp.Or(r.URL.Port(), map[string]string{"http": "80", "https": "443"}[r.URL.Scheme]))
	d.ip, err = netip.ParseAddr(r.URL.Hostname())
	if err == nil {
		return d, proxy, nil
	}
	// Resolvers and proxies read 2130706433 as an address, and other scripts' letters as those of a denied name.
	d.name = plainName(r.URL.Hostname())
	if !sourceName().MatchString(d.name) {
		return d, nil, fmt.Errorf("%q is neither an ASCII host name nor an address, and so %w", d.name, ErrSource)
	}
	return d, proxy, nil
}

// Check refuses a URL as far as its text decides. It sends nothing, not even a DNS query.
func (s *Sources) Check(source string) error {
	u, err := url.Parse(source)
	if err != nil {
		return nil // The checks of the spec report that.
	}
	d, _, err := s.route(&http.Request{URL: u})
	if err != nil {
		return err
	}
	if d.name == "localhost" {
		d.ip = netip.IPv6Loopback()
		if s.decide(nil, d) == nil {
			return nil
		}
		d.ip = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	var fleet []netip.Addr
	if d.ip.IsValid() {
		fleet, _ = s.splitFleet()
	}
	return s.decide(fleet, d)
}

// RoundTrip implements http.RoundTripper.
func (s *Sources) RoundTrip(r *http.Request) (*http.Response, error) {
	d, proxy, err := s.route(r)
	if err != nil {
		return nil, err
	}
	fleet := s.resolveFleet()
	if err := s.decide(fleet, d); err != nil {
		return nil, err
	}
	check := func(ip netip.Addr) error { return s.decide(fleet, destination{d.name, ip, d.port, d.proxied}) }
	dialer := &net.Dialer{Timeout: 30 * time.Second}
	if proxy == nil {
		dialer.Control = func(_, address string, _ syscall.RawConn) error {
			to, err := netip.ParseAddrPort(address)
			return cmp.Or(err, check(to.Addr()))
		}
	} else if d.name != "" { // The proxy resolves the name again, which is why a rule has to vouch for it.
		for _, ip := range s.resolve(d.name) {
			if err := check(ip); err != nil {
				return nil, err
			}
		}
	}
	once := &http.Transport{
		Proxy: http.ProxyURL(proxy), DialContext: dialer.DialContext, DisableKeepAlives: true,
		TLSHandshakeTimeout: dialer.Timeout, MaxResponseHeaderBytes: 64 << 10,
	}
	return once.RoundTrip(r)
}

// splitFleet returns the addresses and the names of Fleet.
func (s *Sources) splitFleet() (ips []netip.Addr, names []string) {
	for _, name := range s.Fleet() {
		if ip, err := netip.ParseAddr(name); err == nil {
			ips = append(ips, plainAddress(ip))
		} else if name != "" {
			names = append(names, name)
		}
	}
	return ips, names
}

// resolveFleet returns all addresses of Fleet. A name that doesn't resolve keeps its previous addresses.
func (s *Sources) resolveFleet() []netip.Addr {
	ips, names := s.splitFleet()
	known := func(name string) resolution {
		v, _ := s.resolved.LoadOrStore(name, resolution{})
		return v.(resolution)
	}
	var asking sync.WaitGroup
	slots := make(chan struct{}, parallelLookups)
	for _, name := range names {
		if last := known(name); time.Since(last.at) > resolutionLifetime {
			slots <- struct{}{}
			asking.Go(func() {
				if now := s.resolve(name); len(now) > 0 {
					last.ips = now
				}
				s.resolved.Store(name, resolution{time.Now(), last.ips})
				<-slots
			})
		}
	}
	asking.Wait()
	for _, name := range names {
		for _, ip := range known(name).ips {
			ips = append(ips, plainAddress(ip))
		}
	}
	return ips
}

// resolve takes no request's context, or a tenant could cancel the lookup of a host and so have it forgotten.
func (s *Sources) resolve(name string) []netip.Addr {
	if s.lookup != nil {
		return s.lookup(name)
	}
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	ips, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", name)
	return ips
}
