package libvirt

import (
	"context"
	"errors"
	"fmt"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

const (
	// credentialMark begins each file that novaplan writes. So a file that the site replaces stops being novaplan's.
	credentialMark = "novaplan wrote this file, and renews it. It leaves this folder alone once you replace one."
	// credentialBytes is the length of each file. libvirt can neither rename nor shorten a file, so a renewal
	// overwrites it in one piece.
	credentialBytes = 4096
)

// credentialFile is one of the files that QEMU reads.
type credentialFile struct {
	name string
	mode storagexml.Mode
	part func(*hypervisor.Credentials) *string
}

// credentialFiles lists the keys last, so that reading stops before it gets to those of the site.
func credentialFiles() []credentialFile {
	certificate := func(c *hypervisor.Credentials) *string { return &c.Certificate }
	key := func(c *hypervisor.Credentials) *string { return &c.Key }
	return []credentialFile{
		{"ca-cert.pem", 0o444, func(c *hypervisor.Credentials) *string { return &c.Authority }},
		{"server-cert.pem", 0o444, certificate}, {"client-cert.pem", 0o444, certificate},
		{"server-key.pem", 0o400, key}, {"client-key.pem", 0o400, key},
	}
}

// credentialFolder is hypervisor.CertificateFolder while a transient pool is on it.
type credentialFolder struct {
	h    *host
	pool golibvirt.StoragePool
	// owner is QEMU's user. No group may read a key, because Ubuntu's QEMU shares its group with people.
	owner int64
}

func (h *host) inCredentialFolder(ctx context.Context, fn func(credentialFolder) error) error {
	info, err := h.HostInfo(hypervisor.WithMaxAge(ctx, accessLifetime))
	if err != nil {
		return err
	}
	var owner int64
	if user := info.System.QEMUUser; user != nil {
		owner = int64(user.UID)
	}
	return h.inFolder(ctx, hypervisor.CertificateFolder, func(pool golibvirt.StoragePool) error {
		return fn(credentialFolder{h, pool, owner})
	})
}

// heading precedes the PEM in each file. It names the owner, so that another user of QEMU gets new files.
func (f credentialFolder) heading() string {
	return fmt.Sprintf("%s\nIt belongs to QEMU's user %d.\n", credentialMark, f.owner)
}

// read returns the content of a file, which is empty if the file is missing or was never filled.
func (f credentialFolder) read(ctx context.Context, name string) (string, error) {
	var data []byte
	ref, err := f.h.lookupInPool(ctx, f.pool, name) // A stream that fails would cost its connection.
	if err == nil {
		data, err = f.h.readRange(ctx, ref, 0, credentialBytes+1)
	}
	switch text := string(data); {
	case isFileMissing(err):
		return "", nil
	case len(text) > credentialBytes, text != "" && !strings.HasPrefix(text, credentialMark):
		return "", hypervisor.ErrSiteCertificates
	default:
		return text, err
	}
}

// readAll returns the content of each of the credentialFiles.
func (f credentialFolder) readAll(ctx context.Context) ([]string, error) {
	var texts []string
	for _, file := range credentialFiles() {
		text, err := f.read(ctx, file.name)
		if err != nil {
			return nil, err
		}
		texts = append(texts, text)
	}
	return texts, nil
}

// write replaces the content of a file, which was old.
func (f credentialFolder) write(ctx context.Context, file credentialFile, old, pem string) error {
	text := f.heading() + pem
	if len(text) > credentialBytes {
		return fmt.Errorf("%w: %s would have more than %d bytes", hypervisor.ErrRefused, file.name, credentialBytes)
	}
	if text += strings.Repeat("\n", credentialBytes-len(text)); text == old {
		return nil
	}
	ref := volumeRef(f.pool, file.name)
	if !strings.HasPrefix(old, f.heading()) { // Only a new file gets its owner and mode.
		if err := f.h.deleteVolumeRef(ctx, ref); err != nil && !isFileMissing(err) {
			return err
		}
		empty := storagexml.EncodeVolume(hypervisor.VolumeSpec{Name: file.name, Format: "raw"},
			&storagexml.Permissions{Mode: file.mode, Owner: f.owner})
		if _, err := f.h.createVolumeXML(ctx, f.pool, empty); err != nil {
			return err
		}
	}
	if err := f.h.writeRange(ctx, ref, 0, []byte(text)); err != nil {
		return err
	}
	return f.h.checkRange(ctx, ref, 0, []byte(text), true)
}

// ReadCredentials implements hypervisor.Certificates.
func (h *host) ReadCredentials(ctx context.Context) (c hypervisor.Credentials, err error) {
	err = h.inCredentialFolder(ctx, func(f credentialFolder) error {
		texts, err := f.readAll(ctx)
		seen := map[*string]bool{}
		for i, text := range texts {
			part := credentialFiles()[i].part(&c)
			pem, isUsable := strings.CutPrefix(text, f.heading())
			if pem = strings.TrimRight(pem, "\n") + "\n"; !isUsable || seen[part] && pem != *part {
				pem = ""
			}
			*part, seen[part] = pem, true
		}
		return err
	})
	if isFileMissing(err) {
		return c, nil
	}
	return c, h.failRead("read QEMU's certificates", err)
}

// WriteCredentials implements hypervisor.Certificates.
func (h *host) WriteCredentials(ctx context.Context, c hypervisor.Credentials) error {
	write := func(f credentialFolder) error {
		old, err := f.readAll(ctx)
		for i := 0; i < len(old) && err == nil; i++ {
			file := credentialFiles()[i]
			err = f.write(ctx, file, old[i], *file.part(&c))
		}
		return err
	}
	err := h.inCredentialFolder(ctx, write)
	if isFileMissing(err) {
		var pool golibvirt.StoragePool
		pool, err = h.createOnlyPool(ctx, hypervisor.CertificateFolder, golibvirt.StoragePoolCreateWithBuild)
		if err == nil {
			h.destroyTransientPool(ctx, pool)
			err = h.inCredentialFolder(ctx, write)
		}
	}
	return h.failChange("write QEMU's certificates to "+hypervisor.CertificateFolder, err)
}

// DeleteCredentials implements hypervisor.Certificates.
func (h *host) DeleteCredentials(ctx context.Context) error {
	err := h.inCredentialFolder(ctx, func(f credentialFolder) error {
		for _, file := range credentialFiles() {
			text, err := f.read(ctx, file.name)
			if text != "" {
				err = h.deleteVolumeRef(ctx, volumeRef(f.pool, file.name))
			}
			if err != nil && !errors.Is(err, hypervisor.ErrSiteCertificates) {
				return err
			}
		}
		return nil
	})
	if isFileMissing(err) {
		return nil
	}
	return h.failChange("delete QEMU's certificates", err)
}
