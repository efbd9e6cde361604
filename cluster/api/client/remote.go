package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/pki"
	"github.com/novaplan/novaplan/internal/platform"
)

// Remote says how to reach a server.
type Remote struct {
	Addresses  []string // https://host:port, host:port, or the path of a unix socket; tried in turn
	Token      string   // empty if a client certificate is used
	CACert     string   // file of CA certificates; empty means the system's
	ClientCert string   // files of the client's certificate and key
	ClientKey  string

	// These hold the contents of those files, and count where no file is named.
	CACertPEM, ClientCertPEM, ClientKeyPEM string

	// Dial replaces the default dialer for host:port addresses. It may be nil.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Waiting is called when a request begins to wait for a busy server. It may be nil.
	Waiting func(reason error)
}

// socketHost is the suffix of the synthetic host names that stand for sockets.
const socketHost = ".invalid"

// dialTimeout bounds how long one address may take to accept a connection.
const dialTimeout = 5 * time.Second

// Open returns a client of a server. It allows plain HTTP only over loopback and unix sockets.
func (r Remote) Open() (*Client, error) {
	bases := make([]string, 0, len(r.Addresses))
	sockets := map[string]string{}
	for i, address := range r.Addresses {
		switch {
		case strings.HasPrefix(address, "unix:") ||
			strings.ContainsAny(address, `/\`) && !strings.Contains(address, "://"):
			host := fmt.Sprintf("socket-%d%s", i, socketHost)
			sockets[host+":80"] = strings.TrimPrefix(strings.TrimPrefix(address, "unix:"), "//")
			bases = append(bases, "http://"+host)
		case strings.HasPrefix(address, "http://"):
			if !isLoopback(address) {
				return nil, fmt.Errorf("%s is plain text on a network: use https", address)
			}
			bases = append(bases, strings.TrimSuffix(address, "/"))
		case strings.HasPrefix(address, "https://"):
			bases = append(bases, strings.TrimSuffix(address, "/"))
		case strings.Contains(address, "://"):
			return nil, fmt.Errorf("%s: want https://HOST:PORT or the path of a socket", address)
		default:
			bases = append(bases, "https://"+address)
		}
	}
	if len(bases) == 0 {
		return nil, errors.New("no address of a server")
	}
	conf, err := r.tlsConfig()
	if err != nil {
		return nil, err
	}
	dialer := net.Dialer{Timeout: dialTimeout, KeepAlive: 15 * time.Second}
	dial := r.Dial
	if dial == nil {
		dial = dialer.DialContext
	}
	return &Client{
		endpoints: newEndpoints(bases...), token: r.Token, remote: true, waiting: r.Waiting,
		http: &http.Client{CheckRedirect: checkRedirect, Transport: &http.Transport{
			TLSClientConfig: conf, TLSHandshakeTimeout: dialTimeout,
			DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
				if path, ok := sockets[address]; ok {
					return platform.DialLocal(ctx, path)
				}
				return dial(ctx, network, address)
			},
		}},
	}, nil
}

// Address returns the URL that the next request tries first, which is usually the one that answered last.
func (c *Client) Address() string { return c.endpoints.inOrder()[0] }

// checkRedirect keeps a request at its server. Left to itself, net/http would send the token to other ports, and show
// the client's certificate to anybody.
func checkRedirect(next *http.Request, earlier []*http.Request) error {
	if first := earlier[0].URL; next.URL.Scheme != first.Scheme || next.URL.Host != first.Host || len(earlier) >= 10 {
		return fmt.Errorf("it redirects to %.200q, which is not followed", next.URL.Scheme+"://"+next.URL.Host)
	}
	return nil
}

// isLoopback reports whether an http:// address refers to this machine.
func isLoopback(address string) bool {
	host := strings.TrimPrefix(address, "http://")
	if h, _, err := net.SplitHostPort(strings.TrimSuffix(host, "/")); err == nil {
		host = h
	}
	ip := net.ParseIP(strings.Trim(host, "[]"))
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// tlsConfig loads the certificates. It offers only HTTP/1.1, because a console takes over the whole connection.
func (r Remote) tlsConfig() (*tls.Config, error) {
	conf := &tls.Config{MinVersion: tls.VersionTLS13, NextProtos: []string{"http/1.1"}}
	if r.CACert != "" {
		pem, err := pki.ReadPEM(r.CACert)
		if err != nil {
			return nil, fmt.Errorf("CA certificate: %w", err)
		}
		conf.RootCAs = x509.NewCertPool()
		if !conf.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("CA certificate: %s holds none", r.CACert)
		}
	} else if r.CACertPEM != "" {
		conf.RootCAs = x509.NewCertPool()
		if !conf.RootCAs.AppendCertsFromPEM([]byte(r.CACertPEM)) {
			return nil, errors.New("CA certificate: there is none in PEM format")
		}
	}
	if r.ClientCert+r.ClientKey+r.ClientCertPEM+r.ClientKeyPEM == "" {
		return conf, nil
	}
	pair, err := r.loadKeyPair()
	if err != nil {
		return nil, fmt.Errorf("client certificate: %w", err)
	}
	conf.Certificates = []tls.Certificate{pair}
	return conf, nil
}

// loadKeyPair reads a certificate and its key in any text encoding that pki.ReadPEM accepts.
func (r Remote) loadKeyPair() (tls.Certificate, error) {
	if r.ClientCert == "" && r.ClientKey == "" {
		return tls.X509KeyPair([]byte(r.ClientCertPEM), []byte(r.ClientKeyPEM))
	}
	cert, err := pki.ReadPEM(r.ClientCert)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := pki.ReadPEM(r.ClientKey)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}

// endpoints are the base URLs of a controller, beginning with the one that responded most recently.
type endpoints struct {
	mu   sync.Mutex
	list []string
}

func newEndpoints(list ...string) *endpoints { return &endpoints{list: list} }

func (b *endpoints) inOrder() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.list)
}

func (b *endpoints) promote(base string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	i := slices.Index(b.list, base)
	if i > 0 {
		b.list = append([]string{base}, slices.Delete(b.list, i, i+1)...)
	}
}

// demote moves an address to the end after a request to it timed out. A hung server still accepts connections, so it
// would otherwise be tried first again.
func (b *endpoints) demote(base string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if i := slices.Index(b.list, base); i >= 0 {
		b.list = append(slices.Delete(slices.Clone(b.list), i, i+1), base)
	}
}
