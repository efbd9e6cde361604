// Package diskmove gives the disks of a libvirt domain other files: by block copy and pivot while it runs, and by
// editing its definition. It implements hypervisor.DiskMoves for the driver, which words the errors.
package diskmove

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/xml"
	"errors"
	"slices"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// Domain is a domain, and the driver's means to reach its host.
type Domain struct {
	Ref golibvirt.Domain
	// Do makes one call to the host.
	Do func(context.Context, func(*golibvirt.Libvirt) error) error
	// Decode is domainxml.Decode, with paths also for the disks that name a pool and a volume.
	Decode func(context.Context, string) (domainxml.Decoded, error)
	// Await polls until the function reports true.
	Await func(context.Context, func(*golibvirt.Libvirt) (bool, error)) error
}

func (d Domain) readXML(ctx context.Context, flags golibvirt.DomainXMLFlags) (string, error) {
	answer := make(chan string, 1) // A call that has timed out may still return.
	err := d.Do(ctx, func(rpc *golibvirt.Libvirt) error {
		text, err := rpc.DomainGetXMLDesc(d.Ref, flags)
		if err == nil {
			answer <- text
		}
		return err
	})
	if err != nil {
		return "", err
	}
	return <-answer, nil
}

// repointed returns text with the renames that apply to it.
func (d Domain) repointed(ctx context.Context, text string, files []hypervisor.DiskRename) (string, error) {
	decoded, err := d.Decode(ctx, text)
	if err != nil {
		return "", err
	}
	byDevice := map[string]string{}
	for _, disk := range decoded.Disks {
		if i := slices.IndexFunc(files, func(f hypervisor.DiskRename) bool { return f.From == disk.Path }); i >= 0 {
			byDevice[disk.Dev] = files[i].To
		}
	}
	if len(byDevice) == 0 {
		return text, nil
	}
	return domainxml.Repoint(text, byDevice)
}

// ForMigration returns the domain's XML as a migration sends it, with passwords. The disks that it takes along are
// named by their files and have no backing chain, but still have their paths at the source.
func (d Domain) ForMigration(
	ctx context.Context, extra golibvirt.DomainXMLFlags, files []hypervisor.DiskRename,
) (string, error) {
	text, err := d.readXML(ctx, golibvirt.DomainXMLMigratable|golibvirt.DomainXMLSecure|extra)
	if err != nil {
		return "", err
	}
	same := make([]hypervisor.DiskRename, len(files))
	for i, f := range files {
		same[i] = hypervisor.DiskRename{From: f.From, To: f.From}
	}
	return d.repointed(ctx, text, same)
}

const wholeDefinition = golibvirt.DomainXMLInactive | golibvirt.DomainXMLSecure

// Repoint is hypervisor.DiskMoves.RepointDisks.
func (d Domain) Repoint(ctx context.Context, files []hypervisor.DiskRename) error {
	text, err := d.readXML(ctx, wholeDefinition)
	if err != nil {
		return err
	}
	edited, err := d.repointed(ctx, text, files)
	if err != nil || edited == text {
		return err
	}
	return d.Do(ctx, func(rpc *golibvirt.Libvirt) error {
		_, err := rpc.DomainDefineXMLFlags(edited, 0)
		return err
	})
}

// Export is hypervisor.DiskMoves.ExportDomain.
func (d Domain) Export(ctx context.Context, files []hypervisor.DiskRename) (hypervisor.Exported, error) {
	text, err := d.readXML(ctx, wholeDefinition)
	if err == nil {
		text, err = d.repointed(ctx, text, files)
	}
	if err != nil {
		return hypervisor.Exported{}, err
	}
	var doc struct {
		TPM struct {
			Type string `xml:"type,attr"`
		} `xml:"devices>tpm>backend"`
	}
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, err = w.Write([]byte(text))
	err = errors.Join(err, w.Close(), xml.Unmarshal([]byte(text), &doc))
	return hypervisor.Exported{Document: packed.Bytes(), TPM: doc.TPM.Type == "emulator"}, err
}
