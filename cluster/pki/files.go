package pki

import (
	"crypto/ecdsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/novaplan/novaplan/internal/durable"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/internal/textfile"
)

// Files holds the paths of a certificate, its key, and the certificate of the authority that verifies peers.
type Files struct {
	CA   string
	Cert string
	Key  string
}

// ErrExists means that a file already exists. Certificates are replaced only on request.
var ErrExists = errors.New("exists already")

// The types of PEM blocks.
const (
	pemCert = "CERTIFICATE"
	pemKey  = "PRIVATE KEY"
)

// WriteNew writes the certificate, readable by everyone, and the key, readable by its owner only. Each file is written
// atomically. If either file exists, it is left alone and the result is ErrExists.
func (p Pair) WriteNew(certFile, keyFile string) error {
	for _, path := range []string{certFile, keyFile} {
		if _, err := os.Lstat(path); err == nil {
			return fmt.Errorf("%s: %w", path, ErrExists)
		}
	}
	return p.write(certFile, keyFile, installNew)
}

// Overwrite is like WriteNew, but replaces existing files.
func (p Pair) Overwrite(certFile, keyFile string) error {
	return p.write(certFile, keyFile, durable.Install)
}

// KeyPEM returns the private key as the text of its file.
func (p Pair) KeyPEM() ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(p.Key)
	return pem.EncodeToMemory(&pem.Block{Type: pemKey, Bytes: der}), err
}

// write writes both files under temporary names, and calls install to give each its final name.
func (p Pair) write(certFile, keyFile string, install func(*os.File, string) error) error {
	key, err := p.KeyPEM()
	if err != nil {
		return err
	}
	if err := writeFile(keyFile, key, 0o600, install); err != nil {
		return err
	}
	return writeFile(certFile, pem.EncodeToMemory(&pem.Block{Type: pemCert, Bytes: p.Cert.Raw}), 0o644, install)
}

func writeFile(path string, data []byte, mode fs.FileMode, install func(*os.File, string) error) error {
	return durable.WriteFileWith(path, data, func(f *os.File, path string) error {
		if err := f.Chmod(mode); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		return install(f, path)
	})
}

// installNew is durable.InstallNew with ErrExists.
func installNew(f *os.File, path string) error {
	err := durable.InstallNew(f, path)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s: %w", path, ErrExists)
	}
	return err
}

// ReadPEM reads a file of PEM blocks in any text encoding that an editor may have saved it in. Text between the blocks
// need not be valid in that encoding.
func ReadPEM(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if text, _, err := textfile.Decode(data); err == nil {
		return text, nil
	}
	return data, nil
}

// LoadAuthority reads an authority and its key.
func LoadAuthority(certFile, keyFile string) (*Authority, error) {
	certs, err := ReadCertificates(certFile)
	if err != nil {
		return nil, err
	}
	key, err := readKey(keyFile)
	if err != nil {
		return nil, err
	}
	a := &Authority{Pair{certs[0], key}}
	switch {
	case !a.Cert.IsCA || a.Fleet() == "":
		return nil, fmt.Errorf("%s is no authority of a fleet: make one with novaplan tls ca create", certFile)
	case !key.PublicKey.Equal(a.Cert.PublicKey):
		return nil, fmt.Errorf("%s isn't the key of %s", keyFile, certFile)
	}
	return a, nil
}

// ReadCertificates reads the certificates in a PEM file, and fails if there are none.
func ReadCertificates(path string) ([]*x509.Certificate, error) {
	data, err := ReadPEM(path)
	if err != nil {
		return nil, fmt.Errorf("certificate: %w", err)
	}
	var certs []*x509.Certificate
	sawKey := false
	for {
		var block *pem.Block
		if block, data = pem.Decode(data); block == nil {
			break
		}
		if block.Type != pemCert {
			sawKey = sawKey || block.Type == pemKey || block.Type == "EC PRIVATE KEY"
			continue
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		certs = append(certs, cert)
	}
	switch {
	case len(certs) > 0:
		return certs, nil
	case sawKey:
		return nil, fmt.Errorf("%s holds a private key, not a certificate", path)
	}
	return nil, fmt.Errorf("%s holds no certificate: want a PEM file", path)
}

// readKey reads a private key. It refuses a file that is accessible beyond its owner and group.
func readKey(path string) (*ecdsa.PrivateKey, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("key: %w", err)
	}
	if advice, exposed := platform.Exposed(path, info, 0o007); exposed {
		return nil, fmt.Errorf("key %s can be read by everybody: %s", path, advice)
	}
	data, err := ReadPEM(path)
	if err != nil {
		return nil, fmt.Errorf("key: %w", err)
	}
	block, _ := pem.Decode(data)
	if block == nil || block.Type != pemKey {
		return nil, fmt.Errorf("%s holds no private key: want a PEM file with a PRIVATE KEY", path)
	}
	parsed, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("key %s: %w", path, err)
	}
	key, ok := parsed.(*ecdsa.PrivateKey)
	if !ok {
		return nil, fmt.Errorf("key %s is of type %T: want ECDSA, as novaplan tls makes them", path, parsed)
	}
	return key, nil
}
