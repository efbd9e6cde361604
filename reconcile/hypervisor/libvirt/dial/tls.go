package dial

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"
)

// certificateFiles are the files that libvirt's clients use for TLS.
type certificateFiles struct {
	ca, cert, key string
}

// certificateCandidates lists the locations that libvirt searches: ?pkipath if it is set, and otherwise the user's
// folder followed by the system's.
func certificateCandidates(pkiPath, home string) []certificateFiles {
	if pkiPath != "" {
		return []certificateFiles{certificateFilesIn(pkiPath)}
	}
	return []certificateFiles{
		certificateFilesIn(filepath.Join(home, ".pki/libvirt")),
		{
			ca:   "/etc/pki/CA/cacert.pem",
			cert: "/etc/pki/libvirt/clientcert.pem",
			key:  "/etc/pki/libvirt/private/clientkey.pem",
		},
	}
}

func certificateFilesIn(dir string) certificateFiles {
	return certificateFiles{
		ca:   filepath.Join(dir, "cacert.pem"),
		cert: filepath.Join(dir, "clientcert.pem"),
		key:  filepath.Join(dir, "clientkey.pem"),
	}
}

// loadTLSConfig reads the first set of certificates whose CA exists.
func loadTLSConfig(e Endpoint) (*tls.Config, error) {
	home, err := os.UserHomeDir()
	if err != nil {
		home = "/"
	}
	var missing error
	for _, files := range certificateCandidates(e.PKIPath, home) {
		ca, err := os.ReadFile(files.ca)
		if errors.Is(err, os.ErrNotExist) {
			missing = err
			continue
		}
		if err != nil {
			return nil, err
		}
		return files.config(ca, e)
	}
	return nil, &Error{
		"there is no CA certificate for TLS: put it where libvirt looks (/etc/pki/CA/cacert.pem), " +
			"or name its folder with ?pkipath= in the uri", missing,
	}
}

func (c certificateFiles) config(ca []byte, e Endpoint) (*tls.Config, error) {
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(ca) {
		return nil, fmt.Errorf("%s holds no certificate", c.ca)
	}
	config := &tls.Config{RootCAs: pool, ServerName: e.Host, InsecureSkipVerify: e.NoVerify}
	cert, err := tls.LoadX509KeyPair(c.cert, c.key)
	switch {
	case err == nil:
		config.Certificates = []tls.Certificate{cert}
	case !errors.Is(err, os.ErrNotExist): // a server may not require a client certificate
		return nil, fmt.Errorf("client certificate %s: %w", c.cert, err)
	}
	return config, nil
}

// dialTLS opens a TLS connection. After the handshake libvirtd sends the byte 1 if it accepts the client certificate,
// and closes the connection otherwise.
func dialTLS(ctx context.Context, e Endpoint) (net.Conn, error) {
	config, err := loadTLSConfig(e)
	if err != nil {
		return nil, err
	}
	raw, err := new(net.Dialer).DialContext(ctx, "tcp", e.address())
	if err != nil {
		return nil, explainTCP(err, e)
	}
	conn := tls.Client(raw, config)
	if err = shakeHands(ctx, conn, config, e); err == nil {
		return conn, nil
	}
	raw.Close()
	if ctx.Err() != nil {
		err = &Error{"the connection is open, but libvirt is busy or hangs", ctx.Err()}
	}
	return nil, spoken(err)
}

func shakeHands(ctx context.Context, conn *tls.Conn, config *tls.Config, e Endpoint) error {
	if err := conn.HandshakeContext(ctx); err != nil {
		return explainTLS(err, e)
	}
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	var verdict [1]byte
	if _, err := conn.Read(verdict[:]); err != nil || verdict[0] != 1 {
		return fmt.Errorf("libvirt at %s refused our certificate: %s (%v)",
			e.address(), explainRefusal(config), err)
	}
	return nil
}

// explainRefusal lists why a host may have refused the client certificate. libvirt tells only its own log.
func explainRefusal(config *tls.Config) string {
	if len(config.Certificates) == 0 {
		return "there is no clientcert.pem with its clientkey.pem"
	}
	cert := config.Certificates[0].Leaf
	if now := time.Now(); now.Before(cert.NotBefore) || now.After(cert.NotAfter) {
		return "it " + explainValidity(cert)
	}
	return fmt.Sprintf("it must be signed by the host's CA and allowed by tls_allowed_dn_list, and the host's clock "+
		"(date -u) must be between %s and %s", formatUTC(cert.NotBefore), formatUTC(cert.NotAfter))
}

// explainValidity describes a certificate that isn't valid by this machine's clock.
func explainValidity(cert *x509.Certificate) string {
	now := time.Now()
	if now.Before(cert.NotBefore) {
		return fmt.Sprintf("is valid only from %s, and it is %s here: this machine's clock is behind, or that of the "+
			"machine that signed it was ahead", formatUTC(cert.NotBefore), formatUTC(now))
	}
	return fmt.Sprintf("expired at %s, and it is %s here: renew it, unless this machine's clock is ahead",
		formatUTC(cert.NotAfter), formatUTC(now))
}

func formatUTC(t time.Time) string { return t.UTC().Format(time.DateTime + " MST") }

func explainTLS(err error, e Endpoint) error {
	var unknown x509.UnknownAuthorityError
	var name x509.HostnameError
	var plain tls.RecordHeaderError
	var invalid x509.CertificateInvalidError
	switch {
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		owner := e.Host
		if invalid.Cert.IsCA {
			owner = "the CA of " + e.Host
		}
		return &Error{"the certificate of " + owner + " " + explainValidity(invalid.Cert), err}
	case errors.As(err, &unknown):
		return fmt.Errorf("the certificate of %s is not signed by our CA (%w)", e.Host, err)
	case errors.As(err, &name):
		return fmt.Errorf("the certificate of %s is for another name (%w)", e.Host, err)
	case errors.As(err, &plain):
		return &Error{
			e.address() + " doesn't speak TLS: is that libvirt's TCP port? Then the uri begins with qemu+tcp", err,
		}
	}
	return explainTCP(err, e)
}
