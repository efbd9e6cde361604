package hypervisor

import (
	"context"
	"fmt"
)

// CertificateFolder is where QEMU finds its certificates, unless qemu.conf names another folder.
const CertificateFolder = "/etc/pki/qemu"

// ErrSiteCertificates means that CertificateFolder has certificates or keys that no novaplan has written.
var ErrSiteCertificates = fmt.Errorf("%w: %s has the site's own certificates", ErrRefused, CertificateFolder)

// Credentials are the texts in PEM with which a host's QEMU authenticates itself and its peers.
type Credentials struct {
	Authority   string `json:"authority"`
	Certificate string `json:"certificate"`
	Key         string `json:"key"`
}

// Certificates manages the credentials of a host's QEMU. Running guests use new ones at their next migration.
type Certificates interface {
	// ReadCredentials returns what WriteCredentials has written, for whichever cluster. A part that is missing or
	// unusable is empty. It returns ErrSiteCertificates if the site has put any of the files there.
	ReadCredentials(ctx context.Context) (Credentials, error)
	// WriteCredentials places or replaces the credentials. After ErrSiteCertificates it has changed nothing.
	WriteCredentials(ctx context.Context, c Credentials) error
	// DeleteCredentials removes what WriteCredentials has written, and none of the site's files.
	DeleteCredentials(ctx context.Context) error
}
